package share

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

// The routing graph groups rows into topics, to which nodes subscribe. Its edges, called arrows, lead from a topic to a
// row or to another topic. The graph's table has three kinds of entries:
//
//	rowEntry + key           a row
//	membersOf(topic) + key   the Kind and the sum of what the topic has of that row
//	linksOf(topic) + topic   a link
//
// So the hashes of a node's share are in one range of keys for each of its topics.
const rowEntry = "r"

func membersOf(topic string) string { return topicEntry(topic, 'm') }
func linksOf(topic string) string   { return topicEntry(topic, 'l') }

func topicEntry(topic string, kind byte) string {
	return string(append(derived.AppendField(append(make([]byte, 0, 64), 't'), topic), kind))
}

// row is a graph's entry for a row. Its slices are never modified.
type row struct {
	sum      uint64 // see rowHash; 0 if the row does not exist, or was not read
	summary  []byte
	declared []byte       // the arrows that this row declares; see encodeArrows
	in       []membership // sorted by topic
}

// membership counts the arrows from a topic to a row, by their kind.
type membership struct {
	topic            string
	held, summarized int
}

func (r row) empty() bool { return len(r.summary)+len(r.declared)+len(r.in) == 0 }

// kindBy returns whether m's topic includes the whole row (Held), only its summary (Summarized), or neither (Removed).
func (r row) kindBy(m membership) Kind {
	switch {
	case m.held > 0:
		return Held
	case m.summarized > 0 && len(r.summary) > 0:
		return Summarized
	}
	return Removed
}

// with returns the row with the count of an incoming arrow increased by n.
func (r row) with(a arrow, n int) row {
	at, found := slices.BinarySearchFunc(r.in, a.from, func(m membership, topic string) int {
		return strings.Compare(m.topic, topic)
	})
	if found {
		r.in = slices.Clone(r.in)
	} else {
		r.in = slices.Concat(r.in[:at], []membership{{topic: a.from}}, r.in[at:])
	}
	m := &r.in[at]
	if a.kind == Held {
		m.held += n
	} else {
		m.summarized += n
	}
	if m.held == 0 && m.summarized == 0 {
		r.in = slices.Delete(r.in, at, at+1)
	}
	return r
}

// joinByTopic pairs the memberships of two sorted lists by their topics. A missing partner is the zero value.
func joinByTopic(a, b []membership) iter.Seq[[2]membership] {
	return func(yield func([2]membership) bool) {
		for len(a)+len(b) > 0 {
			var pair [2]membership
			if len(b) == 0 || len(a) > 0 && a[0].topic <= b[0].topic {
				pair[0], a = a[0], a[1:]
			}
			if len(b) > 0 && (pair[0].topic == "" || pair[0].topic == b[0].topic) {
				pair[1], b = b[0], b[1:]
			}
			if !yield(pair) {
				return
			}
		}
	}
}

// asMember returns the value of the row's entry in a topic.
func (r row) asMember(key string, kind Kind) []byte {
	switch kind {
	case Removed:
		return nil
	case Summarized:
		r.sum = rowHash([]byte(key), kv.Value{Data: r.summary})
	}
	return binary.AppendUvarint(append(make([]byte, 0, 1+binary.MaxVarintLen64), byte(kind)), r.sum)
}

func decodeMember(f derived.Fields) (_ Kind, sum uint64) { return Kind(f.Uint()), f.Uint() }

func appendCounts(to []byte, a, b int) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(to, uint64(a)), uint64(b))
}

func (r row) encode() []byte {
	if r.empty() {
		return nil
	}
	value := binary.AppendUvarint(make([]byte, 0, 1024), r.sum)
	value = derived.AppendField(derived.AppendField(value, r.summary), r.declared)
	for _, m := range r.in {
		value = appendCounts(derived.AppendField(value, m.topic), m.held, m.summarized)
	}
	return bytes.Clone(value)
}

func decodeRow(f derived.Fields) row {
	r := row{sum: f.Uint(), summary: f.Next(), declared: f.Next()}
	for len(f) > 0 {
		r.in = append(r.in, membership{string(f.Next()), int(f.Uint()), int(f.Uint())})
	}
	return r
}

func encodeArrows(all []arrow) []byte {
	value := make([]byte, 0, 512)
	for _, a := range all {
		value = append(derived.AppendField(derived.AppendField(value, a.from), a.to), byte(a.kind))
	}
	return bytes.Clone(value)
}

func decodeArrows(f derived.Fields) (all []arrow) {
	for len(f) > 0 {
		all = append(all, arrow{string(f.Next()), string(f.Next()), Kind(f.Uint())})
	}
	return all
}

// link counts the arrows from one topic to another, by their kind.
type link struct{ linked, cut int }

func (l link) open() bool { return l.linked > 0 && l.cut == 0 }

func (l link) encode() []byte {
	if l == (link{}) {
		return nil
	}
	return appendCounts(nil, l.linked, l.cut)
}

func decodeLink(f derived.Fields) link { return link{int(f.Uint()), int(f.Uint())} }

// cachedLen is the size in bytes of each of a rowCache's two generations. cachedOverhead is a cached row's memory use
// beyond its encoded entry.
const cachedLen, cachedOverhead = 8 << 20, 256

// rowCache holds the rows that were used lately.
type rowCache struct {
	recent, old map[string]row
	bytes       int // total size of recent
}

func (c *rowCache) put(key string, r row, size int) {
	if c.recent == nil || c.bytes > cachedLen {
		*c = rowCache{recent: make(map[string]row, len(c.recent)), old: c.recent}
	}
	before := len(c.recent)
	c.recent[key] = r
	if len(c.recent) > before {
		c.bytes += cachedOverhead + len(key) + size
	}
}

// row returns the graph's entry for key, or the zero row if no routing declaration mentions it.
func (g *graph) row(key string) row {
	r, ok := g.rows.recent[key]
	if !ok {
		r, ok = g.rows.old[key]
	}
	if ok {
		return r
	} else if rule := find(g.rules, key); rule != nil && rule.ByNode {
		return rowByNode(rule, key)
	}
	value := g.table.Get(rowEntry + key)
	r = decodeRow(value)
	if value != nil {
		g.rows.put(key, r, len(value))
	}
	return r
}

// rowByNode returns the routing of a row that is determined by its key, and therefore needs no rowEntry.
func rowByNode(rule *Rule, key string) row {
	node, _, _ := strings.Cut(key[len(rule.Prefix):], "/")
	return row{in: []membership{{topic: Node(node), held: 1}}}
}

func (g *graph) putRow(key string, r row) {
	value := r.encode()
	g.table.Set(rowEntry+key, value)
	if value == nil {
		r = row{} // nothing keeps the hash up to date any more
	}
	g.rows.put(key, r, len(value))
}
