package network

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// interfaceSet holds all interfaces in their compact form, with indexes. A region has a hundred times as many
// interfaces as other records, so the set has almost no pointers for the garbage collector to follow.
//
// The set also serves lookups of private address rows, which are always committed with their interfaces.
type interfaceSet struct {
	entries   slab[entry]
	pinned    []atomic.Pointer[Interface] // by slot; see pin
	templates slab[*template]
	byContent map[string]slot // encoded template -> its slot in templates

	byID       map[Key]slot
	byInstance map[Key]slot // head of a list linked by entry.next
	routed     map[slot]struct{}

	ofAccount, inVPC, inSubnet, inGroup memberLists

	ipv6         index // privateName -> interfaces
	ipv6Prefixes index // constraint.PrefixKey -> the addresses in that prefix, each with its interface

	scratch struct { // buffers reused by put
		nic     Interface
		at      Attachment
		encoded []byte
	}
}

// slot is a 1-based index into a slab. 0 means none.
type slot uint32

// slab is a list that reuses the slots of removed items.
type slab[T any] struct {
	items []T
	free  []slot
}

func (s *slab[T]) at(k slot) *T { return &s.items[k-1] }

func (s *slab[T]) add(item T) (k slot) {
	if n := len(s.free); n > 0 {
		k, s.free = s.free[n-1], s.free[:n-1]
		*s.at(k) = item
		return k
	}
	s.items = append(s.items, item)
	return slot(len(s.items))
}

func (s *slab[T]) remove(k slot) { *s.at(k), s.free = *new(T), append(s.free, k) }

// entry holds the fields unique to one interface. The others are in its template.
type entry struct {
	packed
	template slot
	next     slot // the instance's next interface
}

// template holds the fields that similar interfaces share. It is interned and reference-counted.
type template struct {
	nic     *Interface
	encoded string
	users   int
	lists   []*memberList // the lists that contain its interfaces; the subnet's comes first
}

// memberList lists the interfaces of an account, a VPC, a subnet or a group.
type memberList struct {
	slots []slot // sorted by id
	// addresses holds a subnet's IPv4 addresses, sorted, each as address<<32 | slot. While a commit moves an address,
	// two interfaces may have it.
	addresses []uint64
	automatic int // how many of the interfaces have an automatic public address
}

type memberLists map[string]*memberList

// of returns the memberList of a resource, which may be empty.
func (x memberLists) of(id string) memberList {
	if r := x[id]; r != nil {
		return *r
	}
	return memberList{}
}

func (x memberLists) count(id string) int { return len(x.of(id).slots) }

func newInterfaceSet() *interfaceSet {
	return &interfaceSet{
		byContent: map[string]slot{}, byID: map[Key]slot{}, byInstance: map[Key]slot{}, routed: map[slot]struct{}{},
		ofAccount: memberLists{}, inVPC: memberLists{}, inSubnet: memberLists{}, inGroup: memberLists{},
		ipv6: index{}, ipv6Prefixes: index{},
	}
}

func (s *interfaceSet) eachList(n *Interface, f func(x memberLists, id string)) {
	f(s.inSubnet, n.Subnet)
	f(s.inVPC, n.VPC)
	f(s.ofAccount, n.Account)
	for _, g := range n.Groups {
		f(s.inGroup, g)
	}
}

// put adds or replaces the interface that a row contains.
func (s *interfaceSet) put(id string, data []byte, rev kv.Index) (err error) {
	n := &s.scratch.nic
	s.scratch.at, *n = Attachment{}, Interface{Attachment: &s.scratch.at}
	if err := schema.Decode(data, n); err != nil {
		return fmt.Errorf("row of the interface %q: %w", id, err)
	}
	n.ID = id
	if s.scratch.at == (Attachment{}) {
		n.Attachment = nil
	}
	// pack moves the unique fields out of n. What remains is the template.
	e := entry{packed: pack(n, rev)}
	if s.scratch.encoded, err = n.MarshalMsg(s.scratch.encoded[:0]); err != nil {
		return fmt.Errorf("row of the interface %q: %w", id, err)
	}
	s.removeSlot(s.byID[e.id])
	e.template = s.intern(n, s.scratch.encoded)
	k := s.entries.add(e)
	if int(k) > len(s.pinned) {
		s.pinned = append(s.pinned, atomic.Pointer[Interface]{})
	}
	s.byID[e.id] = k
	if n.Attachment != nil {
		s.entries.at(k).next, s.byInstance[e.instance] = s.byInstance[e.instance], k
	}
	t := *s.templates.at(e.template)
	t.users++
	for _, r := range t.lists {
		if at, has := s.search(r.slots, k); !has {
			r.slots = slices.Insert(r.slots, at, k)
			r.automatic += s.compact(k).automaticAddresses()
		}
	}
	if len(s.compact(k).routedAddresses()) > 0 {
		s.routed[k] = struct{}{}
	}
	s.indexAddresses(k, t.lists[0], insertSorted, index.add)
	return nil
}

// intern returns the slot of a template that equals n.
func (s *interfaceSet) intern(n *Interface, encoded []byte) slot {
	if k := s.byContent[string(encoded)]; k != 0 {
		return k
	}
	t := &template{nic: n.edit(), encoded: string(encoded)}
	s.eachList(n, func(x memberLists, id string) {
		if x[id] == nil {
			x[id] = &memberList{}
		}
		t.lists = append(t.lists, x[id])
	})
	k := s.templates.add(t)
	s.byContent[t.encoded] = k
	return k
}

// compare orders interfaces by id.
func (s *interfaceSet) compare(a, b slot) int {
	// whole marks an interface that could not be packed, whose key need not sort like its ID.
	if x, y := s.entries.at(a), s.entries.at(b); !x.whole && !y.whole {
		return cmp.Compare(x.id, y.id)
	}
	return s.compact(a).compare(s.compact(b))
}

// search returns the position of an interface in a memberList, and whether the interface is there.
func (s *interfaceSet) search(slots []slot, k slot) (int, bool) {
	if n := len(slots); n == 0 || s.compare(slots[n-1], k) < 0 { // fast path: snapshots are loaded in sorted order
		return n, false
	}
	return slices.BinarySearchFunc(slots, k, s.compare)
}

func addressEntry(a netip.Addr, k slot) uint64 {
	b := a.As4()
	return uint64(binary.BigEndian.Uint32(b[:]))<<32 | uint64(k)
}

// indexAddresses adds an interface's addresses to the address indexes or removes them, depending on the edit functions.
func (s *interfaceSet) indexAddresses(
	k slot, subnet *memberList, edit4 func([]uint64, uint64) []uint64, edit6 func(x index, key, id string),
) {
	c := s.compact(k)
	for _, a := range c.appendKeys(make([]netip.Addr, 0, 4)) {
		if a.Is4() {
			subnet.addresses = edit4(subnet.addresses, addressEntry(a, k))
		} else if a.Is6() {
			edit6(s.ipv6, privateName(c.template.Subnet, a), c.interfaceID())
			edit6(s.ipv6Prefixes, constraint.PrefixKey(a).String(), privateName(c.interfaceID(), a))
		}
	}
}

// remove removes an interface, if there is one.
func (s *interfaceSet) remove(id string) { s.removeSlot(s.find(id)) }

// removeSlot removes an interface from all indexes, and frees its template if no other interface uses it.
func (s *interfaceSet) removeSlot(k slot) {
	if k == 0 {
		return
	}
	e := s.entries.at(k)
	t := *s.templates.at(e.template)
	s.indexAddresses(k, t.lists[0], deleteSorted, index.del)
	for _, r := range t.lists {
		if at, has := s.search(r.slots, k); has {
			r.slots = slices.Delete(r.slots, at, at+1)
			r.automatic -= s.compact(k).automaticAddresses()
		}
	}
	if t.nic.Attachment != nil {
		first := s.byInstance[e.instance]
		link := &first
		for *link != k {
			link = &s.entries.at(*link).next
		}
		*link = e.next
		s.byInstance[e.instance] = first
		if first == 0 {
			delete(s.byInstance, e.instance)
		}
	}
	if t.users--; t.users == 0 {
		s.eachList(t.nic, func(x memberLists, id string) {
			if x.count(id) == 0 {
				delete(x, id)
			}
		})
		delete(s.byContent, t.encoded)
		s.templates.remove(e.template)
	}
	delete(s.byID, e.id)
	delete(s.routed, k)
	s.pinned[k-1].Store(nil)
	s.entries.remove(k)
}

// find returns the slot of an interface, or 0.
func (s *interfaceSet) find(id string) slot {
	if id == "" {
		return 0
	}
	key, reversible := parseKey(interfacePrefix, id)
	// A key that is not reversible is a hash, so confirm the ID.
	if k := s.byID[key]; k != 0 && (reversible || s.shared(k).ID == id) {
		return k
	}
	return 0
}

// shared returns the template of an interface. The fields that pack moves into the entry may be empty.
func (s *interfaceSet) shared(k slot) *Interface {
	return (*s.templates.at(s.entries.at(k).template)).nic
}

func (s *interfaceSet) compact(k slot) compact { return compact{s.entries.at(k).packed, s.shared(k)} }

// record returns the interface in a slot, or nil for 0.
func (s *interfaceSet) record(k slot) *Interface {
	if k == 0 {
		return nil
	}
	if n := s.pinned[k-1].Load(); n != nil {
		return n
	}
	return s.compact(k).unpack()
}

// pin is like record, but keeps the result, so that all reads return the same pointer until the interface changes. A
// host pins its own interfaces. A read lock is sufficient.
func (s *interfaceSet) pin(k slot) *Interface {
	s.pinned[k-1].CompareAndSwap(nil, s.record(k))
	return s.record(k)
}

func (s *interfaceSet) records(slots []slot) []*Interface {
	all := make([]*Interface, len(slots))
	for i, k := range slots {
		all[i] = s.record(k)
	}
	return all
}

func (s *interfaceSet) lookup(id string) versioned[Interface] {
	if k := s.find(id); k != 0 {
		return versioned[Interface]{s.record(k), s.entries.at(k).rev}
	}
	return versioned[Interface]{}
}

// vpcOf returns the VPC of an interface, or "".
func (s *interfaceSet) vpcOf(id string) string {
	if k := s.find(id); k != 0 {
		return s.shared(k).VPC
	}
	return ""
}

// after is like [table.after].
func (s *interfaceSet) after(account, id string, n int) []*Interface {
	slots := s.ofAccount.of(account).slots
	slots = slots[sort.Search(len(slots), func(i int) bool { return s.compact(slots[i]).interfaceID() > id }):]
	if n > 0 {
		slots = slots[:min(n, len(slots))]
	}
	return s.records(slots)
}

// ofInstance returns the interfaces of an instance, in no order.
func (s *interfaceSet) ofInstance(id string) (all []*Interface) {
	for k := s.byInstance[KeyOf(id)]; k != 0; k = s.entries.at(k).next {
		if n := s.record(k); n.Attachment.Instance == id {
			all = append(all, n)
		}
	}
	return all
}

// ofEndpoint returns the interfaces that an endpoint's host must configure. An endpoint is an instance or an unattached
// interface. Interfaces that are detaching are skipped.
func (s *interfaceSet) ofEndpoint(endpoint Key) iter.Seq[slot] {
	return func(yield func(slot) bool) {
		k := s.byInstance[endpoint]
		if k == 0 {
			if k = s.byID[endpoint]; k != 0 && s.shared(k).Attachment != nil {
				return
			}
		}
		for k != 0 && (s.shared(k).IsDetaching() || yield(k)) {
			k = s.entries.at(k).next
		}
	}
}

// ofAttachment returns the interface of an account that has the given attachment id, or nil.
func (s *interfaceSet) ofAttachment(account, id string) *Interface {
	key, _ := parseKey(attachmentPrefix, id)
	for _, k := range s.ofAccount.of(account).slots {
		if s.entries.at(k).attachment != key {
			continue
		}
		if n := s.record(k); n.Attachment != nil && n.Attachment.ID == id {
			return n
		}
	}
	return nil
}

// holder returns the slot of the interface that has an address of a subnet, or 0.
func (s *interfaceSet) holder(subnet string, a netip.Addr) slot {
	if !a.Is4() {
		if holders := s.ipv6[privateName(subnet, a)]; len(holders) > 0 {
			return s.find(holders[0])
		}
		return 0
	}
	all, least := s.inSubnet.of(subnet).addresses, addressEntry(a, 0)
	if at, _ := slices.BinarySearch(all, least); at < len(all) && all[at]>>32 == least>>32 {
		return slot(all[at])
	}
	return 0
}
