package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// BalancerSlots is the number of hosts that a load balancer can send to.
const BalancerSlots = 1 << 12

// BalancerMAC returns the destination MAC of the frames that the load balancer with an IPv4 address sends to targets on
// another host. The overlay has one host for each MAC, so slot must differ between hosts. Like NextHopMAC, it is a
// multicast address.
func BalancerMAC(a netip.Addr, slot int) [6]byte {
	return [6]byte(append([]byte{byte(slot>>8)<<4 | 0x0f, byte(slot)}, a.AsSlice()...))
}

// ProxyInterface is an interface in the namespace of a load balancer.
type ProxyInterface struct {
	Link         string
	MAC          net.HardwareAddr
	Addrs        []netip.Addr // one IPv4 address, and optionally one IPv6 address
	MTU, PathMTU int
}

// EnsureBalancer attaches a load balancer's namespace, own, to the network's namespace n with veth pairs. own must
// already have its firewall rules. A packet leaves by the interface that has its source address. EnsureBalancer returns
// the links that stand in for taps.
func (n *Namespace) EnsureBalancer(own *Namespace, nics []ProxyInterface) (taps []netlink.Link, _ error) {
	var addrs []netip.Addr
	for _, c := range nics {
		addrs = append(addrs, c.Addrs...)
	}
	// The last step brings up the loopback interface, which always has index 1.
	err := errors.Join(own.EnsureName(), own.EnsureLocal(addrs), own.Do(func() error {
		// Keeps the accept queue when a proxy takes over from another. Linux has it since 5.14.
		_ = set([]Sysctl{{"ipv4/tcp_migrate_req", "1"}})
		return set([]Sysctl{
			{"ipv6/conf/default/disable_ipv6", "1"}, {"ipv4/ip_forward", "0"},
			{"ipv4/conf/default/rp_filter", "0"}, {"ipv4/conf/all/rp_filter", "0"},
			{"ipv4/ip_unprivileged_port_start", "0"}, {"ipv4/tcp_tw_reuse", "1"},
			// All namespaces share the kernel's memory for TCP, so a peer that does not read may hold only little.
			{"ipv4/tcp_notsent_lowat", "65536"}, {"ipv4/tcp_rmem", "4096\t65536\t1048576"},
		})
	}), own.Handle.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}))
	if err != nil {
		return nil, err
	}
	var rules []netlink.Rule
	for _, c := range nics {
		ends, err := ensureVeth([2]*Namespace{own, n}, c.Link, [2]net.HardwareAddr{c.MAC, RouterMAC[:]}, c.MTU)
		if err != nil {
			return nil, err
		}
		added, err := own.routeBySource(ends[0], c)
		if err != nil {
			return nil, err
		}
		taps, rules = append(taps, ends[1]), append(rules, added...)
	}
	have, err := own.Handle.RuleList(netlink.FAMILY_ALL)
	// protocol marks the rules that this package added. Leave the others alone.
	have = slices.DeleteFunc(have, func(r netlink.Rule) bool { return r.Protocol != protocol })
	return taps, errors.Join(err, reconcile(have, rules,
		func(r netlink.Rule) string { return fmt.Sprint(r.Src, r.Table) }, own.Handle.RuleDel, own.Handle.RuleAdd))
}

// routeBySource sets up source-based routing: it creates a routing table with default routes over l, and returns the
// policy rules that select it for c's addresses.
func (n *Namespace) routeBySource(l netlink.Link, c ProxyInterface) (rules []netlink.Rule, err error) {
	index, routers := l.Attrs().Index, []Host{{Addr: hostEnd}}
	if slices.ContainsFunc(c.Addrs, netip.Addr.Is6) {
		routers, err = append(routers, Host{Addr: linkLocalPeer}), n.Do(func() error { return setIPv6(c.Link, true) })
	}
	err = errors.Join(err, n.ensureNeighbors(l, RouterMAC[:], routers))
	for _, a := range c.Addrs {
		router := hostEnd
		if a.Is6() {
			router = linkLocalPeer
		}
		route, rule := routeVia(index, netip.PrefixFrom(a, 0), router), netlink.NewRule()
		// The link index doubles as the routing table number.
		route.MTU, route.Table = c.PathMTU, index
		rule.Src, rule.Table, rule.Priority, rule.Protocol = hostIPNet(a), index, firstBucket, protocol
		rules, err = append(rules, *rule), errors.Join(err, n.Handle.RouteReplace(&route))
	}
	return rules, err
}

// KillUnprivileged kills the processes in the namespace, except for those of root and the caller.
func (n *Namespace) KillUnprivileged() error {
	self, err := n.file.Stat()
	entries, listErr := os.ReadDir("/proc")
	if err := errors.Join(err, listErr); err != nil {
		return err
	}
	for _, e := range entries {
		var owner unix.Stat_t
		pid, _ := strconv.Atoi(e.Name())
		if pid == 0 || pid == os.Getpid() || unix.Stat("/proc/"+e.Name(), &owner) != nil || owner.Uid == 0 {
			continue
		}
		p, _ := os.FindProcess(pid) // before the check, so that the signal cannot reach a later process with the id
		if in, statErr := os.Stat("/proc/" + e.Name() + "/ns/net"); statErr == nil && os.SameFile(in, self) {
			if failed := p.Kill(); !errors.Is(failed, os.ErrProcessDone) {
				err = errors.Join(err, failed)
			}
		}
		_ = p.Release()
	}
	return err
}
