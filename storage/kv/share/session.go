package share

import (
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// session is what a Router knows of one node.
type session struct {
	node     string
	token    uint64 // of the last Delta; while it is 0, the session collects no changes
	seen     time.Time
	topics   map[ref]bool
	relinked bool            // topics is out of date
	changed  map[string]bool // keys, since the last Delta
	due      time.Time       // when Wait reports the changes; zero if there were none
	wake     chan struct{}   // closed by notify; nil if nobody waits
}

func (s *session) current() bool { return !s.relinked && len(s.changed) == 0 }

func (s *session) notify() {
	if s.wake != nil {
		close(s.wake)
		s.wake = nil
	}
}

// Tenants can change rows that concern all nodes, and each change would cost a Delta for every node. So a change for
// more than fewNodes is due only pausePerNode for each of these after a node's last Delta. Changes for the same nodes
// then cause at most 2,000 deltas a second.
const fewNodes, pausePerNode = 100, 500 * time.Microsecond

// schedule makes a Delta due for a change that concerns a number of nodes.
func (s *session) schedule(nodes int) {
	due := s.seen
	if nodes > fewNodes {
		due = due.Add(time.Duration(nodes) * pausePerNode)
	}
	if s.due.IsZero() || due.Before(s.due) {
		s.due = due
		s.notify()
	}
}

// mark adds a row to the next Delta, which the caller must schedule or issue.
func (s *session) mark(key string) {
	if s.token == 0 {
		return
	}
	if s.changed == nil {
		s.changed = map[string]bool{}
	}
	s.changed[key] = true
}

// begin replaces the session of a node.
func (g *graph) begin(node string) *session {
	g.end(node)
	s := &session{node: node, relinked: true, seen: time.Now()}
	g.sessions[node] = s
	g.relink(s)
	return s
}

// end removes the session of a node, if there is one.
func (g *graph) end(node string) {
	if s := g.sessions[node]; s != nil {
		s.token = 0
		g.subscribe(s, nil)
		delete(g.sessions, node)
		s.notify()
	}
}

// relink gives a session the topics that it reaches now.
func (g *graph) relink(s *session) {
	if !s.relinked {
		return
	}
	reached := make(map[ref]bool, len(s.topics))
	var visit func(ref)
	visit = func(t ref) {
		if !reached[t] {
			reached[t] = true
			for next, l := range g.topics.at(t).links {
				if l.open() {
					visit(next)
				}
			}
		}
	}
	visit(g.topic(Everybody))
	visit(g.topic(Node(s.node)))
	g.subscribe(s, reached)
}

// subscribe replaces the topics of a session, and marks the rows of those that the session gains or loses.
func (g *graph) subscribe(s *session, topics map[ref]bool) {
	change := func(all, except map[ref]bool, n int) {
		for id := range all {
			if except[id] {
				continue
			}
			t := g.topics.at(id)
			for k := 0; s.token != 0 && k < len(t.rows); k++ {
				s.mark(g.rows.key(g.edges.at(t.rows[k]).to))
			}
			if n > 0 {
				t.sessions = append(t.sessions, s)
			} else {
				t.sessions = slices.DeleteFunc(t.sessions, func(other *session) bool { return other == s })
			}
			g.use(id, n)
		}
	}
	change(topics, s.topics, 1)
	change(s.topics, topics, -1)
	s.topics, s.relinked = topics, false
}

// kindOf says how a row, which may be 0, is in the share of a session.
func (g *graph) kindOf(s *session, id ref) Kind {
	kind := Removed
	if id == 0 {
		return kind
	}
	r := g.rows.at(id)
	for at := r.in; at != 0 && kind != Held; at = g.edges.at(at).nextIn {
		if e := g.edges.at(at); s.topics[e.from] && (e.kind == Held || r.summary != 0) {
			kind = e.kind
		}
	}
	return kind
}

// markMissing marks the rows of a session's share whose sums are not among the keys of stale. For the sums that it
// finds, it sets stale to false.
func (g *graph) markMissing(s *session, stale map[uint64]bool) {
	var key, summary []byte
	for t := range s.topics {
		for _, e := range g.topics.at(t).rows {
			id := g.edges.at(e).to
			sum, kind := g.rows.at(id).sum, g.kindOf(s, id)
			if kind == Removed {
				continue
			} else if kind == Summarized {
				key = g.rows.appendKey(key[:0], id)
				summary = append(summary[:0], g.summaries.text(g.rows.at(id).summary)...)
				sum = sumOf(key, kv.Value{Data: summary})
			}
			if _, has := stale[sum]; has && sum != 0 {
				stale[sum] = false
			} else {
				s.mark(g.rows.key(id))
			}
		}
	}
}

// changes returns what a session has yet to be told. Unless complete is true, some changes of the kinds Held and Passed
// lack their values, and have the revision 0.
func (g *graph) changes(s *session) (all []Change, complete bool) {
	g.relink(s)
	all, complete = make([]Change, 0, len(s.changed)), true
	var buf []byte
	for key := range s.changed {
		buf = append(buf[:0], key...)
		id := g.rows.find(buf)
		c, known := Change{Key: key, Kind: g.kindOf(s, id)}, true
		switch {
		case c.Kind == Held:
			c.Value, known = g.recent.get(g.rows.at(id).sum)
		case c.Kind == Summarized:
			c.Data = []byte(g.summaries.text(g.rows.at(id).summary))
		case !g.rules.Covers(key):
			c.Kind, known = Passed, false
		}
		all, complete = append(all, c), complete && known
	}
	return all, complete
}
