package agent_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/memory"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// host is a cloud of one host that runs VMs on the in-memory driver.
type host struct {
	*testing.T
	compute *controlplane.Services
	driver  *slowStarts
	who     iam.Principal
	people  *iam.Service
	image   string
	config  agent.Config
	agent   *agent.Agent
}

// slowStarts is a driver whose VMs start only when the test releases them.
type slowStarts struct {
	hypervisor.Driver
	mu    sync.Mutex
	slow  bool
	fail  error         // of each start, while it is set
	begun chan string   // the VMs whose start is blocked
	let   chan struct{} // closed: they come up
}

func (d *slowStarts) Start(ctx context.Context, name string) error {
	d.mu.Lock()
	slow, fail := d.slow, d.fail
	d.mu.Unlock()
	if fail != nil {
		return fail
	}
	if slow {
		d.begun <- name
		select {
		case <-d.let:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return d.Driver.Start(ctx, name)
}

func (d *slowStarts) set(slow bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slow = slow
}

type noObjects struct{}

func (noObjects) Put(_ context.Context, _ string, body io.Reader, _ int64) error {
	_, err := io.Copy(io.Discard, body)
	return err
}
func (noObjects) Get(context.Context, string) (io.ReadCloser, int64, error) {
	return nil, 0, errors.New("there are no objects")
}
func (noObjects) Delete(context.Context, string) error { return nil }
func (o noObjects) Open(ctx context.Context, _ iam.Principal, _, key string) (io.ReadCloser, int64, error) {
	return o.Get(ctx, key)
}

func newHost(t *testing.T, parallel int) *host {
	t.Helper()
	h := &host{T: t}
	ctx := t.Context()
	store, err := local.Open(local.Default(t.TempDir()))
	testutil.Must(h, err)
	t.Cleanup(func() { store.Close() })
	sealer, err := iam.NewSealer(make([]byte, 32))
	testutil.Must(h, err)
	people, err := iam.Open(ctx, iam.Config{Store: store, Sealer: sealer})
	testutil.Must(h, err)
	t.Cleanup(people.Close)
	_, root := people.Root()
	h.who, h.people = root.Principal, people
	nets, err := network.Open(ctx, network.Config{Store: store, Region: "us-east-1", Limits: network.DefaultLimits(),
		Zones:      []network.Zone{{Name: "us-east-1a", ID: "use1-az1"}},
		PublicPool: []netip.Prefix{netip.MustParsePrefix("100.65.0.0/16")}})
	testutil.Must(h, err)
	t.Cleanup(nets.Close)
	h.compute, err = controlplane.Open(ctx, controlplane.Config{
		Store: store, Network: nets, IAM: people, Objects: noObjects{}, Scratch: diskspace.Disk{Dir: t.TempDir()},
		Types: func(name string) (compute.InstanceType, bool) {
			return compute.InstanceType{Name: name, VCPUs: 2, ThreadsPerCore: 2, MemoryMiB: 512,
				Architectures: []string{"x86_64"}}, name == "t3.nano"
		},
		Nested: true,
		Keys: func(kv.View, string, string) (compute.KeyPair, error) {
			return compute.KeyPair{}, errors.New("there are no keys")
		},
	})
	testutil.Must(h, err)
	t.Cleanup(h.compute.Close)
	parts := []image.Part{{Name: "kernel", Body: strings.NewReader("kernel")}}
	img, err := h.compute.Images.AddImage(ctx, h.who.AccountID, image.Spec{Name: "image"}, func() (image.Part, error) {
		if len(parts) == 0 {
			return image.Part{}, io.EOF
		}
		p := parts[0]
		parts = nil
		return p, nil
	})
	testutil.Must(h, err)
	h.image = img.ID

	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	driver := memory.NewHost().Driver("host-1")
	t.Cleanup(func() { testutil.Must(h, driver.Close()) })
	h.driver = &slowStarts{Driver: driver, begun: make(chan string, 100), let: make(chan struct{})}
	h.config = agent.Config{
		Host: "host-1", Zones: []string{"us-east-1a"}, Region: "us-east-1", Dir: t.TempDir(), NoGuests: true,
		Store: store, Compute: h.compute, Network: nets, Hypervisor: h.driver, Logger: log, Kind: "test",
		VCPUs: 100, MemoryMiB: 1 << 20, Parallel: parallel, IAM: people,
	}
	h.open()
	t.Cleanup(func() { testutil.Must(h, h.agent.Close()) })
	return h
}

func (h *host) open() {
	a := testutil.MustGet(agent.Open(h.Context(), h.config))(h)
	h.agent = a
}

func (h *host) launch(n int) (ids []string) {
	h.Helper()
	res := testutil.MustGet(h.compute.Instances.Run(h.Context(), h.who,
		&compute.RunInput{Image: h.image, Type: "t3.nano", Min: n, Max: n,
			Interfaces: []compute.InterfaceRequest{{}}}))(h)
	for _, i := range res.Instances {
		ids = append(ids, i.ID)
	}
	return ids
}

// become waits until instances are in a state.
func (h *host) become(want records.State, ids ...string) {
	h.Helper()
	deadline := time.Now().Add(time.Minute)
	for _, id := range ids {
		for {
			i := testutil.MustGet(h.compute.Instances.Instance(h.Context(), h.who.AccountID, id))(h)
			if i.State == want {
				break
			}
			if time.Now().After(deadline) {
				h.Fatalf("%s is %s, not %s", id, i.State, want)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
}

// VMs that start slowly delay only other starts. They do not delay a stop, a termination or a cancelled launch.
func TestSlowStartsDelayOnlyOtherStarts(t *testing.T) {
	const parallel = 3
	h := newHost(t, parallel)
	running := h.launch(2)
	h.become(records.Running, running...)

	h.driver.set(true)
	slow := h.launch(1)
	<-h.driver.begun
	h.driver.set(false)
	beside := h.launch(2)
	h.become(records.Running, beside...) // start slots are free for them

	h.driver.set(true)
	slow = append(slow, h.launch(2*parallel)...) // now there are none
	for range parallel - 1 {
		<-h.driver.begun
	}
	testutil.MustGet(h.compute.Instances.Stop(t.Context(), h.who.AccountID, running[:1], false))(h)
	h.become(records.Stopped, running[0])
	testutil.MustGet(h.compute.Instances.Terminate(t.Context(), h.who.AccountID, running[1:]))(h)
	h.become(records.Terminated, running[1])
	for range len(h.driver.begun) {
		t.Errorf("%s comes up beside %d others", <-h.driver.begun, parallel)
	}
	first, last := slow[:len(slow)-2], slow[len(slow)-2:]
	testutil.MustGet(h.compute.Instances.Terminate(t.Context(), h.who.AccountID, last))(h)

	close(h.driver.let)
	h.become(records.Terminated, last...)
	h.become(records.Running, first...)
	rest := slices.Concat(first, beside, running[:1])
	testutil.MustGet(h.compute.Instances.Terminate(t.Context(), h.who.AccountID, rest))(h)
	h.become(records.Terminated, rest...)
	left := testutil.MustGet(h.driver.List(t.Context()))(h)
	if len(left) > 0 {
		t.Errorf("machines are left: %v", left)
	}
}

func TestSlowStartsOfOneAccountDoNotDelayAnother(t *testing.T) {
	const parallel = 2
	h := newHost(t, parallel)
	testutil.Must(t,
		h.compute.Images.ModifyImage(t.Context(), h.who.AccountID, h.image, image.Change{Public: new(true)}))
	h.driver.set(true)
	h.launch(3 * parallel)
	for range parallel {
		<-h.driver.begun
	}
	h.driver.set(false)
	_, key, err := h.people.CreateUser(t.Context(), "bob", iam.CreateUserOptions{})
	testutil.Must(t, err)
	h.who = testutil.MustGet(h.people.Secret(t.Context(), key.ID))(t).Principal
	h.become(records.Running, h.launch(1)...)
}

// An instance that cannot start shows the reason for as long as it is delayed.
func TestPendingInstanceShowsWhyItIsDelayed(t *testing.T) {
	h := newHost(t, 1)
	for cause, want := range map[error]string{
		fmt.Errorf("start: %w", hypervisor.ErrUnavailable): "The hypervisor of the host does not respond",
		errors.New("out of luck"):                          "The virtual machine could not be started",
	} {
		want = "Server.InternalError: " + want + "; it is tried again"
		h.driver.failWith(cause)
		id := h.launch(1)[0]
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
			i := testutil.MustGet(h.compute.Instances.Instance(t.Context(), h.who.AccountID, id))(h)
			if i.Reason.Message == want && i.State == records.Pending {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s is %s for the reason %q, want %q", id, i.State, i.Reason.Message, want)
			}
		}
		h.driver.failWith(nil)
		h.become(records.Running, id)
		if i, err := h.compute.Instances.Instance(t.Context(), h.who.AccountID, id); err != nil ||
			i.Reason != (records.Reason{}) {
			t.Errorf("it runs and gives the reason %+v, %v", i.Reason, err)
		}
		testutil.MustGet(h.compute.Instances.Terminate(t.Context(), h.who.AccountID, []string{id}))(h)
		h.become(records.Terminated, id)
	}
}

func (d *slowStarts) failWith(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = err
}

// The instances of a host start again after it boots, even if the first agent exits before it has started them.
func TestInstancesRestartAfterAnInterruptedHostBoot(t *testing.T) {
	h, ctx := newHost(t, 1), t.Context()
	id := h.launch(1)[0]
	h.become(records.Running, id)
	testutil.Must(h, errors.Join(h.agent.Close(), h.driver.Destroy(ctx, id), h.driver.Undefine(ctx, id),
		h.compute.Hosting.HostBooted(ctx, "host-1", "earlier")))
	h.driver.set(true)
	h.open()
	<-h.driver.begun
	testutil.Must(h, h.agent.Close())
	h.driver.set(false)
	h.open()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		stored := testutil.MustGet(h.compute.Hosting.Host(ctx, "host-1"))(h)
		m, err := h.driver.Get(ctx, id)
		if m.State == hypervisor.StateRunning && stored.BootID != "earlier" {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("machine %+v, %v; boot %s", m, err, stored.BootID)
		}
	}
	testutil.MustGet(h.compute.Instances.Terminate(ctx, h.who.AccountID, []string{id}))(h)
	h.become(records.Terminated, id)
}

func TestVolumeInTheDirectoryOfAnUnknownInstanceIsKept(t *testing.T) {
	h := newHost(t, 1)
	dir := filepath.Join(h.config.Dir, "instances", "i-0123456789abcdef0")
	testutil.Must(t, errors.Join(h.agent.Close(), os.Mkdir(dir, 0o700),
		os.MkdirAll(filepath.Join(h.config.Dir, "volumes"), 0o700),
		os.WriteFile(filepath.Join(dir, "vol-1.qcow2"), nil, 0o600)))
	h.open()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		if _, err := os.Stat(dir); err != nil {
			break
		}
	}
	testutil.MustGet(os.Stat(filepath.Join(h.config.Dir, "volumes", "vol-1.qcow2")))(t)
}
