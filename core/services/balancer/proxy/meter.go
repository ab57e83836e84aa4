package proxy

import (
	"math"
	"sync"
)

// Counter identifies one of a proxy's counters.
type Counter int

// The counters. New ones go at the end, because a server also reads the proxy of an earlier version.
const (
	Requests Counter = iota // requests for which a target was chosen
	Target2XX
	Target3XX
	Target4XX
	Target5XX
	Own3XX // responses of the load balancer itself
	Own4XX
	Own5XX
	Own502
	Own503
	Own504
	Redirects
	FixedResponses
	ConnectErrors
	HandshakeErrors
	RejectedConnections
	NewClients // connections
	OpenClients
	NewUpstream // connections to targets
	OpenUpstream
	ClientBytes // in both directions
	counters
)

// Metrics holds the measurements since the last collection.
type Metrics struct {
	Counts [counters]int64
	// Latency is a histogram of the time until a target's response headers arrive, in buckets that are 2 % wide.
	Latency map[int16]Bucket
}

// Add adds other metrics. f.Latency must not be nil.
func (f *Metrics) Add(other *Metrics) {
	for k, n := range other.Counts {
		f.Counts[k] += n
	}
	for k, b := range other.Latency {
		f.Latency[k] = Bucket{f.Latency[k].Count + b.Count, f.Latency[k].Seconds + b.Seconds}
	}
}

// Bucket is a latency histogram bucket.
type Bucket struct{ Count, Seconds float64 }

// meter holds the metrics by target group ID. The empty ID holds the metrics that belong to no target group.
type meter struct {
	mu      sync.Mutex
	byGroup map[string]*Metrics
}

// of returns the metrics of a group. The caller holds m.mu.
func (m *meter) of(group string) *Metrics {
	if m.byGroup == nil {
		m.byGroup = map[string]*Metrics{}
	}
	if m.byGroup[group] == nil {
		m.byGroup[group] = &Metrics{Latency: map[int16]Bucket{}}
	}
	return m.byGroup[group]
}

func (m *meter) add(group string, c Counter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.of(group).Counts[c]++
}

func (m *meter) count(x *exchange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if x.target != nil {
		f := m.of(x.pool.ID)
		f.Counts[Requests]++
		if !x.responded.IsZero() {
			seconds := max(x.responded.Sub(x.forwarded).Seconds(), 1e-6)
			k := int16(math.Log(seconds) * 50)
			f.Latency[k] = Bucket{f.Latency[k].Count + 1, f.Latency[k].Seconds + seconds}
		}
		if class := Counter(x.targetStatus / 100); class >= 2 && class <= 5 {
			f.Counts[Target2XX+class-2]++
			return
		}
	}
	// No final response came from a target, so the status counts as the load balancer's own.
	own := &m.of("").Counts
	if class := Counter(x.status / 100); class >= 3 && class <= 5 {
		own[Own3XX+class-3]++
	}
	if x.status >= 502 && x.status <= 504 {
		own[Own502+Counter(x.status-502)]++
	}
	if x.rule != nil && x.rule.Action.Redirect != nil {
		own[Redirects]++
	} else if x.rule != nil && x.rule.Action.Response != nil {
		own[FixedResponses]++
	}
}

// Collect returns the metrics since the last call, by target group ID. The empty ID holds the metrics that belong to no
// target group.
func (p *Proxy) Collect() map[string]*Metrics {
	p.meter.mu.Lock()
	defer p.meter.mu.Unlock()
	own := &p.meter.of("").Counts
	own[NewClients], own[OpenClients] = p.clients.opened.Swap(0), p.clients.open.Load()
	own[NewUpstream], own[OpenUpstream] = p.upstream.opened.Swap(0), p.upstream.open.Load()
	own[ClientBytes] = p.clients.bytes.Swap(0)
	all := p.meter.byGroup
	p.meter.byGroup = nil
	return all
}
