// Package share gives each node without a replica only those rows of the control shard that concern the node.
//
// A [Rule] lets a row put itself or other rows into topics, and link topics. The share of a node is the rows of all
// topics that can be reached from [Everybody] and from the topic of the node. A [Router] on a node with a replica knows
// these topics, and makes a [Delta] for the [Copy] of each node.
//
// # Guarantees
//
//   - After each Delta, a Copy is exactly the node's share as of one commit. So no commit is seen in part.
//   - A change costs a Router work only for the nodes that the change concerns.
//   - A Copy can go on with any Router after any break, and then gets only the rows that differ.
//   - The changes of rows without a rule reach the watchers of all nodes, or these get kv.ErrCompacted.
//
// # Dependencies
//
// A Router keeps its topics in a derived.Table. The package knows neither what rows mean nor how nodes call each other.
package share

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

// Everybody is the topic that all nodes get.
const Everybody = "*"

// Node returns the topic that only one node gets. The empty id gives the empty topic, which Routes ignores.
func Node(id string) string { return Topic("node", id) }

// Topic returns the name of the topic for a thing of a kind, or "" if id is empty.
func Topic(kind, id string) string {
	if id == "" {
		return ""
	}
	return kind + "/" + id
}

// Rule says whom the rows with a prefix concern.
type Rule struct {
	Prefix string
	// Route must depend only on the row and on Settings. Without Route or ByNode, rows reach no node. A row
	// for which Route fails goes to Everybody, so that no node mistakes an unreadable row for an absent one.
	Route func(key, value []byte, to *Routes) error
	// Settings describes the configuration on which Route depends, if there is any.
	Settings string
	// Transient says that a Copy passes the values to its watchers without keeping them, as it does with summaries.
	Transient bool
	// ByNode says that the rows whose keys go on with the id of a node and a slash are all in that node's share, and in
	// no other. Route must be nil.
	ByNode bool
}

// routed reports whether any node can get the rows of the rule.
func (r *Rule) routed() bool { return r.Route != nil || r.ByNode }

// Rules are all rules of a cluster. No prefix may begin with another, except that a rule from [Withheld] may
// precede a rule with a shorter prefix.
type Rules []Rule

// Withheld returns the rules for rows that no node follows.
func Withheld(prefixes ...string) (all Rules) {
	for _, prefix := range prefixes {
		all = append(all, Rule{Prefix: prefix})
	}
	return all
}

// unlessWithheld returns the ranges of all keys except those that reach no node.
func (all Rules) unlessWithheld() (ranges []kv.ScanOptions) {
	var lower []byte
	byPrefix := func(a, b Rule) int { return strings.Compare(a.Prefix, b.Prefix) }
	for _, rule := range slices.SortedFunc(slices.Values(all), byPrefix) {
		if withheld := derived.Prefix(rule.Prefix); !rule.routed() {
			ranges, lower = append(ranges, kv.ScanOptions{Lower: lower, Upper: withheld.Lower}), withheld.Upper
		}
	}
	return append(ranges, kv.ScanOptions{Lower: lower})
}

// Covers reports whether all keys with a prefix have a rule.
func (all Rules) Covers(prefix string) bool { return find(all, prefix) != nil }

// Keeps reports whether a Copy keeps the value of a row that is in its share.
func (all Rules) Keeps(key []byte) bool {
	rule := find(all, key)
	return rule != nil && !rule.Transient
}

// Own returns the prefix of a key if the share of a node has all rows with that prefix, and otherwise nil.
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

// Routes collects what one row declares. The declarations hold until the row changes.
type Routes struct {
	// Summary is what a node gets instead of the value if the row is in its share only by AddSummary. If Summary is
	// empty, such a node does not get the row. The Router keeps the slice.
	Summary []byte

	key    string // of the row
	arrows []arrow
}

// Add puts the row with a key, which must have a rule with a Route and need not exist, into topics.
func (r *Routes) Add(key []byte, topics ...string) { r.add(key, topics, Held) }

// AddSummary is like Add for the Summary of that row.
func (r *Routes) AddSummary(key []byte, topics ...string) { r.add(key, topics, Summarized) }

func (r *Routes) add(key []byte, topics []string, kind Kind) {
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

// Link gives further topics to the nodes that get the topic from.
func (r *Routes) Link(from string, topics ...string) { r.link(from, topics, linked) }

// Cut suspends the links from one topic to others, whichever rows declare those links.
func (r *Routes) Cut(from string, topics ...string) { r.link(from, topics, cut) }

func (r *Routes) link(from string, topics []string, kind Kind) {
	for _, name := range topics {
		if from != "" && name != "" {
			r.arrows = append(r.arrows, arrow{from, name, kind})
		}
	}
}
