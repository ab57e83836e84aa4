package network

import (
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// journal lists the latest versions of the network, as long as they have only replaced groups, ACLs and route tables.
// Entry k holds the ids of the records that version base+k+1 has replaced.
type journal struct {
	base    uint64
	entries [][]string
}

// maxJournal is how many versions a host may lag behind and still get deltas.
const maxJournal = 1024

// classify returns the groups, ACLs and route tables that a commit is about to replace, and whether it changes anything
// further that hosts use.
func (st *state) classify(ev kv.Event) (replaced []string, further bool) {
	row := func(key, value []byte) {
		switch tag, id, ok := splitRow(key); {
		case !ok, tag == tagCounter, tag == tagRule:
		case value != nil && (tag == tagGroup || tag == tagACL || tag == tagTable):
			replaced = append(replaced, id)
		case value != nil && tag == tagPrefixList: // written again by each rule and route that begins to use it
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

// note records the result of classify for the commit that has made a version.
func (j *journal) note(version uint64, replaced []string, further bool) {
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

// DeltasSince returns, by VPC, what has changed after a [Service.Version]. It returns false if anything else has
// changed too, or if the version is too old. Its cost does not depend on the size of the VPCs.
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
