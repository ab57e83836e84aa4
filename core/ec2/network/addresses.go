package network

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
)

// reservedLow and reservedHigh are the numbers of reserved addresses at the two ends of a subnet: the network, the
// router, the DNS server and one for future use; and the broadcast address.
const (
	reservedLow  = 4
	reservedHigh = 1
)

// usable returns the number of assignable addresses in a subnet.
func usable(p netip.Prefix) int { return 1<<(32-p.Bits()) - reservedLow - reservedHigh }

// reserved reports whether the address a of the subnet p is reserved.
func reserved(p netip.Prefix, a netip.Addr) bool {
	off := offset(p, a)
	return off < reservedLow || off >= 1<<(32-p.Bits())-reservedHigh
}

// picker chooses free addresses. It cycles through a range with a fixed odd stride, which reaches every address once.
// So requests that are not committed yet get different addresses, and need no retry. With random choice, one in seven
// concurrent launches of 20 instances conflicted with another. It is safe for concurrent use.
type picker struct {
	step uint32 // chosen at random, so that the nodes of a cluster seldom conflict
	last atomic.Uint32
}

func newPicker() *picker {
	p := &picker{step: rand.Uint32() | 1}
	p.last.Store(rand.Uint32())
	return p
}

// pick returns an address of r for which taken returns false. It omits the first low and the last high addresses.
func (p *picker) pick(r netip.Prefix, low, high int, taken func(netip.Addr) bool) (netip.Addr, bool) {
	size := uint32(1) << (32 - r.Bits())
	for try := range 2 * size {
		// concurrent callers may have used the steps that led to free addresses, so the second round tries every
		// address
		n := try - size
		if try < size {
			n = p.last.Add(p.step) % size
		}
		if a := nth(r, int(n)); int(n) >= low && int(n) < int(size)-high && !taken(a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// nth returns the n-th address of an IPv4 range.
func nth(p netip.Prefix, n int) netip.Addr {
	b := p.Masked().Addr().As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+uint32(n))
	return netip.AddrFrom4(b)
}

// offset is the inverse of nth.
func offset(p netip.Prefix, a netip.Addr) int {
	base, b := p.Masked().Addr().As4(), a.As4()
	return int(binary.BigEndian.Uint32(b[:]) - binary.BigEndian.Uint32(base[:]))
}

// newMAC returns a random locally administered unicast address.
func newMAC() string {
	var raw [8]byte
	binary.BigEndian.PutUint64(raw[:], rand.Uint64())
	raw[0] = 0x0a
	return string(appendMAC(make([]byte, 0, 18), [6]byte(raw[:])))
}
