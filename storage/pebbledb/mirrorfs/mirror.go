// Package mirrorfs keeps the files of a store in up to three directories (replicas), on different disks of one machine.
//
// # Guarantees
//
//   - A write or sync succeeds only if it has succeeded in all replicas that are in use. These are at least a quorum:
//     two of three replicas, or one of two.
//   - A replica that fails, or takes [Deadline] longer than a quorum, is taken out of service. The other replicas
//     record that by raising their epoch before the next write succeeds. So a replica with the highest epoch has all
//     that was synced. [Open] uses no other as its source, and refuses if a quorum is missing, which may have a higher
//     epoch.
//   - Open makes the replicas equal to a replica that it has verified. [FS.Attach] adds or updates a replica while the
//     database is in use. A crash meanwhile loses nothing.
//
// # Dependencies
//
// The package does not know what the files mean.
package mirrorfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Replicas is the number of directories of a complete mirror.
const Replicas = 3

var (
	// ErrNoQuorum means that too few replicas are left.
	ErrNoQuorum = errors.New("mirror: fewer than two copies of the metadata store can be used")
	// ErrInUse is what Config.Verify returns if another process has the database open.
	ErrInUse = errors.New("mirror: the metadata store is in use")
)

// Config configures a mirror.
type Config struct {
	Dirs []string // where replicas are looked for; if there is none, the first has the database
	// Siblings are suffixes of directories that are mirrored along with the main one: dir+suffix belongs to the replica
	// in dir.
	Siblings []string
	// Verify returns nil if the database in a directory is intact. It is not called for a store with one replica.
	Verify func(dir string) error
	// Accept is asked whether a replica that may be outdated is used, given the number of all replicas. It may be nil.
	Accept func(members int) bool
	// OnSingleReplica is called with its epoch before a single replica continues alone. It may be nil.
	OnSingleReplica func(epoch uint64)
	FS              vfs.FS // nil means the real file system
	Logger          *slog.Logger
}

// FS implements vfs.FS. Names outside the first directory are passed to the underlying file system unchanged.
type FS struct {
	vfs.FS
	root            string
	parts           []string // suffixes of root
	log             *slog.Logger
	onSingleReplica func(epoch uint64)
	state           atomic.Pointer[state]

	gate sync.RWMutex // read-locked by file modifications; Attach write-locks it for its final pass

	names   sync.Mutex
	writers map[*file]bool  // open for writing
	changed map[string]bool // files changed since Attach's last pass; nil unless Attach is running

	mu    sync.Mutex // serializes changes of state
	epoch uint64
	left  sync.Map // directory -> the *replica last taken out of service there
}

// state is an immutable snapshot of the membership: the IDs of all replicas, and the replicas in service.
type state struct {
	members []uint64
	live    []*replica
}

func (s *state) quorum() int { return quorum(len(s.members)) }

// Open returns a file system in which cfg.Dirs[0] stands for all replicas. It reads all of them.
func Open(ctx context.Context, cfg Config) (*FS, error) {
	m := &FS{
		FS: cmp.Or(cfg.FS, vfs.Default), root: cfg.Dirs[0], parts: append([]string{""}, cfg.Siblings...),
		log: cfg.Logger, onSingleReplica: cfg.OnSingleReplica, writers: make(map[*file]bool),
	}
	// plain is a directory that has a store but no epoch record.
	records, unreadable, plain := make([]record, len(cfg.Dirs)), error(nil), ""
	for i, dir := range cfg.Dirs {
		var err error
		if records[i], err = readRecord(m.FS, dir); !errors.Is(err, fs.ErrNotExist) {
			unreadable = cmp.Or(unreadable, err)
		} else if names, _ := m.FS.List(dir); len(names) > 1 {
			plain = dir
		}
	}
	last, certain := newest(records)
	if last.Epoch > 1 && plain != "" {
		return nil, fmt.Errorf("mirror: %s is a standalone metadata store, and other directories have replicas; "+
			"remove one or the other", plain)
	}
	m.epoch = last.Epoch
	// certain means that no missing replica can be newer. That also holds for a store that was never mirrored.
	if certain = certain || last.Epoch == 0 && unreadable == nil && records[0].ID == 0; !certain {
		if cfg.Accept == nil || !cfg.Accept(cmp.Or(len(last.Members), Replicas)) {
			return nil, errors.Join(ErrNoQuorum, unreadable)
		}
		// Jump far ahead, so that the missing replicas count as older if they return.
		m.epoch += takeover
	}
	source, err := chooseSource(cfg, records, last)
	if err != nil {
		return nil, err
	}
	first := newReplica(cfg.Dirs[source], records[source].ID)
	next := state{[]uint64{first.id}, []*replica{first}}
	m.state.Store(new(next))
	if m.epoch == 0 {
		return m, nil
	}
	for i, rec := range records {
		// Records of older releases have an epoch but no ID.
		member := slices.Contains(last.Members, rec.ID) || rec.ID == 0 && rec.Epoch > 0
		if i == source || !member || slices.Contains(next.members, rec.ID) {
			continue
		}
		r := newReplica(cfg.Dirs[i], rec.ID)
		next.members = append(next.members, r.id)
		if err := m.fill(ctx, r, rec, func() error { return nil }); err != nil {
			m.drop(r, err)
		} else {
			next.live = append(next.live, r)
		}
	}
	// Missing replicas stay members, so that the quorum does not shrink.
	if certain && len(last.Members) > len(next.members) {
		next.members = slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.members, last.Members))))
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return m, m.publish(next, nil)
}

// chooseSource returns the index of an intact replica with the last epoch.
func chooseSource(cfg Config, records []record, last record) (_ int, failure error) {
	for i, dir := range cfg.Dirs {
		if records[i].Epoch != last.Epoch {
			continue
		}
		if last.Epoch == 0 || len(last.Members) == 1 {
			return i, nil
		}
		if failure = cfg.Verify(dir); failure == nil || errors.Is(failure, ErrInUse) {
			return i, failure
		}
		cfg.Logger.Error("a copy of the metadata store cannot be used", "dir", dir, "err", failure)
	}
	return 0, failure
}

// publish makes next the state, without the failed replicas, and raises the epoch of the others. It raises the epoch
// twice: after a crash a replica may be the only one with the next epoch, and the others must get past that epoch. The
// caller must hold m.mu.
func (m *FS) publish(next state, failed map[*replica]error) error {
	if failed == nil {
		failed = make(map[*replica]error)
	}
	for rounds := 0; ; rounds++ {
		live := slices.DeleteFunc(slices.Clone(next.live), func(r *replica) bool { return failed[r] != nil })
		next.live = live
		if rounds == 2 || len(live) < next.quorum() {
			break
		}
		m.epoch++
		epoch, members := m.epoch, next.members
		for i, err := range next.each(func(r *replica) error {
			if _, err := m.FS.Stat(r.dir); err != nil && len(members) > 1 { // an empty mount point must get no record
				return err
			}
			return writeRecord(m.FS, r.dir, record{epoch, r.id, members})
		}) {
			if err != nil {
				// Start both rounds over without the failed replica.
				failed[live[i]], rounds = err, -1
			}
		}
	}
	if len(next.live) == 1 && next.quorum() == 1 && m.onSingleReplica != nil {
		m.onSingleReplica(m.epoch)
	}
	m.state.Store(&next) // only now may a write succeed without the failed replicas
	for r, err := range failed {
		m.drop(r, err)
	}
	return m.check(&next)
}

// check returns ErrNoQuorum if too few replicas are live. It does not wrap the causes, so that the caller does not
// mistake the error for a full disk and write again.
func (m *FS) check(s *state) error {
	if len(s.live) < s.quorum() {
		return fmt.Errorf("%w: %v", ErrNoQuorum, m.Failures())
	}
	return nil
}

// exclude takes the failed replicas out of service. If optional is set, it does so only if a quorum remains.
func (m *FS) exclude(failed map[*replica]error, optional bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state.Load()
	for r := range failed {
		if !slices.Contains(s.live, r) {
			delete(failed, r)
		}
	}
	if len(failed) == 0 || optional && len(s.live)-len(failed) < s.quorum() {
		return m.check(s)
	}
	return m.publish(*s, failed)
}

var errDetached = errors.New("the copy is no longer needed")

func (m *FS) drop(r *replica, cause error) {
	r.end(cause)
	if _, again := m.left.Swap(r.dir, r); !again && !errors.Is(cause, errDetached) {
		m.log.Error("a metadata store replica failed and was taken out of service", "dir", r.dir, "err", cause)
	}
}

// InUse returns the directories of the replicas that have every write.
func (m *FS) InUse() (dirs []string) {
	for _, r := range m.state.Load().live {
		dirs = append(dirs, r.dir)
	}
	return dirs
}

// Failures returns, by directory, why a replica was left out or could not be attached.
func (m *FS) Failures() map[string]error {
	all := make(map[string]error)
	for _, v := range m.left.Range {
		if r := v.(*replica); !errors.Is(r.failure(), errDetached) {
			all[r.dir] = r.failure()
		}
	}
	return all
}

// Shrink removes replicas from the membership until n are left: first those that are out of service, and then those
// that are not in keep. Their files stay; see Erase. Attach, Shrink and Erase must not be called concurrently.
func (m *FS) Shrink(n int, keep []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for {
		s := *m.state.Load()
		if err := m.check(&s); err != nil || len(s.members) <= max(n, 1) {
			return err
		}
		detached := make(map[*replica]error)
		i := slices.IndexFunc(s.members, func(id uint64) bool {
			return !slices.ContainsFunc(s.live, func(r *replica) bool { return r.id == id })
		})
		for _, r := range s.live {
			if i < 0 && !slices.Contains(keep, r.dir) {
				i, detached[r] = slices.Index(s.members, r.id), errDetached
			}
		}
		if i < 0 {
			return nil
		}
		s.members = slices.Delete(slices.Clone(s.members), i, i+1)
		if err := m.publish(s, detached); err != nil {
			return err
		}
	}
}

// Erase removes the files in dir if they belong to a replica that is no longer a member.
func (m *FS) Erase(dir string) error {
	r, rec, err := m.examine(dir)
	if err != nil || slices.Contains(m.state.Load().members, rec.ID) || slices.Contains(m.InUse(), dir) {
		return err
	}
	m.left.Delete(dir)
	// Without an epoch record, dir is not a replica.
	if rec.ID == 0 && rec.Epoch == 0 {
		return nil
	}
	for _, part := range m.parts {
		for _, name := range []string{dir + part, dir + part + nextSuffix, dir + part + oldSuffix} {
			if err := r.within(func() error { return m.FS.RemoveAll(name) }); err != nil {
				m.drop(r, errDetached)
				return err
			}
		}
	}
	defer m.drop(r, errDetached)
	return r.within(func() error {
		if err := syncDir(m.FS, m.PathDir(dir)); err != nil {
			return err
		}
		return m.FS.Remove(EpochFile(dir))
	})
}
