//go:build linux

package nft

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Outside holds the settings for the host's own namespace.
type Outside struct {
	// Taps and Uplinks are the prefixes of the names of taps and uplinks.
	Taps, Uplinks string
	// Probes is the prefix of the links by which packets of a probe leave. They have no address to masquerade with.
	Probes string
	// Hosts is the name of the uplink that leads to other hosts. Its packets may have any source.
	Hosts string
	// Interfaces are the interfaces that forward only for the sake of guests. Their packets may go only to interfaces
	// of the device group UplinkGroup, which includes the uplinks of other servers on the host.
	Interfaces  []Interface
	UplinkGroup uint32
	// Masquerade replaces the source address of packets from an uplink with the host's address, unless they leave by
	// another uplink, or by one of LANs with an address of that LAN. Unique local IPv6 addresses are always replaced.
	Masquerade bool
	LANs       []LAN
	// IPv6 is nil unless the host forwards IPv6 for guests.
	IPv6 *OutsideIPv6
	// Services lists the ports of the host that packets from the uplinks may reach.
	Services []Service
	// Barrier applies here only to IPv6. Its packets are not translated, so a guest without the source check could make
	// up a connection in its network whose replies go to a closed address.
	Barrier *Barrier
	// Cluster is nil on a single host.
	Cluster *Cluster
}

// Interface is an interface of the host.
type Interface struct {
	Name string
	// Bridge indicates that packets may leave by the same interface. With br_netfilter, the frames between the ports of
	// a bridge pass the forward hook in that way.
	Bridge bool
}

// LAN is a subnet of the host that has public addresses.
type LAN struct {
	Interface string
	Subnet    netip.Prefix
}

// match matches packets to the service.
func (s Service) match() match {
	m := toPort(s.Protocol, int(s.Port))
	if !s.Addr.IsValid() || s.Addr.IsUnspecified() {
		return m
	}
	return append(within(netip.PrefixFrom(s.Addr, s.Addr.BitLen()), false), m...)
}

func (s Service) rule() rule {
	return rule{text: "service " + s.String(), exprs: join(s.match(), one(accept()))}
}

func (s Service) String() string {
	return fmt.Sprintf("%s protocol %d", netip.AddrPortFrom(s.Addr, s.Port), s.Protocol)
}

// masqueradeMark is the bit in the packet mark that identifies packets from an uplink. The forward hook sets it,
// because the postrouting hook no longer knows the incoming interface.
const masqueradeMark = 0x08000000

// named matches packets whose interface name begins with a prefix.
func named(key expr.MetaKey, prefix string) match { return match{loadMeta(key), equal([]byte(prefix))} }

// ApplyOutside installs the rules for the host's own namespace.
func (t *Table) ApplyOutside(o Outside) error { return t.applyOwned(compileOutside(o)) }

func compileOutside(o Outside) desiredObjects {
	// A tap that waits for its guest has no firewall yet, so its packets are dropped.
	guard := []rule{{text: "unplugged taps " + o.Taps, exprs: join(named(expr.MetaKeyIIFNAME, o.Taps), one(drop()))},
		// The host routes the public addresses of a network to its uplink, so a reverse path check detects spoofing.
		drops("uplinks "+o.Uplinks+" except "+o.Hosts+", from an address that is routed elsewhere",
			named(expr.MetaKeyIIFNAME, o.Uplinks), iifNot(o.Hosts), match{
				&expr.Fib{Register: reg, FlagSADDR: true, FlagIIF: true, ResultOIF: true}, equal(native32(0)),
				&expr.Counter{},
			}),
		drops("IPv6 of a guest, not from uplinks "+o.Uplinks, ipv6(), match{
			loadMeta(expr.MetaKeyIIFNAME), differs([]byte(o.Uplinks)),
			&expr.Fib{Register: reg, FlagSADDR: true, ResultOIFNAME: true}, equal([]byte(o.Uplinks)),
		}),
	}
	if o.hasRelays() { // a relay sees one direction of a connection, and no limit of a tenant covers its table
		guard = append(guard, verdict("in transit by "+o.Hosts+", not tracked", &expr.Notrack{}, o.inTransit()))
	}
	var u desiredObjects
	if o.Cluster != nil {
		u, guard = o.Cluster.compile(), append(o.Cluster.guard(o.Taps, o.Uplinks), guard...)
	}
	u.sets = append(u.sets, object{inet, full})
	u.chains = append(append(u.chains, o.Barrier.compile(drop())...), chain{object{inet, format}, nil, nil},
		chain{object{inet, "guard"}, &hook{
			nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -300, nftables.ChainPolicyAccept,
		}, guard},
		chain{object{inet, "to_host"}, &hook{
			nftables.ChainTypeFilter, nftables.ChainHookPrerouting, beforeDNAT, nftables.ChainPolicyAccept,
		}, toHost(o)},
		chain{object{inet, "forward"}, &hook{
			nftables.ChainTypeFilter, nftables.ChainHookForward, 0, nftables.ChainPolicyAccept,
		}, throughHost(o)})
	// With IPv6, the NAT chain below is needed even without Masquerade, for unique local addresses.
	if o.IPv6 != nil {
		o.compileIPv6(&u)
	} else if !o.Masquerade {
		return u
	}
	marked := match{
		loadMeta(expr.MetaKeyMARK),
		&expr.Bitwise{
			SourceRegister: reg, DestRegister: reg, Len: 4, Mask: native32(masqueradeMark), Xor: make([]byte, 4),
		},
		differs(make([]byte, 4)),
	}
	leave, text := []rule{o.toUplinks()}, "masquerade, with random ports"
	if o.Probes != "" {
		leave = append(leave, accepts("to probes "+o.Probes, named(expr.MetaKeyOIFNAME, o.Probes)))
	}
	for _, l := range o.LANs {
		leave = append(leave, accepts("from "+l.Subnet.String()+" to "+l.Interface, oif(l.Interface),
			within(l.Subnet, true)))
	}
	if !o.Masquerade {
		marked, text = join(marked, within(netip.MustParsePrefix("fc00::/7"), true)), "unique local: "+text
	}
	// The kernel tries only 128 neighbouring ports for a connection whose own port is taken. If guests kept their ports
	// where possible, the taken ports would form runs that are longer than that.
	u.chains = append(u.chains, chain{object{inet, "leave"}, &hook{
		nftables.ChainTypeNAT, nftables.ChainHookPostrouting, 100, nftables.ChainPolicyAccept,
	}, append(leave, verdict(text, &expr.Masq{FullyRandom: true}, marked))})
	return u
}

func (o Outside) toUplinks() rule {
	return accepts("to uplinks "+o.Uplinks, named(expr.MetaKeyOIFNAME, o.Uplinks))
}

// throughHost returns the rules for the packets that the host forwards.
func throughHost(o Outside) []rule {
	const rst = 0x04
	rules := []rule{
		// Only the host sees all segments of an offloaded connection, and so can detect a blind reset attack.
		drops("an invalid reset, to uplinks "+o.Uplinks+" except "+o.Hosts, tracked(expr.CtStateBitINVALID), ipv4(),
			protocol(TCP), maskedEqual(load(expr.PayloadBaseTransportHeader, tcpFlags, 1), rst, rst),
			named(expr.MetaKeyOIFNAME, o.Uplinks), match{loadMeta(expr.MetaKeyOIFNAME), differs(ifname(o.Hosts))}),
		overLimit(expr.MetaKeyOIFNAME), o.toUplinks(),
	}
	if o.hasRelays() {
		rules = append(o.noSecondRelay(), rules...)
	}
	if o.Masquerade || o.IPv6 != nil {
		rules = append(rules, rule{text: "from uplinks " + o.Uplinks, exprs: append(
			named(expr.MetaKeyIIFNAME, o.Uplinks), loadMeta(expr.MetaKeyMARK),
			&expr.Bitwise{
				SourceRegister: reg, DestRegister: reg, Len: 4, Mask: native32(^uint32(masqueradeMark)),
				Xor: native32(masqueradeMark),
			}, storeMark())})
	}
	if o.IPv6 != nil {
		rules = append(rules, verdict("IPv6", jump("forward6"), ipv6()))
	}
	for _, c := range o.Interfaces {
		if c.Bridge {
			rules = append(rules, accepts("within "+c.Name, iif(c.Name), oif(c.Name)))
		}
		rules = append(rules, drops(fmt.Sprintf("%s forwards only to the group %d", c.Name, o.UplinkGroup), iif(c.Name),
			ipv4(), match{loadMeta(expr.MetaKeyOIFGROUP), differs(native32(o.UplinkGroup))}))
	}
	return rules
}

// beforeDNAT is the priority of a chain that runs after connection tracking and before destination NAT. So packets that
// the host forwards to one of its containers are still seen as packets to a port of the host.
const beforeDNAT = -150

// toHost returns rules that drop packets from the uplinks to addresses of the host itself, except replies and packets
// to the services. They do not affect other packets. The host's own firewall may still drop what they accept.
func toHost(o Outside) []rule {
	rules := []rule{
		{text: "not from uplinks " + o.Uplinks, exprs: match{
			loadMeta(expr.MetaKeyIIFNAME), differs([]byte(o.Uplinks)), accept(),
		}},
		{text: "replies", exprs: join(tracked(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), one(accept()))},
		overLimit(expr.MetaKeyIIFNAME),
	}
	if o.hasRelays() {
		rules = append(rules, accepts("in transit by "+o.Hosts, o.inTransit()))
	}
	rules = append(rules, verdict("IPv6", jump(barrier), ipv6()))
	if o.Cluster != nil {
		rules = append(rules, o.Cluster.toHosts(o.Services)...)
	}
	for _, s := range o.Services {
		rules = append(rules, s.rule())
	}
	if o.Cluster != nil {
		rules = append(rules, drops("to other hosts", inSet(hosts, true, false)),
			drops("to other hosts, IPv6", inSet(hosts6, false, false)))
	}
	return append(rules, drops("to the host", toThisHost()))
}

// toThisHost matches packets that the host would not forward.
func toThisHost() match {
	return match{&expr.Fib{Register: reg, FlagDADDR: true, ResultADDRTYPE: true}, differs(native32(unix.RTN_UNICAST))}
}

// Remove deletes the table. It is not an error if there is none.
func (t *Table) Remove() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.kernel, t.mu.claimed = nil, false
	return t.exchange(true, t.deletion()...)
}

// Exists reports whether the table exists in the kernel.
func (t *Table) Exists() (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	conn, err := t.dial()
	if err != nil {
		return false, err
	}
	tables, err := conn.ListTablesOfFamily(inet)
	if err != nil {
		return false, err
	}
	for _, have := range tables {
		if have.Name == t.name {
			return true, nil
		}
	}
	return false, nil
}
