package hostfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Probe returns the path of the file by which the agent tests the disk.
func (d Dir) Probe() string { return filepath.Join(string(d), "probe") }

// Claim reserves the directory for a host until release is called. Two hosts must never share one: each removes the
// files of the volumes that have left it, and a mirror would overwrite its own volume.
//
// A lock excludes a server that is running. The ID in the locked file excludes a host that is stopped, or that mounts
// the directory without shared locks. That ID counts only while isHost returns true for it, so the successor of a
// removed host can take the directory over.
func (d Dir) Claim(host string, isHost func(id string) (bool, error)) (release func() error, err error) {
	f, err := os.OpenFile(filepath.Join(string(d), "host-id"), os.O_RDWR|os.O_CREATE, 0o600)
	if errors.Is(err, syscall.ENOSPC) { // freeing space needs a running agent
		return func() error { return nil }, nil
	} else if err != nil {
		return nil, err
	}
	if err := claim(f, host, isHost); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return nil, errors.Join(fmt.Errorf("cannot use the instance directory %s: %w", d, err), f.Close())
	}
	return func() error {
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // a child process may have the descriptor for a moment
		return f.Close()
	}, nil
}

func claim(f *os.File, host string, isHost func(id string) (bool, error)) error {
	const remedy = "give each host its own --instance-dir"
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return errors.New("another running server uses it; " + remedy)
	}
	text, err := io.ReadAll(io.LimitReader(f, 256))
	owner, _, _ := strings.Cut(string(text), "\n")
	if err != nil || owner == host {
		return err
	}
	if owner != "" {
		if used, err := isHost(owner); err != nil {
			return err
		} else if used {
			return fmt.Errorf("it belongs to the host %s; %s, or run aureole cluster remove if that host is gone",
				owner, remedy)
		}
	}
	if _, err := f.WriteAt([]byte(host+"\n"), 0); err != nil {
		return err
	}
	return errors.Join(f.Sync(), Sync(filepath.Dir(f.Name())))
}
