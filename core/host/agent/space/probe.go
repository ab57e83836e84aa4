package space

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// hungAfter is how long a probe may take before the disk counts as failed.
const hungAfter = 30 * time.Second

// WriteProbe overwrites one block of a file and syncs it. Reads and statfs would not do: the kernel serves them from
// its cache long after a disk has died. A full disk is not an error.
func WriteProbe(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_, err = f.Write(make([]byte, 4096))
		err = errors.Join(err, platform.SyncData(f), f.Close())
	}
	for _, harmless := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, harmless) {
			return nil
		}
	}
	return err
}

type probeResult struct {
	space diskspace.Space
	err   error
}

// probe tests and measures the disk. A system call on a hung disk cannot be interrupted, so it is left to a goroutine,
// and the next call waits for the same one.
func (m *Monitor) probe(ctx context.Context) (diskspace.Space, error) {
	if m.probing == nil {
		done := make(chan probeResult, 1)
		m.probing = done
		go func() {
			s, err := m.cfg.Disk.Space()
			done <- probeResult{s, errors.Join(err, m.cfg.Probe())}
		}()
	}
	select {
	case r := <-m.probing:
		m.probing = nil
		return r.space, r.err
	case <-time.After(hungAfter):
		return diskspace.Space{}, fmt.Errorf("a write has not completed within %v", hungAfter)
	case <-ctx.Done():
		return diskspace.Space{}, ctx.Err()
	}
}
