package observe

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
)

// Cluster is a Prometheus collector for a node's view of the shards and the other nodes.
type Cluster struct {
	Shards    func() []replicated.ShardStatus // empty for a single server
	Node      func() *cluster.Node
	Differing func() int64
}

// Describe implements prometheus.Collector. It describes nothing, because a single server has none of these metrics.
func (Cluster) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Cluster) Collect(ch chan<- prometheus.Metric) {
	shards, n := c.Shards(), c.Node()
	if len(shards) == 0 {
		return
	}
	// The helpers below use the value that labels has when they are called.
	var labels prometheus.Labels
	number := func(name, help string, v uint64) {
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc("aureole_cluster_"+name, help, nil, labels),
			prometheus.GaugeValue, float64(v))
	}
	count := func(name, help string, v uint64) {
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc("aureole_cluster_"+name, help, nil, labels),
			prometheus.CounterValue, float64(v))
	}
	flag := func(name, help string, is bool) { number(name, help, map[bool]uint64{true: 1}[is]) }
	number("differing_shards", "Shards whose replicas differed when this node last compared them.",
		uint64(c.Differing()))
	for _, m := range n.Roster().Current() {
		labels = prometheus.Labels{"member": m.Name}
		flag("member_up", "1 if the node responds to this node.", n.Up(m.ID))
	}
	for i, s := range shards {
		labels = prometheus.Labels{"shard": strconv.Itoa(i)}
		flag("has_leader", "1 if this node knows a leader of the shard.", s.Leader != "")
		flag("is_leader", "1 if this node leads the shard.", s.Leader == n.ID())
		flag("outdated", "1 if this node was started from an older copy of its directory and has not caught up.",
			s.Outdated)
		number("voters", "Raft voters of the shard.", uint64(len(s.Voters)))
		number("term", "Raft term, which increases with each election.", s.Term)
		number("logged_position", "Index of the last entry in this node's Raft log.", s.Logged)
		number("applied_position", "Index of the last Raft entry that this node has applied.", s.Position)
		count("received_entry_bytes_total", "Bytes of log entries that this node has received.", s.EntryBytes)
		count("received_snapshot_bytes_total", "Bytes of shard snapshots that this node has received.", s.SnapshotBytes)
		count("received_snapshots_total", "Shard snapshots that this node has received.", s.Snapshots)
	}
}
