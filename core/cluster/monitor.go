package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster/health"
)

// Monitor collects observations of a server and its cluster for package health. It works throughout startup, and
// includes each component once that is registered. All methods are safe for concurrent use.
type Monitor struct {
	// Process returns the state of the server. It must be set before the first call of a method.
	Process func() health.Process
	// Symptoms returns this server's symptoms without any I/O. It may be nil.
	Symptoms func() []health.Symptom
	// Instances returns the state of instances and volumes. It may be nil, and is called only while the server is
	// serving requests.
	Instances func(context.Context) (health.Records, error)
	// Backups is like Instances, for the scheduled backups.
	Backups func(context.Context) ([]string, error)

	records recordsCache
	backups Overdue
	overdue struct{ readiness, survey, reports, hosts Overdue }

	node    atomic.Pointer[Node]
	service atomic.Pointer[Service]
}

// WatchNode lets the monitor see which nodes a starting server waits for.
func (m *Monitor) WatchNode(n *Node) { m.node.Store(n) }

// Readiness returns a quick health verdict. It does not ask other nodes for reports, so it does not say how many more
// failures the cluster can tolerate. It takes less than a second, or ReadTimeout if a disk hangs.
func (m *Monitor) Readiness(ctx context.Context) health.Verdict {
	o, _ := m.observe(ctx, false)
	return health.Assess(o)
}

// Survey returns the full verdict. It needs no majority, and takes up to four election timeouts, and ReadTimeout
// more if a disk hangs.
func (m *Monitor) Survey(ctx context.Context) health.Verdict {
	o, _ := m.observe(ctx, true)
	return health.Assess(o)
}

// probeTimeout is how long Explain waits for checks that do not affect readiness. Probes often have a timeout of a
// second.
const probeTimeout = 150 * time.Millisecond

// Explain returns the reasons why the server is not ready, if any. limits lists the problems that do not affect
// readiness, including those that other nodes report in time.
func (m *Monitor) Explain(ctx context.Context) (reasons, limits []string) {
	o, _ := m.observe(ctx, false)
	if reasons, limits = health.Assess(o).Messages(); len(reasons) > 0 || m.service.Load() == nil {
		return reasons, limits
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var reading sync.WaitGroup
	reading.Go(func() { o.Records = m.readRecords(ctx, o.Process) })
	if o.Roster != nil {
		reports, _ := Within(ctx, &m.overdue.reports, 2*probeTimeout,
			func(ctx context.Context) (map[string]report, error) {
				return m.service.Load().reports(ctx, nodesToQuery(o.Roster), repairOrder{}), nil
			})
		for id, r := range reports {
			o.Reports[id] = r.Report
		}
	}
	reading.Wait()
	grave, limits := health.Assess(o).Messages()
	return nil, append(grave, limits...) // the readiness must not depend on which node responds in time
}

func (m *Monitor) readRecords(ctx context.Context, p health.Process) health.Records {
	if m.Instances == nil || p.Starting || p.Stopping {
		return health.Records{}
	}
	r := m.records.get(ctx, m.Instances)
	if m.Backups != nil && r.Unreadable == "" {
		r.Backups, _ = Within(ctx, &m.backups, ReadTimeout/2, m.Backups) // other checks report a store that fails
	}
	return r
}

func (m *Monitor) symptoms() []health.Symptom {
	if m == nil || m.Symptoms == nil {
		return nil
	}
	return m.Symptoms()
}

// observe collects a health observation. It also returns the full node reports, which hold more than package health
// needs.
func (m *Monitor) observe(ctx context.Context, survey bool) (health.Observation, map[string]report) {
	overdue, timeout := &m.overdue.readiness, ReadTimeout
	if n := m.node.Load(); survey && n != nil {
		overdue, timeout = &m.overdue.survey, timeout+4*n.cfg.ElectionTimeout
	}
	var reports map[string]report // safe to read only if Within did not time out
	o, err := Within(ctx, overdue, timeout, func(ctx context.Context) (o health.Observation, _ error) {
		o, reports = m.examine(ctx, survey)
		return o, nil
	})
	if err != nil {
		return health.Observation{Stuck: true, Reports: map[string]health.Report{"": {Symptoms: m.symptoms()}}}, nil
	}
	if survey && o.Unreadable == "" {
		o.Records = m.readRecords(ctx, o.Process)
	}
	return o, reports
}

// examine collects the observation for observe, which enforces the timeout.
func (m *Monitor) examine(ctx context.Context, survey bool) (o health.Observation, reports map[string]report) {
	o.Process = m.Process()
	n, s := m.node.Load(), m.service.Load()
	// s is nil until the cluster service has started.
	if s != nil {
		n = s.node
	} else if n == nil || n.Peer() == nil {
		return o, nil
	}
	o.Self = n.ID()
	var asking sync.WaitGroup
	// A node that is downloading the metadata store again knows the roster, but has no Raft engine yet.
	if p := n.Peer(); p != nil && (s == nil || !s.store.Standalone()) {
		o.Roster, o.Removed = p.Roster(), p.Removed()
		// In a large cluster, a readiness check ignores the other restricted (compute-only) nodes.
		if o.HostsNotQueried = o.Roster.Large(); o.HostsNotQueried && !survey {
			o.Roster = o.Roster.Excerpt(func(id string) bool { return id == o.Self })
		}
		if e := n.store.KV.Engine(); survey && e != nil {
			asking.Go(func() { o.Shards = e.Survey(ctx) })
			if s != nil {
				asking.Go(func() { reports = s.reports(ctx, nodesToQuery(o.Roster), repairOrder{}) })
			}
		}
	}
	if s != nil {
		if err := n.Check(ctx); err != nil {
			o.Unreadable = err.Error()
		}
	}
	asking.Wait()
	if o.Roster != nil { // last, because the pings may have noticed a failure while the calls above waited
		for _, other := range o.Roster.Current() {
			if !n.Peer().Up(other.ID) {
				o.Unreachable = append(o.Unreachable, other.ID)
			}
		}
	}
	if s == nil {
		return o, nil
	}
	if reports == nil {
		reports = map[string]report{o.Self: s.report()}
	}
	o.Reports = make(map[string]health.Report)
	o.Ring, o.Devices = s.ring.Ring(), s.ring.Pool().Usage()
	for id, r := range reports {
		o.Reports[id] = r.Report
	}
	o.Blobs = blobsIn(reports, o.Ring.Version())
	return o, reports
}
