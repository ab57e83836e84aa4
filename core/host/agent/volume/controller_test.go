package volume

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/hypervisor/memory"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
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

func (*slowHost) VolumesWithWork(context.Context, string) ([]string, error) { return nil, nil }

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
		put(v)
		if h.writing != 1 {
			t.Fatalf("%d volumes are being written, want 1", h.writing)
		}
		v.Deleting = true
		put(v)
		if h.writing != 0 || len(h.volumes) != 0 {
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

func (h *emptyHost) backend(*records.Volume) Backend { return h }
func (*emptyHost) needsCheck(*records.Volume) bool   { return true }
func (*emptyHost) check(*records.Volume) error       { return errLost }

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
		testutil.MustGet(c.Sweep(t.Context()))(t)
		if h.reported != tc.lost {
			t.Errorf("%s: a loss is reported: %v, want %v", name, h.reported, tc.lost)
		}
	}
}

// forgetfulHost has no record of a volume, and the order to remove vol-left.
type forgetfulHost struct{ Hosting }

func (forgetfulHost) VolumesOn(context.Context, string) (map[string]*records.Volume, error) {
	return nil, nil
}

func (forgetfulHost) ObsoleteVolumes(context.Context, string) (map[string]kv.Index, error) {
	return map[string]kv.Index{"vol-left": 1}, nil
}

func (forgetfulHost) ObsoleteVolumeRemoved(context.Context, string, string, kv.Index) error {
	return nil
}

// storeWith returns a Store with empty files.
func storeWith(t *testing.T, services Services, files ...string) *Store {
	st := testutil.MustGet(OpenStore(t.Context(), t.Context(), StoreConfig{
		Dir: hostfs.Dir(t.TempDir()), Compute: services, Hypervisor: memory.NewHost().Driver("host"),
	}))(t)
	for _, name := range files {
		testutil.Must(t, os.WriteFile(filepath.Join(st.cfg.Dir.Volumes(), name), nil, 0o600))
	}
	return st
}

func TestFilesWithoutARecordAreKept(t *testing.T) {
	services, want := Services{Hosting: forgetfulHost{}}, []string{"vol-new.1.qcow2", "vol-new.qcow2"}
	st := storeWith(t, services, append(want, "vol-left.qcow2")...)
	c := New(Config{Compute: services, Files: st, Logger: slog.New(slog.DiscardHandler)})
	testutil.MustGet(c.Sweep(t.Context()))(t)
	testutil.Must(t, c.removeDeparted(t.Context()))
	if got := testutil.MustGet(st.list())(t); !slices.Equal(got, want) {
		t.Errorf("the files %v are left, want %v", got, want)
	}
	if got := c.Orphans(); !slices.Equal(got, []string{"vol-new"}) {
		t.Errorf("the orphans are %v, want vol-new", got)
	}
	testutil.Must(t, st.remove("vol-new"))
	testutil.MustGet(c.Sweep(t.Context()))(t)
	if len(c.Orphans()) > 0 {
		t.Errorf("without files the orphans are %v, want none", c.Orphans())
	}
}
