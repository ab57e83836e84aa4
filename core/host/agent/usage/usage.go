// Package usage records CloudWatch metrics for the instances, volumes and NAT gateways of one host.
//
// # Guarantees
//
//   - A value is the difference of two readings of a counter. A failed reading produces no datapoint; its usage is
//     included in the next one.
//   - An instance and its volumes are read and recorded every five minutes, or every minute with detailed monitoring.
//     A status check that fails is recorded every minute.
//
// It needs the inventory of the host's instances and the counters of its hypervisor and its network. It does not know
// how metrics are stored.
package usage

import (
	"context"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/netfw"
)

// Counters reads the counters of a host's network. *netfw.Host implements it and documents the method.
type Counters interface {
	Traffic(ctx context.Context, vpc string) (map[string]netfw.Traffic, error)
}

// Config holds the dependencies and settings of a Sampler. The functions are methods of the same names, which document
// them.
type Config struct {
	Host         string
	Snapshot     func() (*inventory.Snapshot, error)
	Stats        func(ctx context.Context, vm string) (hypervisor.Stats, error)
	InterfacesOf func(instance string) []*network.Interface
	Record       func(metric.Source, time.Time, ...metric.Value)
	// Gateways returns NAT gateways, which include those of this host.
	Gateways func() []*network.NATGateway
	Counters Counters     // nil if VMs have no network
	Tally    *meter.Tally // may be nil
	Logger   *slog.Logger
}

// Sampler remembers the last readings of a host's counters.
type Sampler struct {
	cfg Config
	// started is when this process began to count. Counters of resources created later are known to start at zero.
	started   time.Time
	records   *inventory.Snapshot
	instances []*instanceState // the running instances of records, sorted by id
	gateways  map[string]netfw.Traffic
}

// New returns a Sampler.
func New(cfg Config) *Sampler { return &Sampler{cfg: cfg, started: time.Now()} }

// round is one call of Collect.
type round struct {
	*Sampler
	minute  time.Time
	traffic map[string]map[string]netfw.Traffic // keyed by VPC and interface
	groups  map[group][]metric.Value
	values  [9]metric.Value // scratch buffer for one instance's values
	problem error
}

// Collect is a metric.Collector. Calls must not overlap.
func (s *Sampler) Collect(ctx context.Context, minute time.Time) {
	r := round{
		Sampler: s, minute: minute, traffic: map[string]map[string]netfw.Traffic{}, groups: map[group][]metric.Value{},
	}
	r.collectGateways(ctx)
	r.collectInstances(ctx)
	if r.problem != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("cannot collect some metrics", "err", r.problem)
	}
}

// trafficOf reads the counters of each VPC once in a round.
func (r *round) trafficOf(ctx context.Context, vpc, iface string) (netfw.Traffic, bool) {
	if _, read := r.traffic[vpc]; !read {
		var err error
		if r.traffic[vpc], err = r.cfg.Counters.Traffic(ctx, vpc); err != nil {
			r.problem = err
		}
	}
	t, ok := r.traffic[vpc][iface]
	return t, ok
}

// growth returns how much a counter has grown. A counter that is lower than before has begun at zero again.
func growth[T uint64 | time.Duration](before, now T) float64 {
	if now < before {
		return float64(now)
	}
	return float64(now - before)
}

func (r *round) collectGateways(ctx context.Context) {
	if r.cfg.Counters == nil {
		return
	}
	previous := r.gateways
	r.gateways = map[string]netfw.Traffic{}
	for _, g := range r.cfg.Gateways() {
		if g.ServedBy != r.cfg.Host {
			continue
		}
		last, known := previous[g.ID]
		if t, ok := r.trafficOf(ctx, g.VPC, g.Interface); ok {
			r.gateways[g.ID] = t
			// For a gateway older than this process, the first reading is only a baseline.
			if known || g.Created.After(r.started) {
				r.cfg.Record(metric.SourceOf(g.Account, "AWS/NATGateway", "NatGatewayId", g.ID), r.minute,
					gatewayValues(last, t)...)
				r.cfg.Tally.Add(meter.EC2(g.Account, g.ID), network.NATTraffic,
					int64(growth(last.NAT.Bytes, t.NAT.Bytes)+growth(last.NAT.ReplyBytes, t.NAT.ReplyBytes)))
			}
		} else if known {
			r.gateways[g.ID] = last
		}
	}
}

func gatewayValues(last, t netfw.Traffic) []metric.Value {
	a, b := last.NAT, t.NAT
	values := []metric.Value{
		metric.One("ActiveConnectionCount", "Count", float64(t.Connections)),
		metric.One("ConnectionAttemptCount", "Count", growth(a.Attempts, b.Attempts)),
		metric.One("PacketsDropCount", "Count", growth(a.Dropped, b.Dropped)),
	}
	for _, way := range []string{"InFromSource", "OutToDestination"} {
		values = append(values, metric.One("Bytes"+way, "Bytes", growth(a.Bytes, b.Bytes)),
			metric.One("Packets"+way, "Count", growth(a.Packets, b.Packets)))
	}
	for _, way := range []string{"InFromDestination", "OutToSource"} {
		values = append(values, metric.One("Bytes"+way, "Bytes", growth(a.ReplyBytes, b.ReplyBytes)),
			metric.One("Packets"+way, "Count", growth(a.ReplyPackets, b.ReplyPackets)))
	}
	return values
}
