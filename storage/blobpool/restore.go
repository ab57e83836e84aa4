package blobpool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// LiveDevices returns the devices of the ring that are not marked as failed.
func (p *Pool) LiveDevices() (ids []blobref.DeviceID) {
	for _, d := range p.Ring().All() {
		if d.State != ring.Failed {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// Check returns nil if a blob exists and, with deep, can be read completely. Unlike a read, it does not wait for the
// devices that the ring has marked as failed: a blob that only they may have is ErrNotFound.
func (p *Pool) Check(ctx context.Context, ref blobref.Ref, deep bool) error {
	r, err := p.Open(ctx, ref)
	if err == nil {
		defer r.Close()
		if deep {
			_, err = r.WriteRange(ctx, io.Discard, 0, ref.Size)
		}
	}
	if !errors.Is(err, ErrUnavailable) {
		return err
	}
	v, live := p.view.Load(), p.LiveDevices()
	if slices.ContainsFunc(live, func(id blobref.DeviceID) bool { return v.device(id) == nil }) {
		return err
	}
	have, down := v.locate(ctx, ref, func(d *device) bool { return slices.Contains(live, d.id) })
	if down == nil && !have.Readable() {
		return fmt.Errorf("%w: %s", ErrNotFound, ref.ID)
	}
	return err
}

// Restore writes a lost blob again under its ID. The caller must have verified that data is the blob's original
// content, because the new fragments are combined with those that survive. Restore removes only corrupt replicas and
// fragments, so it can be interrupted and repeated.
func (p *Pool) Restore(ctx context.Context, ref blobref.Ref, owner blobref.BackRef, data []byte) error {
	have, _ := p.Locate(ctx, ref) // a device that does not respond is scrubbed after it returns
	for _, l := range have {
		if err := p.quarantineIfCorrupt(ctx, l); err != nil {
			return err
		}
	}
	to := Placement(p.Ring(), ref)
	_, failed := p.writeTo(ctx, ref, owner, to, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	if err := p.Check(ctx, ref, true); err != nil {
		return errors.Join(failed, err)
	}
	if failed != nil { // the repairer completes the redundancy
		p.report(Damage{ref, to[0].Device, ErrHandoff})
	}
	return nil
}

func (p *Pool) quarantineIfCorrupt(ctx context.Context, l Location) error {
	dev, release, ok := p.Acquire(l.Device)
	if !ok {
		return nil
	}
	defer release()
	if !errors.As(dev.Verify(ctx, l.Ref, nil), new(*blob.CorruptError)) {
		return nil
	}
	if err := dev.Quarantine(ctx, l.Ref); !errors.Is(err, blob.ErrNotFound) {
		return err
	}
	return nil
}
