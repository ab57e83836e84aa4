package volume

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// slowHost has the records and the files of volumes. Those with Multi-Attach take for ever to make.
type slowHost struct {
	Hosting
	NoFiles

	mu      sync.Mutex
	volumes map[string]records.Volume // that have work
	writing int
}

func (h *slowHost) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *slowHost) VolumeWithWork(_ context.Context, _, id string) (found *records.Volume, _ error) {
	h.locked(func() {
		if v, ok := h.volumes[id]; ok {
			found = &v
		}
	})
	return found, nil
}

func (h *slowHost) VolumeAccount(_ context.Context, _, id string) (string, error) { return id[:1], nil }

func (h *slowHost) VolumeDeleted(_ context.Context, _, id string) error {
	h.locked(func() { delete(h.volumes, id) })
	return nil
}

func (h *slowHost) open(ctx context.Context, _, id string) (*stack, error) {
	v, _ := h.VolumeWithWork(ctx, "", id)
	if !v.MultiAttach {
		h.locked(func() { delete(h.volumes, id) })
		return &stack{Volume: v}, nil
	}
	h.locked(func() { h.writing++ })
	defer h.locked(func() { h.writing-- })
	<-ctx.Done()
	return nil, ctx.Err()
}

func startSlowHost(t *testing.T) (h *slowHost, c *Controller, put func(records.Volume)) {
	h = &slowHost{volumes: map[string]records.Volume{}}
	c = New(Config{Compute: Services{Hosting: h}, Files: h, Workers: 2, Logger: slog.New(slog.DiscardHandler)})
	go c.Run(t.Context())
	return h, c, func(v records.Volume) {
		v.Account = v.ID[:1]
		h.locked(func() { h.volumes[v.ID] = v })
		c.Enqueue(ID(v.ID), true)
		synctest.Wait()
	}
}

func TestDeletingAVolumeStopsItsCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _, put := startSlowHost(t)
		v := records.Volume{ID: "a1", Creating: true, MultiAttach: true}
		if put(v); h.writing != 1 {
			t.Fatalf("%d volumes are being written, want 1", h.writing)
		}
		v.Deleting = true
		if put(v); h.writing != 0 || len(h.volumes) != 0 {
			t.Errorf("after the deletion %d volumes are being written and %d are left, want none", h.writing,
				len(h.volumes))
		}
	})
}

func TestBusyVolumesOfOneAccountDoNotDelayAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c, put := startSlowHost(t)
		busy := []string{"a1", "a2", "a3"}
		release, err := c.Lock(t.Context(), busy...) // as for a long start or migration
		testutil.Must(t, err)
		defer release()
		for _, id := range busy {
			put(records.Volume{ID: id, Deleting: true})
		}
		put(records.Volume{ID: "b1", Creating: true})
		if left := slices.Sorted(maps.Keys(h.volumes)); !slices.Equal(left, busy) {
			t.Errorf("the volumes %v have work, want only %v", left, busy)
		}
	})
}

// emptyHost has the record of one attached volume, and no files.
type emptyHost struct {
	Hosting
	NoFiles

	instance *records.Instance
	deleting bool // since the volume was listed
	reported bool
}

func (*emptyHost) needsCheck(*records.Volume) bool { return true }
func (*emptyHost) check(*records.Volume) error     { return errLost }

func (*emptyHost) VolumesOn(context.Context, string) (map[string]*records.Volume, error) {
	return map[string]*records.Volume{"vol": {ID: "vol", Instance: "i", HasFiles: true}}, nil
}

func (h *emptyHost) Volume(context.Context, string, string) (*records.Volume, error) {
	return &records.Volume{ID: "vol", HasFiles: true, Deleting: h.deleting}, nil
}

func (h *emptyHost) InstanceOn(context.Context, string, string) (*records.Instance, error) {
	return h.instance, nil
}

func (h *emptyHost) VolumeCreated(context.Context, *records.Volume, string) error {
	h.reported = true
	return nil
}

func TestSweepDoesNotTakeDeletedFilesForLost(t *testing.T) {
	for name, tc := range map[string]struct {
		host emptyHost
		lost bool
	}{
		"the instance runs":           {emptyHost{instance: &records.Instance{Desired: records.Running}}, true},
		"the host lacks the instance": {emptyHost{}, true},
		"the instance terminates":     {emptyHost{instance: &records.Instance{Desired: records.Terminated}}, false},
		"the volume is being deleted": {emptyHost{deleting: true}, false},
	} {
		h := &tc.host
		c := New(Config{Compute: Services{Hosting: h}, Files: h, Logger: slog.New(slog.DiscardHandler)})
		if testutil.MustGet(c.Sweep(t.Context()))(t); h.reported != tc.lost {
			t.Errorf("%s: a loss is reported: %v, want %v", name, h.reported, tc.lost)
		}
	}
}
