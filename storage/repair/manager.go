package repair

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// RingRow is the key of the ring in the control shard.
const RingRow = "ring.current"

// The errors of a refused change.
var (
	// ErrNotEmpty means that the device still has blobs. It must be drained first, unless the removal is forced.
	ErrNotEmpty = errors.New("repair: device is not empty")
	// ErrBelowQuorum means that a drain would leave fewer devices that take data than a write needs.
	ErrBelowQuorum = errors.New("too few devices would be left")
	// ErrUnchanged is returned by a change callback to signal that the ring needs no change. The change then succeeds
	// with an empty plan, and commits no ring.
	ErrUnchanged = errors.New("repair: the ring needs no change")
	// ErrClosed means that the manager was closed.
	ErrClosed = errors.New("repair: closed")
)

// ManagerConfig configures a Manager.
type ManagerConfig struct {
	Store kv.Store
	Pool  blobpool.Config

	// For a new ring, if the metadata store has none yet.
	Ring    ring.Config
	Devices []ring.Device

	// OpenDevice opens or creates the device at d.Hint, whose ID is d.ID. It returns a nil device if d belongs to
	// another node. After an error the device is down, but the others are not affected.
	OpenDevice func(ctx context.Context, d ring.Device) (blobpool.Device, error)

	// Remote returns the device of another node, and nil for a device of this node. The field may be nil.
	Remote func(d ring.Device) blobpool.Remote

	// FreeBytes returns the free space of the disk of a device that is not in the ring yet. The field may be nil.
	FreeBytes func(d ring.Device) int64

	Seed   func() uint64 // seed for the ring; nil uses crypto/rand
	Logger *slog.Logger  // nil discards all messages
}

// Manager manages the ring of the metadata store, the pool that uses it, and the devices of this node. All methods are
// safe for concurrent use.
type Manager struct {
	cfg      ManagerConfig
	log      *slog.Logger
	pool     *blobpool.Pool
	lifetime context.Context // canceled by Close
	cancel   context.CancelFunc
	done     sync.WaitGroup

	changing lock.Mutex // serializes changes of this node's devices

	mu struct {
		sync.Mutex
		ring     *ring.Ring
		rested   uint64 // ring version that needs no further steps
		repairer *Repairer
		closed   bool
	}
}

// OpenManager loads the ring, or creates the first one, opens the devices of this node, and begins to watch for changes
// of the ring. The caller must call Close.
func OpenManager(ctx context.Context, cfg ManagerConfig) (*Manager, error) {
	if cfg.Store == nil || cfg.OpenDevice == nil {
		return nil, errors.New("repair: manager: store and OpenDevice are needed")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Seed == nil {
		cfg.Seed = randomSeed
	}
	m := &Manager{cfg: cfg, log: cfg.Logger}
	rg, err := m.loadOrCreate(ctx)
	if err != nil {
		return nil, err
	}
	m.mu.ring = rg
	devs := make(map[blobref.DeviceID]blobpool.Device)
	for _, d := range rg.All() {
		dev, err := cfg.OpenDevice(ctx, d)
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
			return nil, errors.Join(err, closeAll(devs))
		case err != nil:
			m.log.Error("device cannot be opened and is down", "device", d.ID, "path", d.Hint, "err", err)
		case dev != nil:
			devs[d.ID] = dev
		}
	}
	if cfg.Pool.Logger == nil {
		cfg.Pool.Logger = cfg.Logger
	}
	if m.pool, err = blobpool.New(cfg.Pool, rg, devs); err != nil {
		return nil, errors.Join(err, closeAll(devs))
	}
	m.connect(rg)
	m.markStates(nil, rg)
	sub := kv.Subscription{Cache: true, Store: cfg.Store, Logger: m.log, List: m.Reload, Apply: m.reloadIfChanged}
	if err := sub.Start(ctx); err != nil {
		return nil, errors.Join(err, closeAll(devs))
	}
	m.lifetime, m.cancel = context.WithCancel(context.Background())
	m.done.Go(func() { sub.Run(m.lifetime) })
	return m, nil
}

func randomSeed() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never returns an error
	return binary.LittleEndian.Uint64(b[:])
}

func closeAll(devs map[blobref.DeviceID]blobpool.Device) error {
	var errs []error
	for _, d := range devs {
		errs = append(errs, d.Close())
	}
	return errors.Join(errs...)
}

// Pool returns the pool that uses the ring.
func (m *Manager) Pool() *blobpool.Pool { return m.pool }

// Ring returns the current ring.
func (m *Manager) Ring() *ring.Ring {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.ring
}

// Attach connects a repairer with the manager. Changes of the ring start a replicator pass. When all blobs are on the
// right devices, the manager makes the next step that the ring needs.
func (m *Manager) Attach(r *Repairer) {
	m.mu.Lock()
	m.mu.repairer = r
	m.mu.Unlock()
	r.store = m.cfg.Store
	r.converged = m.Converged
	if r.cfg.FailAfter > 0 {
		r.onTick(m.failBroken(r.cfg.FailAfter))
		r.onTick(m.returnAbsent)
	}
}

// Close stops watching the ring and closes the devices. Before that, all writers and readers must have ended, and the
// repairer must be stopped.
func (m *Manager) Close() error {
	m.mu.Lock()
	closed := m.mu.closed
	m.mu.closed = true
	m.mu.Unlock()
	if closed {
		return nil
	}
	m.cancel()
	m.done.Wait()
	m.changing.Lock()
	defer m.changing.Unlock()
	errs := []error{m.pool.Close()}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, id := range m.pool.Attached() {
		dev, err := m.pool.RemoveDevice(ctx, id)
		if err == nil {
			err = dev.Close()
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// loadOrCreate returns the ring. If there is none, it commits the first one.
func (m *Manager) loadOrCreate(ctx context.Context) (*ring.Ring, error) {
	for {
		rg, _, err := m.load(ctx)
		if err == nil || !errors.Is(err, kv.ErrNotFound) {
			return rg, err
		}
		b, err := ring.New(m.cfg.Ring)
		if err != nil {
			return nil, fmt.Errorf("repair: first ring: %w", err)
		}
		for _, d := range m.cfg.Devices {
			if _, err := b.Add(d); err != nil {
				return nil, fmt.Errorf("repair: first ring: %w", err)
			}
		}
		rg, _, err = b.Build(time.Now(), m.cfg.Seed())
		if err != nil {
			return nil, fmt.Errorf("repair: first ring: %w", err)
		}
		if err := m.create(ctx, rg); err != nil && !errors.Is(err, kv.ErrConditionFailed) {
			return nil, err
		}
	}
}

// load returns the ring and the index of the commit that wrote it.
func (m *Manager) load(ctx context.Context) (*ring.Ring, kv.Index, error) {
	v, err := m.cfg.Store.Get(ctx, kv.Control, []byte(RingRow))
	if err != nil {
		return nil, 0, fmt.Errorf("repair: read the ring: %w", err)
	}
	rg, err := ring.Decode(v.Data)
	if err != nil {
		return nil, 0, fmt.Errorf("repair: read the ring: %w", err)
	}
	return rg, v.Revision, nil
}

// create writes the first ring. If there is a ring already, the error is kv.ErrConditionFailed.
func (m *Manager) create(ctx context.Context, rg *ring.Ring) error {
	b := new(kv.Batch)
	b.IfRevision([]byte(RingRow), 0)
	b.Put([]byte(RingRow), rg.Append(nil))
	_, err := m.cfg.Store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, b)
	if err != nil {
		return fmt.Errorf("repair: write the ring: %w", err)
	}
	return nil
}

// Stage adds a ring change to a control shard batch, with the condition that nobody else has changed the ring. It
// returns the next ring and the plan. The caller commits the batch, and then calls Reload.
func (m *Manager) Stage(
	ctx context.Context, batch *kv.Batch, change func(*ring.Builder) error,
) (*ring.Ring, *ring.Plan, error) {
	rg, rev, err := m.load(ctx)
	if err != nil {
		return nil, nil, err
	}
	m.adopt(rg) // so that what the caller checks is no older than the condition
	batch.IfRevision([]byte(RingRow), rev)
	b := rg.Edit()
	if err := change(b); errors.Is(err, ErrUnchanged) {
		return rg, new(ring.Plan), nil
	} else if err != nil {
		return nil, nil, err
	}
	next, plan, err := b.Build(time.Now(), m.cfg.Seed())
	if err != nil {
		return nil, nil, err
	}
	if next.Width() < next.Quorum() && drains(rg, next) {
		return nil, nil, fmt.Errorf("%w: a write needs %d devices, and %d would take data; add a node or a device "+
			"first, or keep fewer replicas with --replicas", ErrBelowQuorum, next.Quorum(),
			next.Width())
	}
	batch.Put([]byte(RingRow), next.Append(nil))
	return next, plan, nil
}

// drains reports whether a working device that takes data in old takes none in next.
func drains(old, next *ring.Ring) bool {
	return slices.ContainsFunc(next.All(), func(d ring.Device) bool {
		was, _ := old.Device(d.ID)
		return was.AcceptsData() && !d.AcceptsData() && d.State != ring.Failed
	})
}

// Change changes the ring. change may be called several times, each time with the current ring, and must always do the
// same. If the error is kv.ErrUnknownOutcome, the caller must check the ring before it retries.
func (m *Manager) Change(ctx context.Context, change func(*ring.Builder) error) (*ring.Plan, error) {
	return m.changeIf(ctx, change, func(*ring.Plan) error { return nil })
}

// changeIf is like Change, but returns the error of approve if that refuses the plan.
func (m *Manager) changeIf(
	ctx context.Context, change func(*ring.Builder) error, approve func(*ring.Plan) error,
) (*ring.Plan, error) {
	return m.commit(ctx, func(batch *kv.Batch) (*ring.Ring, *ring.Plan, error) {
		next, plan, err := m.Stage(ctx, batch, change)
		if err == nil && len(batch.Ops) > 0 {
			err = approve(plan)
		}
		return next, plan, err
	})
}

// commit stages and commits a change and retries if another change was committed concurrently.
func (m *Manager) commit(
	ctx context.Context, stage func(*kv.Batch) (*ring.Ring, *ring.Plan, error),
) (*ring.Plan, error) {
	for {
		if m.lifetime.Err() != nil {
			return nil, ErrClosed
		}
		batch := new(kv.Batch)
		next, plan, err := stage(batch)
		if err != nil || len(batch.Ops) == 0 {
			return plan, err
		}
		// Adding a device is the remedy for a full disk.
		_, err = m.cfg.Store.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, batch)
		if errors.Is(err, kv.ErrConditionFailed) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("repair: write the ring: %w", err)
		}
		m.adopt(next)
		m.log.Info("ring changed", "version", next.Version(), "moves", len(plan.Moves), "pending", plan.Pending,
			"code", next.Code().String())
		return plan, nil
	}
}

// adopt makes a ring the current one, unless there is already a newer one.
func (m *Manager) adopt(rg *ring.Ring) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if rg.Version() <= m.mu.ring.Version() {
		return
	}
	old := m.mu.ring
	m.mu.ring = rg
	m.connect(rg)
	m.pool.SetRing(rg)
	m.disconnect(old, rg)
	m.markStates(old, rg)
	if m.mu.repairer != nil {
		m.mu.repairer.Wake()
	}
}

// markStates marks devices in the pool as failed or healthy if the new ring has changed their state.
func (m *Manager) markStates(old, rg *ring.Ring) {
	for _, d := range rg.All() {
		was := ring.Active
		if old != nil {
			od, _ := old.Device(d.ID)
			was = od.State
		}
		switch {
		case d.State == ring.Failed:
			m.pool.MarkFailed(d.ID)
		case was == ring.Failed:
			m.pool.MarkHealthy(d.ID)
		}
	}
}

// Reload adopts the ring that is in the metadata store.
func (m *Manager) Reload(ctx context.Context) error {
	rg, _, err := m.load(ctx)
	if err == nil {
		m.adopt(rg)
	}
	return err
}

// reloadIfChanged adopts rings that were committed by others.
func (m *Manager) reloadIfChanged(ctx context.Context, e kv.Event) error {
	if !slices.ContainsFunc(e.Puts, func(p kv.KV) bool { return string(p.Key) == RingRow }) {
		return nil
	}
	return m.Reload(ctx)
}
