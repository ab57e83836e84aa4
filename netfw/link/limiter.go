package link

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Limiter identifies a pair of token buckets, one for each direction, which the taps of a guest share. Each bucket is a
// tbf qdisc on an ifb device. A tap redirects its packets to the device, and gets them back at the configured rate. The
// name has at most 12 characters.
type Limiter string

// The prefixes of a limiter's devices, for what the guest sends and for what the guest receives.
const (
	sentPrefix     = "tx-"
	receivedPrefix = "rx-"
)

func (l Limiter) devices() [2]string {
	return [2]string{sentPrefix + string(l), receivedPrefix + string(l)}
}

// limiterHooks are a tap's tc ingress and egress hooks, in the order of Limiter.devices.
var limiterHooks = [2]uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS}

// The sizes of a bucket and of its queue, in bytes.
const (
	minBurst = 128 << 10 // a guest sends segments of 64 KiB, which tbf would have to divide
	maxQueue = 4 << 20
)

// ErrNoLimiters means that the kernel lacks a module that limiters need.
var ErrNoLimiters = errors.New("the kernel lacks one of the modules ifb, sch_tbf, sch_ingress, cls_u32 and act_mirred")

// Limit sends all packets of a tap except ARP through a limiter, which it creates if necessary, and sets the limiter's
// rate in Mbit/s. The error wraps ErrNoLimiters if the kernel cannot do that.
func (n *Namespace) Limit(tap netlink.Link, l Limiter, mbps int) error {
	err := n.limit(tap, l, uint64(mbps)*1e6/8)
	// These are the responses to an unknown kind of device, and to an unknown kind of qdisc, filter or action.
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOENT) {
		err = fmt.Errorf("%w: %w", ErrNoLimiters, err)
	}
	if err != nil {
		return fmt.Errorf("limit the bandwidth of %s: %w", tap.Attrs().Name, err)
	}
	return nil
}

// limit ensures both token buckets, and installs the tc filters that redirect the tap's traffic to them unless they are
// already in place.
func (n *Namespace) limit(tap netlink.Link, l Limiter, bytesPerSecond uint64) error {
	var filters []*netlink.U32 // without a selector, a filter matches every packet of its protocol
	current := true
	for k, name := range l.devices() {
		bucket, err := n.ensureBucket(name, bytesPerSecond)
		if err != nil {
			return err
		}
		have, err := n.Handle.FilterList(tap, limiterHooks[k])
		if err != nil {
			return err
		}
		current = current && slices.ContainsFunc(have, func(f netlink.Filter) bool {
			u, ok := f.(*netlink.U32)
			return ok && u.RedirIndex == bucket
		})
		match := func(priority, protocol uint16) netlink.FilterAttrs {
			return netlink.FilterAttrs{
				LinkIndex: tap.Attrs().Index, Parent: limiterHooks[k], Priority: priority, Protocol: protocol,
			}
		}
		// A full queue must not drop the ARP probes of the status checks.
		filters = append(filters, &netlink.U32{FilterAttrs: match(1, unix.ETH_P_ARP), ClassId: 1},
			&netlink.U32{FilterAttrs: match(2, unix.ETH_P_ALL), RedirIndex: bucket})
	}
	if current {
		return nil
	}
	// Recreating the clsact qdisc discards any old filters.
	err := errors.Join(n.Unlimit(tap), n.Handle.QdiscAdd(hooksOf(tap)))
	for k := 0; err == nil && k < len(filters); k++ {
		err = n.Handle.FilterAdd(filters[k])
	}
	return err
}

// ensureBucket returns the index of an ifb device that passes bytesPerSecond, in bursts of 10 ms.
func (n *Namespace) ensureBucket(name string, bytesPerSecond uint64) (int, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	if err := n.Handle.LinkAdd(&netlink.Ifb{LinkAttrs: attrs}); err != nil && !errors.Is(err, unix.EEXIST) {
		return 0, err
	}
	device, err := n.Handle.LinkByName(name)
	if err != nil {
		return 0, err
	}
	index, burst := device.Attrs().Index, uint32(max(minBurst, bytesPerSecond/100))
	return index, errors.Join(n.Handle.QdiscReplace(&netlink.Tbf{
		QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT},
		Rate:       bytesPerSecond, Buffer: netlink.Xmittime(bytesPerSecond, burst), Limit: min(2*burst, maxQueue),
	}), n.Handle.LinkSetUp(device))
}

func hooksOf(tap netlink.Link) netlink.Qdisc {
	return &netlink.GenericQdisc{QdiscType: "clsact", QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: tap.Attrs().Index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT,
	}}
}

// Unlimit detaches a tap from its limiter. It is not an error if the tap has none.
func (n *Namespace) Unlimit(tap netlink.Link) error {
	err := n.Handle.QdiscDel(hooksOf(tap))
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}

// Limiters returns the limiters of the namespace, including incomplete ones.
func (n *Namespace) Limiters() (map[Limiter]bool, error) {
	links, err := Links(n)
	if err != nil {
		return nil, err
	}
	all := map[Limiter]bool{}
	for _, l := range links {
		if name := l.Attrs().Name; strings.HasPrefix(name, sentPrefix) || strings.HasPrefix(name, receivedPrefix) {
			// Both prefixes have the same length.
			all[Limiter(name[len(sentPrefix):])] = true
		}
	}
	return all, nil
}

// RemoveLimiter removes a limiter. A tap that still uses the limiter then drops its packets.
func (n *Namespace) RemoveLimiter(l Limiter) error {
	return errors.Join(DeleteLink(n, l.devices()[0]), DeleteLink(n, l.devices()[1]))
}

// Objects returns the kernel objects that Limit creates for a tap, except the filters.
func (l Limiter) Objects(tap string) []Object {
	all := []Object{{Kind: KindQdisc, Link: tap}}
	for _, name := range l.devices() {
		all = append(all, Object{Kind: KindLink, Link: name}, Object{Kind: KindQdisc, Link: name})
	}
	return all
}
