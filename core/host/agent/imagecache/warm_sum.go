package imagecache

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
)

// The emulator opens the memory of a warm image for writing, though it never writes: before version 8.2, QEMU has no
// other way to map a file privately. So memory and disk have checksums, in the format of sha256sum. The state has its
// own.
const warmSums = "SHA256SUMS"

var errWarmChanged = errors.New("its files differ from their checksums")

// sealWarm stores the checksums of a new warm image.
func (s *Store) sealWarm(ctx context.Context, id, dir string) error {
	stamp, err := warmStamp(dir)
	if err != nil {
		return err
	}
	sums, err := sumWarm(ctx, dir)
	if err != nil {
		return err
	}
	s.verified.Store(id, stamp)
	path := filepath.Join(dir, warmSums)
	if err := os.WriteFile(path, []byte(sums), 0o600); err != nil {
		return err
	}
	return hostfs.Sync(path)
}

// verifyWarm compares a warm image with its checksums, unless the agent has done so and the files have not changed
// since.
func (s *Store) verifyWarm(ctx context.Context, id, dir string) error {
	release, err := s.verifying.Acquire(ctx, nil, id) // concurrent launches share one verification
	if err != nil {
		return err
	}
	defer release()
	stamp, err := warmStamp(dir)
	if last, _ := s.verified.Load(id); err != nil || last == stamp {
		return err
	}
	want, err := os.ReadFile(filepath.Join(dir, warmSums))
	if err != nil {
		return err
	}
	if got, err := sumWarm(ctx, dir); got != string(want) || err != nil {
		return cmp.Or(err, errWarmChanged)
	}
	s.verified.Store(id, stamp)
	return nil
}

// warmStamp returns the modification times of the memory and disk files, to detect writes. Only the owner of a file can
// set its time back, so warmStamp takes ownership of the files from the emulator that made them. ctime would not work,
// because each launch changes the access control list of the memory file.
func warmStamp(dir string) (stamp string, _ error) {
	for _, name := range []string{warmMemory, warmDisk} {
		path := filepath.Join(dir, name)
		var st unix.Stat_t
		if err := os.Chown(path, os.Geteuid(), -1); err != nil {
			return "", err
		}
		if err := unix.Stat(path, &st); err != nil {
			return "", err
		}
		stamp += fmt.Sprint(st.Mtim)
	}
	return stamp, nil
}

func sumWarm(ctx context.Context, dir string) (sums string, _ error) {
	for _, name := range []string{warmMemory, warmDisk} {
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return "", err
		}
		h, stop := sha256.New(), context.AfterFunc(ctx, func() { f.Close() })
		_, err = io.Copy(h, f)
		stop()
		if err := errors.Join(err, f.Close()); err != nil {
			return "", err
		}
		sums += fmt.Sprintf("%x  %s\n", h.Sum(nil), name)
	}
	return sums, nil
}
