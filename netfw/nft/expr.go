//go:build linux

package nft

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// match is a list of expressions that must all be true.
type match = []expr.Any

// Registers. A lookup can compare several fields at once, which must be in consecutive registers: the interface name
// takes four 32-bit registers, the MAC two, and the address follows.
const (
	reg     = 1
	regMAC  = unix.NFT_REG32_00 + 4
	regAddr = unix.NFT_REG32_00 + 6
)

func equal(data []byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: data} }

func differs(data []byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: data} }

func loadMeta(key expr.MetaKey) expr.Any { return &expr.Meta{Key: key, Register: reg} }

// storeMark returns an expression that copies register 1 to the packet's mark. The packet keeps the mark until it
// leaves the namespace.
func storeMark() expr.Any {
	return &expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg}
}

func setMark(v uint32) match {
	return match{&expr.Immediate{Register: reg, Data: native32(v)}, storeMark()}
}

// loadTo returns an expression that loads a field of the packet to the given register.
func loadTo(register uint32, base expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: length}
}

func load(base expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: reg, Base: base, Offset: offset, Len: length}
}

// ifname returns an interface name in the form that the kernel compares.
func ifname(name string) []byte {
	b := make([]byte, unix.IFNAMSIZ)
	copy(b, name)
	return b
}

func iif(name string) match { return match{loadMeta(expr.MetaKeyIIFNAME), equal(ifname(name))} }

func iifNot(name string) match { return match{loadMeta(expr.MetaKeyIIFNAME), differs(ifname(name))} }

func oif(name string) match { return match{loadMeta(expr.MetaKeyOIFNAME), equal(ifname(name))} }

func ipv4() match { return match{loadMeta(expr.MetaKeyNFPROTO), equal([]byte{unix.NFPROTO_IPV4})} }

func ipv6() match { return match{loadMeta(expr.MetaKeyNFPROTO), equal([]byte{unix.NFPROTO_IPV6})} }

func protocol(n int) match { return match{loadMeta(expr.MetaKeyL4PROTO), equal([]byte{byte(n)})} }

// looped matches broadcasts that the namespace sent itself and that the kernel delivers back to it.
func looped() match { return match{loadMeta(expr.MetaKeyPKTTYPE), equal([]byte{unix.PACKET_LOOPBACK})} }

// loadAddr returns an expression that loads the source or the destination address of an IPv4 or IPv6 packet.
func loadAddr(v4, source bool) expr.Any {
	switch {
	case v4 && source:
		return load(expr.PayloadBaseNetworkHeader, 12, 4)
	case v4:
		return load(expr.PayloadBaseNetworkHeader, 16, 4)
	case source:
		return load(expr.PayloadBaseNetworkHeader, 8, 16)
	default:
		return load(expr.PayloadBaseNetworkHeader, 24, 16)
	}
}

func family(v4 bool) match {
	if v4 {
		return ipv4()
	}
	return ipv6()
}

// within matches packets whose source or destination is in a block.
func within(p netip.Prefix, source bool) match {
	p = p.Masked()
	v4 := p.Addr().Is4()
	m := family(v4)
	addr := p.Addr().AsSlice()
	switch p.Bits() {
	case 0:
		return m
	case len(addr) * 8:
		return append(m, loadAddr(v4, source), equal(addr))
	}
	mask := net.CIDRMask(p.Bits(), len(addr)*8)
	return append(m, loadAddr(v4, source),
		&expr.Bitwise{
			SourceRegister: reg, DestRegister: reg, Len: uint32(len(addr)), Mask: mask, Xor: make([]byte, len(addr)),
		},
		equal(addr))
}

// inSet matches packets whose source or destination is in a set.
func inSet(set string, v4, source bool) match {
	return append(family(v4), loadAddr(v4, source), &expr.Lookup{SourceRegister: reg, SetName: set})
}

// interfaceIn matches packets whose interface is in a set.
func interfaceIn(key expr.MetaKey, set string) match {
	return match{loadMeta(key), &expr.Lookup{SourceRegister: reg, SetName: set}}
}

// toPrefixKey returns an expression that replaces the IPv6 address in a register with its constraint.PrefixKey.
func toPrefixKey(register uint32) expr.Any {
	return &expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 16,
		Mask: net.CIDRMask(constraint.DelegatedBits, 128), Xor: constraint.PrefixKey(netip.IPv6Unspecified()).AsSlice()}
}

func port(n int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(n)) }

// toPort matches TCP or UDP packets to a port.
func toPort(proto, n int) match {
	return append(protocol(proto), load(expr.PayloadBaseTransportHeader, 2, 2), equal(port(n)))
}

func fromPort(n int) match { return match{load(expr.PayloadBaseTransportHeader, 0, 2), equal(port(n))} }

// icmp matches ICMP or ICMPv6 packets of a type and a code. Both may be Any.
func icmp(proto, typ, code int) match {
	m := protocol(proto)
	if typ != Any {
		m = append(m, load(expr.PayloadBaseTransportHeader, 0, 1), equal([]byte{byte(typ)}))
	}
	if code != Any {
		m = append(m, load(expr.PayloadBaseTransportHeader, 1, 1), equal([]byte{byte(code)}))
	}
	return m
}

// tracked matches packets of connections in one of the given states.
func tracked(states uint32) match {
	return match{
		&expr.Ct{Key: expr.CtKeySTATE, Register: reg},
		&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 4, Mask: native32(states), Xor: make([]byte, 4)},
		differs(make([]byte, 4)),
	}
}

func established() match { return tracked(expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED) }

// original matches packets from the side that began their connection.
func original() match {
	return match{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: reg}, equal([]byte{0})}
}

// Bits of the status of a tracked connection.
const (
	statusConfirmed = 0x08 // it is in the table
	statusSNAT      = 0x10
	statusDNAT      = 0x20
)

// status matches packets whose conntrack status bit is set or clear, according to set.
func status(bit uint32, set bool) match {
	want := uint32(0)
	if set {
		want = bit
	}
	return match{
		&expr.Ct{Key: expr.CtKeySTATUS, Register: reg},
		&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 4, Mask: native32(bit), Xor: make([]byte, 4)},
		equal(native32(want)),
	}
}

func native32(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }

func accept() expr.Any { return &expr.Verdict{Kind: expr.VerdictAccept} }

func returnVerdict() expr.Any { return &expr.Verdict{Kind: expr.VerdictReturn} }

func jump(chain string) expr.Any { return &expr.Verdict{Kind: expr.VerdictJump, Chain: chain} }

func goTo(chain string) expr.Any { return &expr.Verdict{Kind: expr.VerdictGoto, Chain: chain} }

func drop() expr.Any { return &expr.Verdict{Kind: expr.VerdictDrop} }

// verdictOf returns an expression that looks up register 1 in a verdict map. If there is no element, the next rule
// applies.
func verdictOf(set string) expr.Any {
	return &expr.Lookup{SourceRegister: reg, SetName: set, IsDestRegSet: true, DestRegister: unix.NFT_REG_VERDICT}
}

// mapped returns an expression that replaces register 1 with its value in a map. If there is no element, the rule does
// not match.
func mapped(set string) expr.Any {
	return &expr.Lookup{SourceRegister: reg, SetName: set, IsDestRegSet: true, DestRegister: reg}
}

func nat(kind expr.NATType) expr.Any {
	return &expr.NAT{Type: kind, Family: unix.NFPROTO_IPV4, RegAddrMin: reg}
}
