//go:build linux

package nft

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Table is the firewall of one namespace. Its content is divided into units, such as a tap, a security group or the
// shared base rules, which are compiled and updated independently.
type Table struct {
	name   string
	ns     int
	buffer int // size of the socket buffers in bytes
	limit  int // maximum number of units in one transaction
	mu     struct {
		sync.Mutex
		kernel  *kernelState // the content of the table in the kernel; nil if it must be read
		base    *Firewall
		slots   int // number of groups per tap that the base supports
		groups  map[string]*applied[Group]
		taps    map[string]*applied[Tap]
		peers   map[string]Peer
		numbers numbers // numbers of the groups
		// number of the current Apply; units of earlier rounds are no longer wanted
		round         uint64
		clean         bool                      // the last Apply had no error, so all groups of every tap exist
		units         map[string]desiredObjects // the applied units, by key
		uses          refCounts                 // number of units that want an object
		conn          *nftables.Conn
		socket        *netlink.Conn // the socket of conn
		flags         Flags         // flags that the table is to have
		claimed       bool          // socket owns the table
		lostResponses int           // number of transactions without a response
		// generation is the expected nftables ruleset generation. A different value in the kernel means that another
		// program has committed a change.
		generation uint32

		policy         Policy
		barrier        *Barrier
		balancers      map[string]Balancer
		members        map[string]Group // the groups that have Remote
		flowGeneration string           // which flow log sets are being filled, "a" or "b"; empty if none
		logs           bool             // a tap has FlowLog
		gateways       []gatewayAddr    // gateways that the base supports
		noOffloads     bool             // the kernel is known to have no offloaded connections
	}
}

// applied is an applied group or tap, and the last round in which it was wanted.
type applied[T any] struct {
	spec  T
	round uint64
}

const (
	defaultBuffer = 32 << 20
	defaultLimit  = 200
)

// New returns a Table with the given name. ns is a file descriptor of the namespace, which must stay open. New changes
// nothing.
func New(name string, ns int) *Table {
	return &Table{name: name, ns: ns, buffer: defaultBuffer, limit: defaultLimit}
}

// Apply gives the firewall the state f. Groups and taps that are invalid, or that the kernel refuses, fail closed: they
// lose their previous rules and allow nothing. Apply returns their errors, joined, and puts everything else in effect.
// If it returns nil, the kernel has all of f and nothing else.
func (t *Table) Apply(f Firewall) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.apply(f)
}

// Forget makes the next Apply read the state from the kernel again and correct changes that other programs made.
func (t *Table) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.kernel = nil
}

func (t *Table) apply(f Firewall) error {
	if err := t.ensureLoaded(); err != nil {
		return err
	}
	p, errs := t.changes(f)
	if err := errors.Join(t.endOffloads(), t.run(p)); err != nil {
		errs = append(errs, err)
	}
	t.mu.clean = len(errs) == 0
	return errors.Join(errs...)
}

// ensureLoaded reads the state from the kernel, unless it is known.
func (t *Table) ensureLoaded() error {
	if t.mu.kernel != nil {
		return nil
	}
	m, err := t.read()
	if err != nil {
		return fmt.Errorf("read the firewall: %w", err)
	}
	t.mu.kernel, t.mu.base, t.mu.members, t.mu.clean = m, nil, map[string]Group{}, false
	t.mu.policy = Policy{Subnets: map[string]Subnet{}, ACLs: map[string]ACL{}, Routes: map[string][]Route{}}
	t.mu.groups, t.mu.taps, t.mu.units = map[string]*applied[Group]{}, map[string]*applied[Tap]{},
		map[string]desiredObjects{}
	t.mu.balancers, t.mu.noOffloads = map[string]Balancer{}, false
	t.mu.uses, t.mu.numbers, t.mu.peers = refCounts{}, m.numbers(), map[string]Peer{}
	return nil
}

// run puts a plan into effect. The first run of a table also deletes what an earlier process left and no unit wants.
func (t *Table) run(p *plan) error {
	if len(t.mu.units) == 0 {
		p.adopt(t)
		k := slices.IndexFunc(p.changes, func(c change) bool { return c.key == "base" })
		if t.mu.kernel.foreign && k >= 0 {
			// Replace the rules of another version only after everything exists that the new rules refer to.
			p.changes = slices.Concat(p.changes[:k], p.changes[k+1:], p.changes[k:k+1])
		}
	}
	return t.commit(p)
}

// applyWhole makes one unit the whole content of the table.
func (t *Table) applyWhole(u desiredObjects) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.replaceContent(u)
}

// replaceContent is applyWhole for a caller that holds the lock.
func (t *Table) replaceContent(u desiredObjects) error {
	if err := t.ensureLoaded(); err != nil {
		return err
	}
	return t.run(&plan{changes: []change{{"rules", &u, func() {}}}})
}

// change is the change of one unit. If next is nil, the unit is deleted.
type change struct {
	key  string
	next *desiredObjects
	done func()
}

// changes returns the difference between f and the applied state.
func (t *Table) changes(f Firewall) (*plan, []error) {
	p := &plan{}
	t.mu.round++
	t.flowLogChanges(p, f.Taps)
	t.barrierChanges(p, f.Barrier)
	slots, gateways := slots(f.Taps), gatewayAddrs(f.Taps)
	// Recompile the shared base rules only if an input of compileBase has changed.
	if b := t.mu.base; b == nil || b.Uplink != f.Uplink || b.Overlay != f.Overlay || b.Metadata != f.Metadata ||
		b.EndpointPort != f.EndpointPort || (len(b.Balancers) > 0) != (len(f.Balancers) > 0) ||
		!slices.Equal(b.DNS, f.DNS) || !slices.Equal(b.Blocks, f.Blocks) || t.mu.slots != slots ||
		!slices.Equal(t.mu.gateways, gateways) || !slices.Equal(b.Endpoints, f.Endpoints) {
		u := compileBase(f, slots)
		base := Firewall{
			Uplink: f.Uplink, Overlay: f.Overlay, Metadata: f.Metadata, DNS: slices.Clone(f.DNS),
			Blocks: slices.Clone(f.Blocks), EndpointPort: f.EndpointPort, Balancers: f.Balancers,
			Endpoints: slices.Clone(f.Endpoints),
		}
		p.changes = append(p.changes, change{"base", &u, func() {
			t.mu.base, t.mu.slots, t.mu.gateways = &base, slots, gateways
		}})
	}
	removals := t.policyChanges(p, f.Policy)
	errs := t.groupChanges(p, f.Groups)
	errs = append(errs, t.tapChanges(p, f.Taps)...)
	t.timeoutChanges(p, f.Taps)
	t.peerChanges(p, f.Peers)
	t.balancerChanges(p, f.Balancers)
	// Delete taps before groups, because their elements refer to the groups' chains.
	for name, previous := range t.mu.taps {
		// If all applied taps are still wanted, there is nothing to delete.
		if p.keptTaps == len(t.mu.taps) {
			break
		}
		if previous.round != t.mu.round {
			p.changes = append(p.changes, t.tapRemoval(name))
		}
	}
	for id, previous := range t.mu.groups {
		if p.keptGroups == len(t.mu.groups) {
			break
		}
		if previous.round != t.mu.round {
			p.changes = append(p.changes, change{"group " + id, nil, func() {
				delete(t.mu.groups, id)
				t.mu.numbers.drop(id)
			}})
		}
	}
	p.changes = append(p.changes, removals...)
	return p, errs
}

// groupChanges adds the changed groups to the plan, and marks all groups in want as wanted.
func (t *Table) groupChanges(p *plan, want []Group) []error {
	var errs []error
	var added map[string]bool // new groups
	members := map[string]Group{}
	for k := range want {
		g := &want[k]
		previous := t.mu.groups[g.ID]
		// A group that is already marked in this round is a duplicate.
		if previous != nil && previous.round == t.mu.round || added[g.ID] {
			errs = append(errs, fmt.Errorf("%w: group %s comes twice", ErrInvalid, g.ID))
			continue
		}
		if previous != nil {
			previous.round = t.mu.round
			p.keptGroups++
			if have := t.mu.members[g.ID]; previous.spec.sameRules(g) && slices.Equal(have.Remote, g.Remote) {
				if len(have.Remote) > 0 {
					members[g.ID] = have
				}
				continue
			}
		}
		next := g.clone()
		if err := g.validate(); err != nil {
			errs = append(errs, err)
			if !validName(g.ID) {
				continue
			}
			// Fail closed: an invalid group gets no rules, so it allows nothing.
			next = Group{ID: g.ID}
		}
		if previous == nil {
			if added == nil {
				added = map[string]bool{}
			}
			added[g.ID] = true
		}
		if len(next.Remote) > 0 {
			members[g.ID] = next
		}
		t.changeGroup(p, next)
	}
	removals := unitKind[Group]{"members", t.mu.members, sameMembers, compileMembers}.changes(p, members)
	p.changes, p.added = append(p.changes, removals...), added
	return errs
}

// changeGroup adds the rules of a valid group to the plan.
func (t *Table) changeGroup(p *plan, g Group) {
	p.changes = append(p.changes, t.groupChange(g))
	p.onRefusal("group "+g.ID, func() change { return t.groupChange(Group{ID: g.ID}) })
}

// groupChange returns the change that gives a group the rules of g.
func (t *Table) groupChange(g Group) change {
	u := compileGroup(g)
	return change{"group " + g.ID, &u, func() { t.mu.groups[g.ID] = &applied[Group]{g, t.mu.round} }}
}

// tapRemoval returns the change that deletes the rules of a tap. The anti-spoofing chain then drops all packets of the
// tap.
func (t *Table) tapRemoval(name string) change {
	return change{"tap " + name, nil, func() { delete(t.mu.taps, name) }}
}

// tapChanges adds the changed taps to the plan, and marks all taps in want as wanted.
func (t *Table) tapChanges(p *plan, want []Tap) []error {
	var errs []error
	// If the last Apply had no error and no group is being deleted, the groups of unchanged taps need not be checked.
	groupsUnchanged := t.mu.clean && p.keptGroups == len(t.mu.groups)
	var differ []*Tap
	claim := !groupsUnchanged // whether two taps may claim the same address
	for k := range want {
		tap := &want[k]
		previous := t.mu.taps[tap.Name]
		if previous != nil && previous.round == t.mu.round {
			errs = append(errs, duplicateTap(tap))
			continue
		}
		if previous != nil {
			previous.round = t.mu.round
			p.keptTaps++
			if previous.spec.equal(tap) && (groupsUnchanged || t.wanted(tap.Groups, p.added)) {
				continue
			}
		}
		claim = claim || previous == nil || !slices.Equal(previous.spec.Addrs, tap.Addrs)
		differ = append(differ, tap)
	}
	var owners map[netip.Addr]string // nil unless needed, because most changes are of groups
	if claim && len(differ) > 0 {
		owners = claims(want)
	}
	added := map[string]bool{}
	for _, tap := range differ {
		if added[tap.Name] {
			errs = append(errs, duplicateTap(tap))
			continue
		}
		err := tap.validate()
		if owners != nil {
			err = errors.Join(err, claimed(owners, tap))
		}
		if !t.wanted(tap.Groups, p.added) {
			err = errors.Join(err,
				fmt.Errorf("%w: tap %s is in groups %v, of which one is not there", ErrInvalid, tap.Name, tap.Groups))
		}
		if err != nil {
			errs = append(errs, err)
			if t.mu.taps[tap.Name] != nil {
				p.changes = append(p.changes, t.tapRemoval(tap.Name))
			}
			continue
		}
		added[tap.Name] = true
		p.onRefusal("tap "+tap.Name, func() change { return t.tapRemoval(tap.Name) })
		next := tap.clone()
		u := compileTap(next, t.mu.numbers)
		p.changes = append(p.changes, change{
			"tap " + tap.Name, &u, func() { t.mu.taps[next.Name] = &applied[Tap]{next, t.mu.round} },
		})
	}
	return errs
}

func duplicateTap(tap *Tap) error { return fmt.Errorf("%w: tap %s comes twice", ErrInvalid, tap.Name) }

// wanted reports whether all of the groups are wanted in this round.
func (t *Table) wanted(groups []string, added map[string]bool) bool {
	for _, g := range groups {
		if previous := t.mu.groups[g]; (previous == nil || previous.round != t.mu.round) && !added[g] {
			return false
		}
	}
	return true
}

// claims returns the owner of each address. If two taps claim the same address, the first one in the list gets it.
func claims(taps []Tap) map[netip.Addr]string {
	owners := make(map[netip.Addr]string, 2*len(taps))
	for _, tap := range taps {
		for _, tr := range tap.Addrs {
			for _, a := range []netip.Addr{tr.IP, tr.Public} {
				if _, ok := owners[a]; !ok && a.IsValid() {
					owners[a] = tap.Name
				}
			}
		}
	}
	return owners
}

func claimed(owners map[netip.Addr]string, tap *Tap) error {
	for _, tr := range tap.Addrs {
		for _, a := range []netip.Addr{tr.IP, tr.Public} {
			if other := owners[a]; a.IsValid() && other != tap.Name {
				return fmt.Errorf("%w: %s belongs to both %s and %s", ErrInvalid, a, other, tap.Name)
			}
		}
	}
	return nil
}

// plan holds the changes of one call, and what an earlier process left in the table.
type plan struct {
	changes []change
	stale   *desiredObjects
	added   map[string]bool // new groups
	// fallbacks holds, by unit key, the change that makes the unit fail closed.
	fallbacks map[string]func() change

	keptGroups, keptTaps int // numbers of applied groups and taps that are still wanted
}

// onRefusal sets the change to make if the kernel refuses the change of a unit.
func (p *plan) onRefusal(key string, fallback func() change) {
	if p.fallbacks == nil {
		p.fallbacks = map[string]func() change{}
	}
	p.fallbacks[key] = fallback
}

// commit sends the plan to the kernel, in one transaction if it is not too large.
func (t *Table) commit(p *plan) error {
	if p.stale != nil {
		// Treat the leftovers as a unit, which is then deleted like any other.
		t.mu.units["stale"] = *p.stale
		t.mu.uses.add(p.stale, 1)
		p.changes = append(p.changes, change{"stale", nil, func() {}})
	}
	var errs []error
	for chunk := range slices.Chunk(p.changes, t.limit) {
		if err := t.transact(chunk); err != nil {
			errs = append(errs, t.oneByOne(p, chunk)...)
		}
	}
	return errors.Join(errs...)
}

// oneByOne sends the changes of a failed transaction in separate ones, so that only the faulty units fail.
func (t *Table) oneByOne(p *plan, chunk []change) []error {
	var errs []error
	for i, c := range chunk {
		err := t.transact(chunk[i : i+1])
		if err == nil {
			continue
		}
		if fallback := p.fallbacks[c.key]; fallback != nil {
			err = errors.Join(err, t.transact([]change{fallback()}))
		}
		errs = append(errs, fmt.Errorf("%s: %w", c.key, err))
	}
	return errs
}

// transact sends some changes in one transaction. If the kernel's response is lost, it reads the state from the kernel
// and retries.
func (t *Table) transact(chunk []change) error {
	const attempts = 4
	for attempt := 1; ; attempt++ {
		b := t.batch(chunk)
		var err error
		if !b.empty() {
			if err = b.send(t); err == nil {
				t.mu.generation++
			}
		}
		if err == nil {
			// Apply the committed changes to the cached kernel state.
			b.learn(t.mu.kernel)
			for _, c := range chunk {
				if old, ok := t.mu.units[c.key]; ok {
					t.mu.uses.add(&old, -1)
					delete(t.mu.units, c.key)
				}
				if c.next != nil {
					t.mu.uses.add(c.next, 1)
					t.mu.units[c.key] = *c.next
				}
				c.done()
			}
			return nil
		}
		if attempt == attempts ||
			!errors.Is(err, unix.ENOBUFS) && !errors.Is(err, unix.EINTR) && !errors.Is(err, errNoResponse) {
			return err
		}
		t.mu.lostResponses++
		// The kernel may have committed the transaction. Read its state and send only what is missing.
		m, rerr := t.read()
		if rerr != nil {
			return errors.Join(err, rerr)
		}
		t.mu.kernel = m
	}
}

// Has reports whether the rules of a tap are in effect.
func (t *Table) Has(tap string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, ok := t.mu.taps[tap]
	return ok && t.mu.kernel != nil
}
