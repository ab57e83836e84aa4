// Package mirrorfs keeps the files of a store in three directories (replicas), on different disks of one machine.
//
// # Guarantees
//
//   - A write or sync succeeds only if it has succeeded in all replicas that are in use, and these are at least two.
//   - A replica that fails is excluded. The other replicas record that by raising their epoch before the next write
//     succeeds. So of any two replicas, one with the higher epoch has all that was synced, and [Open] uses no other as
//     its source.
//   - Open makes all replicas equal to a replica that it has verified. A crash meanwhile loses nothing.
//
// # Dependencies
//
// The package does not know what the files mean.
package mirrorfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Replicas is the number of directories of a complete mirror, and quorum is the number that a mirror needs.
const (
	Replicas = 3
	quorum   = 2
)

var (
	// ErrNoQuorum means that fewer than two replicas are left.
	ErrNoQuorum = errors.New("mirror: fewer than two copies of the store can be used")
	// ErrInUse is what Config.Verify returns if another process has the store open.
	ErrInUse = errors.New("mirror: the store is in use")
)

// Config configures a mirror.
type Config struct {
	Dirs []string // at most Replicas; if none is a replica yet, the first has the store
	// Verify returns nil if the store in a directory is intact.
	Verify func(dir string) error
	FS     vfs.FS // nil is that of the operating system
	Logger *slog.Logger
}

// EpochFile returns the name of the file that marks dir as a replica.
func EpochFile(dir string) string { return dir + ".epoch" }

// Epoch returns the epoch of the replica in dir; 0 if there is none, or it cannot be read.
func Epoch(dir string) uint64 {
	epoch, _ := (&FS{FS: vfs.Default}).readEpoch(dir)
	return epoch
}

// Newest returns the directories that have all that was synced; none if too few replicas are left to tell.
func Newest(dirs []string) []string {
	byEpoch, highest := make(map[uint64][]string), uint64(0)
	for _, dir := range dirs {
		epoch := Epoch(dir)
		byEpoch[epoch], highest = append(byEpoch[epoch], dir), max(highest, epoch)
	}
	if len(dirs)-len(byEpoch[0]) < quorum {
		return nil
	}
	return byEpoch[highest]
}

// Open returns a file system in which cfg.Dirs[0] stands for all replicas. It reads all of them.
func Open(cfg Config) (*FS, error) {
	m, err := align(cfg, quorum)
	if err != nil {
		return nil, err
	}
	return m, m.leaveOut(nil)
}

// Dissolve leaves the newest replica as an ordinary store in cfg.Dirs[0], and removes the others. It accepts a single
// replica, which may be outdated.
func Dissolve(cfg Config) error {
	m, err := align(cfg, 1)
	if err == nil {
		err = m.state.Load()[0]
	}
	for i := len(cfg.Dirs) - 1; i >= 0 && err == nil; i-- {
		if m.state.Load()[i] != nil {
			continue
		}
		if err = errors.Join(m.FS.RemoveAll(EpochFile(m.dirs[i])), m.syncDir(m.PathDir(m.dirs[i]))); err == nil &&
			i > 0 {
			err = m.FS.RemoveAll(m.dirs[i])
		}
	}
	return err
}

// align makes all writable directories equal to the newest intact replica.
func align(cfg Config, needed int) (*FS, error) {
	if cfg.FS == nil {
		cfg.FS = vfs.Default
	}
	m := &FS{FS: cfg.FS, dirs: cfg.Dirs, log: cfg.Logger}
	epochs, found, unreadable := make([]uint64, len(m.dirs)), 0, error(nil)
	for i, dir := range m.dirs {
		var err error
		if epochs[i], err = m.readEpoch(dir); err == nil {
			found++
		} else if !errors.Is(err, fs.ErrNotExist) {
			unreadable = err
		}
	}
	m.epoch = slices.Max(epochs)
	if found < needed && (m.epoch > 1 || unreadable != nil) { // nothing is written before epoch 2
		return nil, errors.Join(ErrNoQuorum, unreadable)
	}
	if _, err := m.FS.Stat(EpochFile(m.dirs[0])); m.epoch > 1 && errors.Is(err, fs.ErrNotExist) {
		if names, _ := m.FS.List(m.dirs[0]); len(names) > 0 {
			return nil, fmt.Errorf("mirror: %s is a store of its own, and other directories have older replicas; "+
				"remove one or the other", m.dirs[0])
		}
	}
	source, failure := -1, error(nil)
	for i := 0; i < len(m.dirs) && source < 0 && !errors.Is(failure, ErrInUse); i++ {
		if epochs[i] != m.epoch || m.epoch == 0 && i > 0 {
			continue
		}
		if failure = cfg.Verify(m.dirs[i]); failure == nil {
			source = i
		} else {
			m.log.Error("a copy of the store cannot be used", "dir", m.dirs[i], "err", failure)
		}
	}
	if source < 0 {
		return nil, failure
	}
	state := results{fs.ErrNotExist, fs.ErrNotExist, fs.ErrNotExist}
	for i, dir := range m.dirs {
		if state[i] = nil; i != source {
			state[i] = m.replace(dir, m.dirs[source])
		}
	}
	m.state.Store(&state)
	return m, nil
}

// An epoch is stored with its complement, so that a damaged epoch is detected.
func (m *FS) readEpoch(dir string) (epoch uint64, err error) {
	f, err := m.FS.Open(EpochFile(dir))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var complement uint64
	if _, err := fmt.Fscan(f, &epoch, &complement); err != nil || complement != ^epoch {
		return 0, fmt.Errorf("%s cannot be read", EpochFile(dir))
	}
	return epoch, nil
}

func (m *FS) writeEpoch(dir string) error {
	name := EpochFile(dir)
	f, err := m.FS.Create(name+".tmp", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, m.epoch, ^m.epoch)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return errors.Join(m.FS.Rename(name+".tmp", name), m.syncDir(m.PathDir(dir)))
}

// leaveOut stops using the replicas that have an error, and raises the epoch of the others. It raises the epoch twice:
// after a crash a replica may be the only one with the next epoch, and the others must get past that epoch.
func (m *FS) leaveOut(failed *results) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	state := *m.state.Load()
	for i := range m.dirs {
		if failed != nil && failed[i] != nil && state[i] == nil {
			state[i] = failed[i]
			m.log.Error("a copy of the store has failed and is left out", "dir", m.dirs[i], "err", state[i])
		}
	}
	for rounds := 0; rounds < 2 && state.good() >= quorum; rounds++ {
		m.epoch++
		for i, dir := range m.dirs {
			if state[i] != nil {
				continue
			}
			if state[i] = m.writeEpoch(dir); state[i] != nil {
				rounds = -1
			}
		}
	}
	m.state.Store(&state) // only now may a write succeed without them
	return state.check()
}

// Failures returns a message for each replica that is not in use.
func (m *FS) Failures() (all []string) {
	for i, err := range m.state.Load() {
		if i >= len(m.dirs) {
			all = append(all, "a copy of the store is missing")
		} else if err != nil {
			all = append(all, fmt.Sprintf("the copy of the store in %s has failed (%v)", m.dirs[i], err))
		}
	}
	return all
}

// replace makes dir a copy of source. The old replica stays intact until the new replica is complete.
func (m *FS) replace(dir, source string) error {
	next, old := dir+".next", dir+".old"
	names, err := m.FS.List(source)
	if err = errors.Join(err, m.FS.RemoveAll(next), m.FS.RemoveAll(old), m.FS.MkdirAll(next, 0o700)); err != nil {
		return err
	}
	for _, name := range names {
		from, have, to := m.PathJoin(source, name), m.PathJoin(dir, name), m.PathJoin(next, name)
		if m.equal(have, from) && m.FS.Link(have, to) == nil {
			continue
		}
		if err := vfs.Copy(m.FS, from, to); err != nil {
			return err
		}
	}
	if err := m.syncDir(next); err != nil {
		return err
	}
	if err := m.FS.Rename(dir, old); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := errors.Join(m.FS.Rename(next, dir), m.syncDir(m.PathDir(dir))); err != nil {
		return err
	}
	return m.FS.RemoveAll(old)
}

// equal reports whether the file a durably has the content of b.
func (m *FS) equal(a, b string) bool {
	var files [2]vfs.File
	for i, name := range []string{a, b} {
		f, err := m.FS.Open(name)
		if err != nil {
			return false
		}
		defer f.Close()
		files[i] = f
	}
	for p, q := make([]byte, 64<<10), make([]byte, 64<<10); ; {
		n, err := io.ReadFull(files[0], p)
		if k, other := io.ReadFull(files[1], q); !errors.Is(err, other) || !bytes.Equal(p[:n], q[:k]) {
			return false
		}
		if err != nil {
			return (err == io.EOF || err == io.ErrUnexpectedEOF) && files[0].Sync() == nil
		}
	}
}

func (m *FS) syncDir(dir string) error {
	f, err := m.FS.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
