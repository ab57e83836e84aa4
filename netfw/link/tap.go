package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// RouterMAC is the router's MAC address on every tap. It is the same on all hosts, so that a guest's ARP cache stays
// valid if the guest moves.
var RouterMAC = [6]byte{0x0a, 0xff, 0xff, 0xff, 0xff, 0x01}

// linkLocalPeer is a placeholder next hop for the far end of a tap or uplink. No interface has the address; it only
// selects a static neighbour entry.
var linkLocalPeer = netip.MustParseAddr("fe80::2")

// CreateTap creates a persistent tap in the process's namespace. It is down. The alias identifies its owner. A
// multiqueue tap can be opened only as such, and another tap only as a single queue.
func CreateTap(name, alias string, mtu int, multiqueue bool) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	tap := &netlink.Tuntap{LinkAttrs: attrs, Mode: netlink.TUNTAP_MODE_TAP, Flags: unix.IFF_VNET_HDR | unix.IFF_NO_PI}
	if multiqueue {
		tap.Flags |= netlink.TUNTAP_MULTI_QUEUE
	}
	if err := netlink.LinkAdd(tap); err != nil {
		return fmt.Errorf("make tap %s: %w", name, err)
	}
	for _, fd := range tap.Fds {
		_ = fd.Close()
	}
	l, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("tap %s: %w", name, err)
	}
	err = errors.Join(netlink.LinkSetAlias(l, alias), netlink.LinkSetMTU(l, mtu))
	if err != nil {
		return errors.Join(fmt.Errorf("set up tap %s: %w", name, err), netlink.LinkDel(l))
	}
	return nil
}

// IsMultiqueue reports whether a link is a multiqueue tap.
func IsMultiqueue(l netlink.Link) bool {
	tap, ok := l.(*netlink.Tuntap)
	return ok && tap.Flags&netlink.TUNTAP_MULTI_QUEUE != 0
}

// IsRetired reports whether a link is a tap that the kernel will delete when its VM closes it.
func IsRetired(l netlink.Link) bool { return IsMultiqueue(l) && l.(*netlink.Tuntap).NonPersist }

// RemoveTap is like DeleteLink, but retires a multiqueue tap that a VM has open. Such a tap waits in the process's
// namespace, down and with the name retired, and the kernel deletes the tap when the VM closes its last queue.
func RemoveTap(n *Namespace, name, retired string) error {
	l, err := Find(n, name)
	if err != nil || l == nil {
		return err
	}
	// The kernel reports queues only for a multiqueue tap that is open.
	if tap, ok := l.(*netlink.Tuntap); !ok || tap.Queues+tap.DisabledQueues == 0 {
		return DeleteLink(n, name)
	}
	if err := retire(n, l, retired); err != nil && !missing(err) {
		return fmt.Errorf("retire tap %s: %w", name, err)
	}
	return nil
}

func retire(n *Namespace, l netlink.Link, name string) error {
	h := handle(n)
	if err := h.LinkSetDown(l); err != nil {
		return err
	}
	if err := h.LinkSetName(l, name); err != nil {
		return err
	}
	if n != nil {
		home, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			return err
		}
		defer home.Close()
		if err := h.LinkSetNsFd(l, int(home.Fd())); err != nil {
			return err
		}
	}
	return endPersistence(name) // last, so that an interrupted call leaves a tap that cleanup still finds
}

// endPersistence clears IFF_PERSIST of a multiqueue tap, which requires attaching a queue to it.
func endPersistence(name string) error {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_MULTI_QUEUE | unix.IFF_VNET_HDR | unix.IFF_NO_PI)
	queue, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err = unix.IoctlIfreq(queue, unix.TUNSETIFF, request); err == nil {
		err = unix.IoctlSetInt(queue, unix.TUNSETPERSIST, 0)
	}
	return errors.Join(err, unix.Close(queue))
}

// DeleteLink deletes a link. It is not an error if there is none. A nil namespace means the process's own.
func DeleteLink(n *Namespace, name string) error {
	h := handle(n)
	l, err := h.LinkByName(name)
	if missing(err) {
		return nil
	}
	if err == nil {
		err = h.LinkDel(l)
	}
	if err != nil && !missing(err) {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return nil
}

func handle(n *Namespace) *netlink.Handle {
	if n == nil {
		return &netlink.Handle{} // for the namespace of the calling thread
	}
	return n.Handle
}

// missing reports whether err means that a link does not exist.
func missing(err error) bool {
	var nf netlink.LinkNotFoundError
	return errors.As(err, &nf) || errors.Is(err, unix.ENODEV)
}

// Find returns a link, or nil if there is none. A nil namespace means the process's own.
func Find(n *Namespace, name string) (netlink.Link, error) {
	l, err := handle(n).LinkByName(name)
	if missing(err) {
		return nil, nil
	}
	return l, err
}

// Links returns all links of a namespace. A nil namespace means the process's own.
func Links(n *Namespace) ([]netlink.Link, error) { return retryDump(handle(n).LinkList) }

// retryDump repeats a dump that a concurrent change has interrupted. In the host's namespace that happens whenever
// guests are launched.
func retryDump[T any](dump func() ([]T, error)) ([]T, error) {
	for range 20 {
		if all, err := dump(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return all, err
		}
	}
	return dump()
}

// SetMTU sets the MTU of a link, if it differs. A nil namespace means the process's own.
func SetMTU(n *Namespace, l netlink.Link, mtu int) error {
	if l.Attrs().MTU == mtu {
		return nil
	}
	if err := handle(n).LinkSetMTU(l, mtu); err != nil {
		return fmt.Errorf("set MTU of %s: %w", l.Attrs().Name, err)
	}
	return nil
}

// MoveTap moves a tap from the process's namespace to n. The tap is down afterwards.
func MoveTap(n *Namespace, name string) error {
	l, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("tap %s: %w", name, err)
	}
	if l.Attrs().Flags&unix.IFF_UP != 0 {
		if err := netlink.LinkSetDown(l); err != nil {
			return fmt.Errorf("take tap %s down: %w", name, err)
		}
	}
	if err := netlink.LinkSetNsFd(l, n.FD()); err != nil {
		return fmt.Errorf("move tap %s into %s: %w", name, n.Name, err)
	}
	return nil
}

// Host is an address behind a tap, and the router's address in its subnet.
type Host struct {
	Addr    netip.Addr
	Gateway netip.Addr // source address of packets from the router itself; may be zero
}

// EnsureTap configures a tap in the namespace and brings it up. The tap gets the router's MAC, and a permanent
// neighbour entry and a route for each of the given addresses. Other entries and routes are removed.
func (n *Namespace) EnsureTap(l netlink.Link, guest net.HardwareAddr, hosts []Host, mtu int) error {
	name := l.Attrs().Name
	if string(l.Attrs().HardwareAddr) != string(RouterMAC[:]) {
		if err := n.Handle.LinkSetHardwareAddr(l, RouterMAC[:]); err != nil {
			return fmt.Errorf("set MAC of %s: %w", name, err)
		}
	}
	if err := SetMTU(n, l, mtu); err != nil {
		return err
	}
	if l.Attrs().Flags&unix.IFF_UP == 0 {
		// A tap has its own queue, so remove the qdisc's queue, as libvirt does. A failure only costs speed.
		_ = n.Handle.QdiscReplace(&netlink.GenericQdisc{QdiscType: "noqueue",
			QdiscAttrs: netlink.QdiscAttrs{LinkIndex: l.Attrs().Index, Parent: netlink.HANDLE_ROOT}})
		if err := n.Handle.LinkSetUp(l); err != nil {
			return fmt.Errorf("bring up %s: %w", name, err)
		}
	}
	// Reply to ARP requests for other hosts without delay. The setting below "default" exists only in the initial
	// namespace.
	if err := n.Do(func() error { return set([]Sysctl{{"ipv4/neigh/" + name + "/proxy_delay", "0"}}) }); err != nil {
		return err
	}
	// ensure adds the router's link-local address if the guest has IPv6, and removes it otherwise.
	ensure, neighbours := n.dropAddr, make([]Host, len(hosts))
	for k, h := range hosts {
		neighbours[k].Addr = neighbourOf(h.Addr)
	}
	if slices.ContainsFunc(hosts, func(h Host) bool { return h.Addr.Is6() }) {
		ensure = func(l netlink.Link, a netip.Addr) error { return n.ensureAddr(l, a, 64) }
		neighbours = append(neighbours, Host{Addr: linkLocalPeer})
		if len(guest) == len(RouterMAC) {
			neighbours = append(neighbours, Host{Addr: constraint.LinkLocal(guest)})
		}
	}
	if err := ensure(l, constraint.LinkLocalRouter()); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := n.ensureNeighbors(l, guest, neighbours); err != nil {
		return fmt.Errorf("neighbours of %s: %w", name, err)
	}
	if err := n.ensureHostRoutes(l, hosts); err != nil {
		return fmt.Errorf("routes of %s: %w", name, err)
	}
	return nil
}

func ip(a netip.Addr) net.IP {
	if !a.IsValid() {
		return nil
	}
	return net.IP(a.AsSlice())
}

func fromIP(b net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a.Unmap()
}

// fromIPNet converts a block. Nil means all IPv4 addresses, as in a default route.
func fromIPNet(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	ones, _ := n.Mask.Size()
	return netip.PrefixFrom(fromIP(n.IP), ones)
}

// wasDown reports whether a link was down when it was read. It then has neither neighbours nor routes, which saves
// listing those of all links.
func wasDown(l netlink.Link) bool { return l.Attrs().Flags&unix.IFF_UP == 0 }

func (n *Namespace) ensureNeighbors(l netlink.Link, guest net.HardwareAddr, hosts []Host) error {
	index := l.Attrs().Index
	var have []netlink.Neigh
	if !wasDown(l) {
		var err error
		if have, err = n.Handle.NeighList(index, netlink.FAMILY_ALL); err != nil {
			return err
		}
	}
	// right has a key for each wanted address, and is true if its entry already has the guest's MAC.
	right := map[netip.Addr]bool{}
	for _, h := range hosts {
		right[h.Addr] = false
	}
	for _, e := range have {
		if e.State&netlink.NUD_PERMANENT == 0 {
			continue
		}
		a := fromIP(e.IP)
		if _, wanted := right[a]; wanted {
			right[a] = e.HardwareAddr.String() == guest.String()
		} else if !a.IsMulticast() {
			if err := n.Handle.NeighDel(&e); err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
	}
	for _, h := range hosts {
		if right[h.Addr] {
			continue
		}
		e := &netlink.Neigh{LinkIndex: index, State: netlink.NUD_PERMANENT, IP: ip(h.Addr), HardwareAddr: guest}
		if err := n.Handle.NeighSet(e); err != nil {
			return err
		}
	}
	return nil
}

func hostIPNet(a netip.Addr) *net.IPNet {
	return &net.IPNet{IP: ip(a), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
}

func (n *Namespace) ensureHostRoutes(l netlink.Link, hosts []Host) error {
	want := make([]netlink.Route, 0, len(hosts))
	for _, h := range hosts {
		r := directRoute(l.Attrs().Index, h.Addr)
		r.Src = ip(h.Gateway)
		want = append(want, r)
	}
	if wasDown(l) {
		return replaceRoutes(n.Handle, nil, want)
	}
	return ensureRoutes(n.Handle, l.Attrs().Index, want)
}

func scopeOf(a netip.Addr) netlink.Scope {
	if a.Is4() {
		return netlink.SCOPE_LINK
	}
	return netlink.SCOPE_UNIVERSE
}
