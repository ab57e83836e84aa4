package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/lock"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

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

// StoreConfig describes how to open the metadata store of a server.
type StoreConfig struct {
	Engine    local.Config // OpenStore sets Dir, MustExist, Logger and FS
	DataDirs  []string     // all data directories of the server
	StoreDirs []string     // if set, these directories hold the metadata store instead of DataDirs
	// Maximum number of copies, 1 or 3; 0 keeps the previous setting. With 1, an outdated copy is accepted.
	Replicas int
	// OneBodyReplica indicates that the operator keeps one replica of each object, and so needs only one disk.
	OneBodyReplica bool
	Logger         *slog.Logger
}

// Store is the metadata store of a server, with copies in up to three of its directories.
type Store struct {
	KV *cluster.Store

	dir       *Dir
	cfg       StoreConfig
	mirror    *mirrorfs.FS
	storeOnly []string // the directories that are only for the metadata store

	reconciling lock.Mutex
	retryAt     map[string]time.Time // by data directory: earliest time for the next attempt to copy the store there
	placed      atomic.Pointer[placement]

	log    *local.Store // log of a node; see OpenLog
	roster atomic.Pointer[cluster.Roster]
}

// OpenStore opens the metadata store of dir. It returns ErrOtherStore if the metadata store is older than the one that
// was served last, or belongs to another server, and cluster.ErrNewerVersion or kv.ErrOlderVersion if it needs a
// different release. After ErrSetAside it can be called again. The caller must call Close.
func OpenStore(ctx context.Context, dir *Dir, cfg StoreConfig) (*Store, error) {
	s := &Store{dir: dir, cfg: cfg, retryAt: make(map[string]time.Time)}
	c := cfg.Engine
	c.Dir, c.Logger = dir.Store(), cfg.Logger.With("part", "store")
	// after the first start, an empty directory means that the metadata store was lost
	c.MustExist = dir.Started() && (dir.Membership() == nil || !exists(c.Dir+damagedSuffix))
	s.roster.Store(dir.SavedRoster())
	if err := s.openMirror(ctx, c); err != nil {
		return nil, err
	}
	c.FS = s.mirror
	state, err := local.Open(c)
	if errors.Is(err, local.ErrNewerFormat) {
		return nil, fmt.Errorf("%w: %w", ErrNewerSchema, err)
	} else if err != nil {
		// If other nodes can replace a damaged store, rename it out of the way and return ErrSetAside.
		return nil, cmp.Or(s.setAside(c.Dir, err), err)
	}
	s.KV = cluster.NewStore(state)
	if err = s.KV.LoadVersion(ctx); err == nil {
		err = checkAge(ctx, s.KV, dir)
	}
	if err == nil && dir.Membership() == nil {
		err = s.KV.UseBinaryVersion(ctx)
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

// Close closes the metadata store; the log must be closed already. If either is damaged and other nodes can replace it,
// the error is ErrSetAside.
func (s *Store) Close() error {
	if err := s.KV.Close(); err != nil {
		return err
	}
	if e := s.KV.Engine(); e != nil && errors.Is(e.Err(), replicated.ErrDiverged) {
		return s.setDivergedAside(replicated.ErrDiverged)
	}
	return errors.Join(s.setAside(s.dir.Store(), damageOf(s.KV.Store)), s.setAside(s.dir.Log(), damageOf(s.log)))
}

// RecordStart records that the server has started successfully. From then on, the metadata store and the devices must
// exist.
func (s *Store) RecordStart(ctx context.Context) error {
	if err := countStart(ctx, s.KV, s.dir); err != nil {
		return err
	}
	s.ReplicateIdentity()
	return nil
}

// Warnings returns messages for the operator about damaged files, and about data that is kept after a loss.
func (s *Store) Warnings() []string {
	var found []string
	for _, d := range s.KV.Damaged() {
		if !s.KV.Standalone() {
			found = append(found, fmt.Sprintf("metadata store file %v: some records cannot be read on this node; it "+
				"fetches the metadata again automatically once the cluster has another active node", d))
			continue
		}
		found = append(found, fmt.Sprintf("metadata store file %v: some records cannot be read; stop the server and "+
			"run aureole repair %s", d, s.dir.Path()))
	}
	if s.dir.KeepOrphans() {
		found = append(found, "orphaned object data is kept because a repair or rebuild lost metadata; recover it "+
			"with aureole admin salvage, then run aureole repair --forget-lost to allow its deletion")
	}
	return found
}

// ReplicateIdentity copies the key and credential files that other packages have written to Dir.Path to the other
// directories.
func (s *Store) ReplicateIdentity() { s.dir.replicate() }

func (s *Store) logConfig(shards int, mustExist bool) local.Config {
	c := local.Default(s.dir.Log())
	c.Shards, c.MustExist, c.ReserveBytes, c.OpenFiles = shards, mustExist, 0, 100
	// A log is appended to and seldom read, so large memtables would save it nothing.
	c.MemTableBytes, c.CacheBytes, c.Logger = 4<<20, 8<<20, s.cfg.Logger.With("part", "log")
	return c
}

// OpenLog opens the store that holds a node's Raft logs. If empty is set, it removes an existing one first.
func (s *Store) OpenLog(empty bool) (*local.Store, error) {
	// After the first start the log must exist, unless it is being reset or was set aside as damaged.
	c := s.logConfig(s.KV.Shards(), !empty && s.dir.Started() && !exists(s.dir.Log()+damagedSuffix))
	c.FS = s.mirror
	if empty {
		if err := errors.Join(c.FS.RemoveAll(c.Dir), s.dir.save(func(path string) error {
			return os.RemoveAll((&Dir{storePath: path}).ReplayedLog())
		})); err != nil {
			return nil, err
		}
	}
	log, err := local.Open(c)
	s.log = log
	return log, cmp.Or(s.setAside(c.Dir, err), err)
}
