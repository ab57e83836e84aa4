package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// ErrRefused means that a change does not fit on the devices, or would convert blobs although nobody has asked for it.
var ErrRefused = errors.New("the ring was not changed")

// Proposal is a change that the operator has asked for, with its consequences.
type Proposal struct {
	Ring     *ring.Ring // the ring after the first rebalancing step
	Plan     *ring.Plan
	Forecast Forecast
}

// Err returns ErrRefused if the change must not be committed.
func (f Forecast) Err() error {
	if f.Refusal == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrRefused, f.Refusal)
}

// Request is like Change for a change that the operator has asked for. The error may be ErrRefused.
func (m *Manager) Request(ctx context.Context, change func(*ring.Builder) error) (p Proposal, err error) {
	_, err = m.commit(ctx, func(batch *kv.Batch) (*ring.Ring, *ring.Plan, error) {
		p, err = m.Propose(ctx, batch, change)
		return p.Ring, p.Plan, cmp.Or(err, p.Forecast.Err())
	})
	return p, err
}

// Propose is like Stage for a change that the operator has asked for. It asks all devices what they hold. The caller
// must check Forecast.Err before it commits the batch.
func (m *Manager) Propose(
	ctx context.Context, batch *kv.Batch, change func(*ring.Builder) error,
) (p Proposal, err error) {
	var old *ring.Ring
	var c deviceInventory
	p.Ring, p.Plan, err = m.Stage(ctx, batch, func(b *ring.Builder) error {
		if err := change(b); err != nil {
			return err
		}
		old = m.Ring()
		// Without large blobs, changing the erasure code costs nothing.
		if c = m.takeInventory(ctx, old); !c.hasLarge(old) {
			b.ChooseCode()
		}
		for _, d := range b.Devices() {
			if was, _ := old.Device(d.ID); was.State == ring.Failed && d.State == ring.Active {
				if err := c.reactivate(b, d.ID); err != nil {
					return err
				}
			}
		}
		// Take all rebalancing steps at once. A later step would otherwise wait for the conversion or for free space,
		// although that step may be the one that frees space.
		pending, _ := c.conversion(old)
		if pending || len(c.codes) > 0 && b.Code() != old.Code() || slices.ContainsFunc(c.usage, nearlyFull) {
			b.Finish()
		}
		return nil
	})
	p.Forecast.Fits = true
	// old is still nil if change returned ErrUnchanged.
	if err != nil || old == nil {
		return p, err
	}
	p.Forecast = m.forecast(&c, p.Ring)
	p.Forecast.Refusal = m.refusal(&c, old, p)
	return p, nil
}

// forecast returns the forecast for rg once it is fully rebalanced.
func (m *Manager) forecast(c *deviceInventory, rg *ring.Ring) Forecast {
	b := rg.Edit()
	if len(c.blobs) > 0 {
		b.Finish()
		last, _, _ := b.Build(time.Now(), 1) // a ring that exists can be built
		rg = cmp.Or(last, rg)
	}
	return c.forecast(rg, func(d ring.Device) int64 {
		if m.cfg.FreeBytes == nil {
			return 0
		}
		return m.cfg.FreeBytes(d)
	})
}

// refusal returns why a proposal is refused, or "".
func (m *Manager) refusal(c *deviceInventory, old *ring.Ring, p Proposal) string {
	next, fullest := p.Ring, p.Forecast.fullest()
	converts := next.Code() != old.Code() && len(c.codes) > 0
	drained := slices.ContainsFunc(c.usage, func(u blobpool.DeviceUsage) bool {
		d, _ := next.Device(u.Device.ID)
		return u.Works && u.Device.AcceptsData() && !d.AcceptsData() && d.State != ring.Failed
	})
	weighted := slices.ContainsFunc(next.All(), func(d ring.Device) bool {
		was, _ := old.Device(d.ID)
		return was.Weight != d.Weight || was.Class != d.Class
	})
	_, grows := c.conversion(next)
	const noise = 1.02 // two rings for the same devices differ a little
	switch {
	case converts && drained:
		return fmt.Sprintf("too few failure domains would be left for erasure code %v; add a node or a disk first, "+
			"or convert all large objects with aureole ring code %s", old.Code(), cmp.Or(next.Code().String(), "off"))
	case p.Forecast.Fits:
		return ""
	case old.Paused() && !next.Paused() && grows: // resuming: apply the space check that the next case deferred
	case next.Paused() && weighted && grows: // with further nodes the blobs may need no conversion
		return ""
	case !converts && !drained && !weighted && next.Replicas() <= old.Replicas(): // a device has failed or recovered
		return ""
	case fullest.load() <= noise*max(m.forecast(c, old).fullest().load(), 1/noise): // no worse than without the change
		return ""
	}
	d, _ := next.Device(fullest.ID)
	what := fmt.Sprintf("device %d at %s would need %d MiB, and has space for %d", d.ID, d.Hint, fullest.After>>20,
		fullest.Usable>>20)
	if grows {
		what += ", because large objects would be converted, and conversion keeps a tenth of each disk free"
	}
	if grows && weighted {
		return what + "; run aureole ring pause, add all new nodes, and run aureole ring resume"
	}
	return what + "; add space or delete objects first, or choose other weights"
}
