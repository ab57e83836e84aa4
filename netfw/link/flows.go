package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// Constants of the kernel's conntrack interface, from linux/netfilter/nfnetlink_conntrack.h.
const (
	ctGet       = 1
	ctDelete    = 2
	ctaOrig     = 1 // CTA_TUPLE_ORIG
	ctaReply    = 2 // CTA_TUPLE_REPLY
	ctaStatus   = 3
	ctaZone     = 18
	ctaFilter   = 25
	ctaID       = 12
	ctaTupleIP  = 1
	filterOrig  = 1 // CTA_FILTER_ORIG_FLAGS
	filterReply = 2 // CTA_FILTER_REPLY_FLAGS
	filterSrc   = 1 // CTA_FILTER_F_CTA_IP_SRC
	filterDst   = 2 // CTA_FILTER_F_CTA_IP_DST
	ctSeenReply = 2 // IPS_SEEN_REPLY
	ctAssured   = 4 // IPS_ASSURED
	ctConfirmed = 8 // IPS_CONFIRMED
)

// Flow is a tracked connection: the source and destination of its first packet, and those of the replies. They differ
// if addresses are translated.
type Flow struct {
	Src, Dst, ReplySrc, ReplyDst netip.Addr
	// Assured is conntrack's ASSURED flag: both ends have taken part in the connection. When the table is full, the
	// kernel evicts only flows without it.
	Assured bool
	// Balancer is the address of the network load balancer that the flow passes, if any. In the host's namespace, it
	// has no meaning.
	Balancer        netip.Addr
	Protocol        uint8
	Port, ReplyPort uint16 // ports of Dst and of ReplySrc
	Closed          bool   // a TCP connection has had a FIN or a reset
	Timeout         uint32 // seconds until the kernel forgets the flow if it stays idle
}

// IdleSeconds returns for how long an established TCP connection in a network's namespace has had no packet, and 0 for
// other flows. The kernel forgets those within minutes, as it does a connection with unacknowledged data.
func (f Flow) IdleSeconds() int {
	const established, others = 5 * 24 * 3600, 300 // the kernel's timeouts in a new namespace
	if f.Protocol != unix.IPPROTO_TCP || f.Timeout <= others {
		return 0
	}
	return established - int(f.Timeout)
}

// Has reports whether an address or delegated prefix is an end of the flow, before or after translation.
func (f Flow) Has(a netip.Addr) bool {
	return slices.ContainsFunc([]netip.Addr{f.Src, f.Dst, f.ReplySrc, f.ReplyDst}, constraint.Block(a).Contains)
}

// FlowTable gives access to the tracked connections of a namespace. It needs the same memory for any number of them. It
// stays usable when its Namespace is closed, and is not safe for concurrent use.
type FlowTable struct {
	dumps, deletions *netlink.Conn
	buf              []byte
}

// OpenFlows opens the table of a namespace. A nil namespace means the process's own. The caller closes the table.
func OpenFlows(n *Namespace) (*FlowTable, error) {
	var cfg netlink.Config
	if n != nil {
		cfg.NetNS = n.FD()
	}
	dumps, err := netlink.Dial(unix.NETLINK_NETFILTER, &cfg)
	if err != nil {
		return nil, fmt.Errorf("open the tracked connections: %w", err)
	}
	deletions, err := netlink.Dial(unix.NETLINK_NETFILTER, &cfg)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the tracked connections: %w", err), dumps.Close())
	}
	return &FlowTable{dumps, deletions, make([]byte, 32<<10)}, nil // the kernel sends no larger parts
}

// Close closes the sockets.
func (t *FlowTable) Close() { _, _ = t.dumps.Close(), t.deletions.Close() }

// Scan calls end for each flow, and deletes those for which it returns true.
func (t *FlowTable) Scan(end func(Flow) bool) error {
	if err := t.scan(ctMessage(ctGet, netlink.Dump, unix.AF_UNSPEC, nil), parsed(end)); err != nil {
		return fmt.Errorf("scan the tracked connections: %w", err)
	}
	return nil
}

// parsed adapts a function of flows to scan.
func parsed(f func(Flow) bool) func([]byte) bool {
	return func(attrs []byte) bool { return f(parseFlow(attrs)) }
}

func (t *FlowTable) scan(request netlink.Message, end func(attrs []byte) bool) error {
	if _, err := t.dumps.Send(request); err != nil {
		return err
	}
	for done := false; !done; {
		part, err := t.receive(t.dumps, true)
		if err != nil {
			return err
		}
		var ended []netlink.Message
		// A flow's message is a 4-byte nfgenmsg header, starting with the address family, followed by attributes.
		for _, m := range part {
			if done = m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR; done {
				err = errorIn(m)
			} else if len(m.Data) >= 4 && end(m.Data[4:]) {
				ended = append(ended, ctMessage(ctDelete, 0, m.Data[0], nameOfFlow(m.Data[4:])))
			}
		}
		if err := errors.Join(err, t.delete(ended)); err != nil {
			return err
		}
	}
	return nil
}

// delete sends deletions at once. The kernel responds only to those that fail, and does so before the send returns.
func (t *FlowTable) delete(all []netlink.Message) error {
	if len(all) == 0 {
		return nil
	}
	if _, err := t.deletions.SendMessages(all); err != nil {
		return err
	}
	for {
		failures, err := t.receive(t.deletions, false)
		for _, m := range failures {
			err = errorIn(m)
		}
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOBUFS):
			// The flow may have expired meanwhile.
			return err
		}
	}
}

// receive returns the messages of one datagram, which are valid until the next call.
func (t *FlowTable) receive(c *netlink.Conn, wait bool) ([]syscall.NetlinkMessage, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	var n int
	var failed error
	err = raw.Read(func(fd uintptr) bool {
		n, failed = unix.Read(int(fd), t.buf)
		return !wait || !errors.Is(failed, unix.EAGAIN)
	})
	if err := errors.Join(err, failed); err != nil {
		return nil, err
	}
	return syscall.ParseNetlinkMessage(t.buf[:n])
}

// errorIn returns the error in a message that ends a dump or reports a failure.
func errorIn(m syscall.NetlinkMessage) error {
	if len(m.Data) >= 4 {
		if code := int32(binary.NativeEndian.Uint32(m.Data)); code < 0 {
			return unix.Errno(-code)
		}
	}
	return nil
}

// EndFlows deletes the tracked connections for which f returns true. Their packets then no longer pass as replies. A
// nil namespace means the process's own.
func (n *Namespace) EndFlows(f func(Flow) bool) error {
	t, err := OpenFlows(n)
	if err != nil {
		return err
	}
	defer t.Close()
	return t.Scan(f)
}

// maxFilteredAddrs is the maximum number of addresses for which the kernel is asked separately. It searches its whole
// table four times for each address. For a few addresses that is still cheaper than sending the whole table to this
// process.
const maxFilteredAddrs = 4

// EndFlowsOf is like EndFlows, but considers only the flows from or to the given addresses. The kernel selects them.
func (n *Namespace) EndFlowsOf(addrs []netip.Addr, f func(Flow) bool) error {
	if len(addrs) == 0 || n.hasNoFlows() {
		return nil
	}
	// An IPv6 address may stand for a delegated prefix.
	if len(addrs) > maxFilteredAddrs || slices.ContainsFunc(addrs, netip.Addr.Is6) {
		return n.EndFlows(f)
	}
	t, err := OpenFlows(n)
	if err != nil {
		return err
	}
	defer t.Close()
	for _, a := range addrs {
		for _, tuple := range []uint16{ctaOrig, ctaReply} {
			for _, end := range []uint32{filterSrc, filterDst} {
				request, err := flowsWith(a, tuple, end)
				if err == nil {
					err = t.scan(request, parsed(f))
				}
				if err != nil {
					return fmt.Errorf("end flows of %s: %w", a, err)
				}
			}
		}
	}
	return nil
}

// hasNoFlows reports whether the namespace is known to track nothing. That saves a search of the kernel's table, which
// all namespaces share.
func (n *Namespace) hasNoFlows() bool {
	counter, err := CountFlows(n)
	if err != nil {
		return false
	}
	defer counter.Close()
	count, err := counter.Value()
	return err == nil && count == 0
}

func ctMessage(kind uint16, flags netlink.HeaderFlags, family byte, attrs []byte) netlink.Message {
	return netlink.Message{
		Header: netlink.Header{
			Type: netlink.HeaderType(unix.NFNL_SUBSYS_CTNETLINK<<8 | kind), Flags: netlink.Request | flags,
		},
		Data: append([]byte{family, unix.NFNETLINK_V0, 0, 0}, attrs...),
	}
}

// flowsWith returns the request for the flows that have the address a in one place: tuple selects the direction, and
// end the source or the destination.
func flowsWith(a netip.Addr, tuple uint16, end uint32) (netlink.Message, error) {
	family, attr := byte(unix.AF_INET), uint16(end) // CTA_IP_V4_SRC or one of the following
	if a.Is6() {
		family, attr = unix.AF_INET6, attr+2
	}
	ae := netlink.NewAttributeEncoder()
	ae.Nested(tuple, func(ae *netlink.AttributeEncoder) error {
		ae.Nested(ctaTupleIP, func(ae *netlink.AttributeEncoder) error {
			ae.Bytes(attr, a.AsSlice())
			return nil
		})
		return nil
	})
	ae.Nested(ctaFilter, func(ae *netlink.AttributeEncoder) error {
		for k, t := range map[uint16]uint16{filterOrig: ctaOrig, filterReply: ctaReply} {
			flags := uint32(0)
			if t == tuple {
				flags = end
			}
			ae.Uint32(k, flags)
		}
		return nil
	})
	attrs, err := ae.Encode()
	return ctMessage(ctGet, netlink.Dump, family, attrs), err
}

// attributes yields the type and the bytes of each attribute, with its header. The library's decoder would copy them.
func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= unix.NLA_HDRLEN {
			size, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])
			if size < unix.NLA_HDRLEN || size > len(b) || !yield(kind&^unix.NLA_F_NESTED, b[:size]) {
				return
			}
			b = b[min((size+3)&^3, len(b)):]
		}
	}
}

func parseFlow(attrs []byte) (f Flow) {
	for kind, a := range attributes(attrs) {
		switch value := a[unix.NLA_HDRLEN:]; {
		case kind == ctaOrig:
			f.Src, f.Dst = endpoints(value)
			f.Protocol = uint8(number(value, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM))
			f.Port = uint16(number(value, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_DST_PORT))
		case kind == ctaReply:
			f.ReplySrc, f.ReplyDst = endpoints(value)
			f.ReplyPort = uint16(number(value, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT))
		case kind == nl.CTA_TIMEOUT:
			f.Timeout = number(value)
		case kind == nl.CTA_PROTOINFO:
			f.Closed = number(value, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE) > nl.TCP_CONNTRACK_ESTABLISHED
		// The conntrack mark holds the load balancer's IPv4 address.
		case kind == nl.CTA_MARK && len(value) == 4 && binary.BigEndian.Uint32(value) != 0:
			var mark [4]byte
			binary.NativeEndian.PutUint32(mark[:], binary.BigEndian.Uint32(value))
			f.Balancer = netip.AddrFrom4(mark)
		case kind == ctaStatus && len(value) == 4:
			f.Assured = binary.BigEndian.Uint32(value)&ctAssured != 0
		}
	}
	return f
}

// nameOfFlow returns the attributes that identify a flow for deletion: its original tuple, its id and its zone. With
// the id, a new flow with the same tuple is not deleted by mistake.
func nameOfFlow(attrs []byte) (name []byte) {
	for kind, a := range attributes(attrs) {
		if slices.Contains([]uint16{ctaOrig, ctaID, ctaZone}, kind) {
			// Netlink attributes are padded to a multiple of 4 bytes.
			name = append(append(name, a...), make([]byte, -len(a)&3)...)
		}
	}
	return name
}

// endpoints returns the source and the destination of a tuple.
func endpoints(tuple []byte) (src, dst netip.Addr) {
	for kind, part := range attributes(tuple) {
		if kind != ctaTupleIP {
			continue
		}
		for kind, a := range attributes(part[unix.NLA_HDRLEN:]) {
			addr, _ := netip.AddrFromSlice(a[unix.NLA_HDRLEN:])
			// The source attributes, CTA_IP_V4_SRC and CTA_IP_V6_SRC, have the odd numbers.
			if kind%2 == filterSrc {
				src = addr
			} else {
				dst = addr
			}
		}
	}
	return src, dst
}

// FlowCounter reads a namespace's conntrack count or limit from /proc, at the cost of one system call. It is safe for
// concurrent use.
type FlowCounter struct{ *os.File }

// CountFlows opens the counter of tracked connections. A nil namespace means that of the process. The namespace must
// have a rule that tracks connections. The caller closes the counter.
func CountFlows(n *Namespace) (c FlowCounter, err error) {
	open := func() (err error) {
		c.File, err = os.Open("/proc/sys/net/netfilter/nf_conntrack_count")
		return err
	}
	if n == nil {
		err = open()
	} else {
		err = n.Do(open)
	}
	return c, err
}

// Value returns the current number.
func (c FlowCounter) Value() (int, error) {
	var text [24]byte
	n, err := c.ReadAt(text[:], 0)
	if n == 0 {
		return 0, err
	}
	return strconv.Atoi(string(bytes.TrimSpace(text[:n])))
}

// MaxFlows returns how many connections the kernel tracks in each namespace. Zero means that there is no limit.
func MaxFlows() (int, error) {
	f, err := os.Open("/proc/sys/net/netfilter/nf_conntrack_max")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return FlowCounter{f}.Value()
}
