package autoscaling

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// metrics returns the values of a group's metrics.
func (g *Group) metrics() map[string]int {
	total := func(m *Member) bool { return !m.standby() }
	all := map[string]int{
		"GroupMinSize": g.Min, "GroupMaxSize": g.Max, "GroupDesiredCapacity": g.Desired,
		"GroupAndWarmPoolDesiredCapacity": g.Desired + g.poolSize(), "GroupAndWarmPoolTotalCapacity": g.capacity(total),
		"WarmPoolMinSize": opt.Value(g.Pool).Min, "WarmPoolDesiredCapacity": g.poolSize(),
		"WarmPoolTotalCapacity":       g.count((*Member).IsWarm),
		"WarmPoolWarmedCapacity":      g.count(func(m *Member) bool { return m.State == InPool }),
		"WarmPoolPendingCapacity":     g.count(func(m *Member) bool { return m.pooled() && m.State != InPool }),
		"WarmPoolTerminatingCapacity": g.count(func(m *Member) bool { return m.IsWarm() && !m.pooled() }),
	}
	for state, has := range map[string]func(*Member) bool{
		"InService": (*Member).inService, "Pending": (*Member).pending, "Total": total,
		"Standby": (*Member).standby, "Terminating": (*Member).terminating,
	} {
		match := func(m *Member) bool { return has(m) && !m.IsWarm() }
		all["Group"+state+"Instances"], all["Group"+state+"Capacity"] = g.count(match), g.capacity(match)
	}
	return all
}

// MetricNames returns the names of the metrics that a group can record in the namespace AWS/AutoScaling.
func MetricNames() []string { return slices.Sorted(maps.Keys(new(Group).metrics())) }

// EnableMetrics turns the recording of some metrics on or off. An empty list means all.
func (s *Service) EnableMetrics(ctx context.Context, ref Ref, names []string, on bool) error {
	if len(names) == 0 {
		names = MetricNames()
	}
	return s.change(ctx, ref, func(e *edit) error {
		e.Metrics = slices.DeleteFunc(e.Metrics, func(name string) bool { return slices.Contains(names, name) })
		if on {
			e.Metrics = sortedSet(append(e.Metrics, names...))
		}
		return checkAmong("Metrics", MetricNames(), names...)
	})
}

// gauges holds the metrics that the controller has last seen, so that recording them reads no row.
type gauges struct {
	recorder *metric.Recorder

	mu      sync.Mutex
	byGroup map[string][]metric.Value // keyed by account ID plus group name
	stop    func()                    // nil until a group has metrics
}

func (all *gauges) set(key string, g *Group) {
	var values []metric.Value
	names := g.Metrics
	// Predictive scaling needs the capacity history even if the user has not enabled that metric.
	if slices.ContainsFunc(g.Policies, Policy.predicts) {
		names = sortedSet(append([]string{CapacityMetric}, names...))
	}
	if len(names) > 0 {
		metrics := g.metrics()
		for _, name := range names {
			if g.Pool != nil || !strings.Contains(name, "WarmPool") {
				values = append(values, metric.One(name, "None", float64(metrics[name])))
			}
		}
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if values == nil {
		delete(all.byGroup, key)
		return
	}
	if all.stop == nil {
		all.byGroup, all.stop = map[string][]metric.Value{}, all.recorder.Collect(all.record)
	}
	all.byGroup[key] = values
}

func (all *gauges) snapshot() map[string][]metric.Value {
	all.mu.Lock()
	defer all.mu.Unlock()
	return maps.Clone(all.byGroup)
}

func (all *gauges) keys() []string { return slices.Collect(maps.Keys(all.snapshot())) }

func (all *gauges) record(_ context.Context, minute time.Time) {
	for key, values := range all.snapshot() {
		all.recorder.Record(metric.Source{
			Account: key[:records.AccountIDLength], Namespace: "AWS/AutoScaling",
			Dimensions: []metric.Dimension{{Name: "AutoScalingGroupName", Value: key[records.AccountIDLength:]}},
		}, minute, values...)
	}
}

// clear ends the recording, which the next coordinator takes over.
func (all *gauges) clear() {
	all.mu.Lock()
	stop := all.stop
	all.byGroup, all.stop = nil, nil
	all.mu.Unlock()
	if stop != nil {
		stop()
	}
}
