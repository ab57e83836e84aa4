package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The common part of the roster, which all nodes watch, is stored in three rows that are only written together. It
// omits restricted nodes (compute-only nodes without the master key).
const (
	rosterRow = "cluster.roster"
	// computeRow holds the compute-only nodes that are not restricted yet.
	computeRow = "cluster.compute"
	versionRow = "cluster.version"
)

// Each restricted node and each new invitation (join token record) has a row of its own, which no compute-only node
// watches. A change that such a node must learn of, a removal or a new address, also rewrites the common part.
const (
	hostRows    = "cluster.host."
	hostPrefix  = hostRows + "i/" // <id>: hostRecord
	aliasPrefix = hostRows + "a/" // <name or address>: id of the last node that has taken it
	// invitationPrefix is followed by the first digits of an invitation's hash. Expired rows are reused, so their
	// number is bounded.
	invitationPrefix = hostRows + "t/"
	invitationDigits = 4
	hostCountRow     = hostRows + "count"   // counter of the nodes in hostPrefix that were not removed
	hostsChangedRow  = hostRows + "changed" // empty; written with every row of hostPrefix
)

type hostRecord struct {
	NodeInfo
	Order int64 `json:"order"` // sorts the roster

	revision kv.Index
}

func (i invitation) row() string {
	return invitationPrefix + i.Hash[:min(len(i.Hash), invitationDigits)]
}

// rosterRows holds the roster rows that have been read.
type rosterRows struct {
	view kv.View
	// err accumulates read errors, which readStored checks at the end.
	err       error
	revisions map[string]kv.Index // revisions of the rows that were read by get; 0 for absent ones

	common      Roster
	hosts       map[string]hostRecord // keyed by id
	aliases     map[string]string
	invitations map[string]invitation // keyed by row
	hostCount   int64
	// whole is set if hosts holds every restricted node.
	whole bool
}

// readStored reads the common part, and the rows that the callback more reads.
func readStored(ctx context.Context, store kv.Store, more func(*rosterRows)) (*rosterRows, error) {
	s := &rosterRows{
		revisions: map[string]kv.Index{}, hosts: map[string]hostRecord{}, aliases: map[string]string{},
		invitations: map[string]invitation{},
	}
	if s.view, s.err = store.View(ctx, kv.Control); s.err == nil {
		var compute []NodeInfo
		s.decode(s.get(rosterRow), &s.common)
		s.decode(s.get(computeRow), &compute)
		s.decode(s.get(versionRow), &s.common.Version)
		s.decode(s.get(IndexRow), &s.common.index)
		s.common.Nodes = append(s.common.Nodes, compute...)
		if more != nil {
			if count := s.get(hostCountRow); count != nil && s.err == nil {
				s.hostCount, s.err = kv.DecodeCounter(count)
			}
			// Only the revision is needed; see write.
			s.get(hostsChangedRow)
			more(s)
		}
		s.err, s.view = errors.Join(s.err, s.view.Close()), nil
	}
	if s.err != nil {
		return nil, fmt.Errorf("cluster: read the roster: %w", s.err)
	}
	return s, nil
}

// get returns a row's value, or nil if it is absent, and records its revision.
func (s *rosterRows) get(row string) []byte {
	value, err := s.view.Get([]byte(row))
	if !errors.Is(err, kv.ErrNotFound) {
		s.err = cmp.Or(s.err, err)
	}
	s.revisions[row] = value.Revision
	return value.Data
}

func (s *rosterRows) decode(data []byte, to any) (found bool) {
	if data != nil && s.err == nil {
		s.err = json.Unmarshal(data, to)
	}
	return data != nil
}

func (s *rosterRows) scan(prefix string, each func(kv.Iterator)) {
	it := s.view.Scan(kv.ScanOptions{Lower: []byte(prefix), Upper: []byte(prefix + "\xff")})
	for ok := it.First(); ok; ok = it.Next() {
		each(it)
	}
	s.err = errors.Join(s.err, it.Close())
}

// readHosts reads the rows of all restricted nodes. It reuses the records in known whose revision is unchanged.
func (s *rosterRows) readHosts(known map[string]hostRecord) {
	s.whole, s.hosts = true, make(map[string]hostRecord, s.hostCount)
	s.scan(hostPrefix, func(it kv.Iterator) {
		if h, ok := known[string(it.Key()[len(hostPrefix):])]; ok && h.revision == it.Revision() {
			s.hosts[h.ID] = h
		} else if h := (hostRecord{revision: it.Revision()}); s.decode(it.Value(), &h) {
			s.hosts[h.ID] = h
		}
	})
}

func (s *rosterRows) readAll() {
	s.readHosts(nil)
	s.scan(invitationPrefix, func(it kv.Iterator) { s.readInvitation(string(it.Key())) })
}

func (s *rosterRows) readInvitation(row string) {
	if i := (invitation{ownRow: true}); s.decode(s.get(row), &i) {
		s.invitations[row] = i
	}
}

func (s *rosterRows) readHost(id string) {
	if _, read := s.revisions[hostPrefix+id]; read {
		return
	}
	if h := (hostRecord{}); s.decode(s.get(hostPrefix+id), &h) {
		h.revision = s.revisions[hostPrefix+id]
		s.hosts[id] = h
	}
}

// readNamed reads the nodes that Roster.Find could return, and reports whether there is any.
func (s *rosterRows) readNamed(what string) (found bool) {
	s.readHost(what)
	if id := string(s.get(aliasPrefix + what)); id != "" {
		s.aliases[what] = id
		s.readHost(id)
	}
	return s.aliases[what] != "" || s.hosts[what].ID != "" || s.common.Find(what) != nil
}

// readRelated reads the rows that Roster.put and Roster.update need for m: those matching its ID, address or candidate
// names.
func (s *rosterRows) readRelated(m NodeInfo) {
	s.readNamed(m.Address)
	s.readNamed(m.ID)
	if s.hosts[m.ID].ID != "" {
		s.readNamed(s.hosts[m.ID].Address)
		return
	}
	for _, name := range m.possibleNames() {
		if !s.readNamed(name) {
			return
		}
	}
}

// roster assembles a new Roster from the rows read so far.
func (s *rosterRows) roster() *Roster {
	r := s.common
	// unread counts the current restricted nodes that are missing from r.Nodes.
	r.partial, r.unread = !s.whole, int(s.hostCount)
	r.Nodes = append(make([]NodeInfo, 0, len(r.Nodes)+len(s.hosts)), r.Nodes...)
	type place struct {
		order int64
		id    string
	}
	places := make([]place, 0, len(s.hosts))
	for id, h := range s.hosts {
		places, r.unread = append(places, place{h.Order, id}), r.unread-h.count()
	}
	slices.SortFunc(places, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.order, b.order),
			cmp.Compare(a.id, b.id))
	})
	for _, p := range places {
		r.Nodes = append(r.Nodes, s.hosts[p.id].NodeInfo)
	}
	r.Invitations = slices.Concat(r.Invitations, slices.SortedFunc(maps.Values(s.invitations),
		func(a, b invitation) int { return a.Created.Compare(b.Created) }))
	return &r
}

// count returns 1 for a current node, and 0 for a removed node and the zero value.
func (m *NodeInfo) count() int {
	if m.ID == "" || m.State == Removed {
		return 0
	}
	return 1
}

// HasOwnRow reports whether a node is outside the common part of the roster. Nodes call such a node only when they have
// work for it.
func (r *Roster) HasOwnRow(m NodeInfo) bool { return m.Restricted }

// commonRows returns the values of rosterRow and computeRow.
func (r *Roster) commonRows() (roster, compute []byte) {
	only := func(computeOnly bool) []NodeInfo {
		return slices.DeleteFunc(slices.Clone(r.Nodes), func(m NodeInfo) bool {
			return m.ComputeOnly != computeOnly || r.HasOwnRow(m)
		})
	}
	invitations := slices.DeleteFunc(slices.Clone(r.Invitations), func(i invitation) bool { return i.ownRow })
	roster, _ = json.Marshal(Roster{Nodes: only(false), Invitations: invitations}) // cannot fail
	compute, _ = json.Marshal(only(true))
	return roster, compute
}

func putJSON(b *kv.Batch, row string, value any) {
	data, _ := json.Marshal(value) // cannot fail
	b.Put([]byte(row), data)
}

// write adds to b the changes in r, on the condition that the rows read are unchanged.
func (s *rosterRows) write(r *Roster, b *kv.Batch) {
	r.Version = max(r.Version, s.common.Version)
	// joint means that the caller commits operations of its own with the roster.
	raised, joint := r.Version > s.common.Version, len(b.Ops) > 0
	oldRoster, oldCompute := s.roster().commonRows()
	roster, compute := r.commonRows()
	if s.writeHosts(r, b) || raised || joint || !bytes.Equal(roster, oldRoster) || !bytes.Equal(compute, oldCompute) {
		b.Put([]byte(rosterRow), roster)
		b.Put([]byte(computeRow), compute)
	}
	if raised {
		putJSON(b, versionRow, r.Version)
	}
	gone := maps.Clone(s.invitations)
	for _, i := range r.Invitations {
		if !i.ownRow {
			continue
		}
		delete(gone, i.row())
		if i != s.invitations[i.row()] {
			putJSON(b, i.row(), i)
		}
	}
	// Every invitation was removed, so one range deletion suffices.
	if s.whole && len(gone) > 0 && len(r.Invitations) == 0 {
		b.DeleteRange([]byte(invitationPrefix), []byte(invitationPrefix+"\xff"))
		clear(gone)
	}
	for row := range gone {
		b.Delete([]byte(row))
	}
	// Require each row that was read to be unchanged, except for the empty cases below.
	for row, revision := range s.revisions {
		switch {
		case row == IndexRow:
		case row == hostCountRow, row == hostsChangedRow && !raised: // every admission writes these rows
		case s.whole && strings.HasPrefix(row, invitationPrefix): // there may be more than a batch holds
		default:
			b.IfRevision([]byte(row), revision)
		}
	}
}

// writeHosts adds the changed rows of restricted nodes to b. It reports whether compute-only nodes must be notified.
func (s *rosterRows) writeHosts(r *Roster, b *kv.Batch) (announce bool) {
	ops, added, now, aliases := len(b.Ops), int64(0), time.Now().UnixNano(), map[string]string{}
	for i, m := range r.Nodes {
		old, had := s.hosts[m.ID]
		if !r.HasOwnRow(m) || m == old.NodeInfo {
			continue
		}
		b.IfRevision([]byte(hostPrefix+m.ID), old.revision)
		putJSON(b, hostPrefix+m.ID, hostRecord{NodeInfo: m, Order: cmp.Or(old.Order, now+int64(i))})
		added += int64(m.count() - old.count())
		announce = announce || had && m.trusted() != old.trusted()
		// The node is new or has moved. Drop its old address unless another node has taken it.
		if m.Address != old.Address && m.State != Removed {
			aliases[m.Name], aliases[m.Address] = m.ID, m.ID
			if s.aliases[old.Address] == m.ID && aliases[old.Address] == "" {
				b.Delete([]byte(aliasPrefix + old.Address))
			}
		}
	}
	for alias, id := range aliases {
		b.Put([]byte(aliasPrefix+alias), []byte(id))
	}
	if added > 0 {
		// Enforce the node limit without conflicting with concurrent admissions.
		b.IfCounterAtMost([]byte(hostCountRow), max(s.hostCount, MaxComputeOnly-added))
	}
	if len(b.Ops) > ops {
		b.Add([]byte(hostCountRow), added)
		b.Put([]byte(hostsChangedRow), nil)
	}
	return announce
}

func readRoster(ctx context.Context, store kv.Store, more func(*rosterRows)) (*Roster, kv.Index, error) {
	s, err := readStored(ctx, store, more)
	if err != nil {
		return nil, 0, err
	}
	return s.roster(), s.revisions[rosterRow], nil
}

// ReadRoster returns the roster of a store, which is empty if there is none. The work grows with the number of nodes.
func ReadRoster(ctx context.Context, store kv.Store) (*Roster, error) {
	r, _, err := readRoster(ctx, store, (*rosterRows).readAll)
	return r, err
}

// ReadCommonRoster is like ReadRoster, but the result may lack restricted nodes and invitations.
func ReadCommonRoster(ctx context.Context, store kv.Store) (*Roster, error) {
	r, _, err := readRoster(ctx, store, nil)
	return r, err
}

// ChangeRoster commits a change of the roster. change may be called several times. Concurrent joins and updates of
// restricted nodes that change does not touch cause no conflict, unless it raises the cluster version.
func ChangeRoster(ctx context.Context, store kv.Store, change func(*Roster) error) error {
	return changePart(ctx, store, (*rosterRows).readAll, change)
}

// ChangeRosterWith is like ChangeRoster, and commits what change adds to the batch together with the roster. If a
// condition of the batch fails, change is called again. The roster may lack invitations.
func ChangeRosterWith(ctx context.Context, store kv.Store, change func(*Roster, *kv.Batch) error) error {
	return commitChange(ctx, store, func(s *rosterRows) { s.readHosts(nil) }, change)
}

// changePart is like ChangeRoster, for a roster with only the common part and the rows that the callback more reads.
func changePart(ctx context.Context, store kv.Store, more func(*rosterRows), change func(*Roster) error) error {
	return commitChange(ctx, store, more, func(r *Roster, _ *kv.Batch) error { return change(r) })
}

func commitChange(
	ctx context.Context, store kv.Store, more func(*rosterRows), change func(*Roster, *kv.Batch) error,
) error {
	for {
		s, err := readStored(ctx, store, more)
		if err != nil {
			return err
		}
		r, b := s.roster(), new(kv.Batch)
		if err := change(r, b); err != nil {
			return err
		}
		s.write(r, b)
		if len(b.Ops) == 0 {
			return nil
		}
		if _, err := store.Commit(ctx, kv.Control, b); !errors.Is(err, kv.ErrConditionFailed) {
			return err
		}
	}
}
