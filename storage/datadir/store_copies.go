package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
	"github.com/aureole-cloud/aureole/storage/ring"
)

const (
	logSuffix = "-log"
	// aloneFile holds the last mirrorfs epoch (the generation number of the copies) at which one of two copies of the
	// metadata store continued without the other.
	aloneFile = "store.alone"
	// nodeCopies is the number of metadata store copies on a cluster node. Two survive the loss of any one disk, and
	// other nodes have further replicas.
	nodeCopies = 2
)

// StoreDir returns the directory of the metadata store, or of its replica, in a data directory.
func StoreDir(path string) string { return filepath.Join(path, "store") }

// storeDirs returns where replicas of the metadata store may be, beginning with the newest.
func (d *Dir) storeDirs() []string {
	dirs := []string{d.Store()}
	for _, k := range d.working() {
		if k.path != d.storePath {
			dirs = append(dirs, StoreDir(k.path))
		}
	}
	return dirs
}

// NewestReplicas returns the directories whose copy of the metadata store is known to have all commits. The server must
// be stopped.
func NewestReplicas(dir *Dir) []string {
	// Without an epoch file, the store is not mirrored.
	if !exists(mirrorfs.EpochFile(dir.Store())) {
		return []string{dir.Store()}
	}
	return mirrorfs.Newest(dir.storeDirs())
}

// openMirror opens the copies that the metadata store has. reconcile adds and removes copies.
func (s *Store) openMirror(ctx context.Context, c local.Config) (err error) {
	if err := s.findStoreDirs(); err != nil {
		return err
	}
	// No working disk has the store, so report the failed disks, which may have it.
	if c.MustExist && len(s.dir.working()) < len(s.dir.all()) && !exists(c.Dir) && mirrorfs.Epoch(c.Dir) == 0 {
		return s.dir.withFaults(local.ErrEmpty)
	}
	var setAside func() error
	s.mirror, err = mirrorfs.Open(ctx, mirrorfs.Config{
		Dirs: s.dir.storeDirs(), Siblings: []string{logSuffix}, Logger: c.Logger, Accept: s.acceptOutdated,
		Verify: func(dir string) error {
			c.MustExist = true
			part, err := dir, VerifyStore(ctx, c, dir)
			if err == nil && s.dir.Membership() != nil {
				part, err = dir+logSuffix, VerifyStore(ctx, s.logConfig(0, true), dir+logSuffix)
			}
			if dir == c.Dir {
				setAside = func() error { return s.setAside(part, err) }
			}
			return err
		},
		OnSingleReplica: func(epoch uint64) {
			if err := s.dir.saveFile(aloneFile, strconv.AppendUint(nil, epoch, 10)); err != nil {
				c.Logger.Error("cannot record on the other disks that a metadata store replica is outdated", "err", err)
			}
		},
	})
	switch {
	case errors.Is(err, mirrorfs.ErrNoQuorum):
		ways := "accept one that may be outdated with --store-replicas 1"
		if len(s.dir.all()) == 2 { // a write needs both devices, so that setting is not enough
			ways = "accept one that may be outdated: add an empty directory on another disk with an additional " +
				"--data, or keep fewer replicas with --replicas 1"
		}
		return fmt.Errorf("%w; mount the others and name them with --data, or %s", s.dir.withFaults(err), ways)
	case errors.Is(err, local.ErrNewerFormat):
		return fmt.Errorf("%w: %w", ErrNewerSchema, err)
	case errors.Is(err, local.ErrDamaged) && setAside != nil:
		return cmp.Or(setAside(), err)
	case err == nil && s.cfg.Replicas != 0 && s.cfg.Replicas != s.dir.manifest.StoreCopies:
		return s.dir.update(func(m *Manifest) { m.StoreCopies = s.cfg.Replicas })
	}
	return err
}

// acceptOutdated decides whether the server starts although the missing copies of the metadata store may be newer.
func (s *Store) acceptOutdated(copies int) bool {
	d := s.dir
	if working := d.working(); copies == 2 && len(working) >= max(2, len(d.all())-1) &&
		!slices.ContainsFunc(working, func(k *disk) bool { return k.alone > mirrorfs.Epoch(d.Store()) }) {
		return true // had the missing copy continued alone, aloneFile on the other disks would say so
	}
	isNew := func(path string) bool { return !slices.Contains(pathsOf(d.all()), path) }
	// With two disks, the operator gives up the missing one by asking for one replica or adding a directory.
	declaredLost := len(d.all()) == 2 && (s.cfg.OneBodyReplica || slices.ContainsFunc(s.cfg.DataDirs, isNew))
	// CanRefill means that other nodes can supply the missing commits.
	if s.cfg.Replicas != 1 && !declaredLost && !s.SavedRoster().CanRefill(d.ID()) {
		return false
	}
	s.cfg.Logger.Warn("starting from a copy of the metadata store that may be outdated", "dir", d.Store())
	return d.Membership() == nil || d.markCopied() == nil
}

// findStoreDirs fills s.storeOnly with the directories dedicated to the metadata store, and writes a label file into
// new ones.
func (s *Store) findStoreDirs() error {
	d := s.dir
	for _, path := range slices.Concat(s.cfg.DataDirs, s.cfg.StoreDirs) {
		named := slices.Contains(s.cfg.StoreDirs, path)
		known := d.selectDisks(func(k *disk) bool { return k.path == path })
		switch {
		case len(known) > 0:
			// An existing label wins over the configuration: a device (nonzero ID) cannot become store-only.
			named = known[0].storeOnly || named && known[0].label.ID == 0
		case named:
			if err := d.labelStoreDir(path); err != nil {
				return fmt.Errorf("store-dir: %w", err)
			}
		case inspect(path).owner() == "":
			if err := checkNew(path); err != nil {
				return err
			}
		}
		if named {
			s.storeOnly = append(s.storeOnly, path)
		}
	}
	if len(s.storeOnly) != len(s.cfg.StoreDirs) {
		return fmt.Errorf("store-dir: %w: %d directories were given, but the metadata directories are %q; a "+
			"directory is either a device or reserved for the metadata store",
			ErrUnusable, len(s.cfg.StoreDirs), s.storeOnly)
	}
	return nil
}

func (d *Dir) labelStoreDir(path string) error {
	if c := inspect(path); c.err != nil || c.owner() != "" {
		return cmp.Or(c.err, fmt.Errorf("%w: %s holds the data of a server; give an empty directory", ErrUnusable,
			path))
	}
	name := filepath.Join(path, storeLabel)
	if id, _ := os.ReadFile(name); string(id) == d.ID() {
		return nil
	}
	if err := checkNew(path); err != nil {
		return err
	}
	if err := makeDataDir(path); err != nil {
		return err
	}
	return WriteFile(name, []byte(d.ID()), 0o600)
}

// placement is where the metadata store should be.
type placement struct {
	candidates []string // data directories, the best first
	copies     int
}

// place returns the placement for the devices of this server.
func (s *Store) place(devices []ring.Device) placement {
	p, leaving := placement{candidates: slices.Clone(s.storeOnly)}, make(map[string]bool)
	for _, d := range devices {
		if len(s.storeOnly) == 0 {
			p.candidates, leaving[d.Hint] = append(p.candidates, d.Hint), !d.AcceptsData()
		}
	}
	inUse, failed := s.paths(), s.mirror.Failures()
	// Prefer devices that are staying, then those with a copy in use, then those whose copy has failed.
	slices.SortStableFunc(p.candidates, func(a, b string) int {
		return cmp.Or(prefer(!leaving[a], !leaving[b]), prefer(slices.Contains(inUse, a), slices.Contains(inUse, b)),
			prefer(failed[StoreDir(a)] != nil, failed[StoreDir(b)] != nil))
	})
	p.copies = min(len(p.candidates), cmp.Or(s.dir.manifest.StoreCopies, mirrorfs.Replicas))
	if s.SavedRoster().CanRefill(s.dir.ID()) {
		p.copies = min(p.copies, nodeCopies)
	}
	return p
}

// paths returns the data directories whose copies of the metadata store are in use.
func (s *Store) paths() (paths []string) {
	for _, dir := range s.mirror.InUse() {
		paths = append(paths, filepath.Dir(dir))
	}
	return paths
}

// Snapshots returns a directory for snapshots, on a disk that has the metadata store. The next start removes what is
// left there.
func (s *Store) Snapshots() string {
	return filepath.Join(append(s.paths(), s.dir.Path())[0], "snapshots")
}

// reconcile copies the keys to all directories of the server, and the metadata store to the best working ones. Copies
// reports what is missing afterwards.
func (s *Store) reconcile(ctx context.Context, own func() []ring.Device) error {
	s.reconciling.Lock()
	defer s.reconciling.Unlock()
	devices := own()
	if len(devices) == 0 {
		return nil
	}
	p, paths := s.place(devices), slices.Clone(s.storeOnly)
	for _, d := range devices {
		paths = append(paths, d.Hint)
	}
	defer s.placed.Store(&p)
	// Record the directories first, so that the next start finds every copy.
	if err := s.dir.setDisks(slices.Concat(paths, s.dir.manifest.Disks, s.paths())); err != nil {
		return err
	}
	var keep []string
	for _, path := range p.candidates {
		if len(keep) < p.copies && s.attach(ctx, path) {
			keep = append(keep, StoreDir(path))
		}
	}
	// Drop a copy that is in use only once the wanted copies are complete.
	if err := s.mirror.Shrink(max(p.copies, len(s.paths())), keep); err != nil {
		return err
	} else if len(keep) == p.copies {
		if err := s.mirror.Shrink(p.copies, keep); err != nil {
			return err
		}
	}
	inUse := s.paths()
	for _, k := range s.dir.working() {
		surplus := len(keep) == p.copies || !slices.Contains(p.candidates, k.path)
		// Erase surplus copies. Keep a directory listed if that fails or it holds instance files.
		if surplus && !slices.Contains(inUse, k.path) && s.mirror.Erase(StoreDir(k.path)) != nil || k.hasGuests {
			paths = append(paths, k.path)
		}
	}
	return s.dir.setDisks(append(paths, inUse...))
}

// attach tries to create a copy of the metadata store in a data directory, unless it has one. It reports whether the
// directory has a copy in use afterwards.
func (s *Store) attach(ctx context.Context, path string) bool {
	began := time.Now()
	if slices.Contains(s.paths(), path) || began.Before(s.retryAt[path]) {
		return slices.Contains(s.paths(), path)
	}
	// The disk may have been unmounted a moment ago.
	if disks := s.dir.selectDisks(func(k *disk) bool { return k.path == path && k.current }); len(disks) == 0 ||
		onEach(disks, 0, func(k *disk) error { return k.check(s.dir.ID()) })[0] != nil {
		return false
	}
	err := s.mirror.Attach(ctx, StoreDir(path))
	s.retryAt[path] = time.Now().Add(2 * time.Since(began))
	if err == nil { // the backoff above keeps a bad disk from taking up all the time
		s.cfg.Logger.Info("the metadata store has an up-to-date copy", "data", path)
	}
	return err == nil
}

// Copies specifies on how many disks of this server the metadata store and the keys were last seen to be up to date.
type Copies struct {
	Store, Keys int
	Wanted      int
	// Faults says, by data directory, why it has no copy. It is empty if there are as many copies as wanted.
	Faults map[string]string
}

// Copies reports the copies of the metadata store and the keys, without any I/O. It returns the zero value on a
// compute-only node.
func (s *Store) Copies() Copies {
	p := s.placed.Load()
	if p == nil {
		return Copies{}
	}
	keys, failed := s.dir.Paths(), s.mirror.Failures()
	inUse := slices.DeleteFunc(s.paths(), func(path string) bool { return s.dir.faultAt(path) != nil })
	c := Copies{Store: len(inUse), Keys: len(keys), Wanted: p.copies, Faults: make(map[string]string)}
	lacking := slices.DeleteFunc(slices.Clone(p.candidates), func(path string) bool {
		return slices.Contains(inUse, path) && slices.Contains(keys, path)
	})
	for _, path := range lacking {
		switch err := cmp.Or(s.dir.faultAt(path), failed[StoreDir(path)]); {
		// There are enough copies without this directory.
		case len(p.candidates)-len(lacking) >= p.copies:
		case err != nil:
			c.Faults[path] = err.Error()
		case !slices.Contains(keys, path):
			c.Faults[path] = "the disk is full"
		default:
			c.Faults[path] = "it is being written"
		}
	}
	return c
}
