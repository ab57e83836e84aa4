package diskfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/resource/quota"
)

// Scratch is the directory for disk images while they are converted. It is safe for concurrent use.
type Scratch struct {
	disk   diskspace.Disk
	quotas *quota.Service

	mu   sync.Mutex
	open []*Workspace
}

// NewScratch returns the Scratch in disk.Dir, and shows its files as the usage of quota.ScratchBytes. The caller has
// removed the files that a crash has left.
func NewScratch(disk diskspace.Disk, quotas *quota.Service) *Scratch {
	s := &Scratch{disk: disk, quotas: quotas}
	quotas.AddMeter(quota.ScratchBytes, func(_ context.Context, account string) (int64, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.usedBy(account), nil
	})
	return s
}

// Workspace is the directory for the temporary files of one task.
type Workspace struct {
	scratch      *Scratch
	account, dir string
	stop         context.CancelCauseFunc
	size         int64 // allocated bytes at the last measurement; guarded by scratch.mu
}

// A workspace is measured at this interval, for the files that tools write, and whenever WriteTemp has written this
// many bytes.
const (
	measureEvery = 15 * time.Millisecond
	measureAfter = 1 << 20
)

// Use calls work with an empty workspace, and removes the workspace afterwards. If the files of an account exceed
// quota.ScratchBytes, or if they must be removed because the disk is short of space, Use cancels the context of work
// and returns an error whose message is for the account.
func (s *Scratch) Use(ctx context.Context, account string, work func(context.Context, *Workspace) error) (err error) {
	w := &Workspace{scratch: s, account: account}
	if err = os.MkdirAll(s.disk.Dir, 0o700); err == nil {
		w.dir, err = os.MkdirTemp(s.disk.Dir, account+"-")
	}
	if err != nil {
		return fmt.Errorf("diskfile: creating a scratch directory: %w", err)
	}
	working, stop := context.WithCancelCause(ctx)
	w.stop = stop
	s.mu.Lock()
	s.open = append(s.open, w)
	s.mu.Unlock()
	var measuring sync.WaitGroup
	defer func() {
		stop(nil)
		measuring.Wait()
		if removeErr := os.RemoveAll(w.dir); removeErr != nil {
			err = errors.Join(err, removeErr)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open = slices.DeleteFunc(s.open, func(other *Workspace) bool { return other == w })
	}()
	measuring.Go(func() {
		for controller.Sleep(working, measureEvery) {
			w.measure()
		}
	})
	if err = work(working, w); err != nil && ctx.Err() == nil {
		// If measure cancelled the work, report the exceeded limit instead of the cancellation.
		return cmp.Or(context.Cause(working), err)
	}
	return err
}

func (s *Scratch) usedBy(account string) (used int64) {
	for _, w := range s.open {
		if w.account == account {
			used += w.size
		}
	}
	return used
}

// measure updates the size of the workspace and, if it has grown, enforces the limits. When disk space is low, it
// cancels the largest task of the account that uses the most, regardless of which task noticed the shortage.
func (w *Workspace) measure() {
	var size int64
	entries, _ := os.ReadDir(w.dir) // files come and go meanwhile
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			size += diskspace.Allocated(info)
		}
	}
	s := w.scratch
	space, err := s.disk.Space()
	s.mu.Lock()
	defer s.mu.Unlock()
	grown := size > w.size
	w.size = size
	switch {
	case !grown:
	case err != nil:
		w.stop(err)
	case s.usedBy(w.account) > s.quotas.Limit(w.account, quota.ScratchBytes):
		w.stop(s.quotas.Exceeded(w.account, quota.ScratchBytes))
	// Below the hard floor, stop this task at once. Below the higher Bulk threshold, stop the largest.
	case space.Above(diskspace.Floor) < 0:
		w.stop(noSpaceError())
	case space.Above(diskspace.Bulk) < 0:
		slices.MaxFunc(s.open, func(a, b *Workspace) int {
			return cmp.Or(cmp.Compare(s.usedBy(a.account), s.usedBy(b.account)), cmp.Compare(a.size, b.size))
		}).stop(noSpaceError())
	}
}

func noSpaceError() error {
	return BadDiskError("converted", &DiskError{Text: "the server has insufficient space for it",
		Err: diskspace.ErrFull})
}

// Path returns the path of a temporary file.
func (w *Workspace) Path(name string) string { return filepath.Join(w.dir, name) }

// WriteTemp writes body to a temporary file and returns its path. ctx is the context that [Scratch.Use] has given.
func (w *Workspace) WriteTemp(ctx context.Context, name string, body io.Reader) (string, error) {
	path := w.Path(name)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return path, fmt.Errorf("diskfile: creating a temporary file: %w", err)
	}
	size, err := io.Copy(&sparse{f: f, in: w}, ContextReader(ctx, body))
	err = errors.Join(err, f.Truncate(size), f.Close())
	w.measure()
	return path, cmp.Or(err, ctx.Err())
}

// sparse writes to a file and leaves holes for zeros. The caller sets the file's size at the end.
type sparse struct {
	f          *os.File
	in         *Workspace
	unmeasured int
}

func (s *sparse) Write(p []byte) (int, error) {
	if bytes.Count(p, []byte{0}) == len(p) {
		_, err := s.f.Seek(int64(len(p)), io.SeekCurrent)
		return len(p), err
	}
	n, err := s.f.Write(p)
	if s.unmeasured += n; s.unmeasured >= measureAfter {
		s.unmeasured = 0
		s.in.measure()
	}
	return n, err
}
