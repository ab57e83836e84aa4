package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// More constants of the kernel's conntrack interface.
const (
	ctNew        = 0
	ctaNATSrc    = 6
	ctaNATDst    = 13
	ctaNATMinIP  = 1
	ctaNATProto  = 3
	ctaNATPort   = 1    // CTA_PROTONAT_PORT_MIN
	tcpBeLiberal = 0x08 // sequence numbers are not checked, because the kernel does not export them

	tcpUnacknowledged = 0x10 // shortens the timeout
	tcpMaxAckSet      = 0x20 // resets are compared with the last acknowledgement
)

// Connection is a tracked TCP or UDP connection, with the state that another host needs to continue it.
type Connection struct {
	Protocol                     uint8
	Src, Dst, ReplySrc, ReplyDst netip.AddrPort // as in Flow
	State                        uint8          // state of TCP, as the kernel numbers it
	Timeout                      uint32         // seconds until it ends if it stays idle
	Balancer                     netip.Addr     `json:",omitzero"` // as in Flow
}

// Connections returns the tracked connections of TCP and UDP that satisfy want. It omits those that are closed, and
// those without a reply: Track would let their packets pass as established.
func (n *Namespace) Connections(want func(Connection) bool) (all []Connection, _ error) {
	t, err := OpenFlows(n)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	err = t.scan(ctMessage(ctGet, netlink.Dump, unix.AF_UNSPEC, nil), func(attrs []byte) bool {
		c, replied := parseConnection(attrs)
		open := c.Protocol == unix.IPPROTO_UDP || c.Protocol == unix.IPPROTO_TCP && c.State < nl.TCP_CONNTRACK_TIME_WAIT
		if open && replied && want(c) {
			all = append(all, c)
		}
		// Returning true would make scan delete the entry.
		return false
	})
	if err != nil {
		return nil, fmt.Errorf("list connections: %w", err)
	}
	return all, nil
}

func parseConnection(attrs []byte) (c Connection, replied bool) {
	end := func(addr netip.Addr, tuple, port uint16) netip.AddrPort {
		return netip.AddrPortFrom(addr, uint16(number(attrs, tuple, nl.CTA_TUPLE_PROTO, port)))
	}
	f := parseFlow(attrs)
	return Connection{
		Protocol: uint8(number(attrs, ctaOrig, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM)),
		Src:      end(f.Src, ctaOrig, nl.CTA_PROTO_SRC_PORT),
		Dst:      end(f.Dst, ctaOrig, nl.CTA_PROTO_DST_PORT),
		ReplySrc: end(f.ReplySrc, ctaReply, nl.CTA_PROTO_SRC_PORT),
		ReplyDst: end(f.ReplyDst, ctaReply, nl.CTA_PROTO_DST_PORT),
		State:    uint8(number(attrs, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)),
		Balancer: f.Balancer,
		Timeout:  number(attrs, nl.CTA_TIMEOUT),
	}, number(attrs, ctaStatus)&ctSeenReply != 0
}

// number returns the big-endian value at a path of nested attributes, or 0 if there is none.
func number(attrs []byte, path ...uint16) (n uint32) {
	if len(path) == 0 {
		for _, b := range attrs {
			n = n<<8 | uint32(b)
		}
		return n
	}
	for kind, a := range attributes(attrs) {
		if kind == path[0] {
			return number(a[unix.NLA_HDRLEN:], path[1:]...)
		}
	}
	return 0
}

// Track makes the kernel track connections that began on another host, replacing any existing entries for them. A nil
// namespace means the process's own.
func Track(n *Namespace, all []Connection) error {
	var cfg netlink.Config
	if n != nil {
		cfg.NetNS = n.FD()
	}
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &cfg)
	if err != nil {
		return fmt.Errorf("track connections: %w", err)
	}
	defer func() { _ = conn.Close() }()
	for _, c := range all {
		family := byte(nl.GetIPFamily(ip(c.Src.Addr())))
		attrs, err := c.encode()
		if err == nil {
			_, err = conn.Execute(ctMessage(ctDelete, netlink.Acknowledge, family, attrs))
		}
		if err == nil || errors.Is(err, unix.ENOENT) {
			_, err = conn.Execute(
				ctMessage(ctNew, netlink.Acknowledge|netlink.Create|netlink.Excl, family, attrs))
		}
		if err != nil && !errors.Is(err, unix.EEXIST) { // a packet came in between
			return fmt.Errorf("track %s to %s: %w", c.Src, c.Dst, err)
		}
	}
	return nil
}

func (c Connection) encode() ([]byte, error) {
	ae := netlink.NewAttributeEncoder()
	ae.ByteOrder = binary.BigEndian
	ae.Nested(ctaOrig, encodeTuple(c.Protocol, c.Src, c.Dst))
	ae.Nested(ctaReply, encodeTuple(c.Protocol, c.Dst, c.Src)) // the kernel translates it
	if c.ReplySrc != c.Dst {
		ae.Nested(ctaNATDst, encodeNAT(c.ReplySrc))
	}
	if c.ReplyDst != c.Src {
		ae.Nested(ctaNATSrc, encodeNAT(c.ReplyDst))
	}
	ae.Uint32(nl.CTA_TIMEOUT, c.Timeout)
	// The conntrack mark holds the load balancer's IPv4 address.
	if c.Balancer.Is4() {
		ae.Uint32(nl.CTA_MARK, binary.NativeEndian.Uint32(c.Balancer.AsSlice()))
	}
	status := uint32(ctConfirmed | ctSeenReply)
	// The kernel never evicts an assured entry. It marks the other entries assured itself once more packets arrive.
	if c.Protocol == unix.IPPROTO_TCP && c.State >= nl.TCP_CONNTRACK_ESTABLISHED {
		status |= ctAssured
	}
	ae.Uint32(nl.CTA_STATUS, status)
	if c.Protocol == unix.IPPROTO_TCP {
		ae.Nested(nl.CTA_PROTOINFO, func(ae *netlink.AttributeEncoder) error {
			ae.Nested(nl.CTA_PROTOINFO_TCP, func(ae *netlink.AttributeEncoder) error {
				ae.Uint8(nl.CTA_PROTOINFO_TCP_STATE, c.State)
				ae.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, []byte{tcpBeLiberal, tcpBeLiberal}) // flags and mask
				ae.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, []byte{tcpBeLiberal, tcpBeLiberal})
				return nil
			})
			return nil
		})
	}
	return ae.Encode()
}

func encodeTuple(protocol uint8, src, dst netip.AddrPort) func(*netlink.AttributeEncoder) error {
	return func(ae *netlink.AttributeEncoder) error {
		ae.Nested(ctaTupleIP, func(ae *netlink.AttributeEncoder) error {
			source := uint16(nl.CTA_IP_V4_SRC)
			if src.Addr().Is6() {
				source = nl.CTA_IP_V6_SRC
			}
			ae.Bytes(source, src.Addr().AsSlice())
			// In both families, the destination's attribute type follows the source's.
			ae.Bytes(source+1, dst.Addr().AsSlice())
			return nil
		})
		ae.Nested(nl.CTA_TUPLE_PROTO, func(ae *netlink.AttributeEncoder) error {
			ae.Uint8(nl.CTA_PROTO_NUM, protocol)
			ae.Uint16(nl.CTA_PROTO_SRC_PORT, src.Port())
			ae.Uint16(nl.CTA_PROTO_DST_PORT, dst.Port())
			return nil
		})
		return nil
	}
}

func encodeNAT(to netip.AddrPort) func(*netlink.AttributeEncoder) error {
	return func(ae *netlink.AttributeEncoder) error {
		ae.Bytes(ctaNATMinIP, to.Addr().AsSlice())
		ae.Nested(ctaNATProto, func(ae *netlink.AttributeEncoder) error {
			ae.Uint16(ctaNATPort, to.Port())
			return nil
		})
		return nil
	}
}

// ErrNotEstablished means that a table has no established TCP connection with the given ends.
var ErrNotEstablished = errors.New("no such established connection")

// TranslatedSource returns the source that the packets of a TCP connection over IPv4 leave with. It returns
// ErrNotEstablished also if dst began the connection, if dst is translated, or if the connection passes a load
// balancer.
func (t *FlowTable) TranslatedSource(src, dst netip.AddrPort) (netip.AddrPort, error) {
	attrs, err := t.request(ctGet, 0, src, dst, netlink.NewAttributeEncoder())
	c, _ := parseConnection(attrs)
	if err == nil &&
		(c.State != nl.TCP_CONNTRACK_ESTABLISHED || c.Src != src || c.ReplySrc != dst || c.Balancer.IsValid()) {
		err = ErrNotEstablished
	}
	return c.ReplyDst, err
}

// IgnoreWindow makes the kernel disregard the sequence numbers of a TCP connection over IPv4, so that the entry stays
// valid although it misses packets. It returns ErrNotEstablished if there is no entry.
func (t *FlowTable) IgnoreWindow(src, dst netip.AddrPort) error {
	flagsAndMask := []byte{tcpBeLiberal, tcpBeLiberal | tcpUnacknowledged | tcpMaxAckSet}
	ae := netlink.NewAttributeEncoder()
	ae.Nested(nl.CTA_PROTOINFO, func(ae *netlink.AttributeEncoder) error {
		ae.Nested(nl.CTA_PROTOINFO_TCP, func(ae *netlink.AttributeEncoder) error {
			ae.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, flagsAndMask)
			ae.Bytes(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, flagsAndMask)
			return nil
		})
		return nil
	})
	// Without the Create flag, ctNew updates an existing entry.
	_, err := t.request(ctNew, netlink.Acknowledge, src, dst, ae)
	return err
}

// request sends a request about a TCP connection, and returns the attributes of the only response.
func (t *FlowTable) request(
	kind uint16, flags netlink.HeaderFlags, src, dst netip.AddrPort, ae *netlink.AttributeEncoder,
) ([]byte, error) {
	ae.ByteOrder = binary.BigEndian
	ae.Nested(ctaOrig, encodeTuple(unix.IPPROTO_TCP, src, dst))
	attrs, err := ae.Encode()
	if err == nil {
		_, err = t.dumps.Send(ctMessage(kind, flags, unix.AF_INET, attrs))
	}
	if err != nil {
		return nil, err
	}
	// The kernel marks its response as one of several, so the library would wait for more.
	got, err := t.receive(t.dumps, false)
	switch {
	case err != nil:
		return nil, err
	case len(got) != 1 || len(got[0].Data) < 4:
		return nil, unix.EBADMSG
	case got[0].Header.Type != unix.NLMSG_ERROR:
		// Skip the 4-byte nfgenmsg header.
		return got[0].Data[4:], nil
	case errors.Is(errorIn(got[0]), unix.ENOENT):
		return nil, ErrNotEstablished
	}
	return nil, errorIn(got[0])
}
