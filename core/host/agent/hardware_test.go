package agent_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// smallHost is a driver for a host with 16 GiB. It notes the last description, and all its guests have the same UEFI
// variables.
type smallHost struct {
	hypervisor.Driver
	defined   atomic.Pointer[hypervisor.Spec]
	variables atomic.Value
}

func (d *smallHost) Capacity(ctx context.Context) (hypervisor.Capacity, error) {
	c, err := d.Driver.Capacity(ctx)
	c.Memory = 16 << 30
	return c, err
}

func (d *smallHost) Define(ctx context.Context, s *hypervisor.Spec) error {
	d.defined.Store(s)
	return d.Driver.Define(ctx, s)
}

func (d *smallHost) Variables(ctx context.Context, name string) ([]byte, error) {
	if _, err := d.Get(ctx, name); err != nil {
		return nil, err
	}
	store, _ := d.variables.Load().([]byte)
	return store, nil
}

func newSmallHost(t *testing.T, sweepEvery time.Duration) (*host, *smallHost) {
	h := newHost(t, 1)
	d := &smallHost{Driver: h.driver}
	testutil.Must(t, h.agent.Close())
	h.config.Hypervisor, h.config.MemoryMiB, h.config.SweepEvery = d, 0, sweepEvery
	h.open()
	return h, d
}

func TestGuestGetsTheProcessorsOfItsTypeOrOfItsCPUOptions(t *testing.T) {
	h, d := newSmallHost(t, time.Hour)
	type processors struct {
		vcpus, threads int
		nested         bool
	}
	for want, options := range map[processors]compute.CPUChange{
		{2, 2, false}: {}, {1, 1, false}: {ThreadsPerCore: new(1)}, {2, 2, true}: {Nested: new(true)},
	} {
		res := testutil.MustGet(h.compute.Instances.Run(t.Context(), h.who, &compute.RunInput{
			Image: h.image, Type: "t3.nano", Min: 1, Max: 1, Interfaces: []compute.InterfaceRequest{{}}, CPU: options,
		}))(t)
		h.become(records.Running, res.Instances[0].ID)
		s := d.defined.Load()
		if got := (processors{s.VCPUs, s.ThreadsPerCore, s.Nested}); got != want {
			t.Errorf("the guest has %+v, want %+v", got, want)
		}
	}
}

func TestHostKeepsMemoryBack(t *testing.T) {
	h, _ := newSmallHost(t, time.Hour)
	own := testutil.MustGet(records.GetHost(h.compute.Records.Latest(t.Context()), "host-1"))(t)
	if own.MemoryMiB != 14<<10 {
		t.Errorf("a host with 16 GiB offers %d MiB, want 14 GiB", own.MemoryMiB)
	}
}

// launchUEFI returns a running instance that boots by UEFI.
func (h *host) launchUEFI() string {
	img, _, err := records.GetImage(h.compute.Records.Latest(h.Context()), h.image)
	testutil.Must(h, err)
	img.Source = records.Source{Disk: img.Source.Disk, UEFI: true}
	var b kv.Batch
	b.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
	testutil.MustGet(h.config.Store.Commit(h.Context(), kv.Control, &b))(h)
	id := h.launch(1)[0]
	h.become(records.Running, id)
	return id
}

func (h *host) instance(id string) *records.Instance {
	return testutil.MustGet(h.compute.Instances.Instance(h.Context(), h.who.AccountID, id))(h)
}

func (h *host) variablesOf(id string) []byte {
	return testutil.MustGet(vm.UnpackVariables(h.instance(id).Source.Variables))(h)
}

func storeWith(text string) []byte {
	return append([]byte(text), bytes.Repeat([]byte{0xff}, 528<<10)...)
}

func TestUEFIVariablesOutliveTheVM(t *testing.T) {
	h, d := newSmallHost(t, time.Hour)
	id := h.launchUEFI()
	restartWith := func(store, want []byte) {
		t.Helper()
		d.variables.Store(store)
		testutil.MustGet(h.compute.Instances.Stop(t.Context(), h.who.AccountID, []string{id}, false))(t)
		h.become(records.Stopped, id)
		if got := h.variablesOf(id); !bytes.Equal(got, want) {
			t.Errorf("after a stop with the variables %.10q, the record has %.10q, want %.10q", store, got, want)
		}
		testutil.MustGet(h.compute.Instances.Start(t.Context(), h.who, []string{id}))(t)
		h.become(records.Running, id)
	}
	restartWith(storeWith("first"), storeWith("first"))
	huge := make([]byte, 2*records.MaxVariables)
	rand.Read(huge)
	restartWith(huge, storeWith("first"))

	d.variables.Store(storeWith("second"))
	h.image = testutil.MustGet(h.compute.Images.CreateImage(t.Context(), h.who,
		&image.CreateImageInput{Instance: id, Name: "copy"}))(t).ID
	testutil.Eventually(t, "the image is available", func() bool {
		img, _, err := records.GetImage(h.compute.Records.Latest(t.Context()), h.image)
		return err == nil && img.State == records.ImageAvailable
	})
	if got := h.variablesOf(h.launch(1)[0]); !bytes.Equal(got, storeWith("second")) {
		t.Errorf("an instance of a new image has the variables %.10q, want those of the shutdown for the image", got)
	}
}

func TestUEFIVariablesOfARunningGuestAreSaved(t *testing.T) {
	h, d := newSmallHost(t, 20*time.Millisecond)
	id := h.launchUEFI()
	// Only an instance with a guest has a directory, and a host without directories has nothing to sweep.
	testutil.Must(t, os.Mkdir(hostfs.Dir(h.config.Dir).Instance(id), 0o700))
	d.variables.Store(storeWith("running"))
	testutil.Eventually(t, "the record has the variables", func() bool {
		return bytes.Equal(h.variablesOf(id), storeWith("running"))
	})
}
