//go:build linux

package nft

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
)

// errNoResponse means that the kernel did not respond in time. It may have committed the transaction.
var errNoResponse = errors.New("no response from the kernel")

// transactionTimeout is the timeout of a transaction. Thousands of chains take some seconds on a busy machine.
const transactionTimeout = time.Minute

// batch is one transaction. It holds the difference between the state in the kernel and the desired state.
type batch struct {
	newSets, delSets         []object
	newChains                []chain
	delChains                []object
	fill                     []chain // chains that get new rules
	newElements, delElements map[object]map[string]string
}

func (b *batch) empty() bool {
	return len(b.newSets)+len(b.delSets)+len(b.newChains)+len(b.delChains)+
		len(b.fill)+len(b.newElements)+len(b.delElements) == 0
}

// batch returns the transaction that makes the given changes.
func (t *Table) batch(changes []change) *batch {
	k := t.mu.kernel
	b := &batch{newElements: map[object]map[string]string{}, delElements: map[object]map[string]string{}}
	// delta is the change in each object's reference count: the number of units (taps, groups and so on) that need it.
	delta := refCounts{}
	vals := map[kernelObject]string{}
	for _, c := range changes {
		if old, ok := t.mu.units[c.key]; ok {
			old.each(func(th kernelObject) { delta[th]-- })
		}
		// The change deletes its unit.
		if c.next == nil {
			continue
		}
		c.next.each(func(th kernelObject) { delta[th]++ })
		for _, e := range c.next.elements {
			vals[kernelObject{ofElement, e.set, e.key}] = e.val
		}
		for _, ch := range c.next.chains {
			have, ok := k.chains[ch.object]
			if !ok {
				b.newChains = append(b.newChains, ch)
			}
			// Rules are compared by their texts, which the kernel stores as comments.
			if !ok || !slices.Equal(have, texts(ch.rules)) {
				b.fill = append(b.fill, ch)
			}
		}
	}
	for th, d := range delta {
		wanted := t.mu.uses[th]+d > 0
		switch th.kind {
		case ofChain:
			if _, ok := k.chains[th.object]; ok && !wanted {
				b.delChains = append(b.delChains, th.object)
			}
		case ofSet:
			if _, ok := k.sets[th.object]; ok && !wanted {
				b.delSets = append(b.delSets, th.object)
			} else if !ok && wanted {
				b.newSets = append(b.newSets, th.object)
			}
		case ofElement:
			b.element(k, th, vals, wanted,
				t.mu.uses[kernelObject{ofSet, th.object, ""}]+delta[kernelObject{ofSet, th.object, ""}] > 0)
		}
	}
	order := func(a, b object) int { return cmp.Or(cmp.Compare(a.family, b.family), cmp.Compare(a.name, b.name)) }
	for _, list := range [][]object{b.newSets, b.delSets, b.delChains} {
		slices.SortFunc(list, order)
	}
	return b
}

// element adds the change of one set element to the batch. To change a value, the element is deleted and added again.
// That is safe, because no packet sees the state in between.
func (b *batch) element(k *kernelState, th kernelObject, vals map[kernelObject]string, wanted, setWanted bool) {
	have, has := k.sets[th.object][th.key]
	val, given := vals[th]
	put := func(to map[object]map[string]string, v string) {
		if to[th.object] == nil {
			to[th.object] = map[string]string{}
		}
		to[th.object][th.key] = v
	}
	// If the whole set is being deleted, its elements go with it.
	if has && setWanted && (!wanted || given && val != have) {
		put(b.delElements, have)
	}
	if wanted && given && (!has || val != have) {
		put(b.newElements, val)
	}
}

func texts(rules []rule) []string {
	out := make([]string, len(rules))
	for i, r := range rules {
		out[i] = r.text
	}
	return out
}

// send sends the transaction to the kernel. The order matters: an object is added before those that refer to it, and
// deleted after them.
func (b *batch) send(t *Table) error {
	if err := t.claim(); err != nil {
		return err
	}
	conn, err := t.dial()
	if err != nil {
		return err
	}
	tables := map[nftables.TableFamily]*nftables.Table{}
	for _, fam := range []nftables.TableFamily{inet, arp} {
		tables[fam] = (&nftables.Table{Family: fam, Name: t.name})
		// If claim has taken ownership of the tables, it has also created them.
		if !t.mu.claimed {
			conn.AddTable(tables[fam])
		}
	}
	ref := func(o object) *nftables.Chain { return &nftables.Chain{Name: o.name, Table: tables[o.family]} }
	ids := uint32(0)
	set := func(o object) *nftables.Set {
		// Set the id here: the library takes it from a global counter without a lock.
		ids++
		s := shape(o)
		s.Table, s.Name, s.ID = tables[o.family], o.name, ids
		return s
	}

	for _, o := range b.newSets {
		if kindOf(o.name) == timeoutSets {
			addTimeout(conn, tables[o.family], o.name)
		}
		if err := conn.AddSet(set(o), nil); err != nil {
			return fmt.Errorf("set %s: %w", o.name, err)
		}
	}
	for _, c := range b.newChains {
		nc := ref(c.object)
		if h := c.hook; h != nil {
			nc.Type, nc.Hooknum, nc.Priority, nc.Policy =
				h.kind, h.num, nftables.ChainPriorityRef(nftables.ChainPriority(h.priority)), &h.policy
		}
		conn.AddChain(nc)
	}
	for _, c := range b.fill {
		nc := ref(c.object)
		conn.FlushChain(nc)
		for _, r := range c.rules {
			for _, sp := range r.sets {
				ids++
				if err := sp.add(conn, nc.Table, ids); err != nil {
					return fmt.Errorf("set of %q: %w", r.text, err)
				}
			}
			conn.AddRule(&nftables.Rule{
				Table: nc.Table, Chain: nc, Exprs: r.exprs,
				UserData: userdata.AppendString(nil, userdata.TypeComment, r.text),
			})
		}
	}
	for o, elements := range b.delElements {
		if err := eachSlice(o, elements, func(part []nftables.SetElement) error {
			return conn.SetDeleteElements(set(o), part)
		}); err != nil {
			return fmt.Errorf("set %s: %w", o.name, err)
		}
	}
	for o, elements := range b.newElements {
		if err := eachSlice(o, elements, func(part []nftables.SetElement) error {
			return conn.SetAddElements(set(o), part)
		}); err != nil {
			return fmt.Errorf("set %s: %w", o.name, err)
		}
	}
	// Flush first, because these chains' rules may refer to the sets and chains being deleted.
	for _, o := range b.delChains {
		conn.FlushChain(ref(o))
	}
	for _, o := range b.delSets {
		conn.DelSet(set(o))
		if kindOf(o.name) == timeoutSets {
			conn.DeleteObject(timeoutObject(tables[o.family], o.name))
		}
	}
	for _, o := range b.delChains {
		conn.DelChain(ref(o))
	}
	if err := conn.Flush(); err != nil {
		t.closeConn()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("%w: %w", errNoResponse, err)
		}
		return err
	}
	return nil
}

// eachSlice calls f with the elements in parts that fit into one netlink attribute, which holds 64 KiB.
func eachSlice(o object, elements map[string]string, f func([]nftables.SetElement) error) error {
	s := shape(o)
	all := make([]nftables.SetElement, 0, len(elements))
	for key, val := range elements {
		e := nftables.SetElement{Key: []byte(key)}
		switch {
		case s.DataType.Name == nftables.TypeVerdict.Name:
			e.VerdictData = &expr.Verdict{Kind: expr.VerdictJump, Chain: val}
			e.Comment = val[2:] // the id of the chain's group or subnet
		case s.IsMap:
			e.Val = []byte(val)
		}
		all = append(all, e)
	}
	for part := range slices.Chunk(all, 400) {
		if err := f(part); err != nil {
			return err
		}
	}
	return nil
}

// kindOf returns the name of a set without the number or generation at its end, if it has one.
func kindOf(set string) string {
	for _, kind := range []string{groupsOf, outgoing, incoming, flowSets, balancerMaps, offloadMaps, timeoutSets} {
		if strings.HasPrefix(set, kind) {
			return kind
		}
	}
	return set
}

// shape returns a set's key type, data type and flags, which are derived from its name.
func shape(o object) *nftables.Set {
	s := &nftables.Set{}
	switch kindOf(o.name) {
	case outgoing, incoming, subnetOut, subnetIn, subnetRoutes:
		s.IsMap, s.KeyType, s.DataType = true, nftables.TypeMark, nftables.TypeVerdict
	case balancerMaps:
		s.IsMap, s.KeyType, s.DataType = true, nftables.TypeIPAddr, nftables.TypeVerdict
	case lbPackets, lbFlows:
		s.KeyType, s.Counter = nftables.TypeIPAddr, true
	case nextHops:
		s.IsMap, s.KeyType, s.DataType = true, nftables.TypeEtherAddr, nftables.TypeMark
	case endpointSubnets:
		s.KeyType = nftables.TypeMark
	case routers, logged, timeoutSets:
		s.KeyType = nftables.TypeIFName
	case flowSets:
		s.KeyType, s.Dynamic, s.Size = nftables.TypeIFName, true, MaxFlows
		// flows4_* and flows6_* are keyed by flow, and flows_skipped_* only by interface.
		if version := o.name[len(flowSets)]; version != '_' {
			addr := addrType(version == '4')
			s.KeyType = concat(nftables.TypeIFName, addr, addr, nftables.TypeMark, nftables.TypeMark)
		}
	case offloadMaps:
		s.IsMap, s.Dynamic, s.HasTimeout, s.Timeout, s.Size = true, true, true, offloadLifetime, maxOffloads
		key := []nftables.SetDatatype{nftables.TypeIPAddr, nftables.TypeIPAddr, nftables.TypeMark}
		if o.name == offloadOut {
			key = slices.Insert(key, 0, nftables.TypeIFName, nftables.TypeEtherAddr)
		}
		s.KeyType, s.DataType = concat(key...), nftables.TypeMark
		if o.name == offloadGuests {
			s.DataType = nftables.TypeIPAddr
		}
	case hosts6:
		s.KeyType = nftables.TypeIP6Addr
	case groupsOf, subnetOf:
		s.IsMap, s.KeyType, s.DataType = true, nftables.TypeIFName, nftables.TypeMark
	case unresolvedSet:
		s.KeyType, s.Dynamic, s.HasTimeout, s.Size = nftables.TypeIP6Addr, true, true, unresolvedSize
	case rates:
		s.KeyType, s.Dynamic, s.HasTimeout, s.Size = nftables.TypeIFName, true, true, 1<<16
	case spoofed, deniedIn, deniedOut, full:
		s.KeyType, s.Counter = nftables.TypeIFName, true
	case macAddresses, anySource:
		s.KeyType = concat(nftables.TypeIFName, nftables.TypeEtherAddr)
	case hostMACs:
		s.KeyType = concat(nftables.TypeIPAddr, nftables.TypeEtherAddr)
	case bound6:
		s.KeyType = concat(nftables.TypeIFName, nftables.TypeEtherAddr, nftables.TypeIP6Addr)
	case bound:
		s.KeyType = concat(nftables.TypeIFName, nftables.TypeEtherAddr, nftables.TypeIPAddr)
		if o.family == arp {
			s.KeyType = concat(nftables.TypeIFName, nftables.TypeEtherAddr, nftables.TypeEtherAddr, nftables.TypeIPAddr)
		}
	case public, sourceNAT:
		s.IsMap, s.KeyType, s.DataType = true, nftables.TypeIPAddr, nftables.TypeIPAddr
	default:
		// The rest are address sets. m6_* hold the IPv6 members of a security group.
		s.KeyType = addrType(!strings.HasPrefix(o.name, "m6_"))
	}
	if s.KeyType.Name == nftables.TypeIFName.Name {
		// Interface names are strings in the byte order of the machine. Without this, the tool nft shows them
		// backwards.
		s.KeyByteOrder = binaryutil.NativeEndian
	}
	return s
}

func concat(types ...nftables.SetDatatype) nftables.SetDatatype {
	t, err := nftables.ConcatSetType(types...)
	if err != nil {
		panic(err) // only possible with more than five types, which no set above has
	}
	return t
}

// dial returns the table's connection and keeps it open. Closing a netlink socket makes the kernel wait until objects
// that the last transaction deleted are unused, which takes longer than the transaction itself.
func (t *Table) dial() (*nftables.Conn, error) {
	if t.mu.conn == nil {
		var err error
		if t.mu.conn, err = nftables.New(nftables.WithNetNSFd(t.ns), nftables.AsLasting(),
			nftables.WithSockOptions(t.growBuffers)); err != nil {
			return nil, err
		}
	}
	return t.mu.conn, t.mu.socket.SetDeadline(time.Now().Add(transactionTimeout))
}

// growBuffers enlarges the buffers of a socket for the responses to thousands of messages.
func (t *Table) growBuffers(c *netlink.Conn) error {
	t.mu.socket = c
	return errors.Join(c.SetReadBuffer(t.buffer), c.SetWriteBuffer(defaultBuffer))
}

// closeConn closes the connection after a failed transaction, so that late responses are not mistaken for those of the
// next transaction.
func (t *Table) closeConn() {
	if t.mu.conn != nil {
		_ = t.mu.conn.CloseLasting()
		t.mu.conn, t.mu.socket, t.mu.claimed = nil, nil, false
	}
}

// Close closes the connection. The rules in the kernel stay, and the table may be used again.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closeConn()
}
