package usage

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/netfw"
)

const (
	basicPeriod = 5 * time.Minute
	// The hypervisor's calls hang while an emulator is stopped, so several run concurrently and each has a timeout.
	readers, readTimeout = 4, 3 * time.Second
)

// instanceState holds the readings from which the next metrics of an instance are counted.
type instanceState struct {
	*inventory.Instance
	known   bool      // the readings are valid
	from    time.Time // the first minute that no datapoint covers
	at      time.Time // read time of stats.CPUTime; zero if that was never read
	stats   hypervisor.Stats
	traffic map[string]netfw.Traffic // keyed by interface
	sent    map[string]uint64        // bytes sent that are already metered, by interface
	failing bool                     // the last status that was recorded
}

// reading is the result of asking the hypervisor about an instance.
type reading struct {
	*inventory.Instance
	state *instanceState
	at    time.Time
	stats hypervisor.Stats
	err   error
}

// group identifies a datapoint of an Auto Scaling group.
type group struct {
	account, name string
	at            int64
}

// due reports whether an instance's metric period ends with this round.
func (r *round) due(i *inventory.Instance) bool {
	end := r.minute.Add(time.Minute)
	// With detailed monitoring, every minute ends a period.
	return i.Monitoring || end.Truncate(basicPeriod).Equal(end)
}

// load updates the list of running instances.
func (s *Sampler) load() error {
	now, err := s.cfg.Snapshot()
	if err != nil || now == s.records {
		return err
	}
	previous := s.instances
	s.records, s.instances = now, make([]*instanceState, 0, len(now.Instances))
	for _, i := range now.Instances {
		for len(previous) > 0 && previous[0].ID < i.ID {
			previous = previous[1:]
		}
		switch {
		case !i.Running:
		case len(previous) > 0 && previous[0].ID == i.ID && previous[0].Boot == i.Boot:
			previous[0].Instance, s.instances = i, append(s.instances, previous[0])
		default:
			// The counters of an instance launched after this process started are known to begin at zero.
			young := records.Time(i.Launched).After(s.started)
			s.instances = append(s.instances, &instanceState{Instance: i, known: young})
		}
	}
	return nil
}

// collectInstances records status checks and billable traffic for the running instances, usage metrics for those that
// are due, and the Auto Scaling group aggregates.
func (r *round) collectInstances(ctx context.Context) {
	if err := r.load(); err != nil {
		r.problem = err
		return
	}
	var readings []reading
	if len(r.instances) > 0 && r.due(r.instances[0].Instance) {
		readings = make([]reading, 0, len(r.instances))
	}
	for _, s := range r.instances {
		if r.due(s.Instance) || s.at.IsZero() {
			readings = append(readings, reading{Instance: s.Instance, state: s})
		}
	}
	r.read(ctx, readings)
	for _, s := range r.instances {
		r.recordStatus(s)
		r.countTraffic(ctx, s)
	}
	for _, now := range readings {
		switch s := now.state; {
		case errors.Is(now.err, hypervisor.ErrState), errors.Is(now.err, hypervisor.ErrNotFound): // has just stopped
		case now.err != nil:
			r.problem = now.err
		// This is a new instance's first reading, in mid-period. Take only the CPU baseline.
		case s.known && !r.due(now.Instance):
			s.at, s.stats.CPUTime = now.at, now.stats.CPUTime
		default:
			r.recordUsage(ctx, s, now)
		}
	}
	for g, values := range r.groups {
		r.cfg.Record(metric.SourceOf(g.account, "AWS/EC2", "AutoScalingGroupName", g.name), time.Unix(g.at, 0),
			values...)
	}
}

func (r *round) read(ctx context.Context, readings []reading) {
	var calls sync.WaitGroup
	for part := range slices.Chunk(readings, len(readings)/readers+1) {
		calls.Go(func() {
			for n := range part {
				ctx, cancel := context.WithTimeout(ctx, readTimeout)
				part[n].stats, part[n].err = r.cfg.Stats(ctx, part[n].ID)
				part[n].at = time.Now()
				cancel()
			}
		})
	}
	calls.Wait()
}

// record records an instance's metric values, and adds them to its group's aggregate.
func (r *round) record(i *inventory.Instance, at time.Time, values ...metric.Value) {
	r.cfg.Record(metric.SourceOf(i.Account, "AWS/EC2", "InstanceId", i.ID), at, values...)
	name, member := membership.Group(i.Fleet)
	if !member {
		return
	}
	g := group{i.Account, name, at.Unix()}
	sums := r.groups[g]
	for _, v := range values {
		if n := slices.IndexFunc(sums, func(sum metric.Value) bool { return sum.Name == v.Name }); n >= 0 {
			sums[n].Data.Merge(v.Data)
		} else {
			sums = append(sums, v)
		}
	}
	r.groups[g] = sums
}

func (r *round) recordStatus(s *instanceState) {
	count := func(failed bool) float64 {
		if failed {
			return 1
		}
		return 0
	}
	failing := s.GuestFailed || s.VolumesFailed
	// Failures and recoveries are recorded at once; a steady pass only once a period.
	if failing || s.GuestPassed && (s.failing || r.due(s.Instance)) {
		s.failing = failing
		r.record(s.Instance, r.minute, append(r.values[:0],
			metric.One("StatusCheckFailed", "Count", count(s.GuestFailed)),
			metric.One("StatusCheckFailed_Instance", "Count", count(s.GuestFailed)),
			metric.One("StatusCheckFailed_AttachedEBS", "Count", count(s.VolumesFailed)),
			metric.One("StatusCheckFailed_System", "Count", 0))...)
	}
}

// recordUsage records an instance's usage since the counter readings in s, and updates them.
func (r *round) recordUsage(ctx context.Context, s *instanceState, now reading) {
	values := r.appendTraffic(ctx, r.values[:0], now.ID, s)
	last, at := *s, r.minute
	s.known, s.from, s.at, s.stats = true, r.minute.Add(time.Minute), now.at, now.stats
	// The first reading is only a baseline.
	if !last.known {
		return
	}
	// Basic monitoring dates a datapoint at the start of its period, without overlapping the previous one.
	if !now.Monitoring {
		if at = at.Truncate(basicPeriod); at.Before(last.from) {
			at = last.from
		}
	}
	elapsed := r.minute.Add(time.Minute).Sub(at)
	if !last.at.IsZero() {
		// The emulator's own threads can push CPU usage above the guest's vCPU count.
		capacity := float64(now.at.Sub(last.at)) * float64(now.VCPUs)
		percent := min(100, 100*growth(last.stats.CPUTime, now.stats.CPUTime)/capacity)
		values = append(values, metric.One("CPUUtilization", "Percent", percent))
	}
	var total [4]float64
	for _, volume := range now.Volumes {
		serial := vm.DiskSerial(volume)
		if disk, attached := now.stats.Disk(serial); attached {
			before, _ := last.stats.Disk(serial)
			ofVolume := volumeValues(before, disk, elapsed)
			r.cfg.Record(metric.SourceOf(now.Account, "AWS/EBS", "VolumeId", volume), at, ofVolume...)
			for n := range total {
				total[n] += ofVolume[n].Data.Sum
			}
		}
	}
	r.record(now.Instance, at, append(values,
		metric.One("EBSReadOps", "Count", total[0]), metric.One("EBSWriteOps", "Count", total[1]),
		metric.One("EBSReadBytes", "Bytes", total[2]), metric.One("EBSWriteBytes", "Bytes", total[3]))...)
}

// volumeValues returns a volume's metrics between the readings a and b. The caller sums the first four for the
// instance.
func volumeValues(a, b hypervisor.DiskStats, elapsed time.Duration) []metric.Value {
	reading, writing := growth(a.ReadTime, b.ReadTime), growth(a.WriteTime, b.WriteTime)
	return []metric.Value{
		metric.One("VolumeReadOps", "Count", growth(a.Reads, b.Reads)),
		metric.One("VolumeWriteOps", "Count", growth(a.Writes, b.Writes)),
		metric.One("VolumeReadBytes", "Bytes", growth(a.ReadBytes, b.ReadBytes)),
		metric.One("VolumeWriteBytes", "Bytes", growth(a.WriteBytes, b.WriteBytes)),
		metric.One("VolumeTotalReadTime", "Seconds", reading/float64(time.Second)),
		metric.One("VolumeTotalWriteTime", "Seconds", writing/float64(time.Second)),
		metric.One("VolumeQueueLength", "Count", (reading+writing)/float64(elapsed)), // by Little's law
	}
}

// countTraffic meters the bytes that an instance has sent since the last minute. An interface counts from its first
// reading on, because an earlier process may have counted the bytes before.
func (r *round) countTraffic(ctx context.Context, s *instanceState) {
	if r.cfg.Counters == nil || r.cfg.Tally == nil {
		return
	}
	sent := map[string]uint64{}
	for _, e := range r.cfg.InterfacesOf(s.ID) {
		before, known := s.sent[e.ID]
		if now, ok := r.trafficOf(ctx, e.VPC, e.ID); ok {
			sent[e.ID] = now.BytesOut
			if known {
				r.cfg.Tally.Add(meter.EC2(s.Account, s.ID), records.TrafficOut, int64(growth(before, now.BytesOut)))
			}
		} else if known {
			sent[e.ID] = before
		}
	}
	s.sent = sent
}

// appendTraffic adds the traffic of an instance since the readings in s, and updates the readings.
func (r *round) appendTraffic(ctx context.Context, values []metric.Value, id string, s *instanceState) []metric.Value {
	if r.cfg.Counters == nil {
		return values
	}
	var bytesIn, bytesOut, packetsIn, packetsOut float64
	readings := map[string]netfw.Traffic{}
	for _, e := range r.cfg.InterfacesOf(id) {
		if b, ok := r.trafficOf(ctx, e.VPC, e.ID); ok {
			a := s.traffic[e.ID]
			readings[e.ID] = b
			bytesIn, bytesOut = bytesIn+growth(a.BytesIn, b.BytesIn), bytesOut+growth(a.BytesOut, b.BytesOut)
			packetsIn += growth(a.PacketsIn, b.PacketsIn)
			packetsOut += growth(a.PacketsOut, b.PacketsOut)
		}
	}
	if len(readings) == 0 {
		return values
	}
	s.traffic = readings
	return append(values, metric.One("NetworkIn", "Bytes", bytesIn), metric.One("NetworkOut", "Bytes", bytesOut),
		metric.One("NetworkPacketsIn", "Count", packetsIn), metric.One("NetworkPacketsOut", "Count", packetsOut))
}
