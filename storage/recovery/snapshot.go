package recovery

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobpool/remote"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/platform"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Snapshot is the state of the server at one moment. It consists of directories on this node and on the other nodes of
// its cluster.
type Snapshot struct {
	Taken      time.Time        `json:"taken"`
	Store      string           `json:"store"` // directory with the files of the metadata store
	Devices    []SnapshotDevice `json:"devices"`
	Partitions int              `json:"partitions"`     // number of partitions of the ring
	Down       []string         `json:"down,omitempty"` // devices without a snapshot, and why
	Stopped    bool             `json:"-"`              // no server runs on the directories
	Busy       Busy             `json:"-"`
	Epoch      int64            `json:"epoch,omitempty"` // see backup.Manifest

	Settings []string `json:"settings,omitempty"` // see backup.Manifest
}

// SnapshotDevice is the snapshot of a device.
type SnapshotDevice struct {
	ID   uint16 `json:"id"`
	Path string `json:"path"`

	// For a device of another node, these fields are set instead of Path.
	Node    string `json:"member,omitempty"`
	Address string `json:"address,omitempty"`
	Number  uint64 `json:"number,omitempty"`

	Key peer.PublicKey `json:"key,omitzero"` // key of that node, if the roster lists one
}

// maxSnapshots is the number of snapshots that may exist at a time. Each keeps the data that was deleted since it was
// taken.
const maxSnapshots = 4

// ErrTooManySnapshots means that a snapshot must be released before another is taken.
var ErrTooManySnapshots = errors.New("too many snapshots are being read already")

// Snapshotter takes snapshots of a running server. It must not be copied after its first use.
type Snapshotter struct {
	Store *index.Store
	Pool  *blobpool.Pool
	Dir   func() string // returns the directory for metadata snapshots, on the same file system as the metadata store
	Busy  Busy
	// SyncKeys makes node.key have every version of the master key that the metadata store has used so far.
	SyncKeys func(context.Context) ([][]byte, error)
	// FoldShards updates store's control shard after the rows of each external shard s were copied to the embedded
	// shard fold(s).
	FoldShards func(ctx context.Context, store kv.Store, fold func(kv.Shard) kv.Shard) error

	inUse atomic.Int32
}

// Take takes a snapshot, which exists until release is called.
func (t *Snapshotter) Take(ctx context.Context) (s Snapshot, release func(), err error) {
	if t.inUse.Add(1) > maxSnapshots {
		t.inUse.Add(-1)
		return s, nil, fmt.Errorf("%w: the limit is %d", ErrTooManySnapshots, maxSnapshots)
	}
	s, remove, err := t.takeAny(ctx)
	if err == nil {
		if _, err = t.SyncKeys(ctx); err != nil {
			remove()
		}
	}
	if err != nil {
		t.inUse.Add(-1)
		return s, nil, err
	}
	s.Busy = t.Busy
	return s, func() { remove(); t.inUse.Add(-1) }, nil
}

// take takes a snapshot of a store and of the devices in its ring. Every blob that a record in the metadata store
// refers to is in the snapshot. The snapshot exists until release is called. The metadata store's part is created in
// dataDir, which must be on the same file system as the metadata store.
func take(
	ctx context.Context, store *cluster.Store, pool *blobpool.Pool, dataDir string, saveStore func(dir string) error,
) (s Snapshot, release func(), err error) {
	var random [4]byte
	rand.Read(random[:]) // never fails
	name := time.Now().UTC().Format("20060102T150405Z-") + hex.EncodeToString(random[:])
	s = Snapshot{Store: filepath.Join(dataDir, name), Partitions: pool.Ring().Partitions()}
	remoteHolds := make(map[blobref.DeviceID]*remote.Hold)
	remove := func() {
		for _, h := range remoteHolds {
			h.Close()
		}
		_ = os.RemoveAll(s.Store) // the next start removes what remains
		for _, d := range s.Devices {
			_ = os.RemoveAll(d.Path)
		}
	}
	defer func() {
		if err != nil {
			remove()
		}
	}()
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return s, nil, fmt.Errorf("snapshot: %w", err)
	}
	// Between here and the release, no blob is removed from a device. So the snapshots of the metadata store and of the
	// devices match.
	holds := make(map[blobref.DeviceID]*blob.Hold)
	for _, id := range pool.Attached() {
		dev, done, ok := pool.Acquire(id)
		if !ok {
			continue
		}
		defer done()
		if other, ok := dev.(*remote.Device); ok {
			if h, err := other.Hold(ctx); err == nil {
				remoteHolds[id] = h
			} else {
				s.Down = append(s.Down, err.Error())
			}
			continue
		}
		h, err := dev.(blobpool.Local).Hold()
		if err != nil {
			s.Down = append(s.Down, err.Error())
			continue
		}
		defer h.Release()
		holds[id] = h
	}
	if err := ctx.Err(); err != nil {
		return s, nil, err
	}
	s.Taken = time.Now().UTC()
	if err := saveStore(s.Store); err != nil {
		return s, nil, fmt.Errorf("snapshot: %w", err)
	}
	roster, err := cluster.ReadCommonRoster(ctx, store.Store)
	if err != nil {
		return s, nil, err
	}
	var others []SnapshotDevice
	for _, d := range pool.Ring().All() {
		if h, m := remoteHolds[d.ID], roster.Find(d.Node); h != nil && m != nil {
			if number, err := h.Snapshot(); err == nil {
				others = append(others, SnapshotDevice{
					ID: uint16(d.ID), Node: m.ID, Address: m.Address, Number: number, Key: m.Key,
				})
			} else {
				s.Down = append(s.Down, err.Error())
			}
			continue
		}
		h := holds[d.ID]
		if h == nil {
			s.Down = append(s.Down, fmt.Sprintf("device %d at %s is down", d.ID, d.Hint))
			continue
		}
		path, err := h.Snapshot(name)
		if err != nil {
			s.Down = append(s.Down, err.Error())
			continue
		}
		s.Devices = append(s.Devices, SnapshotDevice{ID: uint16(d.ID), Path: path})
	}
	if pool.Ring().Partitions() != s.Partitions { // a backup would lack the blobs of the new partitions
		return s, nil, errors.New("snapshot: the ring has just got its SSD partitions; try again")
	}
	s.Devices = append(s.Devices, others...) // last, because a backup reads the first replica
	return s, remove, nil
}

// takeEmbedded is take for an embedded index. Otherwise the error is ErrIndexNotEmbedded.
func takeEmbedded(
	ctx context.Context, store *cluster.Store, pool *blobpool.Pool, dataDir string,
) (Snapshot, func(), error) {
	return take(ctx, store, pool, dataDir, func(dir string) error {
		if err := checkpoint(ctx, store, dir); err != nil {
			return err
		}
		// Check after the checkpoint, because a migration to an external index may begin at any time.
		if is, err := index.Embedded(ctx, store); is || err != nil {
			return err
		}
		return ErrIndexNotEmbedded
	})
}

func checkpoint(ctx context.Context, store *cluster.Store, dir string) error {
	if store.Standalone() {
		return store.Checkpoint(dir)
	}
	// Pause holds back commits, so that the checkpoint shows all shards at one moment.
	return store.Engine().Pause(ctx, func() error { return errors.Join(os.RemoveAll(dir), store.Checkpoint(dir)) })
}

// openDevices opens the devices of a snapshot. It calls other nodes in the name of the server of o.DataDir, whose id is
// self. The caller must call closeAll, even after an error.
func openDevices(s *Snapshot, self string, o Options) (devices []blobpool.Device, closeAll func() error, err error) {
	var node *peer.Node
	closeAll = func() (err error) {
		for _, d := range devices {
			err = errors.Join(err, d.Close())
		}
		if node != nil {
			node.Close()
		}
		return err
	}
	addresses, trust := make(map[string]string), peer.Trust{Nodes: make(map[string]peer.Trusted)}
	for _, d := range s.Devices {
		trust.Nodes[d.Node] = peer.Trusted{Key: d.Key, Stores: true}
	}
	for _, d := range s.Devices {
		if d.Node == "" {
			dev, err := blob.OpenSnapshot(blob.Options{Dir: d.Path, Device: blobref.DeviceID(d.ID), Logger: o.Log})
			if err != nil {
				return devices, closeAll, err
			}
			devices = append(devices, blobpool.Local{Device: dev})
			continue
		}
		if node == nil {
			if node, err = callAs(o.Network, o.DataDir, self, trust); err != nil {
				return devices, closeAll, err
			}
		}
		addresses[d.Node] = d.Address
		node.SetNodes(addresses, nil)
		devices = append(devices, remote.OpenSnapshot(node, d.Node, blobref.DeviceID(d.ID), d.Number))
	}
	return devices, closeAll, nil
}

// callAs returns a node that calls other nodes in the name of the server of a data directory, whose id is self.
func callAs(network platform.Network, dataDir, self string, trust peer.Trust) (*peer.Node, error) {
	secrets, err := datadir.OpenSecrets(dataDir)
	if err != nil {
		return nil, err
	}
	keys, err := secrets.MasterKeys(dataDir)
	if err != nil {
		return nil, err
	}
	identity, err := secrets.Identity(dataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the server may run an older release
		return nil, err
	}
	// The cluster secret is the first version of the master key.
	return peer.New(peer.Config{
		ID: self, Key: identity.Key, Endorsements: identity.Endorsements, Secret: keys[0], Trust: trust,
		Timeout: 30 * time.Second, Dial: network.DialTCP,
	})
}

// TakeStopped takes a snapshot of a stopped server. dataDir is its first data directory; the metadata store knows the
// others. It returns datadir.ErrInUse if the server is running.
func TakeStopped(ctx context.Context, dataDir string, log *slog.Logger) (s Snapshot, release func() error, err error) {
	// before datadir.Open, which would create a directory if the name is mistyped
	if _, err := datadir.ReadManifest(dataDir); err != nil {
		return s, nil, err
	}
	var opened []func() error
	closeAll := func() error {
		var errs []error
		for i := len(opened) - 1; i >= 0; i-- {
			errs = append(errs, opened[i]())
		}
		return errors.Join(errs...)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, closeAll())
		}
	}()
	dir, err := datadir.Open(dataDir)
	if err != nil {
		return s, nil, err
	}
	opened = append(opened, dir.Close)
	if dir.Membership() != nil {
		return s, nil, fmt.Errorf("%w and may be behind the others; back up one that runs", datadir.ErrInCluster)
	}
	if !slices.Contains(datadir.NewestReplicas(dir), dir.Store()) {
		return s, nil, errors.New(
			"the metadata store has several replicas, and this one may be outdated; back it up while the server runs")
	}
	if err := datadir.CheckOwner(dataDir); err != nil {
		return s, nil, err
	}
	if err := os.RemoveAll(dir.Snapshots()); err != nil {
		return s, nil, err
	}
	store, err := openStore(ctx, dir.Store(), log)
	if err != nil {
		return s, nil, err
	}
	opened = append(opened, store.Close)
	own, err := datadir.ReadDevice(dataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, nil, err
	}
	m, err := repair.OpenManager(ctx, repair.ManagerConfig{
		Store: store, Pool: blobpool.DefaultConfig(), Logger: log, Ring: ring.DefaultConfig(),
		OpenDevice: func(ctx context.Context, d ring.Device) (blobpool.Device, error) {
			if uint16(d.ID) == own.ID {
				d.Hint = dataDir // the directory may have moved since the last start
			}
			if err := datadir.ClaimDevice(d.Hint, datadir.Device{Region: dir.ID(), ID: uint16(d.ID)},
				false); err != nil {
				return nil, err
			}
			return blobpool.OpenLocal(ctx, blob.Options{Dir: datadir.DeviceDir(d.Hint), Device: d.ID, Logger: log})
		},
	})
	if err != nil {
		return s, nil, err
	}
	opened = append(opened, m.Close)
	s, done, err := takeEmbedded(ctx, cluster.NewStore(store), m.Pool(), dir.Snapshots())
	if err != nil {
		return s, nil, err
	}
	opened = append(opened, func() error { done(); return nil })
	s.Stopped = true
	return s, closeAll, nil
}

// openStore opens a store for a short time, with a small cache.
func openStore(ctx context.Context, dir string, log *slog.Logger) (*local.Store, error) {
	c := local.Default(dir)
	c.Shards = 0 // the metadata store exists and knows the number
	c.CacheBytes = 32 << 20
	c.Logger = log
	state, err := local.Open(c)
	if err != nil {
		return nil, err
	}
	if err := cluster.NewStore(state).LoadVersion(ctx); err != nil {
		return nil, errors.Join(err, state.Close())
	}
	return state, nil
}
