package blobpool

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// device is an attached device with its number of users and its health.
type device struct {
	id     blobref.DeviceID
	dev    Device
	remote Remote      // dev, if the device belongs to another node
	local  localDevice // dev's local interface, if the device belongs to this node

	uses    atomic.Int64 // readers, writers and others that use the device
	retired atomic.Bool
	idle    chan struct{} // closed when the device is retired and no longer used
	once    sync.Once

	writing       atomic.Int64 // number of active writers
	failed        atomic.Bool  // set by MarkFailed
	suspect, full period
	stalls        atomic.Int64 // writers that are stalled
	ioErrors      atomic.Int64
	corrupt       atomic.Int64
}

// period is a timed state, such as "suspect for 30 seconds". It uses the monotonic clock.
type period struct{ end atomic.Pointer[time.Time] }

func (p *period) begin(length time.Duration) { p.end.Store(new(time.Now().Add(length))) }

func (p *period) active() bool {
	end := p.end.Load()
	return end != nil && time.Until(*end) > 0
}

func newDevice(d Device) *device {
	remote, _ := d.(Remote)
	local, _ := d.(localDevice)
	return &device{id: d.ID(), dev: d, remote: remote, local: local, idle: make(chan struct{})}
}

// acquire starts a use of the device. It returns false if the device is being removed. Otherwise the caller must call
// release.
func (d *device) acquire() bool {
	d.uses.Add(1)
	if d.retired.Load() {
		d.release()
		return false
	}
	return true
}

func (d *device) release() {
	if d.uses.Add(-1) == 0 && d.retired.Load() {
		d.once.Do(func() { close(d.idle) })
	}
}

// retire refuses new uses and waits until all current ones have ended.
func (d *device) retire(ctx context.Context) error {
	// Take a use, so that the release below closes idle if there are no other users.
	d.uses.Add(1)
	d.retired.Store(true)
	d.release()
	// Prefer success if the device is idle and ctx is also done.
	select {
	case <-d.idle:
		return nil
	default:
	}
	select {
	case <-d.idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Health is the health of a device.
type Health uint8

// The health states.
const (
	Healthy Health = iota
	Full           // has run out of space recently
	Suspect        // has had an I/O error recently, or is stalled
	Broken         // refuses writes, or was marked as failed
)

// String returns the name that admin commands show.
func (h Health) String() string {
	return [...]string{"healthy", "full", "suspect", "broken"}[h]
}

func (d *device) health() Health {
	switch {
	case d.failed.Load(), d.remote != nil && !d.remote.Up():
		return Broken
	case d.stalls.Load() > 0, d.local != nil && d.local.Err() != nil:
		return Suspect
	case d.suspect.active():
		return Suspect
	case d.full.active():
		return Full
	}
	return Healthy
}

// MarkFailed marks a device as failed: nothing is written to it, and reads use it only if no other device has the blob.
func (p *Pool) MarkFailed(id blobref.DeviceID) {
	if d := p.view.Load().device(id); d != nil {
		d.failed.Store(true)
	}
}

// MarkHealthy undoes MarkFailed and clears recent errors.
func (p *Pool) MarkHealthy(id blobref.DeviceID) {
	if d := p.view.Load().device(id); d != nil {
		d.failed.Store(false)
		d.suspect.end.Store(nil)
		d.full.end.Store(nil)
	}
}

// recordError updates the health of a device after an error.
func (p *Pool) recordError(d *device, err error) {
	var ce *blob.CorruptError
	switch {
	case err == nil, errors.Is(err, blob.ErrNotFound), errors.Is(err, blob.ErrSize), errors.Is(err, blob.ErrExists),
		errors.Is(err, blob.ErrBusy), errors.Is(err, blob.ErrTooLarge), errors.Is(err, blob.ErrClosed),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
	case errors.Is(err, blob.ErrNoSpace):
		d.full.begin(min(p.cfg.SuspectFor, 2*time.Second)) // deletions free space at any time
	case errors.As(err, &ce):
		d.corrupt.Add(1)
	case d.remote != nil && !d.remote.Up(): // its node is unreachable, which says nothing about the disk
	case errors.Is(err, blob.ErrHung): // the device has logged that once
		d.suspect.begin(p.cfg.SuspectFor)
	default:
		d.ioErrors.Add(1)
		if !d.failed.Load() {
			d.suspect.begin(p.cfg.SuspectFor)
		}
		p.log.Warn("device error", "device", d.id, "err", err)
	}
}

// DeviceUsage holds a device's statistics for metrics and admin commands.
type DeviceUsage struct {
	Device   ring.Device // only the ID is set if the device is not in the ring
	Attached bool
	Health   Health
	Works    bool // it is attached, responds and would accept writes, even if it is marked as failed
	IOErrors int64
	Corrupt  int64 // damaged replicas that reads have found
	Writing  int   // number of blobs that are being written
	Blob     blob.Usage
}

// Usage returns metrics about all devices that are in the ring or attached, sorted by ID.
func (p *Pool) Usage() []DeviceUsage {
	v := p.view.Load()
	var us []DeviceUsage
	next := 0
	// attached appends the devices from next up to below, which are attached but not in the ring.
	attached := func(below int) {
		for ; next < min(below, len(v.devices)); next++ {
			if d := v.devices[next]; d != nil {
				us = append(us, d.usage())
			}
		}
	}
	for _, rd := range v.ring.All() {
		attached(int(rd.ID))
		u := DeviceUsage{Health: Broken}
		if d := v.device(rd.ID); d != nil {
			u = d.usage()
		}
		u.Device = rd
		us = append(us, u)
		next = int(rd.ID) + 1
	}
	attached(len(v.devices))
	return us
}

func (d *device) usage() DeviceUsage {
	u := DeviceUsage{
		Device: ring.Device{ID: d.id}, Attached: true, Health: d.health(),
		IOErrors: d.ioErrors.Load(), Corrupt: d.corrupt.Load(), Writing: int(d.writing.Load()), Blob: d.dev.Usage(),
	}
	if u.Blob.Failed != nil {
		u.Health = Broken
	} else if u.Blob.Full {
		u.Health = max(u.Health, Full)
	}
	u.Works = u.Blob.Failed == nil && (d.remote == nil || d.remote.Up())
	return u
}

// localDevice is the subset of a local [blob.Device] that a pool needs. With the concrete type, each package that can
// reach a Pool would compile Pebble's generic types again.
type localDevice interface {
	Err() error
	Fence(ringVersion uint64)
	SetOnlyDevice(bool)
}
