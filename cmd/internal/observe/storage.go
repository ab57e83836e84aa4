package observe

import (
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Sources holds the parts of the server that the metrics come from.
type Sources struct {
	Build    buildinfo.Info
	Requests *Requests
	Conns    func() int
	Store    func() kv.Usage
	Devices  func() []blobpool.DeviceUsage
	Ring     func() *ring.Ring
	Repair   *repair.Counters
}

// Register registers all metrics of the process.
func Register(reg *prometheus.Registry, s Sources) error {
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "aureole_build_info", Help: "Always 1; the labels contain the version.",
		ConstLabels: prometheus.Labels{"version": s.Build.Version, "commit": s.Build.Commit, "go": s.Build.Go},
	})
	build.Set(1)
	for _, c := range []prometheus.Collector{
		build, s.Requests, newStorage(s),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		if err := reg.Register(c); err != nil {
			return err
		}
	}
	return nil
}

// value is a metric that is read at each scrape.
type value struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func gauge(name, help string, labels ...string) value {
	return value{prometheus.NewDesc("aureole_"+name, help, labels, nil), prometheus.GaugeValue}
}

func counter(name, help string, labels ...string) value {
	return value{prometheus.NewDesc("aureole_"+name, help, labels, nil), prometheus.CounterValue}
}

// storage collects the metrics of the metadata store, the devices and the repair.
type storage struct {
	src    Sources
	conns  value
	store  []storeMetric
	device []deviceMetric
	state  value
	ring   []ringMetric
	repair []repairMetric

	report struct { // cached for a ring version, because it is expensive
		sync.Mutex
		version uint64
		of      ring.Report
	}
}

type storeMetric struct {
	value
	of func(kv.Usage) float64
}

type deviceMetric struct {
	value
	of func(blobpool.DeviceUsage) float64
}

type ringMetric struct {
	value
	of func(*ring.Ring, ring.Report) float64
}

type repairMetric struct {
	value
	of func(*repair.Counters) int64
}

func newStorage(src Sources) *storage {
	return &storage{
		src:   src,
		conns: gauge("connections", "Open API connections."),
		state: gauge("device_state", "1 for the device's current state.", "device", "path", "state", "health"),
		store: []storeMetric{
			{gauge("store_disk_bytes", "Size of the metadata store's files, in bytes."), func(u kv.Usage) float64 {
				return float64(u.DiskBytes)
			}},
			{gauge("store_free_bytes", "Free bytes on the metadata store's file system."), func(u kv.Usage) float64 {
				return float64(u.FreeBytes)
			}},
			{gauge("store_memtable_bytes", "Bytes written but not yet flushed to tables."), func(u kv.Usage) float64 {
				return float64(u.MemTableBytes)
			}},
			{gauge("store_cache_bytes", "Bytes of the block cache in use."), func(u kv.Usage) float64 {
				return float64(u.CacheBytes)
			}},
			{counter("store_cache_hits_total", "Block cache hits."), func(u kv.Usage) float64 {
				return float64(u.CacheHits)
			}},
			{counter("store_cache_misses_total", "Block cache misses."), func(u kv.Usage) float64 {
				return float64(u.CacheMisses)
			}},
			{counter("store_commits_total", "Transactions that were applied."), func(u kv.Usage) float64 {
				return float64(u.Commits)
			}},
			{counter("store_conflicts_total", "Transactions whose conditions failed."),
				func(u kv.Usage) float64 { return float64(u.Conflicts) }},
			{counter("store_refused_total", "Transactions refused for lack of space."), func(u kv.Usage) float64 {
				return float64(u.Refused)
			}},
			{gauge("store_read_amplification",
				"Read amplification: levels that a read may have to search."), func(u kv.Usage) float64 {
				return float64(u.ReadAmp)
			}},
			{gauge("store_compaction_debt_bytes", "Compaction debt: bytes still to be rewritten."),
				func(u kv.Usage) float64 { return float64(u.CompactDebt) }},
			{gauge("store_damaged_files", "Corrupt metadata store files found since the server started."),
				func(u kv.Usage) float64 { return float64(u.Damaged) }},
		},
		device: []deviceMetric{
			{gauge("device_blobs", "Blobs on a device.", "device", "path"), func(u blobpool.DeviceUsage) float64 {
				return float64(u.Blob.Blobs)
			}},
			{gauge("device_live_bytes", "Bytes of blobs in use.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.Blob.Live) }},
			{gauge("device_dead_bytes", "Bytes of deleted blobs that can be reclaimed.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.Blob.Dead) }},
			{gauge("device_disk_bytes", "Bytes of segment files, without their holes.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.Blob.Disk) }},
			{gauge("device_free_bytes", "Free bytes on the device's file system.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.Blob.Free) }},
			{gauge("device_total_bytes", "Size of the device's file system, in bytes.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.Blob.Total) }},
			{gauge("device_verified_timestamp_seconds", "Time at which the last full scrub finished, or 0.",
				"device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(max(u.Blob.Verified.Unix(), 0)) }},
			{counter("device_syncs_total", "Syncs of segment files.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.Blob.Syncs) }},
			{counter("device_io_errors_total", "Read and write errors.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.IOErrors) }},
			{counter("device_corrupt_total", "Damaged replicas met.", "device", "path"),
				func(u blobpool.DeviceUsage) float64 { return float64(u.Blob.Corrupt) }},
		},
		ring: []ringMetric{
			{gauge("ring_version", "Version of the ring in use."), func(r *ring.Ring, _ ring.Report) float64 {
				return float64(r.Version())
			}},
			{gauge("ring_devices", "Devices in the ring."), func(r *ring.Ring, _ ring.Report) float64 {
				return float64(len(r.All()))
			}},
			{gauge("ring_replicas", "Replicas of each partition."), func(r *ring.Ring, _ ring.Report) float64 {
				return float64(r.Width())
			}},
			{gauge("ring_balance_percent", "Largest deviation of a device from its share."),
				func(_ *ring.Ring, p ring.Report) float64 { return p.Balance }},
			{gauge("ring_dispersion_percent",
				"Partitions whose replicas are spread over fewer failure domains than they could be."),
				func(_ *ring.Ring, p ring.Report) float64 { return p.Dispersion }},
			{gauge("ring_pending_moves", "Replicas that rebalancing has yet to move."),
				func(_ *ring.Ring, p ring.Report) float64 { return float64(p.Misplaced) }},
		},
		repair: repairMetrics(),
	}
}

func repairMetrics() []repairMetric {
	c := func(name, help string, of func(*repair.Counters) int64) repairMetric {
		return repairMetric{counter("repair_"+name+"_total", help), of}
	}
	return []repairMetric{
		{gauge("repair_misplaced_copies", "Replicas missing or misplaced at the end of the last pass."),
			func(c *repair.Counters) int64 { return c.Misplaced.Load() }},
		{gauge("repair_lost_copies",
			"Objects whose data is lost, plus corrupt replicas with no healthy copy whose objects are unknown."),
			func(c *repair.Counters) int64 { return c.Lost.Load() + c.LostObjects.Load() }},
		{gauge("repair_remaining_blobs", "Blobs that the running pass of this node has yet to rebuild, move or convert."),
			func(c *repair.Counters) int64 { return c.Progress().BlobsLeft }},
		{gauge("repair_remaining_seconds", "Estimated time until the running repair pass finishes."),
			func(c *repair.Counters) int64 { return c.Progress().SecondsLeft }},
		c("listed_blobs", "Blobs that the replicator has listed.",
			func(c *repair.Counters) int64 { return c.ListedBlobs.Load() }),
		c("replicated_blobs", "Replicas created.", func(c *repair.Counters) int64 { return c.ReplicatedBlobs.Load() }),
		c("replicated_bytes", "Bytes of replicas created.",
			func(c *repair.Counters) int64 { return c.ReplicatedBytes.Load() }),
		c("removed_copies", "Surplus replicas removed because all assigned devices have the blob.",
			func(c *repair.Counters) int64 { return c.RemovedReplicas.Load() }),
		c("replicate_failed", "Replicas that could not be created.",
			func(c *repair.Counters) int64 { return c.ReplicateFailed.Load() }),
		c("scrubbed_blobs", "Replicas verified.", func(c *repair.Counters) int64 { return c.AuditedBlobs.Load() }),
		c("scrubbed_bytes", "Bytes verified.", func(c *repair.Counters) int64 { return c.AuditedBytes.Load() }),
		c("scrub_passes", "Full scrubs.", func(c *repair.Counters) int64 { return c.AuditPasses.Load() }),
		c("corrupt_copies", "Damaged replicas found.", func(c *repair.Counters) int64 { return c.Corrupt.Load() }),
		c("quarantined_copies", "Corrupt replicas quarantined.",
			func(c *repair.Counters) int64 { return c.Quarantined.Load() }),
		c("repaired_copies", "Corrupt replicas repaired from a healthy copy.",
			func(c *repair.Counters) int64 { return c.Repaired.Load() }),
		c("unrepairable_copies", "Corrupt replicas with no healthy copy to repair from.",
			func(c *repair.Counters) int64 { return c.Unrepairable.Load() }),
		c("collected_blobs", "Blobs of deleted objects removed by garbage collection.",
			func(c *repair.Counters) int64 { return c.CollectedBlobs.Load() }),
		c("orphans_removed", "Orphaned blobs removed.",
			func(c *repair.Counters) int64 { return c.OrphansRemoved.Load() }),
		c("compacted_bytes", "Bytes reclaimed by compaction.",
			func(c *repair.Counters) int64 { return c.CompactReclaimed.Load() }),
		c("errors", "Background passes that failed.",
			func(c *repair.Counters) int64 { return c.Errors.Load() }),
	}
}

// Describe implements prometheus.Collector.
func (s *storage) Describe(ch chan<- *prometheus.Desc) {
	ch <- s.conns.desc
	ch <- s.state.desc
	for _, f := range s.store {
		ch <- f.desc
	}
	for _, f := range s.device {
		ch <- f.desc
	}
	for _, f := range s.ring {
		ch <- f.desc
	}
	for _, f := range s.repair {
		ch <- f.desc
	}
}

// Collect implements prometheus.Collector.
func (s *storage) Collect(ch chan<- prometheus.Metric) {
	send := func(f value, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(f.desc, f.kind, v, labels...)
	}
	send(s.conns, float64(s.src.Conns()))
	usage := s.src.Store()
	for _, f := range s.store {
		send(f.value, f.of(usage))
	}
	for _, u := range s.src.Devices() {
		// Hint is the path of the device's directory.
		id, path := strconv.Itoa(int(u.Device.ID)), u.Device.Hint
		health := u.Health.String()
		if !u.Attached {
			health = "missing"
		}
		send(s.state, 1, id, path, u.Device.State.String(), health)
		for _, f := range s.device {
			send(f.value, f.of(u), id, path)
		}
	}
	rg := s.src.Ring()
	rep := s.reportOf(rg)
	for _, f := range s.ring {
		send(f.value, f.of(rg, rep))
	}
	for _, f := range s.repair {
		send(f.value, float64(f.of(s.src.Repair)))
	}
}

func (s *storage) reportOf(rg *ring.Ring) ring.Report {
	s.report.Lock()
	defer s.report.Unlock()
	if s.report.version != rg.Version() {
		s.report.version, s.report.of = rg.Version(), rg.Report()
	}
	return s.report.of
}
