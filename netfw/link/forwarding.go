package link

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// UplinkGroup is the device group of the links in the host's namespace that lead to networks or to other hosts,
// whichever process has made them.
const UplinkGroup = protocol

func joinUplinks(l netlink.Link) error {
	if l.Attrs().Group == UplinkGroup {
		return nil
	}
	if err := netlink.LinkSetGroup(l, UplinkGroup); err != nil {
		return fmt.Errorf("group of %s: %w", l.Attrs().Name, err)
	}
	return nil
}

// borrowed is the value of the setting "forwarding" of an interface that forwards only because guests need it. The
// kernel treats every value but 0 alike, so the setting itself records who has switched it on, for all processes and
// until the host restarts. An administrator or a container engine that switches forwarding on replaces the value with
// 1.
const borrowed = "2"

func forwardingPath(nic string) string { return "ipv4/conf/" + nic + "/forwarding" }

const settingsDir = "/proc/sys/net/"

// setting returns the value of a Sysctl, or an empty string if there is none.
func setting(path string) (string, error) {
	value, err := os.ReadFile(settingsDir + path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(value)), err
}

// Interface is an interface of the host that forwards only because guests need it.
type Interface struct {
	Name   string
	Bridge bool
	Off    bool // BorrowForwarding has yet to be called
}

// Interfaces returns the interfaces whose forwarding is borrowed, and those that do not forward and have to. These are
// the interfaces with a default route or an IPv4 address, since replies to guests may arrive by any of them.
func Interfaces() ([]Interface, error) {
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Dst: nil}, netlink.RT_FILTER_DST)
	if err != nil {
		return nil, fmt.Errorf("default routes: %w", err)
	}
	needed := map[int]bool{}
	for _, r := range routes {
		needed[r.LinkIndex] = true
		for _, hop := range r.MultiPath {
			needed[hop.LinkIndex] = true
		}
	}
	subnets, err := Addresses()
	if err != nil {
		return nil, err
	}
	for _, s := range subnets {
		needed[s.Index] = needed[s.Index] || s.Addr().Is4()
	}
	links, err := Links(nil)
	if err != nil {
		return nil, err
	}
	var nics []Interface
	for _, l := range links {
		a := l.Attrs()
		if a.Group == UplinkGroup || a.Name == "lo" {
			continue
		}
		value, err := setting(forwardingPath(a.Name))
		if err != nil {
			return nil, err
		}
		if off := value == "0"; value == borrowed || off && needed[a.Index] {
			nics = append(nics, Interface{a.Name, l.Type() == "bridge", off})
		}
	}
	return nics, nil
}

// BorrowForwarding enables forwarding on an interface and marks it as needed only for guests. The caller must already
// have restricted where its packets may go.
func BorrowForwarding(nic string) error { return set([]Sysctl{{forwardingPath(nic), borrowed}}) }

// HasUplinks reports whether any server has a link to a network or to other hosts.
func HasUplinks() (bool, error) {
	links, err := Links(nil)
	return slices.ContainsFunc(links, func(l netlink.Link) bool {
		return l.Attrs().Group == UplinkGroup && !isProbe(l)
	}), err
}

// ReturnForwarding switches borrowed forwarding off, unless the host still has an uplink.
func ReturnForwarding() error {
	if used, err := HasUplinks(); err != nil || used {
		return err
	}
	nics, err := Interfaces()
	if value, _ := setting(ipv6Forwarding); value == borrowed {
		err = errors.Join(err, setIPv6Forwarding("0"))
	}
	for _, c := range nics {
		err = errors.Join(err, set([]Sysctl{{forwardingPath(c.Name), "0"}}))
	}
	return err
}

// EnsureUnreachable reconciles the host's unreachable routes with the given metric to match blocks. It returns the
// blocks whose routes it had to add.
func EnsureUnreachable(blocks []netip.Prefix, metric int) (added []netip.Prefix, err error) {
	// protocol is the route protocol number that marks this package's routes.
	have, err := netlink.RouteListFiltered(netlink.FAMILY_ALL,
		&netlink.Route{Protocol: protocol, Type: unix.RTN_UNREACHABLE},
		netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TYPE)
	if err != nil {
		return nil, fmt.Errorf("unreachable routes: %w", err)
	}
	added = slices.Clone(blocks)
	for _, r := range have {
		switch dst := fromIPNet(r.Dst); {
		case r.Priority != metric:
		case slices.Contains(blocks, dst):
			added = slices.DeleteFunc(added, func(b netip.Prefix) bool { return b == dst })
		default:
			if err := netlink.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
				return nil, fmt.Errorf("remove the unreachable route to %s: %w", dst, err)
			}
		}
	}
	for _, b := range added {
		dst := hostIPNet(b.Addr())
		dst.Mask = prefixMask(b.Bits(), b.Addr().BitLen())
		r := &netlink.Route{Dst: dst, Type: unix.RTN_UNREACHABLE, Protocol: protocol, Priority: metric}
		if err := netlink.RouteReplace(r); err != nil {
			return nil, fmt.Errorf("unreachable route to %s: %w", b, err)
		}
	}
	return added, nil
}
