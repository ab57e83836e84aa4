// Package share replicates to each compute-only node only the control shard rows that concern that node: its share.
//
// A [Rule] lets a row put itself or other rows into topics, and link topics. The share of a node is the rows of all
// topics that can be reached from [AllNodes] and from the topic of the node. A [Router] on a node with a replica knows
// these topics, and makes a [Delta] for the [Copy] of each node.
//
// # Guarantees
//
//   - After each Delta, a Copy is exactly the node's share as of one commit. So no commit is seen in part.
//   - A change costs a Router work only for the nodes that the change concerns.
//   - A Copy can resume with any Router after a disconnect, and then gets only the rows that differ.
//   - A row without a rule reaches no node.
//   - The changes of rows with a rule from [Broadcast] reach the watchers of all nodes, or these get kv.ErrCompacted.
//
// # Dependencies
//
// A Router keeps its topics in a derived.Table. The package knows neither what rows mean nor how nodes call each other.
package share

import (
	"bytes"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

// AllNodes is the topic that all nodes get.
const AllNodes = "*"

// Node returns the topic that only one node gets. The empty id gives the empty topic, which Routes ignores.
func Node(id string) string { return Topic("node", id) }

// Topic returns the name of the topic for a resource of the given kind, or "" if id is empty.
func Topic(kind, id string) string {
	if id == "" {
		return ""
	}
	return kind + "/" + id
}

// Rule determines which nodes receive the rows with a given key prefix.
type Rule struct {
	Prefix string
	// Route declares a row's topics and links. It must depend only on the row and on Settings. Without Route or ByNode,
	// rows reach no node. A row for which Route fails goes to AllNodes, so that no node mistakes an unreadable row for
	// an absent one.
	Route func(key, value []byte, to *Routes) error
	// Settings describes the configuration on which Route depends, if there is any.
	Settings string
	// Transient indicates that a Copy passes the values to its watchers without keeping them, as it does with
	// summaries.
	Transient bool
	// ByNode indicates that the rows whose keys continue with the id of a node and a slash are all in that node's
	// share, and in no other. Route must be nil.
	ByNode bool

	broadcast bool
}

// routed reports whether any node can get the rows of the rule.
func (r *Rule) routed() bool { return r.Route != nil || r.ByNode || r.broadcast }

// Rules are all rules of a cluster. No prefix may begin with another, except that a rule from [Withheld] may
// precede a rule with a shorter prefix.
type Rules []Rule

// Broadcast returns the rules for rows that are in no share, but whose changes all nodes get. A node that follows such
// rows lists them with View.
func Broadcast(prefixes ...string) (all Rules) {
	for _, prefix := range prefixes {
		all = append(all, Rule{Prefix: prefix, broadcast: true})
	}
	return all
}

// Withheld returns the rules that exempt rows from a rule with a shorter prefix.
func Withheld(prefixes ...string) (all Rules) {
	for _, prefix := range prefixes {
		all = append(all, Rule{Prefix: prefix})
	}
	return all
}

// routedRanges returns the ranges of the keys that can reach a node, in ascending order.
func (all Rules) routedRanges() (ranges []kv.ScanOptions) {
	byPrefix := func(a, b Rule) int { return strings.Compare(a.Prefix, b.Prefix) }
	for _, rule := range slices.SortedFunc(slices.Values(all), byPrefix) {
		keys, last := derived.Prefix(rule.Prefix), len(ranges)-1
		// An unrouted prefix inside the previous range splits that range in two.
		if rule.routed() {
			ranges = append(ranges, keys)
		} else if last >= 0 && bytes.Compare(keys.Lower, ranges[last].Upper) < 0 {
			ranges = append(ranges, kv.ScanOptions{Lower: keys.Upper, Upper: ranges[last].Upper})
			ranges[last].Upper = keys.Lower
		}
	}
	return ranges
}

// Covers reports whether the rows with the given prefix are divided into shares, that is, none of them has a
// [Broadcast] rule. A node then receives only the rows in its own share.
func (all Rules) Covers(prefix string) bool {
	if rule := find(all, prefix); rule != nil {
		return !rule.broadcast
	}
	return !slices.ContainsFunc(all, func(rule Rule) bool { return rule.broadcast && hasPrefix(rule.Prefix, prefix) })
}

// Keeps reports whether a Copy keeps the value of a row that is in its share.
func (all Rules) Keeps(key []byte) bool {
	rule := find(all, key)
	return rule == nil || !rule.Transient && !rule.broadcast
}

// Own returns the per-node prefix of key if a ByNode rule assigns the key to node, and otherwise nil. The node's share
// has all rows with that prefix.
func (all Rules) Own(node string, key []byte) []byte {
	if rule := find(all, key); rule != nil && rule.ByNode && hasPrefix(key[len(rule.Prefix):], node+"/") {
		return key[:len(rule.Prefix)+len(node)+1]
	}
	return nil
}

func hasPrefix[K string | []byte](key K, prefix string) bool {
	return len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
}

func find[K string | []byte](all Rules, key K) *Rule {
	for i := range all {
		if hasPrefix(key, all[i].Prefix) {
			return &all[i]
		}
	}
	return nil
}

// Routes collects one row's routing declarations. The declarations hold until the row changes.
type Routes struct {
	// Summary is what a node gets instead of the value if the row is in its share only by AddSummary. If Summary is
	// empty, such a node does not get the row. The Router keeps the slice.
	Summary []byte

	key    string // key of the row
	arrows []arrow
}

// Add adds the row with the given key to topics. The row need not exist, but its rule must have a Route.
func (r *Routes) Add(key []byte, topics ...string) { r.add(key, topics, Held) }

// AddSummary is like Add for the Summary of that row.
func (r *Routes) AddSummary(key []byte, topics ...string) { r.add(key, topics, Summarized) }

func (r *Routes) add(key []byte, topics []string, kind Kind) {
	// An empty target stands for the declaring row itself.
	target := ""
	if string(key) != r.key {
		target = string(key)
	}
	for _, name := range topics {
		if name != "" {
			r.arrows = append(r.arrows, arrow{name, target, kind})
		}
	}
}

// Link makes every subscriber of the first topic a subscriber of the other topics too.
func (r *Routes) Link(from string, topics ...string) { r.link(from, topics, linked) }

// Suspend suspends the links from one topic to others, whichever rows declare those links.
func (r *Routes) Suspend(from string, topics ...string) { r.link(from, topics, cut) }

func (r *Routes) link(from string, topics []string, kind Kind) {
	for _, name := range topics {
		if from != "" && name != "" {
			r.arrows = append(r.arrows, arrow{from, name, kind})
		}
	}
}
