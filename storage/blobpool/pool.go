package blobpool

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/erasure"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// MaxBlob is the maximum size of a blob in bytes. Larger objects must be split.
const MaxBlob = 64 << 20

// Config configures a Pool.
type Config struct {
	SuspectFor   time.Duration // how long a device gets no writes after an I/O error, if others are available
	StallTimeout time.Duration // how long a write waits for a slow device
	// MaxFragments limits the fragments that are written at a time, each of which takes a buffer and a connection.
	// Further blobs get replicas, and are converted later. 0 means no limit.
	MaxFragments int
	Logger       *slog.Logger // nil discards all messages
}

// DefaultConfig returns a configuration that suits all disk kinds.
func DefaultConfig() Config {
	return Config{SuspectFor: 30 * time.Second, StallTimeout: 10 * time.Second}
}

// Validate returns an error if the configuration cannot work.
func (c Config) Validate() error {
	if c.SuspectFor < 0 || c.StallTimeout <= 0 {
		return fmt.Errorf("blobpool: config: suspect for %v, stall timeout %v: want positive times", c.SuspectFor,
			c.StallTimeout)
	}
	return nil
}

// Damage describes a damaged replica or fragment: it is missing, corrupt, or was never written.
type Damage struct {
	Ref    blobref.Ref
	Device blobref.DeviceID
	Err    error
}

// Pool stores blobs on the devices of a ring. All methods are safe for concurrent use.
type Pool struct {
	cfg                 Config
	log                 *slog.Logger
	view                atomic.Pointer[view]
	damage              atomic.Pointer[func(Damage)]
	moves               atomic.Uint64 // number of calls of DeleteSurplus
	chunks, shortChunks sync.Pool
	fanouts             atomic.Int32 // number of chunks that the fanouts fill at a time
	closed              atomic.Bool
	clientBytes         atomic.Int64
	codec               erasure.Codec
	run                 run

	mu sync.Mutex // serializes changes of view
	// Goroutines that write large blobs, finish commits after the quorum, and clean up failed writes.
	background sync.WaitGroup
}

// view is a consistent pair of ring and devices. It is immutable.
type view struct {
	ring    *ring.Ring
	devices []*device // indexed by ID; nil if the device is not attached
	shared  bool      // the ring has devices on several nodes
	spread  bool      // several nodes accept data, so a write must be durable on two nodes
}

// setRing sets the ring and the fields that are derived from it.
func (v *view) setRing(r *ring.Ring) {
	all, taking := map[string]bool{}, map[string]bool{}
	for _, d := range r.All() {
		all[d.Node] = true
		if d.State != ring.Draining && d.Weight > 0 {
			taking[d.Node] = true
		}
	}
	v.ring, v.shared, v.spread = r, len(all) > 1, len(taking) > 1 && r.Quorum() > 1
}

func (v *view) node(id blobref.DeviceID) string {
	d, _ := v.ring.Device(id)
	return d.Node
}

// onEnoughNodes reports whether the replicas are on as many different nodes as a write needs.
func (v *view) onEnoughNodes(rs []*replica) bool {
	return !v.spread || slices.ContainsFunc(rs, func(r *replica) bool { return v.node(r.d.id) != v.node(rs[0].d.id) })
}

func (v *view) device(id blobref.DeviceID) *device {
	if int(id) < len(v.devices) {
		return v.devices[id]
	}
	return nil
}

// New returns a pool for open devices. Devices of the ring that are not in devs count as down.
func New(cfg Config, r *ring.Ring, devs map[blobref.DeviceID]Device) (*Pool, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if r == nil {
		return nil, errors.New("blobpool: no ring")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	p := &Pool{cfg: cfg, log: cfg.Logger}
	v := new(view)
	v.setRing(r)
	for id, d := range devs {
		if d.ID() != id {
			return nil, fmt.Errorf("blobpool: device %d was given as %d", d.ID(), id)
		}
		v.attach(newDevice(d))
	}
	p.publish(v)
	return p, nil
}

func (v *view) attach(d *device) {
	if n := int(d.id) + 1 - len(v.devices); n > 0 {
		v.devices = append(v.devices, make([]*device, n)...)
	}
	v.devices[d.id] = d
	if d.local != nil {
		// The device must refuse deletions that were decided with an older ring.
		d.local.Fence(v.ring.Version())
	}
}

// change replaces the view with a modified copy.
func (p *Pool) change(f func(v *view)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := new(*p.view.Load())
	v.devices = slices.Clone(v.devices)
	f(v)
	p.publish(v)
}

func (p *Pool) publish(v *view) {
	for _, d := range v.devices {
		if d != nil && d.local != nil {
			// With no device to fail over to, calls wait for a hung disk instead of timing out.
			d.local.SetOnlyDevice(len(v.ring.All()) == 1)
		}
	}
	p.view.Store(v)
}

// Ring returns the current ring.
func (p *Pool) Ring() *ring.Ring { return p.view.Load().ring }

// SetRing replaces the ring. Writes that have begun are not affected. A ring with an older version than the current one
// is ignored.
func (p *Pool) SetRing(r *ring.Ring) {
	p.change(func(v *view) {
		if r.Version() > v.ring.Version() {
			v.setRing(r)
		}
	})
}

// AddDevice attaches an open device. A device with the same ID must have been removed before.
func (p *Pool) AddDevice(d Device) error {
	var err error
	p.change(func(v *view) {
		if v.device(d.ID()) != nil {
			err = fmt.Errorf("blobpool: device %d is attached already", d.ID())
			return
		}
		v.attach(newDevice(d))
	})
	return err
}

// RemoveDevice detaches a device and waits until it is no longer used, so that the caller can close it. If ctx is done
// before that, the device is detached, but still in use.
func (p *Pool) RemoveDevice(ctx context.Context, id blobref.DeviceID) (Device, error) {
	var d *device
	p.change(func(v *view) {
		if d = v.device(id); d != nil {
			v.devices[id] = nil
		}
	})
	if d == nil {
		return nil, fmt.Errorf("blobpool: device %d: %w", id, ErrNotFound)
	}
	if err := d.retire(ctx); err != nil {
		return nil, fmt.Errorf("blobpool: device %d is still in use: %w", id, err)
	}
	return d.dev, nil
}

// Attached returns the IDs of the attached devices in ascending order.
func (p *Pool) Attached() []blobref.DeviceID {
	var ids []blobref.DeviceID
	for _, d := range p.view.Load().devices {
		if d != nil {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// Local returns the IDs of the attached devices of this node in ascending order.
func (p *Pool) Local() (ids []blobref.DeviceID) {
	for _, d := range p.view.Load().devices {
		if d != nil && d.remote == nil {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// Shared reports whether the ring has devices on several nodes, whose pools move replicas too.
func (p *Pool) Shared() bool { return p.view.Load().shared }

// Acquire returns an attached device. The device cannot be removed until the caller has called release. ok is false if
// it is not attached.
func (p *Pool) Acquire(id blobref.DeviceID) (dev Device, release func(), ok bool) {
	d := p.view.Load().device(id)
	if d == nil || !d.acquire() {
		return nil, nil, false
	}
	return d.dev, d.release, true
}

// Writing returns the number of blobs that are being written to a device. If the ring assigns no data to the device,
// the number stays 0 once it is 0.
func (p *Pool) Writing(id blobref.DeviceID) int {
	if d := p.view.Load().device(id); d != nil {
		return int(d.writing.Load())
	}
	return 0
}

// ClientBytes returns the sum of the sizes that callers of Create and OpenRange have announced. Repair does not count.
func (p *Pool) ClientBytes() int64 { return p.clientBytes.Load() }

// PartitionOf returns the partition for the hash of a name, which may consist of several parts.
func (p *Pool) PartitionOf(parts ...[]byte) blobref.Partition {
	return p.view.Load().ring.PartitionOf(parts...)
}

// OnDamage sets the function that is called for damage found by reads and writes. It replaces an earlier one. f must
// not block.
func (p *Pool) OnDamage(f func(Damage)) { p.damage.Store(&f) }

func (p *Pool) report(d Damage) {
	if f := p.damage.Load(); f != nil {
		(*f)(d)
	}
}

// Close refuses new blobs and waits for the background work. All writers must have ended. It does not close the
// devices.
func (p *Pool) Close() error {
	p.closed.Store(true)
	p.background.Wait()
	return nil
}
