package history

import (
	"context"
	"time"

	"github.com/prometheus/procfs"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// NodeSampler records the load and the requests of the node that it runs on.
type NodeSampler struct {
	Node     string
	Recorder *metric.Recorder
	Requests *Requests // nil on a node that serves no requests

	busy, idle float64 // cumulative CPU seconds at the previous Collect
}

// Collect is a metric.Collector. Calls must not overlap.
func (s *NodeSampler) Collect(_ context.Context, minute time.Time) {
	values := s.load()
	if s.Requests != nil {
		counted := s.Requests.take()
		// The region ("") gets all request metrics. The node gets only the first, the request count.
		s.Recorder.Record(metric.OperatorSource(""), minute, counted...)
		values = append(values, counted[0])
	}
	s.Recorder.Record(metric.OperatorSource(s.Node), minute, values...)
}

// load returns the load of the whole machine in percent, as far as /proc shows it.
func (s *NodeSampler) load() (values []metric.Value) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil
	}
	if stat, err := proc.Stat(); err == nil {
		c := stat.CPUTotal
		busy, idle := c.User+c.Nice+c.System+c.IRQ+c.SoftIRQ+c.Steal, c.Idle+c.Iowait
		// s.busy is 0 on the first call, which has no interval to measure.
		if passed := busy - s.busy + idle - s.idle; s.busy > 0 && passed > 0 {
			values = append(values, one(cpu, 100*(busy-s.busy)/passed))
		}
		s.busy, s.idle = busy, idle
	}
	if m, err := proc.Meminfo(); err == nil && m.MemTotal != nil && m.MemAvailable != nil {
		values = append(values, one(memory, 100-100*float64(*m.MemAvailable)/float64(*m.MemTotal)))
	}
	return values
}

// CapacitySampler records disk space and the host capacity that instances have reserved.
type CapacitySampler struct {
	Store    kv.Store
	Pool     *blobpool.Pool
	Hosts    func(context.Context) ([]records.HostUsage, error)
	Recorder *metric.Recorder
	Metrics  *controller.Metrics
}

// Collect implements metric.Collector. Only the cluster's coordinator node records samples.
func (s CapacitySampler) Collect(ctx context.Context, minute time.Time) {
	if !kv.Coordinates(ctx, s.Store) {
		s.Metrics.RecordRound("capacity-history", nil)
		return
	}
	hosts, err := s.Hosts(ctx)
	s.Metrics.RecordRound("capacity-history", err)
	var all records.HostUsage
	for _, h := range hosts {
		if h.State != records.HostUp || h.Hypervisor == "off" {
			continue
		}
		all.VCPUs, all.UsedVCPUs = all.VCPUs+h.VCPUs, all.UsedVCPUs+h.UsedVCPUs
		all.MemoryMiB, all.UsedMiB = all.MemoryMiB+h.MemoryMiB, all.UsedMiB+h.UsedMiB
		values := reserved(&h)
		if h.Disk.SizeMiB > 0 {
			values = append(values, one(volumeFreeBytes, h.Disk.FreeMiB<<20))
		}
		s.Recorder.Record(metric.OperatorSource(h.ID), minute, values...)
	}
	// The empty node name stands for the whole region.
	s.Recorder.Record(metric.OperatorSource(""), minute, append(reserved(&all), DisksOf(s.Pool).values()...)...)
}

func reserved(h *records.HostUsage) []metric.Value {
	if h.VCPUs <= 0 || h.MemoryMiB <= 0 {
		return nil
	}
	return []metric.Value{
		one(reservedCPU, 100*float64(h.UsedVCPUs)/float64(h.VCPUs)),
		one(reservedMemory, 100*float64(h.UsedMiB)/float64(h.MemoryMiB)),
	}
}
