package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// LeaveReport is the result of LeaveCluster.
type LeaveReport struct {
	Devices []string      // directories of the devices that were taken from other nodes
	Lost    []ring.Device // devices that were given up
	// percentage of the partitions of which the server has too few fragments, so that their large objects are lost
	TooFewFragments float64
	// stores and logs that may have rows which the server lacks; it then keeps blobs without a record
	Kept    []string
	Damaged bool // no node had an intact store, so the metadata store must be repaired before the server starts
}

// leaving holds the state of one LeaveCluster call.
type leaving struct {
	log     *slog.Logger
	dir     *datadir.Dir
	others  []*datadir.Dir            // the directories of the other survivors
	devices map[string]datadir.Device // in the directories that were named, by path
	report  LeaveReport
}

// LeaveCluster turns the stopped node of a directory into a single server. survivors are data directories of other
// stopped nodes of its cluster. The server gets the newest replica of each shard among them, and their devices.
//
// If LeaveCluster is interrupted, it must be repeated with the same directories: it renames the logs first, so none of
// the servers can start as a node again.
func LeaveCluster(
	ctx context.Context, dataDir string, survivors []string, log *slog.Logger,
) (_ LeaveReport, err error) {
	l := &leaving{log: log, devices: make(map[string]datadir.Device)}
	defer func() {
		for _, dir := range append(l.others, l.dir) {
			if dir != nil {
				err = errors.Join(err, dir.Close())
			}
		}
	}()
	if l.dir, err = openNode(dataDir, survivors); err != nil {
		return l.report, err
	}
	for _, path := range survivors {
		if err := l.addSurvivor(ctx, path, survivors); err != nil {
			return l.report, err
		}
	}
	for _, dir := range l.others { // a survivor's records may come from a master key rotation that this node has missed
		if _, err := l.dir.MergeMasterKeys(dir.Path()); err != nil {
			return l.report, err
		}
	}
	if err := l.salvage(ctx); err != nil {
		return l.report, err
	}
	state, err := openStore(ctx, l.dir.Store(), log)
	if err != nil {
		return l.report, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	if err := l.takeDevices(ctx, state); err != nil {
		return l.report, err
	}
	if err := removeOthers(ctx, state, l.dir.ID()); err != nil {
		return l.report, err
	}
	for _, dir := range l.others {
		if err := dir.Retire(); err != nil {
			return l.report, err
		}
	}
	if err := l.dir.SetMembership(nil); err != nil {
		return l.report, err
	}
	l.report.Kept = l.dir.Kept()
	return l.report, os.RemoveAll(l.dir.ReplayedLog())
}

// openNode opens the storage node directory at path, together with any directories in named that belong to the same
// node.
func openNode(path string, named []string) (*datadir.Dir, error) {
	dir, err := datadir.OpenExisting(path, named...)
	switch {
	case err != nil:
		return nil, err
	case dir.Membership() == nil || !dir.Started():
		err = fmt.Errorf("%s has not served as a node of a cluster", path)
	case dir.Membership().ComputeOnly:
		err = fmt.Errorf("%s is the directory of a compute-only node, which has no records; recover a storage node",
			path)
	default:
		return dir, nil
	}
	return nil, errors.Join(err, dir.Close())
}

// addSurvivor checks a directory that the operator has named. It changes nothing.
func (l *leaving) addSurvivor(ctx context.Context, path string, named []string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if m, err := datadir.ReadManifest(path); err == nil && m.Membership != nil && m.Membership.ComputeOnly {
		return fmt.Errorf("%s is the directory of a compute-only node, which has no metadata or object data; omit it",
			path)
	}
	device, err := datadir.ReadDevice(path)
	if err != nil {
		return fmt.Errorf("%s is not a data directory of a node: %w", path, err)
	}
	// Region is the ID of the node that owns the device.
	id, own := device.Region, l.rosterOf(ctx, l.dir)
	theirs := new(cluster.Roster)
	m, err := datadir.ReadManifest(path)
	// A directory with only a device needs no manifest, but one with a metadata store does.
	if _, noStore := os.Stat(datadir.StoreDir(path)); err != nil && noStore == nil {
		return err
	} else if err == nil && m.ID != l.dir.ID() {
		i := slices.IndexFunc(l.others, func(dir *datadir.Dir) bool { return dir.ID() == m.ID })
		if i < 0 {
			dir, err := openNode(path, named)
			if err != nil {
				return err
			}
			i, l.others = len(l.others), append(l.others, dir)
		}
		id, theirs = m.ID, l.rosterOf(ctx, l.others[i])
	}
	removed := func(r *cluster.Roster, id string) bool {
		return slices.ContainsFunc(r.Nodes, func(m cluster.NodeInfo) bool {
			return m.ID == id && m.State == cluster.Removed
		})
	}
	// An interrupted call may have removed the survivor from the roster, after it has taken the device.
	if device.Region != l.dir.ID() &&
		(own.Find(id) == nil && theirs.Find(l.dir.ID()) == nil || removed(own, id) || removed(theirs, l.dir.ID())) {
		return fmt.Errorf("%s and %s are not directories of two nodes of one cluster, or one of the nodes was removed",
			path, l.dir.Path())
	}
	l.devices[path] = device
	return nil
}

// rosterOf returns the roster that a node knows; an empty one if it cannot be read.
func (l *leaving) rosterOf(ctx context.Context, dir *datadir.Dir) *cluster.Roster {
	if r := dir.SavedRoster(); r != nil {
		return r
	}
	if state, _ := l.openIntact(ctx, dir.Store()); state != nil {
		defer state.Close()
		if r, err := cluster.ReadRoster(ctx, state); err == nil {
			return r
		}
	}
	return new(cluster.Roster)
}

// openIntact opens a store. It returns nil and no error if the metadata store is missing or too damaged to be opened.
func (l *leaving) openIntact(ctx context.Context, path string) (*local.Store, error) {
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	st, err := openStore(ctx, path, l.log)
	if errors.Is(err, local.ErrDamaged) {
		l.log.Warn("a damaged store is not used", "err", err)
		return nil, nil
	}
	return st, err
}

// salvage copies into the server's metadata store the newest replica of each shard, unless an earlier call has done so.
func (l *leaving) salvage(ctx context.Context) error {
	if _, err := os.Stat(l.dir.ReplayedLog()); err == nil {
		return nil
	}
	// The survivors may lack rows of the damaged store, so keep unreferenced blobs.
	if _, err := os.Stat(l.dir.DamagedStore()); err == nil {
		if err := l.dir.SetKeepOrphans(true); err != nil {
			return err
		}
	}
	states, logs := []string{l.dir.DamagedStore()}, []string(nil)
	for _, dir := range append(slices.Clone(l.others), l.dir) {
		log, err := dir.WithdrawLog()
		if err != nil {
			return err
		}
		logs = append(logs, log)
		if dir != l.dir {
			states = append(states, dir.Store(), dir.DamagedStore())
		}
	}
	whole, err := l.merge(ctx, states, logs)
	if _, aside := os.Stat(l.dir.DamagedStore()); err == nil && !whole && aside == nil {
		// Fall back to the damaged store, which has most rows of the shards that no node has intact.
		l.report.Damaged = true
		if err = l.dir.RestoreDamagedStore(); err == nil {
			_, err = l.merge(ctx, states, logs)
		}
	}
	if err != nil {
		return err
	}
	return l.dir.DiscardLog()
}

// merge runs replicated.Salvage with the stores in some directories, and reports whether the server has all shards.
func (l *leaving) merge(ctx context.Context, states, logs []string) (whole bool, err error) {
	if _, err := os.Stat(l.dir.Store()); err != nil {
		if _, aside := os.Stat(l.dir.DamagedStore()); aside == nil {
			return false, nil // the node was stopped just after it had set its store aside
		}
		return false, err
	}
	state, err := openStore(ctx, l.dir.Store(), l.log)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	var opened [2][]*local.Store
	for i, paths := range [][]string{states, logs} {
		for _, path := range paths {
			st, err := l.openIntact(ctx, path)
			if err != nil {
				return false, err
			}
			if st != nil {
				defer st.Close()
				opened[i] = append(opened[i], st)
			}
		}
	}
	err = replicated.Salvage(ctx, state, opened[0], opened[1], l.log)
	for s := range kv.Shard(state.Shards()) {
		// Every shard of a cluster has a log position above 0, so this one was not recovered.
		if state.Position(s) == 0 {
			return false, err
		}
	}
	return true, err
}

// pathOf returns the directory of a device among those that were named; "" if there is none. A survivor's other devices
// are also looked for at the paths recorded in the ring.
func (l *leaving) pathOf(d ring.Device) string {
	is := func(have datadir.Device) bool {
		return blobref.DeviceID(have.ID) == d.ID && (have.Region == d.Node || have.Region == l.dir.ID())
	}
	for path, have := range l.devices {
		if is(have) {
			return path
		}
	}
	if slices.ContainsFunc(l.others, func(dir *datadir.Dir) bool { return dir.ID() == d.Node }) {
		if have, err := datadir.ReadDevice(d.Hint); err == nil && is(have) {
			return d.Hint
		}
	}
	return ""
}

// takeDevices assigns the survivors' devices to the server, and removes all other nodes' devices from the ring.
func (l *leaving) takeDevices(ctx context.Context, state *local.Store) error {
	m, err := repair.OpenManager(ctx, repair.ManagerConfig{
		Store: state, Pool: blobpool.DefaultConfig(), Ring: ring.DefaultConfig(),
		OpenDevice: func(context.Context, ring.Device) (blobpool.Device, error) { return nil, nil },
	})
	if err != nil {
		return err
	}
	defer m.Close()
	// Update our own path too, since a survivor's directory may now be at the old one.
	if own, err := datadir.ReadDevice(l.dir.Path()); err == nil {
		path, _ := filepath.Abs(l.dir.Path()) // the directory is open
		l.devices[path] = own
	}
	devices, paths := m.Ring().All(), make(map[blobref.DeviceID]string)
	for _, d := range devices {
		switch paths[d.ID] = l.pathOf(d); {
		case d.Node == l.dir.ID():
		case paths[d.ID] == "":
			l.report.Lost = append(l.report.Lost, d)
		default:
			l.report.Devices = append(l.report.Devices, paths[d.ID])
			if err := l.dir.TakeDevice(paths[d.ID], uint16(d.ID)); err != nil {
				return err
			}
		}
	}
	l.report.TooFewFragments = tooFewFragments(m.Ring(), l.report.Lost)
	_, err = m.Change(ctx, func(b *ring.Builder) (err error) {
		for _, d := range devices {
			switch path := paths[d.ID]; {
			case path != "":
				err = errors.Join(err, b.SetNode(d.ID, l.dir.ID()), b.SetHint(d.ID, path), b.Activate(d.ID))
			case d.Node == l.dir.ID():
				err = errors.Join(err, b.Activate(d.ID))
			default:
				err = errors.Join(err, b.Remove(d.ID))
			}
		}
		return err
	})
	return err
}

// tooFewFragments returns the percentage of partitions that have more fragments on the lost devices than parity.
func tooFewFragments(rg *ring.Ring, lost []ring.Device) (percent float64) {
	for p := range blobref.Partition(rg.Partitions()) {
		spare := int(rg.Code().Parity)
		for _, d := range lost {
			if slices.Contains(rg.FragmentDevices(p), d.ID) {
				spare--
			}
		}
		if spare < 0 {
			percent += 100 / float64(rg.Partitions())
		}
	}
	return percent
}

// removeOthers marks all nodes in the roster except self as removed. So they are refused if this server founds a
// cluster again.
func removeOthers(ctx context.Context, state *local.Store, self string) error {
	if r, err := cluster.ReadRoster(ctx, state); err != nil || len(r.Nodes) == 0 {
		return err
	}
	return cluster.ChangeRoster(ctx, state, func(r *cluster.Roster) error {
		r.Invitations = nil
		for i, m := range r.Nodes {
			r.Nodes[i].State = cluster.Removed
			if m.ID == self {
				r.Nodes[i].State = cluster.Active
			}
		}
		return nil
	})
}
