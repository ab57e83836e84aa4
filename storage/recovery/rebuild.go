package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/journal"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// ErrStoreIntact means that a rebuild would replace a metadata store that may be newer than the journal.
var ErrStoreIntact = errors.New("the metadata store is intact")

// RebuildOptions are the options of Rebuild.
type RebuildOptions struct {
	Dirs   []string // directories of a stopped server, or of the stopped storage nodes of a cluster
	Force  bool     // continue despite ErrStoreIntact
	DryRun bool     // only find the recovery point
	Log    *slog.Logger
	// Prepare changes the rebuilt store before a server can start on it.
	Prepare func(context.Context, kv.Store) error
}

// RebuildReport is the result of Rebuild.
type RebuildReport struct {
	Time     time.Time // changes after this time may be missing
	Warnings []string
	Kept     []string // the remains of the old stores
}

type rebuild struct {
	RebuildOptions
	RebuildReport
	servers    []*datadir.Dir
	devices    map[blobref.DeviceID]blobpool.Device
	masterKeys [][]byte
}

// Rebuild replaces a lost metadata store with the state in the journal on the data disks, and changes no object data.
// Every node gets a replica, so a cluster keeps its members. An interrupted Rebuild must be repeated with Force.
func Rebuild(ctx context.Context, o RebuildOptions) (_ RebuildReport, err error) {
	r := &rebuild{RebuildOptions: o, devices: make(map[blobref.DeviceID]blobpool.Device)}
	defer func() {
		for _, dev := range r.devices {
			err = errors.Join(err, dev.Close())
		}
		for _, dir := range r.servers {
			err = errors.Join(err, dir.Close())
		}
	}()
	err = r.run(ctx)
	return r.RebuildReport, err
}

func (r *rebuild) run(ctx context.Context) error {
	pool, err := r.open(ctx)
	if err != nil {
		return err
	}
	defer pool.Close()
	point, err := journal.Find(ctx, pool, r.masterKeys)
	if err != nil {
		return err
	}
	r.Time = point.Time
	if point.Skipped != nil {
		r.warn("%v; if a data disk is missing, add it and rebuild again before you start a server", point.Skipped)
	}
	if r.DryRun {
		return nil
	}
	if err := r.writeStores(ctx, point); err != nil {
		return err
	}
	for _, dir := range r.servers {
		if err := dir.FinishRebuild(); err != nil {
			return err
		}
		r.Kept = append(r.Kept, dir.Kept()...)
	}
	return nil
}

func (r *rebuild) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// open locks the servers, and returns a pool that can read from their devices.
func (r *rebuild) open(ctx context.Context) (*blobpool.Pool, error) {
	for _, path := range r.Dirs {
		m, err := datadir.ReadManifest(path)
		switch {
		case errors.Is(err, datadir.ErrNewerSchema):
			return nil, err
		case err != nil: // such as the disk that had the metadata store
			r.warn("skipped %v", err)
		case !slices.ContainsFunc(r.servers, func(d *datadir.Dir) bool { return d.ID() == m.ID }):
			if err := r.openServer(ctx, path); err != nil {
				return nil, err
			}
		}
	}
	if len(r.devices) == 0 {
		return nil, errors.New("none of the directories is a readable data directory")
	}
	// The real ring is in the journal. Any ring will do, because a read searches all attached devices.
	b, err := ring.New(ring.DefaultConfig())
	if err == nil {
		_, err = b.Add(ring.Device{Node: r.servers[0].ID(), Name: "any", Weight: 1})
	}
	if err != nil {
		return nil, err
	}
	rg, _, err := b.Build(time.Now(), 0)
	if err != nil {
		return nil, err
	}
	return blobpool.New(blobpool.DefaultConfig(), rg, r.devices)
}

func (r *rebuild) openServer(ctx context.Context, path string) error {
	dir, err := datadir.OpenExisting(path, r.Dirs...)
	if err != nil {
		return err
	}
	r.servers = append(r.servers, dir)
	if m := dir.Membership(); m != nil && m.ComputeOnly {
		return fmt.Errorf("%s belongs to a compute-only node, which has no metadata or object data; omit it", path)
	} else if len(r.servers) > 1 && (m == nil || r.servers[0].Membership() == nil) {
		return fmt.Errorf("%s and %s do not belong to one server or cluster", r.servers[0].Path(), path)
	}
	if !r.Force && !r.DryRun {
		if intact := dir.IntactStore(ctx); intact != "" {
			return fmt.Errorf("%s: %w", intact, ErrStoreIntact)
		}
	}
	keys, err := dir.MasterKeys()
	if err != nil { // another node's keys may do
		r.warn("cannot read the master key in %s: %v", path, err)
	}
	r.masterKeys = append(r.masterKeys, keys...)
	for number, path := range dir.DevicePaths() {
		id := blobref.DeviceID(number)
		if r.devices[id] != nil {
			return fmt.Errorf("%s is not the only device %d; the directories belong to different clusters", path, id)
		}
		dev, err := blobpool.OpenLocal(ctx, blob.Options{Dir: datadir.DeviceDir(path), Device: id, Logger: r.Log})
		if err != nil {
			r.warn("skipped %s: %v", path, err)
			continue
		}
		r.devices[id] = dev
	}
	return nil
}

func (r *rebuild) storeConfig(dir string, shards int) local.Config {
	c := local.Default(dir)
	c.Shards, c.Logger = shards, r.Log
	return c
}

// writeStores writes the new stores of all servers beside the old ones.
func (r *rebuild) writeStores(ctx context.Context, point *journal.RecoveryPoint) (err error) {
	first := r.servers[0]
	stateDir, logDir, err := first.BeginRebuild()
	if err != nil {
		return err
	}
	state, err := point.Restore(ctx, r.storeConfig(stateDir, 0))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	if err := errors.Join(r.Prepare(ctx, state), r.checkDevices(ctx, state)); err != nil {
		return err
	}
	if first.Membership() == nil {
		return removeOthers(ctx, state, first.ID())
	}
	roster, err := r.checkRoster(ctx, state)
	if err != nil {
		return err
	}
	now := time.Now()
	bootstrap := func(state *local.Store, logDir string) error {
		log, err := local.Open(r.storeConfig(logDir, state.Shards()))
		if err != nil {
			return err
		}
		return errors.Join(replicated.BootstrapRebuilt(ctx, state, log, now, roster.Voters), log.Close())
	}
	for _, dir := range r.servers[1:] {
		if err := r.writeReplica(ctx, dir, state, bootstrap); err != nil {
			return fmt.Errorf("%s: %w", dir.Path(), err)
		}
	}
	return bootstrap(state, logDir)
}

func (r *rebuild) writeReplica(
	ctx context.Context, dir *datadir.Dir, from *local.Store, bootstrap func(*local.Store, string) error,
) (err error) {
	stateDir, logDir, err := dir.BeginRebuild()
	if err != nil {
		return err
	}
	state, err := local.Open(r.storeConfig(stateDir, from.Shards()))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	for s := range kv.Shard(from.Shards()) {
		if err := state.ImportFrom(ctx, from, s, 1); err != nil { // any position is ahead of an empty store
			return err
		}
	}
	return bootstrap(state, logDir)
}

// checkDevices warns about devices that were not read, because they may hold a later recovery point.
func (r *rebuild) checkDevices(ctx context.Context, state kv.Store) error {
	v, err := state.Get(ctx, kv.Control, []byte(repair.RingRow))
	if err != nil {
		return fmt.Errorf("read the ring: %w", err)
	}
	rg, err := ring.Decode(v.Data)
	if err != nil {
		return fmt.Errorf("read the ring: %w", err)
	}
	for _, d := range rg.All() {
		if r.devices[d.ID] == nil {
			r.warn("device %d (%s) was not read, and may hold a newer part of the journal", d.ID, d.Hint)
		}
	}
	return nil
}

// checkRoster returns the roster, which must list all nodes that are rebuilt.
func (r *rebuild) checkRoster(ctx context.Context, state kv.Store) (*cluster.Roster, error) {
	roster, err := cluster.ReadRoster(ctx, state)
	if err != nil {
		return nil, err
	}
	absent := slices.Clone(roster.StorageNodes())
	for _, dir := range r.servers {
		i := slices.IndexFunc(absent, func(m cluster.NodeInfo) bool { return m.ID == dir.ID() })
		if i < 0 {
			return nil, fmt.Errorf("%s was not a node of this cluster at %s; omit it", dir.Path(),
				r.Time.Format(time.RFC3339))
		}
		absent = slices.Delete(absent, i, i+1)
	}
	for _, m := range absent {
		r.warn("node %s got no metadata store; remove it with aureole cluster remove --force, or run aureole "+
			"cluster recover if the others have no quorum", m.Name)
	}
	return roster, nil
}
