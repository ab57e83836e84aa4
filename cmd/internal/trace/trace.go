// Package trace shows the operator the requests of all nodes as they complete.
//
// A reader polls. Its first poll makes each node keep the requests that match its filter, and a node stops that when
// the polls stop. So every poll is authorized, a request never waits for a reader, and without a reader a request costs
// one atomic load. Requests that overflow a reader's buffer are dropped and counted.
//
// A [Record] has no header but the user agent, and no query, body or message of an error: those may hold secrets.
package trace

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Action is the action of the admin API by which readers poll. Its successful calls are not traced.
const Action = "TraceRequests"

const (
	maxReaders  = 16
	bufferBytes = 1 << 20          // buffer size per reader and node
	idleTimeout = 10 * time.Second // after the last poll
)

// Nodes gives access to the other nodes of a cluster.
type Nodes interface {
	Name() string
	ServeTraces(serve func(ctx context.Context, request []byte) ([]byte, error))
	QueryTraces(ctx context.Context, request []byte, accept func(response []byte) error) (missing int)
}

// Query is one poll by a trace reader.
type Query struct {
	Reader string // a random ID that stays the same across a reader's polls
	Filter Filter // only the first poll's filter applies
}

// Page holds the requests that finished since the last poll.
type Page struct {
	Records []Record `json:"records"` // in order of completion
	Dropped int      `json:"dropped"` // requests that matched, but did not fit into a buffer
	Began   []string `json:"began"`   // the nodes that started tracing with this poll
	Missing int      `json:"missing"` // nodes that have not responded
}

// Tracer is an awshttp.Observer. The zero value is ready for Observe; Poll needs Connect.
type Tracer struct {
	Services []string // the services that a filter may name; set before the first Poll

	nodes  Nodes
	active atomic.Bool // there are readers

	mu      sync.Mutex
	readers map[string]*reader
}

type reader struct {
	filter Filter
	page   Page
	bytes  int
	expiry *time.Timer
}

// Connect lets Poll reach the other nodes, and those nodes this one.
func (t *Tracer) Connect(nodes Nodes) {
	t.nodes, t.readers = nodes, map[string]*reader{}
	nodes.ServeTraces(func(_ context.Context, request []byte) ([]byte, error) {
		var q Query
		if err := json.Unmarshal(request, &q); err != nil {
			return nil, err
		}
		page, err := t.pollNode(q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(page)
	})
}

// Observe implements awshttp.Observer.
func (t *Tracer) Observe(e *awshttp.Event) {
	if !t.active.Load() || e.Code == "" && actionOf(e) == Action {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.readers {
		switch {
		case !r.filter.matches(e):
		case r.bytes >= bufferBytes:
			r.page.Dropped++
		default:
			record, size := recordOf(e)
			r.page.Records, r.bytes = append(r.page.Records, record), r.bytes+size
		}
	}
}

// take empties the buffer of a reader, which it adds if it is new.
func (t *Tracer) take(q Query, node string) (page Page, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.readers[q.Reader]; r != nil {
		r.expiry.Reset(idleTimeout)
		page, r.page, r.bytes = r.page, Page{}, 0
		return page, nil
	}
	if len(t.readers) == maxReaders {
		return page, errs.New(errs.Limit, "", "%d traces are running, or have ended in the last %v", maxReaders,
			idleTimeout)
	}
	name := strings.Clone(q.Reader)
	t.readers[name] = &reader{filter: q.Filter, expiry: time.AfterFunc(idleTimeout, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.readers, name)
		t.active.Store(len(t.readers) > 0)
	})}
	t.active.Store(true)
	return Page{Began: []string{node}}, nil
}

func (t *Tracer) pollNode(q Query) (Page, error) {
	node := t.nodes.Name()
	page, err := t.take(q, node)
	for i := range page.Records {
		page.Records[i].Node = node
		page.Records[i].redact()
	}
	return page, err
}

// Poll returns the requests that have ended on any node since the reader's last poll.
func (t *Tracer) Poll(ctx context.Context, q Query) (Page, error) {
	if q.Reader == "" || len(q.Reader) > 64 {
		return Page{}, errs.New(errs.Invalid, "", "the parameter reader must have 1 to 64 bytes")
	}
	if name := q.Filter.Service; name != "" && !slices.Contains(t.Services, strings.ToLower(name)) {
		return Page{}, errs.New(errs.Invalid, "",
			"service must be a signing name, such as monitoring for CloudWatch, not %q; there are %s",
			errs.Clip(name), strings.Join(slices.Compact(slices.Sorted(slices.Values(t.Services))), ", "))
	}
	all, err := t.pollNode(q)
	if err != nil {
		return all, err
	}
	request, _ := json.Marshal(q) // strings and numbers cannot fail
	all.Missing = t.nodes.QueryTraces(ctx, request, func(response []byte) error {
		var p Page
		err := json.Unmarshal(response, &p)
		all.Records, all.Began = append(all.Records, p.Records...), append(all.Began, p.Began...)
		all.Dropped += p.Dropped
		return err
	})
	slices.SortStableFunc(all.Records, func(a, b Record) int { return a.Time.Compare(b.Time) })
	return all, nil
}
