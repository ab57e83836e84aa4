package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

// NewestReplicas returns the directories of the replicas of a stopped server's store that are known to have all
// commits.
func NewestReplicas(dir *Dir) []string {
	dirs := []string{dir.Store()}
	if len(dir.StoreReplicas()) == 0 {
		return dirs
	}
	for _, path := range dir.OtherStoreReplicas() {
		dirs = append(dirs, StoreDir(path))
	}
	return mirrorfs.Newest(dirs)
}

// VerifyStore implements mirrorfs.Config.Verify.
func VerifyStore(ctx context.Context, c local.Config, dir string) error {
	c.Dir = dir
	st, err := local.Open(c)
	if errors.Is(err, local.ErrLocked) {
		return fmt.Errorf("%w: %w", mirrorfs.ErrInUse, err)
	} else if err != nil {
		return err
	}
	_, _, err = st.Verify(ctx)
	for _, damage := range st.Damaged() {
		err = errors.Join(err, damage)
	}
	return errors.Join(err, st.Close())
}

// StoreConfig says how to open the store of a server.
type StoreConfig struct {
	Engine   local.Config // OpenStore sets Dir, MustExist, Logger and FS
	DataDirs []string     // all data directories of the server
	Replicas int          // 1 or 3; 0 means 3 for a new server with three data directories, and otherwise no change
	Logger   *slog.Logger
}

// Store is the store of a server, in one data directory or replicated over three.
type Store struct {
	KV *cluster.Store

	dir       *Dir
	cfg       StoreConfig
	mirror    *mirrorfs.FS // nil if the store has one replica
	otherDirs []string     // the other data directories that have a replica

	log    *local.Store // of a node; see OpenLog
	roster atomic.Pointer[cluster.Roster]
}

// OpenStore opens the store of dir. It returns ErrOtherStore if the store is older than the one that was served last,
// or belongs to another server, and cluster.ErrNewerVersion if it needs a newer program. After ErrSetAside it can be
// called again. The caller must call Close.
func OpenStore(ctx context.Context, dir *Dir, cfg StoreConfig) (*Store, error) {
	s := &Store{dir: dir, cfg: cfg}
	c := cfg.Engine
	c.Dir, c.Logger = dir.Store(), cfg.Logger.With("part", "store")
	// after the first start, an empty directory means that the store was lost
	c.MustExist = dir.Started() && (dir.Membership() == nil || !exists(c.Dir+damagedSuffix))
	s.roster.Store(dir.SavedRoster())
	if err := s.mirrorStore(ctx, &c); err != nil {
		return nil, err
	}
	state, err := local.Open(c)
	if errors.Is(err, local.ErrNewerFormat) {
		return nil, fmt.Errorf("%w: %w", ErrNewerSchema, err)
	} else if err != nil {
		return nil, cmp.Or(s.setAside(c.Dir, err), err)
	}
	s.KV = cluster.NewStore(state)
	if err = s.KV.LoadVersion(ctx); err == nil {
		err = checkAge(ctx, s.KV, dir)
	}
	if err == nil && dir.Membership() == nil {
		err = s.KV.UseProgramVersion(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// OpenRemoteStore is OpenStore for a compute-only node that keeps no local store. The result must not be closed.
func OpenRemoteStore(ctx context.Context, dir *Dir, log *slog.Logger) (*Store, error) {
	s := &Store{KV: cluster.NewStore(nil), dir: dir, cfg: StoreConfig{Logger: log}}
	s.roster.Store(dir.SavedRoster())
	return s, s.KV.LoadVersion(ctx)
}

// Close closes the store; the log must be closed already. If either is damaged and other nodes can replace it, the
// error is ErrSetAside.
func (s *Store) Close() error {
	if err := s.KV.Close(); err != nil {
		return err
	}
	return errors.Join(s.setAside(s.dir.Store(), damageOf(s.KV.Store)), s.setAside(s.dir.Log(), damageOf(s.log)))
}

// RecordStart records that the server has started successfully. From then on, the store and the devices must exist.
func (s *Store) RecordStart(ctx context.Context) error {
	if err := countStart(ctx, s.KV, s.dir); err != nil {
		return err
	}
	s.ReplicateIdentity()
	return nil
}

// Warnings returns messages for the operator about damaged files, about data that is kept because of an earlier loss,
// and about replicas of the store that are not in use.
func (s *Store) Warnings() []string {
	var found []string
	for _, d := range s.KV.Damaged() {
		if !s.KV.Alone() {
			found = append(found, fmt.Sprintf("the store's file %v: some records cannot be read here; "+
				"a node fetches its store again by itself once the cluster has version 3 and another active node", d))
			continue
		}
		found = append(found, fmt.Sprintf("the store's file %v: some records cannot be read; "+
			"stop the server and run aureole repair %s", d, s.dir.Path()))
	}
	if s.dir.KeepOrphans() {
		found = append(found, "bodies without a record are kept since a repair lost records; "+
			"aureole repair --forget-lost lets them go")
	}
	if s.mirror != nil {
		for _, what := range s.mirror.Failures() {
			found = append(found, what+": restart with its disk, or with a new one as a further --data")
		}
	}
	return found
}

// mirrorStore changes c to the configuration of a store with three replicas, if the server has three or should get
// them.
func (s *Store) mirrorStore(ctx context.Context, c *local.Config) error {
	replicas := s.cfg.Replicas
	switch {
	case s.dir.Membership() != nil: // the other nodes have the replicas
		replicas = 1
	case replicas != 0 || len(s.cfg.DataDirs) < mirrorfs.Replicas || len(s.dir.StoreReplicas()) > 0:
	case !s.dir.Started():
		replicas = mirrorfs.Replicas
	default:
		s.cfg.Logger.Warn("the store is only in the first data directory; --store-replicas 3 keeps it on three, " +
			"and --store-replicas 1 ends this warning")
	}
	if len(s.dir.StoreReplicas()) == 0 && replicas != mirrorfs.Replicas {
		return nil
	}
	dirs, err := s.replicaDirs()
	if err != nil {
		return err
	}
	plain := *c
	cfg := mirrorfs.Config{Logger: c.Logger, Verify: func(dir string) error { return VerifyStore(ctx, plain, dir) }}
	for _, path := range dirs {
		cfg.Dirs = append(cfg.Dirs, StoreDir(path))
	}
	if replicas == 1 {
		err := mirrorfs.Dissolve(cfg)
		for _, path := range dirs[1:] {
			if err == nil {
				err = removeIdentity(path)
			}
		}
		if err != nil {
			return err
		}
		return s.dir.setStoreReplicas(nil)
	}
	if len(s.dir.StoreReplicas()) == 0 && len(dirs) < mirrorfs.Replicas {
		return errors.New("store-replicas: three replicas need three --data directories")
	}
	if err := s.dir.setStoreReplicas(slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.dir.StoreReplicas(),
		dirs))))); err != nil {
		return err
	}
	if s.mirror, err = mirrorfs.Open(cfg); errors.Is(err, mirrorfs.ErrNoQuorum) {
		return fmt.Errorf("%w; mount the others and name them by --data, "+
			"or accept one that may be outdated by --store-replicas 1", err)
	} else if err != nil {
		return err
	}
	c.FS, c.OpenFiles, s.otherDirs = s.mirror, max(80, c.OpenFiles/mirrorfs.Replicas), dirs[1:]
	return nil
}

// replicaDirs returns up to three data directories for the store: the first, those that have a replica, and then new
// ones. A directory that had a replica and is empty now is not new: its disk may not be mounted.
func (s *Store) replicaDirs() ([]string, error) {
	dirs, fresh := []string{s.dir.Path()}, []string(nil)
	for _, path := range s.cfg.DataDirs {
		if !s.dir.Started() { // nothing may be written to a directory that the ring will refuse
			if err := PrepareDevice(path); err != nil {
				return nil, fmt.Errorf("data: %w", err)
			}
		}
		if err := s.dir.checkReplicaDir(path); err != nil {
			return nil, err
		}
		_, noCopy := os.Stat(mirrorfs.EpochFile(StoreDir(path)))
		_, noDevice := ReadDevice(path)
		switch {
		case path == s.dir.Path():
		case noCopy == nil:
			dirs = append(dirs, path)
		case noDevice == nil || !s.dir.Started() || !slices.Contains(s.dir.StoreReplicas(), path):
			if err := s.dir.checkNewReplicaDir(path); err != nil {
				return nil, err
			}
			fresh = append(fresh, path)
		}
	}
	epoch := func(path string) uint64 { return mirrorfs.Epoch(StoreDir(path)) }
	for _, path := range s.dir.OtherStoreReplicas() { // like devices, they need no --data flag on later starts
		if len(s.cfg.DataDirs) < mirrorfs.Replicas && !slices.Contains(dirs, path) && epoch(path) > 0 {
			dirs = append(dirs, path)
		}
	}
	// a disk that was replaced may have been mounted again
	slices.SortStableFunc(dirs[1:], func(a, b string) int { return cmp.Compare(epoch(b), epoch(a)) })
	dirs = append(dirs, fresh...)
	return dirs[:min(len(dirs), mirrorfs.Replicas)], nil
}

// ReplicateIdentity enables the other directories with a replica of the store to take the place of the first.
func (s *Store) ReplicateIdentity() {
	for _, path := range s.otherDirs {
		if err := s.dir.copyIdentityTo(path); err != nil {
			s.cfg.Logger.Error("the keys could not be copied beside a replica of the store", "data", path, "err", err)
		}
	}
}

// OpenLog opens the store for the replicated logs of a node. If empty is set, it removes an existing one first.
func (s *Store) OpenLog(empty bool) (*local.Store, error) {
	c := local.Default(s.dir.Log())
	c.Shards, c.MustExist, c.ReserveBytes, c.OpenFiles = s.KV.Shards(), !empty && s.dir.Started(), 0, 100
	c.CacheBytes, c.Logger = 8<<20, s.cfg.Logger.With("part", "log")
	c.MustExist = c.MustExist && !exists(c.Dir+damagedSuffix)
	if empty {
		if err := errors.Join(os.RemoveAll(c.Dir), os.RemoveAll(s.dir.ReplayedLog())); err != nil {
			return nil, err
		}
	}
	log, err := local.Open(c)
	s.log = log
	return log, cmp.Or(s.setAside(c.Dir, err), err)
}
