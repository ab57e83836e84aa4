package share

import (
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// graph holds what all rows have declared as of one commit, and what each node has yet to be told. Of the values it has
// only the latest.
type graph struct {
	rules     Rules
	index     kv.Index
	rows      table[row]
	edges     slab[edge]
	topics    slab[topic]
	named     map[string]ref // the topics
	summaries interned
	recent    recentValues
	passed    passedRows
	sessions  map[string]*session // by node
	routes    Routes              // scratch of set
}

func newGraph(rules Rules) *graph {
	return &graph{rules: rules, rows: newTable[row](), named: map[string]ref{}, sessions: map[string]*session{}}
}

type row struct {
	sum      uint64 // see sumOf; 0 if the row does not exist, or was not read
	declared ref    // the first edge that the row declares
	in       ref    // the first edge to the row
	summary  ref
}

type topic struct {
	name     string
	users    int          // edges and sessions
	rows     []ref        // the edges to rows
	links    map[ref]link // by topic
	sessions []*session
}

// arrow leads from a topic to a row, whose kind is Held or Summarized, or else to another topic.
type arrow struct {
	from, to ref
	kind     Kind
}

// The kinds of arrows to topics.
const (
	linked = Passed + 1 + iota
	cut
)

// link counts the edges from one topic to another, by their kind.
type link struct{ linked, cut int32 }

func (l link) open() bool { return l.linked > 0 && l.cut == 0 }

// edge is an arrow that one row declares.
type edge struct {
	arrow
	nextDeclared, nextIn ref
	position             uint32 // in topic.rows
}

// recentLen is about half of the bytes that recentValues holds.
const recentLen = 8 << 20

// recentValues holds the values of the latest commits by their sums, so that most deltas read nothing from the store.
type recentValues struct {
	young, old map[uint64]kv.Value
	bytes      int // of the commits in young
}

func (c *recentValues) get(sum uint64) (kv.Value, bool) {
	v, ok := c.young[sum]
	if !ok {
		v, ok = c.old[sum]
	}
	return v, ok
}

// maxPassed is the number of keys at which passedRows begins again.
const maxPassed = 4096

// passedRows holds the keys of the rows without a rule that have changed after the commit floor.
type passedRows struct {
	floor   kv.Index
	changed map[string]kv.Index // the last change
}

func (p *passedRows) note(key string, index kv.Index) {
	if p.changed == nil {
		p.changed = map[string]kv.Index{}
	}
	p.changed[key] = max(p.changed[key], index)
}

func (p *passedRows) add(rules Rules, ev kv.Event) {
	for _, put := range ev.Puts {
		if find(rules, put.Key) == nil {
			p.note(string(put.Key), ev.Index)
		}
	}
	for _, key := range ev.Deletes {
		if find(rules, key) == nil {
			p.note(string(key), ev.Index)
		}
	}
}

func (g *graph) topic(name string) ref {
	t := g.named[name]
	if t == 0 {
		t = g.topics.add(topic{name: name})
		g.named[name] = t
	}
	return t
}

func (g *graph) use(id ref, n int) {
	t := g.topics.at(id)
	if t.users += n; t.users == 0 {
		delete(g.named, t.name)
		g.topics.remove(id)
	}
}

func (g *graph) dropIfUnused(id ref) {
	if r := g.rows.at(id); r.declared|r.in|r.summary == 0 {
		g.rows.remove(id)
	}
}

func (g *graph) apply(ev kv.Event) {
	if c := &g.recent; c.young == nil || c.bytes > recentLen {
		*c = recentValues{young: map[uint64]kv.Value{}, old: c.young}
	}
	if len(g.passed.changed) > maxPassed {
		g.passed = passedRows{floor: g.index}
	}
	g.index, g.recent.bytes = ev.Index, g.recent.bytes+sizeOf(ev)
	for _, key := range ev.Deletes {
		g.set(key, kv.Value{})
	}
	for _, p := range ev.Puts {
		v := kv.Value{Data: p.Value, Revision: ev.Index}
		if sum := g.set(p.Key, v); sum != 0 {
			g.recent.young[sum] = v
		}
	}
}

// set takes note of a row that was put, or deleted if the revision is 0. It returns the sum of the row, or 0 if the
// graph does not need the value.
func (g *graph) set(key []byte, v kv.Value) (sum uint64) {
	rule := find(g.rules, key)
	if rule == nil {
		name := string(key)
		g.passed.note(name, g.index)
		for _, s := range g.sessions {
			s.mark(name)
			s.schedule(len(g.sessions))
		}
		return 0
	}
	routes := &g.routes
	*routes = Routes{graph: g, arrows: routes.arrows[:0]}
	if v.Revision != 0 && rule.Route != nil && rule.Route(key, v.Data, routes) != nil {
		routes.Add(key, Everybody)
	}
	if len(routes.arrows)+len(routes.Summary) == 0 && g.rows.find(key) == 0 {
		return 0
	}
	if v.Revision != 0 {
		sum = sumOf(key, v)
	}
	id, summary := g.rows.insert(key), g.summaries.acquire(routes.Summary)
	r := g.rows.at(id)
	for at := r.in; at != 0; at = g.edges.at(at).nextIn {
		if e := g.edges.at(at); e.kind == Held || summary != r.summary {
			g.mark(e.arrow)
		}
	}
	g.summaries.release(r.summary)
	r.sum, r.summary = sum, summary
	g.declare(r, routes.arrows)
	g.dropIfUnused(id)
	return sum
}

// declare replaces the edges that a row declares.
func (g *graph) declare(r *row, arrows []arrow) {
	at, same := r.declared, 0
	for at != 0 && same < len(arrows) && g.edges.at(at).arrow == arrows[same] {
		at, same = g.edges.at(at).nextDeclared, same+1
	}
	if at == 0 && same == len(arrows) {
		return
	}
	var first ref
	for _, a := range slices.Backward(arrows) { // first, so that an edge which stays changes nothing
		first = g.edges.add(edge{arrow: a, nextDeclared: first})
		g.connect(first)
	}
	for at := r.declared; at != 0; {
		next := g.edges.at(at).nextDeclared
		g.disconnect(at)
		at = next
	}
	r.declared = first // last, so that disconnect does not drop r
}

func (g *graph) connect(id ref) {
	e := g.edges.at(id)
	if g.use(e.from, 1); e.kind >= linked {
		g.countLink(e.arrow, 1)
		return
	}
	g.markUnlessPresent(e.arrow)
	t, r := g.topics.at(e.from), g.rows.at(e.to)
	e.position, t.rows = uint32(len(t.rows)), append(t.rows, id)
	e.nextIn, r.in = r.in, id
}

func (g *graph) disconnect(id ref) {
	e := g.edges.at(id)
	defer g.edges.remove(id)
	defer g.use(e.from, -1)
	if e.kind >= linked {
		g.countLink(e.arrow, -1)
		return
	}
	t, link := g.topics.at(e.from), &g.rows.at(e.to).in
	last := t.rows[len(t.rows)-1]
	t.rows[e.position], g.edges.at(last).position = last, e.position
	t.rows = t.rows[:len(t.rows)-1]
	for *link != id {
		link = &g.edges.at(*link).nextIn
	}
	*link = e.nextIn
	g.markUnlessPresent(e.arrow)
	g.dropIfUnused(e.to)
}

// countLink adds an arrow to a topic if n is 1, and removes the arrow if n is -1.
func (g *graph) countLink(a arrow, n int) {
	t := g.topics.at(a.from)
	if t.links == nil {
		t.links = map[ref]link{}
	}
	before := t.links[a.to]
	after := before
	if a.kind == cut {
		after.cut += int32(n)
	} else {
		after.linked += int32(n)
	}
	if t.links[a.to] = after; after == (link{}) {
		delete(t.links, a.to)
	}
	if g.use(a.to, n); before.open() != after.open() {
		for _, s := range t.sessions {
			s.relinked = true
			s.schedule(len(t.sessions))
		}
	}
}

func (g *graph) markUnlessPresent(a arrow) {
	for at := g.rows.at(a.to).in; at != 0; at = g.edges.at(at).nextIn {
		if g.edges.at(at).arrow == a {
			return
		}
	}
	g.mark(a)
}

// mark tells the sessions of an arrow's topic that the arrow's row has changed.
func (g *graph) mark(a arrow) {
	if sessions := g.topics.at(a.from).sessions; len(sessions) > 0 {
		key := g.rows.key(a.to)
		for _, s := range sessions {
			s.mark(key)
			s.schedule(len(sessions))
		}
	}
}
