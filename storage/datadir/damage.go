package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/pebbledb/mirrorfs"
)

// A node of a cluster sets a damaged store or log aside, by renaming its directory. While the renamed directory exists,
// the metadata store in its place is incomplete, and is filled before the node takes part in the cluster.

// ErrSetAside means that the metadata store of a node was damaged and was set aside. The next start fetches the
// metadata store from the other nodes.
var ErrSetAside = errors.New("the damaged store was set aside")

const (
	damagedSuffix = ".damaged"
	rosterFile    = "roster.json"
)

// savedRoster is the content of rosterFile.
type savedRoster struct {
	Version kv.Version `json:"version"`
	cluster.Roster
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// DamagedStore returns the directory to which a damaged store is set aside.
func (d *Dir) DamagedStore() string { return d.Store() + damagedSuffix }

// SavedRoster returns the roster that the node has saved last; nil if there is none that can be read.
func (d *Dir) SavedRoster() *cluster.Roster {
	var saved savedRoster
	data, err := os.ReadFile(filepath.Join(d.path, rosterFile))
	if err != nil || json.Unmarshal(data, &saved) != nil || d.Membership() == nil {
		return nil
	}
	saved.Roster.Version = saved.Version
	return &saved.Roster
}

// SaveRoster implements cluster.Disk.
func (s *Store) SaveRoster(r *cluster.Roster) error {
	saved := savedRoster{r.Version, *r}
	saved.Invitations = nil
	data, err := json.Marshal(saved)
	if err == nil {
		err = s.dir.saveFile(rosterFile, data)
	}
	if err == nil {
		s.roster.Store(r)
	}
	return err
}

// SavedRoster implements cluster.Disk.
func (s *Store) SavedRoster() *cluster.Roster { return s.roster.Load() }

// setAside sets the closed store at a path aside if cause is damage, and other nodes can replace the metadata store. It
// then returns ErrSetAside, and otherwise nil.
func (s *Store) setAside(path string, cause error) (err error) {
	if !errors.Is(cause, local.ErrDamaged) || !s.SavedRoster().CanRefill(s.dir.ID()) {
		return nil
	}
	store := s.dir.Store()
	if s.mirror != nil {
		inUse := s.mirror.InUse()
		if len(inUse) != 1 { // the next start looks for an intact copy
			return fmt.Errorf("%w: %w", ErrSetAside, cause)
		}
		// Translate path to the one mirror copy that is still in use.
		store, path = inUse[0], inUse[0]+path[len(store):]
	}
	// Detach this copy from the mirror before changing it directly.
	if err := mirrorfs.Isolate(store); err != nil {
		return fmt.Errorf("set the damaged store aside: %w", err)
	}
	if aside := path + damagedSuffix; exists(aside) {
		err = discard(path) // the replacement is damaged too; keep the store set aside earlier, which has more data
	} else {
		err = Rename(path, aside)
	}
	if err != nil {
		return fmt.Errorf("set the damaged store aside: %w", err)
	}
	return fmt.Errorf("%w: %w", ErrSetAside, cause)
}

// damageOf returns the first damage that was found in a store, which may be nil.
func damageOf(st *local.Store) error {
	if st == nil || len(st.Damaged()) == 0 {
		return nil
	}
	return st.Damaged()[0]
}

// Refill implements cluster.Disk.
func (s *Store) Refill(fill func(replicated.Damage) error) (err error) {
	state, log := s.dir.DamagedStore(), s.dir.Log()+damagedSuffix
	d := replicated.Damage{LostLog: exists(log)}
	if exists(state) {
		c := local.Default(state)
		c.Shards, c.MustExist, c.ReserveBytes, c.OpenFiles = s.KV.Shards(), true, 0, 100
		if d.State, err = local.Open(c); err != nil {
			s.cfg.Logger.Warn("nothing of the damaged store can be used", "err", err)
		}
	} else if !d.LostLog {
		return nil
	}
	err = fill(d)
	if d.State != nil {
		_ = d.State.Close() // only its intact rows were needed
	}
	if err != nil {
		return err
	}
	// The removal must be durable before the log is used: a repeated fill would roll back the node's Raft votes.
	return errors.Join(discard(state), discard(log))
}

// discard removes a directory so that a crash leaves all of it or nothing under its name.
func discard(path string) error {
	trash := path + ".discarded"
	if err := os.RemoveAll(trash); err != nil || !exists(path) {
		return err
	}
	if err := Rename(path, trash); err != nil {
		return err
	}
	return os.RemoveAll(trash)
}

const divergedInfix = ".diverged-"

// setDivergedAside keeps the closed store and log of a node after replicated.ErrDiverged, and leaves empty damaged
// ones. So the next start takes everything from the other nodes.
func (s *Store) setDivergedAside(cause error) error {
	store := append(s.mirror.InUse(), s.dir.Store())[0]
	err := mirrorfs.Isolate(store)
	// The log goes last. It has the evidence, which is needed again after a crash in between.
	for _, path := range []string{store, store + logSuffix} {
		if err == nil {
			err = os.MkdirAll(path+damagedSuffix, 0o700)
		}
		if err == nil {
			err = Rename(path, path+divergedInfix+time.Now().UTC().Format("20060102T150405Z"))
		}
	}
	if err != nil {
		return fmt.Errorf("set the diverged store aside: %w", err)
	}
	return fmt.Errorf("%w: %w", ErrSetAside, cause)
}

// findDiverged returns the stores that setDivergedAside has kept in a data directory.
func findDiverged(path string) (found []string) {
	names, _ := fs.Glob(os.DirFS(path), "store"+divergedInfix+"*") // fails only for a bad pattern
	for _, name := range names {
		found = append(found, filepath.Join(path, name))
	}
	return found
}

// Diverged returns the stores with commits that the cluster has lost, as found when d was opened.
func (d *Dir) Diverged() (found []string) {
	for _, k := range d.all() {
		found = append(found, k.diverged...)
	}
	return found
}
