package autoscaling

import (
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// cachedVersions is the size of a memberCache.
const cachedVersions = 2048

// memberCache avoids rereading all of a group's members when one changes. An entry never changes, and its key is the
// random Group.MembersVersion, so an entry cannot be stale: the entry of a failed commit is never found. Entries of one
// group share the members that are equal.
type memberCache struct {
	versions *lru.Cache[string, cachedMembers]
}

type cachedMembers struct {
	members  []*Member
	previous string // the previous version, which readers need until this one is committed
}

func newMemberCache() *memberCache {
	versions, _ := lru.New[string, cachedMembers](cachedVersions) // fails only for a size below 1
	return &memberCache{versions}
}

// load populates the members of a group that was read from a view. The caller may modify them.
func (c *memberCache) load(v kv.View, g *Group) error {
	if g.MembersVersion == "" { // an older release has kept the members in the row of the group
		for n, m := range g.Members {
			m.Number = uint64(n)
		}
		g.stored = g.Members
	} else if entry, ok := c.versions.Get(g.MembersVersion); ok {
		g.stored = entry.members
	} else {
		for row, err := range memberTable.List(v, g.Account, table.Range{Prefix: g.Name + ":"}) {
			if err != nil {
				return err
			}
			g.stored = append(g.stored, row.Record)
		}
		slices.SortFunc(g.stored, func(a, b *Member) int { return cmp.Compare(a.Number, b.Number) })
		c.versions.Add(g.MembersVersion, cachedMembers{members: g.stored})
	}
	copies := make([]Member, len(g.stored))
	g.Members = make([]*Member, len(g.stored))
	for n, m := range g.stored {
		copies[n] = m.clone()
		g.Members[n] = &copies[n]
	}
	return nil
}

// add stores the members that a commit is about to write, and returns their version.
func (c *memberCache) add(previous string, members []*Member) string {
	if entry, ok := c.versions.Peek(previous); ok {
		c.versions.Remove(entry.previous)
	}
	version := rand.Text()
	c.versions.Add(version, cachedMembers{members, previous})
	return version
}

// saveMembers writes the rows of the members that have changed, and gives the group a new version if any has.
func (e *edit) saveMembers() error {
	written := len(e.tx.Batch.Ops)
	hasRows := e.MembersVersion != ""
	next, rest := make([]*Member, len(e.Members)), e.stored // both are in the order in which the members have joined
	for n, m := range e.Members {
		// Stored members that precede m have left the group.
		for ; len(rest) > 0 && rest[0].ID != m.ID; rest = rest[1:] {
			e.deleteMember(rest[0])
		}
		old := new(Member)
		if len(rest) > 0 {
			old, rest = rest[0], rest[1:]
		}
		next[n] = old
		if hasRows && old.equal(m) {
			continue
		}
		next[n] = new(m.clone())
		if err := e.putMember(old, m); err != nil {
			return err
		}
	}
	for _, m := range rest {
		e.deleteMember(m)
	}
	if len(e.tx.Batch.Ops) > written {
		e.MembersVersion = e.cache.add(e.MembersVersion, next)
	}
	return nil
}

func (e *edit) memberRow(m *Member) []byte { return memberTable.Key(e.Account, e.Name+":"+m.ID) }

func (e *edit) putMember(old, m *Member) error {
	value, err := memberTable.Encode(m)
	if err != nil {
		return err
	}
	e.tx.Batch.Put(e.memberRow(m), value)
	// Update the row that instance metadata reads, if the state has changed. No row means InService.
	switch state := m.targetState(); state {
	case old.targetState():
	case membership.InService:
		e.tx.Batch.Delete(membership.Row(e.Account, m.ID))
	default:
		e.tx.Batch.Put(membership.Row(e.Account, m.ID), []byte(state))
	}
	return nil
}

func (e *edit) deleteMember(m *Member) {
	e.tx.Batch.Delete(e.memberRow(m))
	e.tx.Batch.Delete(membership.Row(e.Account, m.ID))
}

// targetState returns a member's target lifecycle state, as shown in instance metadata.
func (m *Member) targetState() string {
	switch {
	case m.pooled() && !m.draining():
		return "Warmed:" + m.Warm
	case m.IsWarm() && !m.Reused:
		return "Warmed:Terminated"
	case m.State == Detaching:
		return "Detached"
	case m.standby():
		return "Standby"
	case m.terminating() && !m.draining(): // a guest that stops its work sooner would fail requests
		return "Terminated"
	}
	return membership.InService
}

func (m *Member) clone() Member {
	c := *m
	c.Waits = maps.Clone(m.Waits)
	return c
}

func (m *Member) equal(other *Member) bool {
	return m.memberFields == other.memberFields && len(m.Waits) == len(other.Waits) &&
		(len(m.Waits) == 0 || maps.EqualFunc(m.Waits, other.Waits, time.Time.Equal))
}
