//go:build linux

package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// read reads the content of the table from the kernel.
func (t *Table) read() (*kernelState, error) {
	m, err := t.readAll()
	if err != nil {
		t.closeConn()
	}
	return m, err
}

func (t *Table) readAll() (*kernelState, error) {
	m := newKernelState()
	conn, err := t.dial()
	if err != nil {
		return nil, err
	}
	for _, fam := range []nftables.TableFamily{inet, arp} {
		table := &nftables.Table{Family: fam, Name: t.name}
		chains, err := conn.ListChainsOfTableFamily(fam)
		if err != nil {
			return nil, fmt.Errorf("list chains: %w", err)
		}
		found := false
		for _, c := range chains {
			if c.Table.Name == t.name {
				m.chains[object{fam, c.Name}] = nil
				found = true
			}
		}
		if !found {
			continue
		}
		if err := t.readRules(fam, m.chains); err != nil {
			return nil, fmt.Errorf("list rules: %w", err)
		}
		sets, err := conn.GetSets(table)
		if err != nil {
			return nil, fmt.Errorf("list sets: %w", err)
		}
		for _, s := range sets {
			if s.Anonymous {
				continue // an anonymous set of a rule
			}
			// Packets and timers change the elements of these sets, so they are neither read nor reconciled.
			if slices.Contains([]string{rates, unresolvedSet, flowSets, offloadMaps}, kindOf(s.Name)) {
				m.sets[object{fam, s.Name}] = map[string]string{}
				continue
			}
			s.Table = table
			elements, err := conn.GetSetElements(s)
			if err != nil {
				return nil, fmt.Errorf("list set %s: %w", s.Name, err)
			}
			vals := make(map[string]string, len(elements))
			for _, e := range elements {
				vals[string(e.Key)] = elementValue(object{fam, s.Name}, e)
			}
			m.sets[object{fam, s.Name}] = vals
		}
	}
	// An empty chain named format records the version of the rule encoding.
	if _, ok := m.chains[object{inet, format}]; !ok {
		// Another version made the table, and its rules may do something else with the same text.
		m.foreign = len(m.chains) > 0
		for o := range m.chains {
			// No real rule has this text, so every chain is rewritten.
			m.chains[o] = []string{"of another format"}
		}
	}
	return m, nil
}

// elementValue returns the value of an element. The library does not decode verdicts, so for those the value comes from
// the comment, which has the id of the chain's group or subnet.
func elementValue(o object, e nftables.SetElement) string {
	switch kindOf(o.name) {
	case incoming, subnetIn:
		return "i_" + e.Comment
	case balancerMaps:
		return balancerChain(o.name, e.Comment)
	case subnetRoutes:
		return "r_" + e.Comment
	case outgoing, subnetOut:
		return "o_" + e.Comment
	}
	return string(e.Val)
}

// numbers returns the numbers that groups and subnets have in the kernel.
func (m *kernelState) numbers() numbers {
	n := newNumbers()
	for o, elements := range m.sets {
		if kindOf(o.name) != incoming && o.name != subnetIn {
			continue
		}
		for number, chain := range elements {
			if id := chain[len("i_"):]; n.byID[id] == "" && n.ids[number] == "" && validName(id) && len(number) == 4 {
				n.set(id, number)
			}
		}
	}
	return n
}

// readRules reads the comments of all rules of the table with one request. The library needs one request for each
// chain.
func (t *Table) readRules(fam nftables.TableFamily, into map[object][]string) error {
	attrs, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_RULE_TABLE, Data: append([]byte(t.name), 0)},
	})
	if err != nil {
		return err
	}
	replies, err := t.mu.socket.Execute(netlink.Message{
		Header: netlink.Header{
			Type:  netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE),
			Flags: netlink.Request | netlink.Dump,
		},
		Data: append([]byte{byte(fam), unix.NFNETLINK_V0, 0, 0}, attrs...),
	})
	if err != nil {
		return err
	}
	for _, r := range replies {
		chain, text, err := parseRule(r.Data)
		if err != nil {
			return err
		}
		o := object{fam, chain}
		into[o] = append(into[o], text)
	}
	return nil
}

// parseRule returns the chain and the comment of the rule in a message. A rule without a comment was not made by this
// package.
func parseRule(data []byte) (chain, text string, err error) {
	if len(data) < 4 {
		return "", "", errors.New("short message")
	}
	ad, err := netlink.NewAttributeDecoder(data[4:])
	if err != nil {
		return "", "", err
	}
	ad.ByteOrder = binary.BigEndian
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_RULE_CHAIN:
			chain = ad.String()
		case unix.NFTA_RULE_USERDATA:
			text = comment(ad.Bytes())
		}
	}
	return chain, text, ad.Err()
}

// comment returns the comment in a rule's user data, which consists of records with a type, a length and that many
// bytes. The library's own function does not check the lengths.
func comment(b []byte) string {
	for len(b) >= 2 {
		typ, n := b[0], int(b[1])
		if len(b) < 2+n {
			return ""
		}
		if userdata.Type(typ) == userdata.TypeComment {
			return string(trimZero(b[2 : 2+n]))
		}
		b = b[2+n:]
	}
	return ""
}

// Drops holds the numbers of dropped packets of a tap, by reason.
type Drops struct {
	Spoofed, SpoofedARP, DeniedIn, DeniedOut uint64
}

// Drops returns the counters of all taps.
func (t *Table) Drops() (map[string]Drops, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make(map[string]Drops, len(t.mu.taps))
	for _, c := range []struct {
		object
		of func(*Drops) *uint64
	}{
		{object{inet, spoofed}, func(d *Drops) *uint64 { return &d.Spoofed }},
		{object{arp, spoofed}, func(d *Drops) *uint64 { return &d.SpoofedARP }},
		{object{inet, deniedIn}, func(d *Drops) *uint64 { return &d.DeniedIn }},
		{object{inet, deniedOut}, func(d *Drops) *uint64 { return &d.DeniedOut }},
	} {
		conn, err := t.dial()
		if err != nil {
			return nil, err
		}
		elements, err := conn.GetSetElements(&nftables.Set{
			Table: &nftables.Table{Family: c.family, Name: t.name}, Name: c.name,
		})
		if err != nil {
			t.closeConn()
			return nil, fmt.Errorf("read counters of %s: %w", c.name, err)
		}
		for _, e := range elements {
			if e.Counter == nil {
				continue
			}
			tap := string(trimZero(e.Key))
			d := out[tap]
			*c.of(&d) = e.Counter.Packets
			out[tap] = d
		}
	}
	return out, nil
}

// Verify reports whether another program has changed or deleted the table. If so, the next Apply corrects the table.
// Verify reads the table only if the namespace has had a transaction that was not the Table's own.
func (t *Table) Verify() (changed bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.kernel == nil {
		return false, nil
	}
	generation, err := t.readGeneration()
	if err != nil {
		t.closeConn()
		return false, fmt.Errorf("generation of the rules: %w", err)
	}
	if generation == t.mu.generation {
		return false, nil
	}
	now, err := t.read()
	if err != nil {
		return false, fmt.Errorf("read the firewall: %w", err)
	}
	t.mu.generation = generation
	if maps.EqualFunc(now.chains, t.mu.kernel.chains, slices.Equal) &&
		maps.EqualFunc(now.sets, t.mu.kernel.sets, maps.Equal) {
		return false, nil
	}
	// Discard the cached content, so that the next Apply reads the kernel again.
	t.mu.kernel = nil
	return true, nil
}

// readGeneration returns the number of transactions that the namespace has had.
func (t *Table) readGeneration() (uint32, error) {
	if _, err := t.dial(); err != nil {
		return 0, err
	}
	replies, err := t.mu.socket.Execute(netlink.Message{
		Header: netlink.Header{
			Type: netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN), Flags: netlink.Request,
		},
		Data: []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, 0},
	})
	if err != nil {
		return 0, err
	}
	if len(replies) != 1 || len(replies[0].Data) < 4 {
		return 0, errors.New("short message")
	}
	attrs, err := netlink.UnmarshalAttributes(replies[0].Data[4:])
	for _, a := range attrs {
		if a.Type == unix.NFTA_GEN_ID && len(a.Data) == 4 {
			return binary.BigEndian.Uint32(a.Data), nil
		}
	}
	return 0, errors.Join(errors.New("no number in the message"), err)
}
