package ring

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The errors of a refused change.
var (
	// ErrNoDevice means that the device is not in the ring.
	ErrNoDevice = errors.New("ring: no such device")
	// ErrNoWritableDevice means that the change would leave no device that accepts data.
	ErrNoWritableDevice = errors.New("ring: no device would be left to take data")
	// ErrInvalid means that a value is out of range.
	ErrInvalid = errors.New("ring: invalid")
)

// Config configures a new ring.
type Config struct {
	Power    int           // the ring has 2^Power partitions; cannot be changed later
	Replicas int           // replicas of a partition
	Overload float64       // see Ring.Overload; 0.1 is ten percent
	Window   time.Duration // minimum time between two moves of a partition
	Salt     uint64        // seed of the hash, so that users cannot choose names that fall into one partition
	Coding   Coding        // how large blobs are stored
}

// DefaultConfig returns the configuration for a single node with one device.
func DefaultConfig() Config {
	return Config{Power: DefaultPower, Replicas: 1, Overload: 0.1, Window: time.Hour}
}

// Validate returns an error if a value is out of range.
func (c Config) Validate() error {
	switch {
	case c.Power < 0 || c.Power > MaxPower:
		return fmt.Errorf("%w: partition power %d: want 0 to %d", ErrInvalid, c.Power, MaxPower)
	case c.Replicas < 1 || c.Replicas > MaxReplicas:
		return fmt.Errorf("%w: %d replicas: want 1 to %d", ErrInvalid, c.Replicas, MaxReplicas)
	case !(c.Overload >= 0) || math.IsInf(c.Overload, 0):
		return fmt.Errorf("%w: overload %v: want a finite number from 0", ErrInvalid, c.Overload)
	case !c.Coding.Code.IsZero() && (!c.Coding.On || !c.Coding.Code.Valid()):
		return fmt.Errorf("%w: erasure code %v", ErrInvalid, c.Coding.Code)
	case c.Window < 0:
		return fmt.Errorf("%w: window %v is negative", ErrInvalid, c.Window)
	}
	return nil
}

// Builder collects changes to a ring. It is not safe for concurrent use.
type Builder struct {
	prev    *Ring // nil for a new ring
	power   uint8
	salt    uint64
	cfg     Config
	version uint64
	nextID  uint32
	devices []Device
	settled bool
	paused  bool
	finish  bool                        // see Finish
	choose  bool                        // see ChooseCode
	held    map[blobref.DeviceID][]Held // see Return

	occupied map[blobref.Partition]bool
}

// New returns a builder for a ring that has no devices yet.
func New(c Config) (*Builder, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c.Window = c.Window.Truncate(time.Second) // the encoding stores whole seconds
	return &Builder{power: uint8(c.Power), salt: c.Salt, cfg: c, nextID: 1}, nil
}

// Edit returns a builder for the next version of r. It does not modify r.
func (r *Ring) Edit() *Builder {
	return &Builder{
		prev: r, power: r.power, salt: r.salt, version: r.version, nextID: r.nextID, devices: slices.Clone(r.devices),
		cfg: r.config(), paused: r.paused,
	}
}

func (r *Ring) config() Config {
	return Config{
		Power: int(r.power), Replicas: r.replicas, Overload: r.overload, Window: r.window, Salt: r.salt,
		Coding: r.coding,
	}
}

// Devices returns the devices as changed so far.
func (b *Builder) Devices() []Device { return slices.Clone(b.devices) }

// Add adds a device to the ring and returns its new ID; d.ID is ignored.
func (b *Builder) Add(d Device) (blobref.DeviceID, error) {
	if b.nextID > math.MaxUint16 {
		return 0, fmt.Errorf("%w: all device ids are used up", ErrInvalid)
	}
	if len(b.devices) >= MaxDevices {
		return 0, fmt.Errorf("%w: more than %d devices", ErrInvalid, MaxDevices)
	}
	d.ID = blobref.DeviceID(b.nextID)
	if err := checkDevice(&d); err != nil {
		return 0, err
	}
	b.nextID++
	b.devices = append(b.devices, d)
	return d.ID, nil
}

func checkDevice(d *Device) error {
	if d.ID == 0 {
		return fmt.Errorf("%w: device id 0", ErrInvalid)
	}
	if d.Weight != 0 && !(d.Weight >= MinWeight && d.Weight <= MaxWeight) {
		return fmt.Errorf("%w: device %d: weight %v: want 0 or %g to %g", ErrInvalid, d.ID, d.Weight, MinWeight,
			MaxWeight)
	}
	if d.State > Failed {
		return fmt.Errorf("%w: device %d: unknown state %d", ErrInvalid, d.ID, d.State)
	}
	if d.Class > SSD {
		return fmt.Errorf("%w: device %d: unknown class %d", ErrInvalid, d.ID, d.Class)
	}
	if d.Absent && d.State != Failed {
		return fmt.Errorf("%w: device %d: absent, but %v", ErrInvalid, d.ID, d.State)
	}
	for _, s := range []string{d.Zone, d.Node, d.Name, d.Hint} {
		if len(s) > MaxNameLen {
			return fmt.Errorf("%w: device %d: a name of more than %d bytes", ErrInvalid, d.ID, MaxNameLen)
		}
	}
	return nil
}

// Remove removes a device from the ring. Its replicas are assigned to other devices at once.
func (b *Builder) Remove(id blobref.DeviceID) error {
	i, err := b.find(id)
	if err != nil {
		return err
	}
	b.devices = slices.Delete(b.devices, i, i+1)
	return nil
}

// SetWeight changes the share of a device. Weight 0 drains it.
func (b *Builder) SetWeight(id blobref.DeviceID, w float64) error {
	return b.change(id, func(d *Device) { d.Weight = w })
}

// SetHint changes where the node finds the device.
func (b *Builder) SetHint(id blobref.DeviceID, hint string) error {
	return b.change(id, func(d *Device) { d.Hint = hint })
}

// SetNode assigns a device to another node.
func (b *Builder) SetNode(id blobref.DeviceID, node string) error {
	return b.change(id, func(d *Device) { d.Node = node })
}

// Drain moves all replicas off a device, one replica of a partition at a time.
func (b *Builder) Drain(id blobref.DeviceID) error {
	return b.change(id, func(d *Device) { d.State, d.Absent = Draining, false })
}

// Fail marks a device as failed. Its replicas are assigned to other devices at once.
func (b *Builder) Fail(id blobref.DeviceID) error {
	return b.change(id, func(d *Device) { d.State, d.Absent = Failed, false })
}

// Activate makes a draining or failed device active again.
func (b *Builder) Activate(id blobref.DeviceID) error {
	return b.change(id, func(d *Device) { d.State, d.Absent = Active, false })
}

// MarkAbsent is like Fail, for a device that may come back; see Device.Absent.
func (b *Builder) MarkAbsent(id blobref.DeviceID) error {
	return b.change(id, func(d *Device) { d.State, d.Absent = Failed, true })
}

// Held is a partition of which a device has replicas, or fragments of one code and index.
type Held struct {
	Partition blobref.Partition
	Fragment  blobref.Fragment
}

// Return activates a failed device that still has the blobs of some partitions. The device gets those partitions back
// at once, as far as its share and the dispersion allow, so that their blobs need not be copied.
func (b *Builder) Return(id blobref.DeviceID, held []Held) error {
	if b.held == nil {
		b.held = make(map[blobref.DeviceID][]Held)
	}
	b.held[id] = held
	return b.Activate(id)
}

// SetOccupied tells Return which partitions have fragments on any device. A small store has many empty partitions, so a
// fair share of the partitions may be an unfair share of the data.
func (b *Builder) SetOccupied(partitions map[blobref.Partition]bool) { b.occupied = partitions }

// SetReplicas changes the number of replicas of all partitions.
func (b *Builder) SetReplicas(n int) error {
	return b.configure(func(c *Config) { c.Replicas = n })
}

// SetOverload changes the trade-off between balance and dispersion; see [Ring.Overload].
func (b *Builder) SetOverload(f float64) error {
	return b.configure(func(c *Config) { c.Overload = f })
}

// Settle clears the times of all moves, so that every partition may move again. Call it when the replicator has found
// all partitions on their assigned devices.
func (b *Builder) Settle() { b.settled = true }

// Finish makes Build take all steps at once. Several replicas of a partition may then move.
func (b *Builder) Finish() { b.finish = true }

// SetPaused pauses or resumes the movement of blobs; see Ring.Paused. While the ring is paused, Build takes all
// rebalancing steps at once.
func (b *Builder) SetPaused(paused bool) error {
	b.paused = paused
	return nil
}

func (b *Builder) configure(f func(*Config)) error {
	c := b.cfg
	f(&c)
	if err := c.Validate(); err != nil {
		return err
	}
	b.cfg = c
	return nil
}

func (b *Builder) change(id blobref.DeviceID, f func(*Device)) error {
	i, err := b.find(id)
	if err != nil {
		return err
	}
	d := b.devices[i]
	f(&d)
	if err := checkDevice(&d); err != nil {
		return err
	}
	b.devices[i] = d
	return nil
}

func (b *Builder) find(id blobref.DeviceID) (int, error) {
	i := slices.IndexFunc(b.devices, func(d Device) bool { return d.ID == id })
	if i < 0 {
		return 0, fmt.Errorf("%w: %d", ErrNoDevice, id)
	}
	return i, nil
}

// Build returns the next ring and the plan of the moves that lead to it. It has no side effects: to preview a plan,
// build the ring and discard it. If Plan.Pending is not zero, further steps (an Edit without changes, after the window
// or Settle) bring the ring closer to its targets.
func (b *Builder) Build(now time.Time, seed uint64) (*Ring, *Plan, error) {
	if !slices.ContainsFunc(b.devices, func(d Device) bool { return d.AcceptsData() }) {
		return nil, nil, ErrNoWritableDevice
	}
	next, plan := b.step(now, seed)
	if b.prev == nil || !b.finish && !b.paused {
		return next, plan, nil
	}
	const maxSteps = 64 // a step moves one replica and one fragment of each partition
	for n := 0; plan.Pending > 0 && n < maxSteps; n++ {
		again := next.Edit()
		again.Settle()
		if next, plan = again.step(now, seed); len(plan.Moves)+len(plan.FragmentMoves) == 0 {
			break
		}
	}
	whole := newPlan(b.prev, next)
	// All steps together count as one ring version.
	next.version, whole.Pending = b.version+1, plan.Pending
	return next, whole, nil
}

// step computes one rebalancing step: it reassigns the replicas of failed and removed devices, improves dispersion, and
// then balances the devices.
func (b *Builder) step(now time.Time, seed uint64) (*Ring, *Plan) {
	next := &Ring{
		version: b.version + 1, power: b.power, replicas: b.cfg.Replicas, salt: b.salt, overload: b.cfg.Overload,
		window: b.cfg.Window, nextID: b.nextID, devices: slices.Clone(b.devices), coding: b.cfg.Coding, code: b.Code(),
		paused: b.paused, classed: mixed(b.devices) || b.prev != nil && b.prev.classed,
	}
	// Move times are in Unix minutes, and 0 is reserved for "free to move".
	nowMin := uint32(max(now.Unix()/60, 1))
	next.moved = make([]uint32, next.Partitions())
	if b.prev != nil && !b.settled {
		keepMoves(next.moved, b.prev.moved, nowMin, b.cfg.Window)
	}
	rng, pending := rand.New(rand.NewPCG(seed, b.version)), 0
	for _, c := range next.classes() {
		l := next.layoutFor(c, b.prev, rng)
		if b.prev == nil || l.first >= b.prev.Partitions() {
			l.fresh()
		} else {
			l.load(b.prev, next.moved)
			for i, d := range b.devices {
				l.reassign(int32(i), b.held[d.ID])
			}
			l.replaceGone()
			l.disperse()
		}
		l.balance()
		next.width, next.table, pending = l.width, append(next.table, l.ids()...), pending+l.pending()
	}
	next.domains = newDomains(b.devices).holding(b.devices, next.code)
	b.placeFragments(next, rng)
	plan := newPlan(b.prev, next)
	for _, m := range plan.Moves {
		next.moved[m.Partition] = nowMin
	}
	plan.Pending = pending + next.pendingFragments()
	return next, plan
}

// layoutFor returns an empty layout for the partitions of a class, with the devices and settings of r. Rounding favors
// the placement of prev, which may be nil.
func (r *Ring) layoutFor(c Class, prev *Ring, rng *rand.Rand) *layout {
	first, counts := int(c)*r.MainPartitions(), make(map[blobref.DeviceID]int)
	for p := first; prev != nil && p < first+r.MainPartitions(); p++ {
		for _, id := range prev.Devices(blobref.Partition(p)) {
			counts[id]++
		}
	}
	overload := r.overload
	if mixed(r.devices) {
		// The weights within a class may be far more uneven than those of all devices, which must cost no dispersion.
		overload = math.MaxFloat64
	}
	l := newLayout(r.MainPartitions(), r.replicas, forReplicas(r.devices, c, r.replicas), overload, rng, counts)
	l.first = first
	return l
}

// keepMoves copies the times of moves that are still within the window, and drops the others. A time in the future
// (after the clock was set back) counts as now.
func keepMoves(dst, src []uint32, now uint32, window time.Duration) {
	w := uint32(min(window/time.Minute, math.MaxUint32))
	for i, t := range src {
		if t == 0 {
			continue
		}
		if t = min(t, now); now-t < w {
			dst[i] = t
		}
	}
}
