package share

import (
	"slices"
	"time"
	"unique"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// graph holds what all rows have declared as of one commit, and what each node has yet to be told. It has no values.
type graph struct {
	rules    Rules
	index    kv.Index
	rows     map[string]*row
	topics   map[string]*topic
	sessions map[string]*session // by node
}

type row struct {
	key      string
	declared []edge
	in       []member              // once for each edge to this row
	summary  unique.Handle[string] // zero if there is none
}

type topic struct {
	name     string
	users    int // edges and sessions
	rows     counts[*row]
	links    counts[*topic]
	sessions counts[*session]
}

// member says how a row is in a topic.
type member struct {
	topic   *topic
	summary bool
}

// edge leads from a topic to either a row or another topic.
type edge struct {
	member
	row *row
	to  *topic
}

// counts is a multiset. The zero value is empty.
type counts[T comparable] map[T]int32

// add reports whether the item has entered or left the set. n is 1 or -1.
func (c *counts[T]) add(item T, n int32) bool {
	if *c == nil {
		*c = counts[T]{}
	}
	before := (*c)[item]
	if (*c)[item] += n; before+n == 0 {
		delete(*c, item)
	}
	return before == 0 || before+n == 0
}

// session is what a Router knows of one Copy.
type session struct {
	node     string
	token    uint64 // of the last Delta
	seen     time.Time
	topics   map[*topic]bool
	relinked bool            // topics is out of date
	changed  map[string]bool // keys, since the last Delta
	wake     chan struct{}   // has a value while the session is not current
}

func (s *session) current() bool { return !s.relinked && len(s.changed) == 0 }

func (s *session) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *session) mark(key string) {
	s.changed[key] = true
	s.notify()
}

func (t *topic) mark(key string) {
	for s := range t.sessions {
		s.mark(key)
	}
}

func (g *graph) row(key string) *row {
	r := g.rows[key]
	if r == nil {
		r = &row{key: key}
		g.rows[key] = r
	}
	return r
}

func (g *graph) topic(name string) *topic {
	t := g.topics[name]
	if t == nil {
		t = &topic{name: name}
		g.topics[name] = t
	}
	return t
}

func (g *graph) use(t *topic, n int32) {
	if t.users += int(n); t.users == 0 {
		delete(g.topics, t.name)
	}
}

func (g *graph) dropIfUnused(r *row) {
	if len(r.declared)+len(r.in) == 0 && r.summary == (unique.Handle[string]{}) {
		delete(g.rows, r.key)
	}
}

func (g *graph) apply(ev kv.Event) {
	for _, key := range ev.Deletes {
		g.set(key, nil, false)
	}
	for _, p := range ev.Puts {
		g.set(p.Key, p.Value, true)
	}
	g.index = ev.Index
}

// set takes note of a row that was put or deleted.
func (g *graph) set(key, value []byte, exists bool) {
	name := string(key)
	rule := g.rules.find(name)
	if rule == nil {
		for _, s := range g.sessions {
			s.mark(name)
		}
		return
	}
	r, routes := g.row(name), Routes{graph: g}
	if exists && rule.Route != nil && rule.Route(key, value, &routes) != nil {
		routes.Add(key, Everybody)
	}
	var summary unique.Handle[string]
	if len(routes.Summary) > 0 {
		summary = unique.Make(string(routes.Summary))
	}
	for _, m := range r.in {
		if !m.summary || summary != r.summary {
			m.topic.mark(r.key)
		}
	}
	r.summary = summary
	if before := r.declared; !slices.Equal(before, routes.edges) {
		r.declared = slices.Clone(routes.edges)
		for _, e := range r.declared { // first, so that an edge which stays changes nothing
			g.count(e, 1)
		}
		for _, e := range before {
			g.count(e, -1)
		}
	}
	g.dropIfUnused(r)
}

// count adds an edge if n is 1, and removes it if n is -1.
func (g *graph) count(e edge, n int32) {
	g.use(e.topic, n)
	if e.to != nil {
		if g.use(e.to, n); e.topic.links.add(e.to, n) {
			for s := range e.topic.sessions {
				s.relinked = true
				s.notify()
			}
		}
		return
	}
	r, at := e.row, slices.Index(e.row.in, e.member)
	if e.topic.rows.add(r, n); n > 0 {
		r.in = append(r.in, e.member)
	} else {
		r.in = slices.Delete(r.in, at, at+1)
	}
	if at < 0 || !slices.Contains(r.in, e.member) {
		e.topic.mark(r.key)
	}
	g.dropIfUnused(r)
}

// relink gives a session the topics that it reaches now, and marks the rows of those that it gains or loses.
func (g *graph) relink(s *session) {
	reached := make(map[*topic]bool, len(s.topics))
	var visit func(*topic)
	visit = func(t *topic) {
		if !reached[t] {
			reached[t] = true
			for next := range t.links {
				visit(next)
			}
		}
	}
	visit(g.topic(Everybody))
	visit(g.topic(Node(s.node)))
	subscribe := func(all, except map[*topic]bool, n int32) {
		for t := range all {
			if !except[t] {
				t.sessions.add(s, n)
				g.use(t, n)
				for r := range t.rows {
					s.changed[r.key] = true
				}
			}
		}
	}
	subscribe(reached, s.topics, 1)
	subscribe(s.topics, reached, -1)
	s.topics, s.relinked = reached, false
}

// end removes the session of a node, if there is one.
func (g *graph) end(node string) {
	if s := g.sessions[node]; s != nil {
		for t := range s.topics {
			t.sessions.add(s, -1)
			g.use(t, -1)
		}
		delete(g.sessions, node)
		s.notify()
	}
}

// take returns the changes that a session has yet to be told. Those of the kinds Held and Passed lack their values.
func (g *graph) take(s *session) []Change {
	if s.relinked {
		g.relink(s)
	}
	all := make([]Change, 0, len(s.changed))
	for key := range s.changed {
		c := Change{Key: key, Kind: Removed}
		if r := g.rows[key]; r != nil {
			for _, m := range r.in {
				if s.topics[m.topic] && !m.summary {
					c.Kind = Held
					break
				} else if s.topics[m.topic] && r.summary != (unique.Handle[string]{}) {
					c.Kind, c.Data = Summarized, []byte(r.summary.Value())
				}
			}
		} else if !g.rules.Covers(key) {
			c.Kind = Passed
		}
		all = append(all, c)
	}
	s.changed = map[string]bool{}
	select {
	case <-s.wake:
	default:
	}
	return all
}
