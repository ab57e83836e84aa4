package hostnet

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// Driver configures the network of the host. *netfw.Host implements it and documents the methods.
type Driver interface {
	flowlog.Counters
	Apply(ctx context.Context, n netfw.Network) error
	Update(ctx context.Context, network string, d netfw.Delta) error
	Remove(ctx context.Context, network string) error
	PrepareTap(ctx context.Context, network, iface string, queues int) (string, error)
	Plug(ctx context.Context, network, iface string) error
	Probe(ctx context.Context, network string, ifaces []string, timeout time.Duration) (map[string]bool, error)
	Dial(ctx context.Context, network, iface string, port uint16) (net.Conn, error)
	ApplyCluster(ctx context.Context, c netfw.Cluster) error
	Connections(ctx context.Context, network, iface string) ([]netfw.Connection, error)
	Track(ctx context.Context, network, iface string, all []netfw.Connection) error
	Verify(ctx context.Context) (netfw.Findings, error)
	Connected(ctx context.Context, network, iface string) (bool, error)
	Sweep(ctx context.Context) ([]netfw.Leftover, error)
	InBalancer(network, balancer string, f func() error) error
	KillProxies(network, balancer string) error
	LoadBalancerStats(network string) (map[string]netfw.LoadBalancerStats, error)
	Close() error
}

// Config holds the dependencies and settings of a Network.
type Config struct {
	Host    string
	Network *network.Service
	// Frozen reports whether the fence has stopped the guest of an instance.
	Frozen func(instance string) bool
	// Unplugged is called for each instance on the network that lacks a tap; see Replug.
	Unplugged func(instance string)
	// Leaving is called before load balancers may be removed from the host, and must not call the Network. It may be
	// nil.
	Leaving func(context.Context)
	// Region and DeliverFlowLog are for the files of flow logs.
	Region         string
	DeliverFlowLog flowlog.Deliver
	Logger         *slog.Logger
	Metrics        *controller.Metrics
}

// Network records which instances are on the host's network, and what was applied for each VPC. It is safe for
// concurrent use.
type Network struct {
	cfg       Config
	log       *slog.Logger
	driver    Driver                    // nil if VMs have no network
	locations *hosting.Locations        // nil until WatchLocations, and if VMs have no network
	hasShare  bool                      // the host has only a partial metadata replica
	reached   atomic.Pointer[time.Time] // when the host lease was last renewed
	lifetime  context.Context           // context for batches, which are shared by several callers
	flowLogs  *flowlog.Collector
	batches   sync.WaitGroup
	unplugged atomic.Pointer[map[string]bool] // the instances that lacked a tap at the last check
	blocked   atomic.Pointer[string]          // netfw.Findings.Blocked of the last check

	mu       lock.Mutex // held while changes are applied
	on       map[string]bool
	applied  map[string]*appliedVPC
	version  uint64    // version of the cloud's network that was last applied; 0 after a failure
	located  uint64    // version of the locations that was last applied
	compared time.Time // when the last full reconciliation ran
	swept    bool      // the networks that an earlier process left have been removed

	listeners map[string]map[string][]netfw.Listener // keyed by VPC and load balancer; guarded by mu
	resolved  map[string]netip.Addr                  // the hosts' addresses that the plans used; guarded by mu

	sweeping lock.Mutex // keeps the driver's Verify from restoring what its Sweep removes; taken after mu

	next struct {
		sync.Mutex
		batch *applyBatch // the batch that is applied next; nil if nobody waits for one
	}
}

// New returns the network of a host, which works until life is done. driver is nil if VMs have no network.
func New(life context.Context, driver Driver, cfg Config) *Network {
	return &Network{
		cfg: cfg, log: cfg.Logger, driver: driver, lifetime: life, on: map[string]bool{},
		applied:   map[string]*appliedVPC{},
		listeners: map[string]map[string][]netfw.Listener{},
		flowLogs: flowlog.NewCollector(flowlog.Config{
			Region: cfg.Region, ZoneID: cfg.Network.ZoneID, Counters: driver, Deliver: cfg.DeliverFlowLog,
			Logger: cfg.Logger, Metrics: cfg.Metrics,
		}),
	}
}

// WatchLocations starts to track on which hosts the instances are. Call it before any instance joins the network.
func (h *Network) WatchLocations(ctx context.Context, store kv.Store) (err error) {
	if h.driver != nil {
		h.hasShare = kv.ShareOf(store) != nil
		h.locations, err = hosting.WatchLocations(ctx, store, h.log)
	}
	return err
}

// LeaseRenewed records that the host has just reached the metadata store.
func (h *Network) LeaseRenewed() { h.reached.Store(new(time.Now())) }

// Close waits for the batch in progress and closes the driver. The context given to New must be done. The kernel's
// configuration is left unchanged.
func (h *Network) Close() error {
	h.batches.Wait()
	if h.locations != nil {
		h.locations.Close()
	}
	if h.driver == nil {
		return nil
	}
	return h.driver.Close()
}

// ErrFailed is wrapped by errors that keep an instance from being connected to its network.
var ErrFailed = errors.New("agent: network")

// applyError holds the errors from applying the network configuration, by VPC.
type applyError map[string]error

func (e applyError) Error() string { return errors.Join(e.Unwrap()...).Error() }

// Unwrap returns the errors, for errors.Is and errors.As.
func (e applyError) Unwrap() []error { return slices.Collect(maps.Values(e)) }

// applyBatch is one pass that applies the network configuration, shared by all callers that arrived while the previous
// one ran. It runs in the context of the agent, so that a caller that stops waiting does not cancel it for the others.
type applyBatch struct {
	membershipChanges []map[string]bool // instance -> whether it is to be on the network
	done              chan struct{}     // closed when the batch has been applied
	err               error             // valid once done is closed
}

// appliedVPC holds what was applied for a VPC.
type appliedVPC struct {
	plan *dataplane.Plan // nil after a failure
	// public lists the public addresses that the kernel may have for the VPC. After a failure, it also has the
	// addresses from before the failure.
	public  map[netip.Addr]bool
	holders map[netip.Addr]string // see addressHolders; nil without a plan
}

// minReconcileInterval is the minimum time between two full reconciliations, so that changes in quick succession are
// applied together.
const minReconcileInterval = 10 * time.Millisecond

// Run applies changes of the cloud's network, such as those of security group rules, and repairs the host's network,
// until ctx is done.
func (h *Network) Run(ctx context.Context) {
	changes := controller.New(controller.Config[controller.Singleton]{
		Name: "host-network", Logger: h.log, Metrics: h.cfg.Metrics, MinBackoff: time.Second, MaxBackoff: time.Second,
		Sources:   []controller.Source[controller.Singleton]{h.watchChanges},
		Reconcile: controller.Job(h.followChanges),
	})
	if h.driver == nil {
		changes.Run(ctx)
		return
	}
	repairs := controller.New(controller.Config[controller.Singleton]{
		Name: "host-network-repair", Logger: h.log, Metrics: h.cfg.Metrics, MaxBackoff: repairInterval,
		Sources:   []controller.Source[controller.Singleton]{controller.Every(repairInterval)},
		Reconcile: controller.Job(h.repair),
	})
	defer changes.Start(ctx)()
	defer repairs.Start(ctx)()
	h.flowLogs.Run(ctx)
}

// followChanges applies the changes of the cloud's network.
func (h *Network) followChanges(ctx context.Context) error {
	if h.driver == nil { // NAT gateways are simulated like the VMs
		return h.cfg.Network.ReportNATGateways(ctx, h.cfg.Host, func(*network.Interface) bool { return true })
	}
	h.mu.Lock()
	current, wait := h.applyDeltas(ctx), minReconcileInterval-time.Since(h.compared)
	h.mu.Unlock()
	if current || wait > 0 && !controller.Sleep(ctx, wait) {
		return ctx.Err()
	}
	return h.apply(ctx, nil)
}

// applyDeltas applies the changes since the last batch if only rules and routes have changed, and reports whether the
// host is up to date. The caller holds h.mu.
func (h *Network) applyDeltas(ctx context.Context) bool {
	version, located := h.versions()
	if version == h.version && located == h.located {
		return true
	}
	deltas, ok := h.cfg.Network.Hosts.DeltasSince(h.version)
	if !ok || located != h.located {
		return false
	}
	for id, delta := range deltas {
		v := h.applied[id]
		// The VPC is not on this host.
		if v == nil {
			continue
		}
		// On error, fall back to a full batch, which reports the error if it persists.
		if d := v.plan.Update(delta); h.driver.Update(ctx, id, d) != nil {
			v.plan, version = nil, 0
		} else if len(d.Routes) > 0 {
			h.flowLogs.Reroute(v.plan)
		}
	}
	h.version = version
	return version != 0
}

// watchChanges schedules an apply immediately, and after each change of the cloud's network or of an instance's host.
func (h *Network) watchChanges(ctx context.Context, c *controller.Controller[controller.Singleton]) {
	var relocated <-chan struct{}
	if h.locations != nil {
		relocated = h.locations.Changed()
	}
	for ctx.Err() == nil {
		changed := h.cfg.Network.Changed()
		c.Add(controller.Singleton{})
		select {
		case <-ctx.Done():
		case <-changed:
		case <-relocated:
		}
	}
}

// Join adds instances, or interfaces without an instance, to the host's network. It applies all other changes of the
// network as well.
func (h *Network) Join(ctx context.Context, endpoints ...string) error {
	membership := make(map[string]bool, len(endpoints))
	for _, id := range endpoints {
		membership[id] = true
	}
	return h.apply(ctx, membership)
}

// apply adds instances to the host's network or removes them, as membership says, and applies all other changes of the
// network as well. Concurrent calls share one batch, since its cost hardly depends on their number. If ctx is done,
// apply returns early, but the changes are still made.
func (h *Network) apply(ctx context.Context, membership map[string]bool) error {
	if h.driver == nil {
		return nil
	}
	h.next.Lock()
	t := h.next.batch
	if t == nil {
		t = &applyBatch{done: make(chan struct{})}
		h.next.batch = t
		h.batches.Go(func() { h.runQueuedBatch(t) })
	}
	t.membershipChanges = append(t.membershipChanges, membership)
	h.next.Unlock()

	select {
	case <-t.done:
		return t.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runQueuedBatch waits until the previous batch has been applied, then applies t. Only closing the agent cancels it.
func (h *Network) runQueuedBatch(t *applyBatch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.next.Lock()
	h.next.batch = nil // later callers join the next batch
	h.next.Unlock()
	t.err = h.runBatch(h.lifetime, t)
	close(t.done)
}

// runBatch applies what has changed since the last batch. The caller holds h.mu.
func (h *Network) runBatch(ctx context.Context, t *applyBatch) error {
	var flipped []network.Key
	for _, membership := range t.membershipChanges {
		for id, on := range membership {
			if h.on[id] != on {
				flipped = append(flipped, network.KeyOf(id))
			}
			if on {
				h.on[id] = true
			} else {
				delete(h.on, id)
			}
		}
	}
	if len(flipped) == 0 && h.applyDeltas(ctx) {
		return nil
	}
	version, located := h.versions()
	addresses := h.hostAddresses()
	since := h.takeBaseline(flipped, addresses)
	// The version is restored only on success, so a failure forces a full reconciliation.
	h.version = 0
	defer func() { h.compared = time.Now() }()
	// Failures outside a VPC use the keys "claims" (public addresses), "hosts" (overlay) and "" (sweep).
	failed := applyError{}
	claiming, cancel := context.WithTimeout(ctx, claimTimeout)
	// This also commits the host's claims on the public addresses that it is about to configure.
	desired, err := h.cfg.Network.DesiredSince(claiming, h.cfg.Host, maps.Keys(h.on), since)
	cancel()
	if err != nil {
		failed["claims"] = err
	}
	if err := h.applyCluster(ctx, &desired, addresses); err != nil {
		failed["hosts"] = err
	}
	if h.cfg.Leaving != nil {
		h.cfg.Leaving(ctx)
	}
	present := make(map[string]bool, len(h.applied))
	for _, id := range desired.Unchanged {
		present[id] = true
	}
	vpcs, changed := h.changedFirst(desired.VPCs)
	for k, d := range vpcs {
		if k == changed && k > 0 && len(failed) == 0 { // report new NAT gateways without waiting for the remaining VPCs
			_ = h.reportGateways(ctx) // repeated below
		}
		id := d.VPC.ID
		present[id] = true
		old := h.applied[id]
		plan := cmp.Or(old, &appliedVPC{}).plan
		if plan != nil && plan.Matches(d) {
			continue
		}
		plan = dataplane.Translate(h.cfg.Network, d, plan)
		plan.Network.Listeners = h.listenersOf(id)
		err := h.driver.Apply(ctx, plan.Network)
		h.flowLogs.Watch(plan)
		if err != nil {
			failed[id] = err
			h.applied[id] = h.failedVPC(d, old)
			continue
		}
		h.applied[id] = &appliedVPC{plan, publicAddresses(d), addressHolders(d)}
	}
	for id := range h.applied {
		if present[id] {
			continue
		}
		h.flowLogs.Drain(ctx, id)
		if err := h.driver.Remove(ctx, id); err != nil {
			failed[id] = err
			continue
		}
		delete(h.applied, id)
		if len(h.applied) == 0 { // remove the shared setup along with the last VPC
			if _, err := h.sweep(ctx); err != nil {
				failed[""] = err
			}
		}
	}
	if err := errors.Join(h.dropClaims(ctx), h.reportGateways(ctx)); err != nil {
		failed["claims"] = errors.Join(failed["claims"], err)
	}
	if len(failed) > 0 {
		return failed
	}
	h.version, h.located = version, located
	return nil
}

func (h *Network) sweep(ctx context.Context) ([]netfw.Leftover, error) {
	h.sweeping.Lock()
	defer h.sweeping.Unlock()
	return h.driver.Sweep(ctx)
}

// changedFirst returns the VPCs whose own interfaces on this host have changed, then all others, and the number of the
// former. The caller holds h.mu.
func (h *Network) changedFirst(vpcs []network.DesiredVPC) (_ []*network.DesiredVPC, changed int) {
	var first, rest []*network.DesiredVPC
	for k, d := range vpcs {
		v := h.applied[d.VPC.ID]
		if v != nil && v.plan != nil && slices.Equal(v.plan.Desired.Interfaces, d.Interfaces) {
			rest = append(rest, &vpcs[k])
		} else {
			first = append(first, &vpcs[k])
		}
	}
	return append(first, rest...), len(first)
}

// Sweep removes the namespaces, devices and rules that no instance needs.
func (h *Network) Sweep(ctx context.Context) error {
	if h.driver == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	removed, err := h.sweep(ctx)
	if err == nil && !h.swept {
		h.swept, h.version = true, 0 // the next batch drops the previous process's public address claims
	}
	for _, l := range removed {
		h.log.Info("removed a leftover network resource", "kind", l.Kind, "name", l.Name)
	}
	return err
}
