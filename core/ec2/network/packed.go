package network

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ID prefixes, which precede the 16 random digits.
const (
	interfacePrefix  = string(ids.NetworkInterface) + "-0"
	instancePrefix   = string(ids.Instance) + "-0"
	attachmentPrefix = string(ids.InterfaceAttachment) + "-0"
)

// Key is the short form of an id: its random digits or, if ids.New did not make the id, a hash.
type Key uint64

// KeyOf returns the Key of an endpoint, which is the id of an instance or of an interface.
func KeyOf(endpoint string) Key {
	prefix := instancePrefix
	if strings.HasPrefix(endpoint, interfacePrefix) {
		prefix = interfacePrefix
	}
	k, _ := parseKey(prefix, endpoint)
	return k
}

// parseKey returns the Key of an id, and whether appendID restores the id.
func parseKey(prefix, id string) (k Key, reversible bool) {
	digits, ok := strings.CutPrefix(id, prefix)
	ok = ok && len(digits) == 16
	for i := 0; ok && i < len(digits); i++ {
		value := (digits[i] + digits[i]>>6*9) & 0xF // branch-free hex decoding; random digits defeat branch prediction
		k, ok = k<<4|Key(value), "0123456789abcdef"[value] == digits[i]
	}
	if !ok {
		sum := sha256.Sum256([]byte(id))
		k = Key(binary.BigEndian.Uint64(sum[:]))
	}
	return k, ok
}

func (k Key) appendID(b []byte, prefix string) []byte {
	return hex.AppendEncode(append(b, prefix...), binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(k)))
}

func appendMAC(b []byte, mac [6]byte) []byte {
	for i := range mac {
		b = append(hex.AppendEncode(b, mac[i:i+1]), ':')
	}
	return b[:len(b)-1]
}

// parseMAC returns the bytes of a MAC address, and whether appendMAC restores the text.
func parseMAC(text string) (mac [6]byte, reversible bool) {
	for i := 0; i < len(mac) && 3*i+2 <= len(text); i++ {
		_, _ = hex.Decode(mac[i:], []byte(text[3*i:3*i+2])) // the comparison below finds errors
	}
	return mac, string(appendMAC(make([]byte, 0, 18), mac)) == text
}

// packed holds, without pointers, the fields in which the interfaces of a launch differ. All other fields are in a
// template: an Interface that they share.
type packed struct {
	id, instance, attachment Key
	rev                      kv.Index
	created, attached        int64 // in Unix nanoseconds
	private, public          [4]byte
	mac                      [6]byte
	hasPublic                bool
	whole                    bool // a field did not fit, so the template is the whole record
}

// pack moves fields from n to the result, which turns n into a template.
func pack(n *Interface, rev kv.Index) packed {
	p := packed{rev: rev}
	key := func(prefix, id string) Key {
		k, ok := parseKey(prefix, id)
		p.whole = p.whole || !ok
		return k
	}
	nanoseconds := func(t time.Time) int64 {
		p.whole = p.whole || !time.Unix(0, t.UnixNano()).Equal(t)
		return t.UnixNano()
	}
	p.id, p.created = key(interfacePrefix, n.ID), nanoseconds(n.Created)
	at := n.Attachment
	if at != nil {
		p.instance, p.attachment = key(instancePrefix, at.Instance), key(attachmentPrefix, at.ID)
		p.attached = nanoseconds(at.Time)
	}
	mac, ok := parseMAC(n.MAC)
	if p.whole = p.whole || !ok || len(n.Addresses) == 0 || !n.Addresses[0].Private.Is4(); p.whole {
		return p
	}
	a := &n.Addresses[0]
	p.mac, p.private = mac, a.Private.As4()
	if a.Public.Is4() {
		p.public, p.hasPublic, a.Public = a.Public.As4(), true, netip.Addr{}
	}
	n.ID, n.MAC, n.Created, a.Private = "", "", time.Time{}, netip.Addr{}
	if at != nil {
		at.ID, at.Instance, at.Time = "", "", time.Time{}
	}
	return p
}

// compact is an interface record as packed fields plus their shared template. Equal values mean equal records.
type compact struct {
	packed
	template *Interface
}

// unpack returns the record, in two allocations.
func (c compact) unpack() *Interface {
	if c.whole {
		return c.template
	}
	all := &struct {
		nic     Interface
		at      Attachment
		primary [1]Address
	}{nic: *c.template}
	// The three ids and the MAC address are slices of one string.
	const idEnd = len(interfacePrefix) + 16
	const macEnd = idEnd + 17
	const instanceEnd = macEnd + len(instancePrefix) + 16
	b := appendMAC(c.id.appendID(make([]byte, 0, 96), interfacePrefix), c.mac)
	text := string(c.attachment.appendID(c.instance.appendID(b, instancePrefix), attachmentPrefix))
	n := &all.nic
	n.ID, n.MAC, n.Created = text[:idEnd], text[idEnd:macEnd], time.Unix(0, c.created)
	n.Addresses = append(all.primary[:0], n.Addresses...)
	n.Addresses[0].Private = netip.AddrFrom4(c.private)
	if c.hasPublic {
		n.Addresses[0].Public = netip.AddrFrom4(c.public)
	}
	if n.Attachment != nil {
		all.at, n.Attachment = *n.Attachment, &all.at
		all.at.Instance, all.at.ID, all.at.Time = text[macEnd:instanceEnd], text[instanceEnd:], time.Unix(0, c.attached)
	}
	return n
}

func (c compact) interfaceID() string {
	if c.whole {
		return c.template.ID
	}
	return string(c.id.appendID(make([]byte, 0, 32), interfacePrefix))
}

// compare orders interfaces by id.
func (c compact) compare(o compact) int {
	if c.whole || o.whole {
		return strings.Compare(c.interfaceID(), o.interfaceID())
	}
	return cmp.Compare(c.id, o.id)
}

// appendKeys is like [Interface.AppendKeys].
func (c compact) appendKeys(all []netip.Addr) []netip.Addr {
	first := len(all)
	all = c.template.AppendKeys(all)
	if !c.whole {
		// Restore the primary address, which pack cleared in the template.
		all[first] = netip.AddrFrom4(c.private)
	}
	return all
}

// routedAddresses is like [Interface.RoutedAddresses].
func (c compact) routedAddresses() []netip.Addr {
	all := c.template.RoutedAddresses()
	if c.hasPublic {
		all = append(all, netip.AddrFrom4(c.public))
	}
	return all
}

// automaticAddresses returns 1 if the interface has a public address that is not an Elastic IP, and otherwise 0.
func (c compact) automaticAddresses() int {
	if all := c.template.Addresses; len(all) > 0 && all[0].Allocation == "" &&
		(c.hasPublic || all[0].Public.IsValid()) {
		return 1
	}
	return 0
}
