package network

import (
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// journal records the latest run of network versions that replaced only security groups, ACLs and route tables, so that
// hosts can update incrementally. Entry k holds the ids replaced by version base+k+1.
type journal struct {
	base    uint64
	entries [][]string
}

// maxJournal is how many versions a host may lag behind and still get deltas.
const maxJournal = 1024

// classify returns the groups, ACLs and route tables that a commit is about to replace, and whether it changes anything
// else that hosts use.
func (st *state) classify(ev kv.Event) (replaced []string, further bool) {
	row := func(key, value []byte) {
		switch tag, id, ok := splitRow(key); {
		case !ok, tag == tagCounter, tag == tagRule:
		case value != nil && (tag == tagGroup || tag == tagACL || tag == tagTable):
			replaced = append(replaced, id)
		case value != nil && tag == tagPrefixList: // rewritten unchanged whenever a rule or route starts to use it
			l, err := st.prefixLists.decode(value)
			further = further || err != nil || !slices.Equal(l.Entries, st.prefixListEntries(id))
		default:
			further = true
		}
	}
	for _, p := range ev.Puts {
		row(p.Key, p.Value)
	}
	for _, key := range ev.Deletes {
		row(key, nil)
	}
	return replaced, further
}

// record appends a version with its result from classify. If further is set, it resets the journal.
func (j *journal) record(version uint64, replaced []string, further bool) {
	if j.entries = append(j.entries, replaced); further {
		*j = journal{base: version}
	} else if len(j.entries) > maxJournal {
		j.base, j.entries = j.base+1, j.entries[1:]
	}
}

// Delta holds the groups, ACLs and route tables of a VPC that have new content.
type Delta struct {
	Groups []DesiredGroup // without members
	ACLs   []*ACL
	Routes map[string][]DesiredRoute // keyed by route table

	mu *memory
}

// NamedGroup returns a group that a rule of the Delta refers to, with its members as seen in v. It returns false if
// there is no such group.
func (d *Delta) NamedGroup(v *DesiredVPC, id string) (DesiredGroup, bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	st := d.mu.state
	if g := st.groups.get(id); g != nil {
		return st.desiredGroup(v, g), true
	}
	return DesiredGroup{}, false
}

// DeltasSince returns, by VPC, the security groups, ACLs and route tables changed since a [Service.Version]. It returns
// false if anything else has changed too, or if the version is too old. Its cost does not depend on the size of the
// VPCs.
func (h HostView) DeltasSince(version uint64) (map[string]*Delta, bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	st, j := h.mu.state, &h.mu.journal
	if version < j.base || version > h.mu.version {
		return nil, false
	}
	all := map[string]*Delta{}
	of := func(vpc string) *Delta {
		if all[vpc] == nil {
			all[vpc] = &Delta{Routes: map[string][]DesiredRoute{}, mu: h.mu}
		}
		return all[vpc]
	}
	replaced := slices.Concat(j.entries[version-j.base:]...)
	slices.Sort(replaced)
	for _, id := range slices.Compact(replaced) {
		if g := st.groups.get(id); g != nil {
			of(g.VPC).Groups = append(of(g.VPC).Groups, DesiredGroup{Group: g, Rules: st.desiredRules(g)})
		} else if a := st.acls.get(id); a != nil {
			of(a.VPC).ACLs = append(of(a.VPC).ACLs, a)
		} else if t := st.tables.get(id); t != nil {
			of(t.VPC).Routes[id] = st.desiredRoutes(t)
		}
	}
	return all, true
}
