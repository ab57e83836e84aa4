package share

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

// graph determines which rows each node receives: rows belong to topics, and each node's session subscribes to topics.
// It holds the routing declarations of all rows as of one commit, and the changes not yet sent to each node. The
// declarations are in a table, which spills to disk in a large region. Only the topics of the sessions and two caches
// are in memory.
type graph struct {
	rules    Rules
	index    kv.Index
	table    *derived.Table
	rows     rowCache
	leave    func(node, topic string) // see Router.OnLeave
	topics   map[string]*topic        // only those that have sessions
	recent   recentValues
	passed   broadcastRows
	sessions map[string]*session // keyed by node
	routes   Routes              // scratch of set
}

func newGraph(rules Rules, table *derived.Table) *graph {
	return &graph{rules: rules, table: table, topics: map[string]*topic{}, sessions: map[string]*session{}}
}

type topic struct {
	name     string
	links    []string // topics that this one links to, excluding suspended links
	sessions []*session
}

// arrow is an edge of the graph. It leads from a topic to a row if kind is Held or Summarized, and otherwise to another
// topic. An empty target means the row that declares the arrow.
type arrow struct {
	from, to string
	kind     Kind
}

// The kinds of arrows to topics.
const (
	linked = Passed + 1 + iota
	cut
)

// recentLen is the size in bytes of each of the two generations in recentValues.
const recentLen = 8 << 20

// recentValues caches the values of the latest commits by row hash, so that most deltas read nothing from the metadata
// store.
type recentValues struct {
	recent, old map[uint64]kv.Value
	bytes       int // total size of the commits in recent
}

func (c *recentValues) get(sum uint64) (kv.Value, bool) {
	v, ok := c.recent[sum]
	if !ok {
		v, ok = c.old[sum]
	}
	return v, ok
}

// maxPassed is the number of keys at which broadcastRows restarts, and the number of commits that it looks back.
const maxPassed = 4096

// broadcastRows holds the keys of the broadcast rows that have changed after the commit floor.
type broadcastRows struct {
	floor   kv.Index
	changed map[string]kv.Index // the last change
}

func (p *broadcastRows) record(key string, index kv.Index) {
	if p.changed == nil {
		p.changed = map[string]kv.Index{}
	}
	p.changed[key] = max(p.changed[key], index)
}

func (g *graph) apply(ev kv.Event) {
	if c := &g.recent; c.recent == nil || c.bytes > recentLen {
		*c = recentValues{recent: map[uint64]kv.Value{}, old: c.recent}
	}
	if len(g.passed.changed) > maxPassed {
		g.passed = broadcastRows{floor: g.index}
	}
	g.index, g.recent.bytes = ev.Index, g.recent.bytes+sizeOf(ev)
	for _, key := range ev.Deletes {
		g.set(key, kv.Value{})
	}
	for _, p := range ev.Puts {
		v := kv.Value{Data: p.Value, Revision: ev.Index}
		if sum := g.set(p.Key, v); sum != 0 {
			g.recent.recent[sum] = v
		}
	}
	g.table.Advance(ev.Index)
}

// set records a row that was put, or deleted if the revision is 0. It returns the row's hash, or 0 if the graph does
// not need the value.
func (g *graph) set(key []byte, v kv.Value) (sum uint64) {
	rule := find(g.rules, key)
	if rule == nil || !rule.routed() {
		return 0
	}
	name := string(key)
	if rule.broadcast {
		g.passed.record(name, g.index)
		for _, s := range g.sessions {
			s.mark(name)
			s.schedule(len(g.sessions))
		}
		return 0
	}
	if v.Revision != 0 {
		sum = rowHash(key, v)
	}
	if rule.ByNode {
		before, after := rowByNode(rule, name), row{}
		if v.Revision != 0 {
			after = row{sum: sum, in: before.in}
		}
		g.rows.put(name, after, 0)
		g.updateTopics(name, before, after, true)
		return sum
	}
	routes := &g.routes
	*routes = Routes{key: name, arrows: routes.arrows[:0]}
	if v.Revision != 0 && rule.Route(key, v.Data, routes) != nil {
		// A row that cannot be routed goes to all nodes, so that none mistakes it for absent.
		routes.Add(key, AllNodes)
	}
	before := g.row(name)
	if len(routes.arrows)+len(routes.Summary) == 0 && before.empty() {
		return 0
	}
	after := row{sum: sum, summary: routes.Summary, declared: encodeArrows(routes.arrows), in: before.in}
	if !bytes.Equal(before.declared, after.declared) {
		g.count(&after, routes.arrows, 1) // first, so that an arrow which stays changes nothing
		g.count(&after, decodeArrows(before.declared), -1)
	}
	g.putRow(name, after)
	g.updateTopics(name, before, after, true)
	return sum
}

// count adds the arrows that a row declares if n is 1, and removes them if n is -1.
func (g *graph) count(declarer *row, arrows []arrow, n int) {
	for _, a := range arrows {
		switch {
		case a.kind >= linked:
			g.countLink(a, n)
		case a.to == "":
			*declarer = declarer.with(a, n)
		default:
			before := g.row(a.to)
			after := before.with(a, n)
			g.putRow(a.to, after)
			g.updateTopics(a.to, before, after, false)
		}
	}
}

// updateTopics notifies the affected topics and sessions that a row has changed. written means that its value changed.
func (g *graph) updateTopics(key string, before, after row, written bool) {
	newSummary := !bytes.Equal(before.summary, after.summary)
	for in := range joinByTopic(before.in, after.in) {
		was, is := before.kindBy(in[0]), after.kindBy(in[1])
		// Skip a topic whose subscribers would see no difference.
		if was == is && !(is == Held && written) && !(is == Summarized && newSummary) {
			continue
		}
		name := cmp.Or(in[0].topic, in[1].topic)
		g.table.Set(membersOf(name)+key, after.asMember(key, is))
		if t := g.topics[name]; t != nil {
			for _, s := range t.sessions {
				s.mark(key)
				s.schedule(len(t.sessions))
			}
		}
	}
}

// countLink adds an arrow to a topic if n is 1, and removes the arrow if n is -1.
func (g *graph) countLink(a arrow, n int) {
	key := linksOf(a.from) + a.to
	before := decodeLink(g.table.Get(key))
	after := before
	if a.kind == cut {
		after.cut += n
	} else {
		after.linked += n
	}
	g.table.Set(key, after.encode())
	t := g.topics[a.from]
	if t == nil || before.open() == after.open() {
		return
	}
	if after.open() {
		t.links = append(t.links, a.to)
	} else {
		t.links = slices.DeleteFunc(t.links, func(name string) bool { return name == a.to })
	}
	for _, s := range t.sessions {
		s.relinked = true
		s.schedule(len(t.sessions))
	}
}

// topic returns a topic, to which the caller must add a session.
func (g *graph) topic(name string) *topic {
	t := g.topics[name]
	if t == nil {
		t = &topic{name: name}
		for to, value := range g.table.Scan(linksOf(name), "") {
			if decodeLink(value).open() {
				t.links = append(t.links, string(to))
			}
		}
		g.topics[name] = t
	}
	return t
}
