package flowlog

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/netfw"
)

const (
	// A VPC's counters are read at least once per period. After a reading with busyFlows or more flows, they are read
	// again at the next tick, so that the kernel's flow sets do not fill up.
	period    = time.Minute
	tick      = 5 * time.Second
	busyFlows = 1000
	// maxDrained limits the number of flows buffered for VPCs that have left the host.
	maxDrained = 1 << 18
	// deliveryTime limits the deliveries of one round, and shutdownTime limits the final round.
	deliveryTime = 30 * time.Second
	shutdownTime = 5 * time.Second
)

// Counters reads flow counters from the host firewall. *netfw.Host implements it.
type Counters interface {
	Flows(ctx context.Context, network string) (map[string]netfw.InterfaceFlows, error)
}

// Config holds the dependencies and settings of a Collector.
type Config struct {
	Region   string
	ZoneID   func(zone string) string
	Counters Counters
	Deliver  Deliver
	// Memory limits the records that await delivery, in bytes. 0 means 128 MiB.
	Memory  int
	Logger  *slog.Logger
	Metrics *controller.Metrics
}

// Collector writes the flow logs of one host. It is safe for concurrent use.
type Collector struct {
	cfg    Config
	spool  spool // used only by Run
	rounds *controller.Controller[controller.Singleton]
	mu     struct {
		sync.Mutex
		vpcs    map[string]*watched
		drained []*sample
		idle    bool // no further round is scheduled
	}
}

// scope describes how to interpret a VPC's flow counters. Its slices and maps are replaced, and never changed.
type scope struct {
	network    netfw.Network // only CIDR blocks, subnets and routes are set
	logs       []*network.FlowLog
	interfaces []*network.Interface
}

// watched is a VPC that has flow logs, or had some at the last reading.
type watched struct {
	scope
	next *sample
	busy bool
}

// sample holds a VPC's flow counts for one interval, with all flow logs and interfaces that existed during it.
type sample struct {
	network    netfw.Network // as it was at the end
	logs       map[string]*network.FlowLog
	interfaces map[string]*network.Interface
	start, end time.Time
	counts     map[string]netfw.InterfaceFlows
	flows      int
}

// NewCollector returns a Collector, which reads and delivers while Run runs.
func NewCollector(cfg Config) *Collector {
	cfg.Memory = cmp.Or(cfg.Memory, 128<<20)
	c := &Collector{cfg: cfg, spool: spool{cfg: cfg, streams: map[string]*stream{}, used: map[string]int{}}}
	c.mu.vpcs = map[string]*watched{}
	c.rounds = controller.New(controller.Config[controller.Singleton]{
		Name: "flow-logs", Logger: cfg.Logger, Metrics: cfg.Metrics, MinBackoff: tick, MaxBackoff: tick,
		Reconcile: c.reconcile,
	})
	return c
}

func newSample() *sample {
	return &sample{logs: map[string]*network.FlowLog{}, interfaces: map[string]*network.Interface{}, start: time.Now()}
}

func (s *sample) include(in scope) {
	for _, l := range in.logs {
		s.logs[l.ID] = l
	}
	for _, n := range in.interfaces {
		s.interfaces[n.ID] = n
	}
}

// Watch starts or updates collection for a VPC after its data plane plan has been applied.
func (c *Collector) Watch(p *dataplane.Plan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, w := &p.Network, c.mu.vpcs[p.Network.ID]
	if w == nil && len(p.Desired.FlowLogs) == 0 {
		return
	} else if w == nil {
		w = &watched{next: newSample()}
		c.mu.vpcs[n.ID] = w
		// The first watched VPC wakes the controller.
		if len(c.mu.vpcs) == 1 {
			c.rounds.Add(controller.Singleton{})
		}
	}
	w.scope = scope{netfw.Network{CIDRs: n.CIDRs, Subnets: n.Subnets, Routes: maps.Clone(n.Routes)},
		p.Desired.FlowLogs, p.Desired.Interfaces}
	w.next.include(w.scope)
}

// Reroute is Watch for a plan in which only rules and routes have changed.
func (c *Collector) Reroute(p *dataplane.Plan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.mu.vpcs[p.Network.ID]; w != nil {
		w.network.Routes = maps.Clone(p.Network.Routes)
	}
}

// Drain reads the last counts of a VPC that is about to leave the host. It does not wait for their delivery.
func (c *Collector) Drain(ctx context.Context, vpc string) {
	s := c.read(ctx, vpc)
	if s == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.vpcs, vpc)
	waiting := s.flows
	for _, earlier := range c.mu.drained {
		waiting += earlier.flows
	}
	if waiting > maxDrained {
		s.skipAll()
	}
	c.mu.drained = append(c.mu.drained, s)
	if c.mu.idle { // the controller went idle after read removed the last VPC
		c.rounds.Add(controller.Singleton{})
	}
}

// skipAll discards the counts, so that every interface is logged as SKIPDATA.
func (s *sample) skipAll() {
	s.counts, s.flows = map[string]netfw.InterfaceFlows{}, 0
	for id := range s.interfaces {
		s.counts[id] = netfw.InterfaceFlows{Skipped: true}
	}
}

// read closes the current sample of a VPC. It returns nil if the VPC is not watched.
func (c *Collector) read(ctx context.Context, vpc string) *sample {
	c.mu.Lock()
	w := c.mu.vpcs[vpc]
	c.mu.Unlock()
	if w == nil {
		return nil
	}
	counts, err := c.cfg.Counters.Flows(context.WithoutCancel(ctx), vpc)
	c.mu.Lock()
	defer c.mu.Unlock()
	s := w.next
	w.next = newSample()
	w.next.include(w.scope)
	s.network, s.end, s.counts = w.network, w.next.start, counts
	for _, of := range counts {
		s.flows += len(of.Flows)
	}
	if err != nil {
		c.cfg.Logger.Warn("cannot read the flow log counters", "vpc", vpc, "err", err)
		if len(counts) == 0 {
			s.skipAll()
		}
	}
	w.busy = s.flows >= busyFlows
	if len(w.logs) == 0 && c.mu.vpcs[vpc] == w {
		delete(c.mu.vpcs, vpc)
	}
	return s
}

// Run reads counters and delivers files until ctx is done, and then once more for all that is left.
func (c *Collector) Run(ctx context.Context) {
	c.rounds.Run(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTime)
	defer cancel()
	if err := c.round(ctx, true); err != nil {
		c.cfg.Logger.Warn("flow log records were lost during shutdown", "err", err)
	}
}

// reconcile collects and delivers records at every tick, for as long as the host has flow logs or their records.
func (c *Collector) reconcile(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
	began := time.Now()
	err := c.round(ctx, false)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.idle = len(c.mu.vpcs)+len(c.mu.drained)+len(c.spool.streams) == 0; c.mu.idle {
		return controller.Result{}, err
	}
	// An AgainAfter of 0 would mean no further round.
	return controller.Result{AgainAfter: max(tick-time.Since(began), 1)}, err
}

// round reads the counters that are due, spools their records and delivers finished files. If last is set, it flushes
// everything.
func (c *Collector) round(ctx context.Context, last bool) error {
	var due []string
	active := map[string]bool{}
	c.mu.Lock()
	for id, w := range c.mu.vpcs {
		// The sample includes a flow log that has since been removed.
		ended := len(w.next.logs) > len(w.logs)
		if last || ended || w.busy || time.Since(w.next.start) > period-tick {
			due = append(due, id)
		}
		for _, l := range w.logs {
			active[l.ID] = !last
		}
	}
	drained := c.mu.drained
	c.mu.drained = nil
	c.mu.Unlock()
	for _, s := range drained {
		c.spool.write(s)
		for id := range s.logs { // close their files, even if the VPC has returned to the host
			delete(active, id)
		}
	}
	for _, id := range due {
		if s := c.read(ctx, id); s != nil {
			c.spool.write(s)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, deliveryTime)
	defer cancel()
	return c.spool.deliver(ctx, active)
}
