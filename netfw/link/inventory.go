package link

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// Object is something that this package creates in a namespace.
type Object struct {
	Kind Kind
	Link string       // empty for a blackhole and a routing rule
	Dst  netip.Prefix // the zero value for a link and a routing rule
}

// Kind is the kind of an Object.
type Kind string

// The object kinds.
const (
	KindLink      Kind = "link" // a link that is up
	KindAddress   Kind = "address"
	KindRoute     Kind = "route"
	KindNeighbour Kind = "neighbour"
	KindRule      Kind = "routing rule"
	KindQdisc     Kind = "qdisc" // a Limiter's queuing discipline
)

func (o Object) String() string {
	text := string(o.Kind)
	if o.Dst.IsValid() {
		text += " " + o.Dst.String()
	}
	if o.Link != "" {
		text += " dev " + o.Link
	}
	return text
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// RouteTo returns the route to one address.
func RouteTo(link string, a netip.Addr) Object { return Object{KindRoute, link, constraint.Block(a)} }

// PathTo returns the route and the neighbour entry by which a tap or an overlay reaches an address.
func PathTo(link string, a netip.Addr) []Object {
	return []Object{RouteTo(link, a), {KindNeighbour, link, single(neighbourOf(a))}}
}

// UplinkObjects returns the kernel objects that EnsureUplink creates in the process's namespace and in the other one.
func UplinkObjects(outer, inner string) (outside, inside []Object) {
	// innerEnd and hostEnd are placeholder next hops for the two ends. fromIPNet(nil) is 0.0.0.0/0.
	return []Object{{Kind: KindLink, Link: outer}, {KindNeighbour, outer, single(innerEnd)}},
		[]Object{
			{Kind: KindLink, Link: inner}, {KindNeighbour, inner, single(hostEnd)}, {KindRoute, inner, fromIPNet(nil)},
		}
}

// TunnelObjects returns the kernel objects that EnsureTunnel creates.
func TunnelObjects(name string) []Object {
	return []Object{{Kind: KindLink, Link: name}, {KindRoute, name, fromIPNet(nil)}, {Kind: KindRule}}
}

// Inventory is the content of a namespace at one time.
type Inventory struct {
	Links   map[string]netlink.Link
	objects map[Object]bool
}

// TakeInventory reads a namespace, with one request for each kind of object. A nil namespace means the process's own.
func TakeInventory(n *Namespace) (Inventory, error) {
	h := handle(n)
	links, linksErr := Links(n)
	addrs, addrsErr := retryDump(func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_ALL) })
	routes, routesErr := h.RouteListFiltered(netlink.FAMILY_ALL,
		&netlink.Route{Protocol: protocol, Table: unix.RT_TABLE_UNSPEC},
		netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	neighbours, neighboursErr := h.NeighList(0, netlink.FAMILY_ALL)
	rules, _ := h.RuleList(netlink.FAMILY_V4) // a kernel without policy routing has none
	if err := errors.Join(linksErr, addrsErr, routesErr, neighboursErr); err != nil {
		return Inventory{}, fmt.Errorf("read a namespace: %w", err)
	}
	inv, names := Inventory{make(map[string]netlink.Link, len(links)), map[Object]bool{}}, map[int]string{}
	for _, l := range links {
		a := l.Attrs()
		inv.Links[a.Name], names[a.Index] = l, a.Name
		inv.objects[Object{Kind: KindLink, Link: a.Name}] = a.Flags&unix.IFF_UP != 0
	}
	for _, a := range addrs {
		inv.objects[Object{KindAddress, names[a.LinkIndex], single(fromIP(a.IP))}] = true
	}
	for _, r := range routes {
		if r.Type == unix.RTN_BLACKHOLE {
			r.LinkIndex = 0 // the kernel reports IPv6 blackhole routes on the loopback interface
		}
		inv.objects[Object{KindRoute, names[r.LinkIndex], fromIPNet(r.Dst)}] = true
	}
	for _, e := range neighbours {
		if e.State&netlink.NUD_PERMANENT != 0 {
			inv.objects[Object{KindNeighbour, names[e.LinkIndex], single(fromIP(e.IP))}] = true
		}
	}
	qdiscs, _ := h.QdiscList(nil) // a kernel without traffic control has none
	for _, q := range qdiscs {
		if q.Type() == "tbf" || q.Type() == "clsact" {
			inv.objects[Object{Kind: KindQdisc, Link: names[q.Attrs().LinkIndex]}] = true
		}
	}
	for _, r := range rules {
		// EnsureTunnel's rule uses this package's route protocol number as its priority.
		if r.Priority == protocol {
			inv.objects[Object{Kind: KindRule}] = true
		}
	}
	return inv, nil
}

// Lacks returns the first of the given objects that the namespace does not have.
func (inv Inventory) Lacks(want []Object) (Object, bool) {
	for _, o := range want {
		if !inv.objects[o] {
			return o, true
		}
	}
	return Object{}, false
}
