package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// AddDevice adds devices of this node to the ring, and returns the number of the last. If the error is ErrRefused,
// nothing was changed. It first adds the devices with weight 0, opens them, and then sets all weights at once. After a
// crash in between, a device has weight 0, and can be removed or given its weight.
func (m *Manager) AddDevice(ctx context.Context, devices ...ring.Device) (id blobref.DeviceID, _ Forecast, _ error) {
	m.changing.Lock()
	defer m.changing.Unlock()
	// This proposal only checks that the change fits. Its batch is discarded.
	p, err := m.Propose(ctx, new(kv.Batch), func(b *ring.Builder) (err error) {
		for i := 0; i < len(devices) && err == nil; i++ {
			_, err = b.Add(devices[i])
		}
		return err
	})
	weights, failure := make(map[blobref.DeviceID]float64), cmp.Or(err, p.Forecast.Err())
	for i := 0; i < len(devices) && failure == nil; i++ {
		if id, failure = m.addWithoutWeight(ctx, devices[i]); failure == nil {
			weights[id] = devices[i].Weight
		}
	}
	if len(weights) == 0 {
		return 0, p.Forecast, failure
	}
	_, err = m.commit(ctx, func(batch *kv.Batch) (*ring.Ring, *ring.Plan, error) {
		p, err = m.Propose(ctx, batch, func(b *ring.Builder) (err error) {
			for id, weight := range weights {
				err = errors.Join(err, b.SetWeight(id, weight))
			}
			return err
		})
		p.Forecast.Refusal = "" // the change was already approved by the first forecast
		return p.Ring, p.Plan, err
	})
	return id, p.Forecast, errors.Join(failure, err)
}

func (m *Manager) addWithoutWeight(ctx context.Context, d ring.Device) (blobref.DeviceID, error) {
	d.Weight = 0
	if _, err := m.Change(ctx, func(b *ring.Builder) error {
		id, err := b.Add(d)
		d.ID = id
		return err
	}); err != nil {
		return 0, err
	}
	dev, err := m.cfg.OpenDevice(ctx, d)
	if err == nil && dev == nil {
		err = errors.New("the device belongs to another node")
	}
	if err == nil {
		err = m.pool.AddDevice(dev)
	}
	if err != nil {
		_, undo := m.Change(context.WithoutCancel(ctx), func(b *ring.Builder) error { return b.Remove(d.ID) })
		return 0, errors.Join(fmt.Errorf("repair: device %d at %q: %w", d.ID, d.Hint, err), undo)
	}
	return d.ID, nil
}

// RemoveDevice removes a device from the ring, detaches it and closes it. Its directory is kept. The device must be
// draining or have weight 0, and must be empty; otherwise the error is ErrNotEmpty. These conditions do not apply if
// force is set or the device has failed according to the ring. If ctx is done after the ring was changed, the device is
// removed nevertheless. See also Request.
func (m *Manager) RemoveDevice(ctx context.Context, id blobref.DeviceID, force bool) (Forecast, error) {
	m.changing.Lock()
	defer m.changing.Unlock()
	d, ok := m.Ring().Device(id)
	if !ok {
		return Forecast{}, fmt.Errorf("repair: remove: %w: %d", ring.ErrNoDevice, id)
	}
	p, err := m.Request(ctx, func(b *ring.Builder) error {
		if !force && d.State != ring.Failed {
			if err := m.Removable(ctx, d); err != nil {
				return err
			}
		}
		return b.Remove(id)
	})
	if err != nil {
		return p.Forecast, err
	}
	// Reads may use the device for a long time. It is closed after the last one, even if this function does not wait
	// for that.
	closed := make(chan error, 1)
	m.done.Go(func() {
		dev, err := m.pool.RemoveDevice(m.lifetime, id)
		if err == nil {
			err = dev.Close()
		}
		closed <- err
	})
	select {
	case err := <-closed:
		if errors.Is(err, blobpool.ErrNotFound) { // the device was down
			err = nil
		}
		return p.Forecast, err
	case <-ctx.Done():
		return p.Forecast, ctx.Err()
	}
}

// Removable returns ErrNotEmpty unless a device has no blobs and gets none.
func (m *Manager) Removable(ctx context.Context, d ring.Device) error {
	rg := m.Ring()
	for p := range blobref.Partition(rg.Partitions()) {
		if rg.IsPrimary(p, d.ID) || slices.Contains(rg.FragmentDevices(p), d.ID) {
			return fmt.Errorf("%w: device %d: the ring still places partitions on it", ErrNotEmpty, d.ID)
		}
	}
	empty, err := Empty(m.pool, d.ID)
	if err != nil {
		return fmt.Errorf("%w: device %d is down: mark it failed first: %w", ErrNotEmpty, d.ID, err)
	}
	if !empty {
		return fmt.Errorf("%w: device %d; wait until aureole ring shows it as removable", ErrNotEmpty, d.ID)
	}
	dev, release, ok := m.pool.Acquire(d.ID)
	if !ok {
		return nil
	}
	defer release()
	// the metrics of a remote device may be old
	return dev.Each(ctx, 0, 0, func(blob.Info) error { return ErrNotEmpty })
}

// connect attaches the devices of other nodes that are new in a ring.
func (m *Manager) connect(rg *ring.Ring) {
	attached := m.pool.Attached()
	for _, d := range rg.All() {
		if m.cfg.Remote != nil && !slices.Contains(attached, d.ID) {
			if dev := m.cfg.Remote(d); dev != nil && m.pool.AddDevice(dev) != nil {
				_ = dev.Close()
			}
		}
	}
}

// disconnect detaches the devices of other nodes that have left the ring. The caller must hold m.mu.
func (m *Manager) disconnect(old, rg *ring.Ring) {
	for _, d := range old.All() {
		if _, ok := rg.Device(d.ID); !ok && !m.mu.closed && m.isRemote(d.ID) {
			m.done.Go(func() {
				if dev, err := m.pool.RemoveDevice(m.lifetime, d.ID); err == nil {
					_ = dev.Close()
				}
			})
		}
	}
}

func (m *Manager) isRemote(id blobref.DeviceID) bool {
	return slices.Contains(m.pool.Attached(), id) && !slices.Contains(m.pool.Local(), id)
}

// Reopen opens a device of the ring that was down, e.g. after it was reconnected.
func (m *Manager) Reopen(ctx context.Context, id blobref.DeviceID) error {
	m.changing.Lock()
	defer m.changing.Unlock()
	d, ok := m.Ring().Device(id)
	if !ok {
		return fmt.Errorf("repair: reopen: %w: %d", ring.ErrNoDevice, id)
	}
	if m.isRemote(id) {
		return nil // only its own node can open it
	}
	old, err := m.pool.RemoveDevice(ctx, id)
	if err == nil {
		err = old.Close()
	}
	if err != nil && !errors.Is(err, blobpool.ErrNotFound) {
		m.log.Warn("closing the device before reopening it failed", "device", id, "err", err)
	}
	dev, err := m.cfg.OpenDevice(ctx, d)
	if err == nil && dev == nil {
		err = errors.New("the device belongs to another node")
	}
	if err == nil {
		err = m.pool.AddDevice(dev)
	}
	if err != nil {
		return fmt.Errorf("repair: reopen device %d at %q: %w", id, d.Hint, err)
	}
	if d.State == ring.Failed {
		m.pool.MarkFailed(id)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.repairer != nil {
		m.mu.repairer.Wake()
		m.mu.repairer.auditIfDamaged()
	}
	return nil
}

// Converged is called when all blobs are on the devices that a ring version assigns to them. If the ring needs further
// steps, it makes the next one at once. It need not wait out the usual minimum time between two moves of a partition.
func (m *Manager) Converged(version uint64) {
	m.mu.Lock()
	rg := m.mu.ring
	// rested is the ring version that was already found to need no further step.
	idle := rg.Version() != version || m.mu.rested == version || m.mu.closed
	m.mu.Unlock()
	if idle {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	errRest := errors.New("nothing to move")
	_, err := m.changeIf(ctx, func(b *ring.Builder) error {
		b.Settle()
		if m.Ring() != rg || rg.Report().Misplaced == 0 {
			return errRest
		}
		return nil
	}, func(p *ring.Plan) error {
		if len(p.Moves)+len(p.FragmentMoves) == 0 {
			return errRest
		}
		return nil
	})
	switch {
	case errors.Is(err, errRest):
		m.mu.Lock()
		m.mu.rested = version
		m.mu.Unlock()
	case err != nil:
		m.log.Error("the next rebalancing step failed", "err", err)
	}
}

// failBroken returns a function that marks devices as failed in the ring if they were broken or down for longer than
// after. It does so only if the other devices can take their data.
func (m *Manager) failBroken(after time.Duration) func(ctx context.Context, now time.Time) {
	since := make(map[blobref.DeviceID]time.Time)
	return func(ctx context.Context, now time.Time) {
		rg := m.Ring()
		active := 0
		var overdue []blobref.DeviceID
		for _, u := range m.pool.Usage() {
			d, ok := rg.Device(u.Device.ID)
			if !ok || d.State == ring.Failed {
				delete(since, u.Device.ID)
				continue
			}
			if u.Attached && u.Health != blobpool.Broken {
				delete(since, d.ID)
				if d.State == ring.Active && d.Weight > 0 {
					active++
				}
				continue
			}
			if since[d.ID].IsZero() {
				since[d.ID] = now
			}
			if now.Sub(since[d.ID]) >= after {
				overdue = append(overdue, d.ID)
			}
		}
		// With a single replica, nothing can be copied from other devices, and the device may return with the only
		// replica.
		if len(overdue) == 0 || rg.Replicas() < 2 || active < rg.Quorum() || !kv.Coordinates(ctx, m.cfg.Store) {
			return
		}
		for _, id := range overdue {
			m.log.Error("device has been broken for too long and is marked failed", "device", id, "for",
				now.Sub(since[id]))
			if _, err := m.Change(ctx, func(b *ring.Builder) error { return m.markAbsent(b, id) }); err != nil {
				m.log.Error("device could not be marked failed", "device", id, "err", err)
			}
		}
	}
}

// markAbsent marks a device as failed until it is back. A device that was being drained stays failed.
func (m *Manager) markAbsent(b *ring.Builder, id blobref.DeviceID) error {
	for _, d := range b.Devices() {
		switch {
		case d.ID != id || d.State == ring.Failed:
		case d.State == ring.Active:
			return b.MarkAbsent(id)
		default:
			return b.Fail(id)
		}
	}
	return ErrUnchanged
}

// returnAbsent activates the absent devices that work again, and gives them back the partitions whose blobs they have.
func (m *Manager) returnAbsent(ctx context.Context, _ time.Time) {
	back := slices.DeleteFunc(m.pool.Usage(), func(u blobpool.DeviceUsage) bool { return !u.Device.Absent || !u.Works })
	if len(back) == 0 || !kv.Coordinates(ctx, m.cfg.Store) {
		return
	}
	c := m.takeInventory(ctx, m.Ring())
	var returned []blobref.DeviceID
	_, err := m.Change(ctx, func(b *ring.Builder) (err error) {
		returned = nil
		for _, d := range b.Devices() {
			works := slices.ContainsFunc(back, func(u blobpool.DeviceUsage) bool { return u.Device.ID == d.ID })
			if _, listed := c.held[d.ID]; works && listed && d.Absent {
				returned, err = append(returned, d.ID), errors.Join(err, c.reactivate(b, d.ID))
			}
		}
		if len(returned) == 0 {
			return ErrUnchanged
		}
		return err
	})
	if err != nil {
		m.log.Error("devices that are back could not be activated", "devices", returned, "err", err)
	} else if len(returned) > 0 {
		m.log.Info("devices are back, and active again", "devices", returned)
	}
}

// reactivate reactivates a failed device, and reassigns to it the partitions whose blobs it still holds.
func (c *deviceInventory) reactivate(b *ring.Builder, id blobref.DeviceID) error {
	var held []ring.Held
	for g := range c.held[id] {
		held = append(held, ring.Held{Partition: g.Partition, Fragment: g.Fragment})
	}
	slices.SortFunc(held, func(a, b ring.Held) int { return cmp.Compare(a.Partition, b.Partition) })
	occupied := make(map[blobref.Partition]bool)
	for g := range c.blobs {
		if g.Large {
			occupied[g.Partition] = true
		}
	}
	b.SetOccupied(occupied)
	return b.Return(id, held)
}
