package share

import (
	"hash/maphash"
	"maps"
	"slices"
	"time"
)

// session is a Router's state for one node: the topics (groups of rows) that it subscribes to, and the changes not yet
// sent to it.
type session struct {
	node     string
	token    uint64 // token of the last Delta; while it is 0, the session collects no changes
	seen     time.Time
	topics   map[string]bool
	relinked bool            // topics is out of date
	changed  map[string]bool // keys changed since the last Delta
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

// Tenants can change rows that concern all nodes, and each change would cost a Delta for every node. So a change that
// affects n > fewNodes nodes is not sent until n*pausePerNode after a node's last Delta. Changes for the same nodes
// then cause at most 2,000 deltas a second.
const fewNodes, pausePerNode = 100, 500 * time.Microsecond

// schedule sets when the next Delta is due, for a change that affects the given number of nodes.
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

// relink recomputes the topics that a session can reach.
func (g *graph) relink(s *session) {
	if !s.relinked {
		return
	}
	reached := make(map[string]bool, len(s.topics))
	var visit func(string)
	visit = func(name string) {
		if !reached[name] {
			t := g.topic(name)
			reached[t.name] = true
			for _, next := range t.links {
				visit(next)
			}
		}
	}
	visit(AllNodes)
	visit(Node(s.node))
	g.subscribe(s, reached)
}

// subscribe replaces the topics of a session, and marks the rows of those that the session gains or loses.
func (g *graph) subscribe(s *session, topics map[string]bool) {
	for name := range topics {
		if !s.topics[name] {
			g.topics[name].sessions = append(g.topics[name].sessions, s)
			g.markMembers(s, name)
		}
	}
	for name := range s.topics {
		if !topics[name] {
			t := g.topics[name]
			t.sessions = slices.DeleteFunc(t.sessions, func(other *session) bool { return other == s })
			if len(t.sessions) == 0 {
				delete(g.topics, name)
			}
			g.leave(s.node, name)
			g.markMembers(s, name)
		}
	}
	s.topics, s.relinked = topics, false
}

func (g *graph) markMembers(s *session, topic string) {
	if s.token != 0 {
		for key := range g.table.Scan(membersOf(topic), "") {
			s.mark(string(key))
		}
	}
}

// kindOf returns whether the session receives the whole row (Held), only its summary (Summarized), or neither
// (Removed).
func (s *session) kindOf(r row) Kind {
	kind := Removed
	for _, m := range r.in {
		if k := r.kindBy(m); kind != Held && k != Removed && s.topics[m.topic] {
			kind = k
		}
	}
	return kind
}

// markMissing marks the rows of a session's share whose hashes are not among the keys of stale. For the hashes that it
// finds, it sets stale to false.
func (g *graph) markMissing(s *session, stale map[uint64]bool) {
	seed, whole := maphash.MakeSeed(), make(map[uint64]bool, len(stale)) // keyed by the hash of the key
	for topic := range s.topics {
		for key, value := range g.table.Scan(membersOf(topic), "") {
			kind, sum := decodeMember(value)
			// A hash of 0 means that the graph does not know the row's value.
			if _, has := stale[sum]; !has || sum == 0 {
				s.mark(string(key))
			} else {
				stale[sum] = false
				if kind == Held {
					whole[maphash.Bytes(seed, key)] = true
				}
			}
		}
	}
	// A node that has a row needs no summary of that row.
	maps.DeleteFunc(s.changed, func(key string, _ bool) bool { return whole[maphash.String(seed, key)] })
}

// changes returns the changes not yet sent to a session. Unless complete is true, some changes of the kinds Held and
// Passed lack their values, and have the revision 0.
func (g *graph) changes(s *session) (all []Change, complete bool) {
	g.relink(s)
	all, complete = make([]Change, 0, len(s.changed)), true
	for key := range s.changed {
		c, known := Change{Key: key}, true
		// An uncovered key is a broadcast row, which goes to all nodes.
		if !g.rules.Covers(key) {
			c.Kind, known = Passed, false
		} else {
			r := g.row(key)
			if c.Kind = s.kindOf(r); c.Kind == Held {
				c.Value, known = g.recent.get(r.sum)
			} else if c.Kind == Summarized {
				c.Data = r.summary
			}
		}
		all, complete = append(all, c), complete && known
	}
	return all, complete
}
