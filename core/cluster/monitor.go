package cluster

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/cluster/health"
)

// Monitor observes a server and its cluster for package health, from the beginning of the start on. It sees each part
// as soon as it is told of it. All methods are safe for concurrent use.
type Monitor struct {
	// Process returns the state of the server. It must be set before the first call of a method.
	Process func() health.Process

	node    atomic.Pointer[Node]
	service atomic.Pointer[Service]
}

// WatchNode lets the monitor see which nodes a starting server waits for.
func (m *Monitor) WatchNode(n *Node) { m.node.Store(n) }

// Readiness returns a verdict that asks no node for a report, and so promises nothing about further failures. It takes
// less than a second.
func (m *Monitor) Readiness(ctx context.Context) health.Verdict {
	o, _ := m.observe(ctx, false)
	return health.Assess(o)
}

// Survey returns the full verdict. It needs no majority, and takes up to four election timeouts.
func (m *Monitor) Survey(ctx context.Context) health.Verdict {
	o, _ := m.observe(ctx, true)
	return health.Assess(o)
}

// observe also returns the reports, which have more than package health needs.
func (m *Monitor) observe(ctx context.Context, survey bool) (o health.Observation, reports map[string]report) {
	o.Process = m.Process()
	n, s := m.node.Load(), m.service.Load()
	if s != nil {
		n = s.node
	} else if n == nil || n.Peer() == nil {
		return o, nil
	}
	o.Self = n.ID()
	var asking sync.WaitGroup
	// A node that fetches its store again knows the roster, but has no engine yet.
	if p := n.Peer(); p != nil && (s == nil || !s.store.Alone()) {
		o.Roster, o.Removed = p.Roster(), p.Removed()
		if o.HostsUnasked = o.Roster.Large(); o.HostsUnasked && !survey {
			o.Roster = o.Roster.Excerpt(func(id string) bool { return id == o.Self })
		}
		if e := n.store.KV.Engine(); survey && e != nil {
			asking.Go(func() { o.Shards = e.Survey(ctx) })
			if s != nil {
				asking.Go(func() { reports = s.reports(ctx, askable(o.Roster), repairOrder{}) })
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
