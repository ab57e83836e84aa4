package dhcp

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv6"
)

func message6(kind dhcpv6.MessageType, addr string, with ...dhcpv6.Modifier) []byte {
	m, _ := dhcpv6.NewMessage(append(with, dhcpv6.WithClientID(&dhcpv6.DUIDEN{EnterpriseIdentifier: []byte("no MAC")}),
		dhcpv6.WithIANA(dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP(addr)}))...)
	m.MessageType = kind
	return m.ToBytes()
}

func TestGuestKeepsOnlyItsOwnIPv6Address(t *testing.T) {
	const own, other, leased = "fd00::a", "fd00::b", " fd00::a for 24h2m20s"
	for _, c := range []struct {
		message   []byte
		has, want string
	}{
		{message6(dhcpv6.MessageTypeSolicit, other), own, "ADVERTISE" + leased},
		{message6(dhcpv6.MessageTypeSolicit, other, dhcpv6.WithRapidCommit), own, "REPLY" + leased},
		{message6(dhcpv6.MessageTypeSolicit, own), "", ""},
		{message6(dhcpv6.MessageTypeRequest, own, dhcpv6.WithServerID(&dhcpv6.DUIDUUID{})), own, ""},
		{message6(dhcpv6.MessageTypeRenew, other), own, "REPLY" + leased + " fd00::b for 0s"},
		{message6(dhcpv6.MessageTypeRebind, own), "", "REPLY fd00::a for 0s"},
		{message6(dhcpv6.MessageTypeConfirm, own), own, "REPLY Success"},
		{message6(dhcpv6.MessageTypeConfirm, other), own, "REPLY NotOnLink"},
		{message6(dhcpv6.MessageTypeReply, own), own, ""},
	} {
		l, got := lease(), ""
		l.IPv6, _ = netip.ParseAddr(c.has)
		if r, err := dhcpv6.MessageFromBytes(RespondIPv6(c.message, l, mac)); err == nil {
			got = r.MessageType.String()
			if r.Options.Status() != nil {
				got += " " + r.Options.Status().StatusCode.String()
			}
			for _, ia := range r.Options.IANA() {
				for _, a := range ia.Options.Addresses() {
					got += fmt.Sprintf(" %s for %s", a.IPv6Addr, a.ValidLifetime)
				}
			}
		}
		if got != c.want {
			t.Errorf("%s of a guest with %q got %q, want %q", dhcpv6.MessageType(c.message[0]), c.has, got, c.want)
		}
	}
}

func FuzzRespondIPv6(f *testing.F) {
	f.Add(message6(dhcpv6.MessageTypeRenew, "fd00::b", dhcpv6.WithFQDN(0, "a.example"), dhcpv6.WithIAPD([4]byte{})))
	f.Fuzz(func(t *testing.T, b []byte) {
		reply := RespondIPv6(b, lease(), mac)
		if _, err := dhcpv6.MessageFromBytes(reply); reply != nil && err != nil {
			t.Errorf("the reply to %x is malformed: %v", b, err)
		}
	})
}
