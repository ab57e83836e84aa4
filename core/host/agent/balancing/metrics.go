package balancing

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/netfw"
)

// collect records the metrics of all load balancers for a minute. Driver.LoadBalancerStats also expires idle
// connections.
func (c *Controller) collect(ctx context.Context, minute time.Time) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	byVPC := map[string]map[string]netfw.LoadBalancerStats{}
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, s := range c.all() {
		now, f := s.inForce.Load(), c.frontend(s.id)
		if now == nil || f == nil {
			continue
		}
		for id, g := range now.Groups {
			// Only one of the load balancer's hosts reports the target counts.
			if f.Reporter() != c.cfg.Host {
				break
			}
			healthy, unhealthy := now.count(g)
			c.cfg.Recorder.Record(source(now.Balancer, id), minute, metric.One("HealthyHostCount", "Count", healthy),
				metric.One("UnHealthyHostCount", "Count", unhealthy))
		}
		if c.cfg.Driver == nil {
			continue
		}
		if now.Balancer.Type == balancer.Network && byVPC[s.vpc] == nil {
			// On error, the counts carry over to the next minute.
			byVPC[s.vpc], _ = c.cfg.Driver.LoadBalancerStats(s.vpc)
		}
		var kernel netfw.LoadBalancerStats
		if total, ok := byVPC[s.vpc][s.id]; ok {
			kernel.Active = total.Active
			// The counters are cumulative. Without a baseline, or after a reset, this minute counts nothing.
			if s.counted != nil && total.Flows >= s.counted.Flows &&
				total.Bytes >= s.counted.Bytes && total.Packets >= s.counted.Packets {
				kernel.Flows, kernel.Bytes = total.Flows-s.counted.Flows, total.Bytes-s.counted.Bytes
				kernel.Packets = total.Packets - s.counted.Packets
			}
			s.counted = &total
		}
		calls.Go(func() { c.recordTraffic(ctx, s, now, minute, kernel) })
	}
}

func (s *state) count(g *proxy.Group) (healthy, unhealthy float64) {
	for _, m := range g.Members {
		// Targets that are draining or have no result yet count as neither.
		if r := s.results[m.Key]; m.DrainUntil.IsZero() && r.Healthy {
			healthy++
		} else if m.DrainUntil.IsZero() && r.Failure != "" {
			unhealthy++
		}
	}
	return healthy, unhealthy
}

// source returns the source of the metrics of a target group, or of the whole load balancer if group is empty.
func source(b *balancer.Balancer, group string) metric.Source {
	s := metric.Source{Account: b.Account, Namespace: "AWS/ApplicationELB",
		Dimensions: []metric.Dimension{{Name: "LoadBalancer", Value: b.Dimension()}}}
	if b.Type == balancer.Network {
		s.Namespace = "AWS/NetworkELB"
	}
	if b.Type == balancer.Classic {
		s.Namespace, s.Dimensions[0].Name = "AWS/ELB", "LoadBalancerName"
	} else if group != "" {
		s.Dimensions = append(s.Dimensions, metric.Dimension{Name: "TargetGroup", Value: group})
	}
	return s
}

// counterNames holds each counter's metric name for Application and for Classic Load Balancers. As in AWS, they are
// recorded unless they are zero.
var counterNames = [...][2]string{
	proxy.Requests:            {"", "RequestCount"},
	proxy.Target2XX:           {"HTTPCode_Target_2XX_Count", "HTTPCode_Backend_2XX"},
	proxy.Target3XX:           {"HTTPCode_Target_3XX_Count", "HTTPCode_Backend_3XX"},
	proxy.Target4XX:           {"HTTPCode_Target_4XX_Count", "HTTPCode_Backend_4XX"},
	proxy.Target5XX:           {"HTTPCode_Target_5XX_Count", "HTTPCode_Backend_5XX"},
	proxy.Own3XX:              {"HTTPCode_ELB_3XX_Count"},
	proxy.Own4XX:              {"HTTPCode_ELB_4XX_Count", "HTTPCode_ELB_4XX"},
	proxy.Own5XX:              {"HTTPCode_ELB_5XX_Count", "HTTPCode_ELB_5XX"},
	proxy.Own502:              {"HTTPCode_ELB_502_Count"},
	proxy.Own503:              {"HTTPCode_ELB_503_Count"},
	proxy.Own504:              {"HTTPCode_ELB_504_Count"},
	proxy.Redirects:           {"HTTP_Redirect_Count"},
	proxy.FixedResponses:      {"HTTP_Fixed_Response_Count"},
	proxy.ConnectErrors:       {"TargetConnectionErrorCount", "BackendConnectionErrors"},
	proxy.HandshakeErrors:     {"ClientTLSNegotiationErrorCount"},
	proxy.RejectedConnections: {"RejectedConnectionCount", "SpilloverCount"},
}

// recordTraffic records the proxy's and the kernel's traffic counters since the last call.
func (c *Controller) recordTraffic(
	ctx context.Context, s *served, now *state, at time.Time, kernel netfw.LoadBalancerStats,
) {
	byGroup, err := s.proxy.Collect(ctx)
	// The entry "" holds the traffic that is not attributed to a target group.
	if err != nil || byGroup[""] == nil {
		return // reconcile deals with a proxy that fails
	}
	b, total, record := now.Balancer, byGroup[""], c.cfg.Recorder.Record
	count := func(name string, n int64) metric.Value { return metric.One(name, "Count", float64(n)) }
	n, bytes := &total.Counts, float64(total.Counts[proxy.ClientBytes])+float64(kernel.Bytes)
	b.CountBytes(c.cfg.Recorder.Usage(), int64(bytes))
	if b.Type == balancer.Network {
		record(source(b, ""), at, metric.One("ProcessedBytes", "Bytes", bytes),
			count("ProcessedPackets", int64(kernel.Packets)),
			count("NewFlowCount", n[proxy.NewClients]+int64(kernel.Flows)),
			count("ActiveFlowCount", n[proxy.OpenClients]+int64(kernel.Active)))
		return
	}
	total.Latency = map[int16]proxy.Bucket{}
	for id, g := range now.Groups {
		f := cmp.Or(byGroup[id], &proxy.Metrics{})
		total.Add(f)
		if b.Type == balancer.Application && len(g.Members) > 0 {
			healthy, unhealthy := now.count(g)
			requests, from := f.Counts[proxy.Requests], source(b, id)
			perTarget := metric.One("RequestCountPerTarget", "None", float64(requests)/cmp.Or(healthy, unhealthy, 1))
			record(from, at, append(values(f, 0, "TargetResponseTime"), count("RequestCount", requests), perTarget)...)
			// Also record it with the TargetGroup dimension alone.
			from.Dimensions = from.Dimensions[1:]
			record(from, at, perTarget)
		}
	}
	if b.Type == balancer.Classic {
		record(source(b, ""), at, append(values(total, 1, "Latency"),
			metric.One("EstimatedProcessedBytes", "Bytes", bytes))...)
		return
	}
	record(source(b, ""), at, append(values(total, 0, "TargetResponseTime"), count("RequestCount", n[proxy.Requests]),
		metric.One("ProcessedBytes", "Bytes", bytes),
		count("NewConnectionCount", n[proxy.NewClients]+n[proxy.NewUpstream]),
		count("ActiveConnectionCount", n[proxy.OpenClients]+n[proxy.OpenUpstream]))...)
}

// values returns the metrics that are not zero. column is an index into the entries of counterNames.
func values(f *proxy.Metrics, column int, latencyName string) (all []metric.Value) {
	for k, names := range counterNames {
		if names[column] != "" && f.Counts[k] > 0 {
			all = append(all, metric.One(names[column], "Count", float64(f.Counts[k])))
		}
	}
	if len(f.Latency) == 0 {
		return all
	}
	latency := metric.Value{Name: latencyName, Unit: "Seconds"}
	for _, b := range f.Latency {
		if b.Count >= 1 && b.Count < 1e15 { // whatever the proxy claims, the metrics stay finite
			latency.Data.Add(min(max(b.Seconds/b.Count, 1e-6), 1e6), b.Count)
		}
	}
	return append(all, latency)
}
