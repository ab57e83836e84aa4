package diskfile_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const mib = 1 << 20

// smallDisk returns a scratch directory on a disk that has some bytes above the level diskspace.Bulk, and a function
// that returns the size of its files.
func smallDisk(t *testing.T, spare int64) (s *diskfile.Scratch, used func() int64) {
	dir := t.TempDir()
	used = func() (sum int64) {
		files, _ := filepath.Glob(filepath.Join(dir, "*", "*"))
		for _, f := range files {
			if info, err := os.Stat(f); err == nil {
				sum += info.Size()
			}
		}
		return sum
	}
	const size = 700 * mib
	free := spare - diskspace.Space{Size: size}.Above(diskspace.Bulk)
	measure := func() (int64, int64, error) { return free - used(), size, nil }
	return diskfile.NewScratch(diskspace.Disk{Dir: dir, Measure: measure}, nil), used
}

func data(mibs int) []byte { return bytes.Repeat([]byte{1}, mibs*mib) }

func TestScratchFilesStayOutOfTheReserve(t *testing.T) {
	for name, write := range map[string]func(context.Context, *diskfile.Workspace) error{
		"an unpacked file": func(ctx context.Context, w *diskfile.Workspace) error {
			_, err := w.WriteTemp(ctx, "disk", struct{ *bytes.Reader }{bytes.NewReader(data(8))})
			return err
		},
		"the output of a tool": func(ctx context.Context, w *diskfile.Workspace) (err error) {
			for n := 1; n <= 8 && err == nil && controller.Sleep(ctx, time.Second); n++ {
				err = os.WriteFile(w.Path("disk"), data(n), 0o600)
			}
			return errors.Join(err, ctx.Err())
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, used := smallDisk(t, 2*mib)
			var most int64
			err := s.Use(t.Context(), "a", func(ctx context.Context, w *diskfile.Workspace) error {
				defer func() { most = used() }()
				return write(ctx, w)
			})
			if !errors.Is(err, diskspace.ErrFull) || most > 3*mib || used() != 0 {
				t.Errorf("writing %s returned %v after %d bytes and left %d, want ErrFull after at most 3 MiB and "+
					"nothing left", name, err, most, used())
			}
		})
	}
}

func TestAShortDiskEndsTheTaskOfTheAccountThatFillsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := smallDisk(t, 4*mib)
		large := make(chan error, 1)
		go func() {
			large <- s.Use(t.Context(), "a", func(ctx context.Context, w *diskfile.Workspace) error {
				_, err := w.WriteTemp(ctx, "disk", bytes.NewReader(data(4)))
				controller.Sleep(ctx, time.Second)
				return errors.Join(err, ctx.Err())
			})
		}()
		synctest.Wait()
		testutil.Must(t, s.Use(t.Context(), "b", func(ctx context.Context, w *diskfile.Workspace) error {
			_, err := w.WriteTemp(ctx, "disk", bytes.NewReader(data(1)))
			return err
		}))
		if err := <-large; !errors.Is(err, diskspace.ErrFull) {
			t.Errorf("the task that holds the space returned %v, want ErrFull", err)
		}
	})
}
