package dhcp

import (
	"cmp"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
)

const (
	// defaultPreferred is the preferred lifetime of an IPv6 address, as on EC2. A guest renews after half of it.
	defaultPreferred = 140 * time.Second
	// grace is how much longer the address stays valid, so that guests outlast an outage of the server.
	grace = 24 * time.Hour
)

// RespondIPv6 returns the reply to a DHCPv6 message (RFC 8415) from the guest with the given lease, or nil if there is
// no reply. serverMAC identifies the server.
func RespondIPv6(b []byte, lease Lease, serverMAC net.HardwareAddr) []byte {
	m, err := dhcpv6.MessageFromBytes(b)
	if err != nil {
		return nil
	}
	server, client := &dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: serverMAC}, m.Options.ClientID()
	// A refusal would make clients wait for a long time, so a guest without an address gets no reply.
	// Also ignore messages for another server, and those that lack a required client ID.
	if id := m.Options.ServerID(); id != nil && !id.Equal(server) ||
		client == nil && m.MessageType != dhcpv6.MessageTypeInformationRequest ||
		!lease.IPv6.IsValid() && m.MessageType == dhcpv6.MessageTypeSolicit {
		return nil
	}
	r := &dhcpv6.Message{MessageType: dhcpv6.MessageTypeReply, TransactionID: m.TransactionID}
	r.AddOption(dhcpv6.OptServerID(server))
	if client != nil {
		r.AddOption(dhcpv6.OptClientID(client))
	}
	switch m.MessageType {
	case dhcpv6.MessageTypeSolicit:
		if m.GetOneOption(dhcpv6.OptionRapidCommit) != nil {
			dhcpv6.WithRapidCommit(r)
		} else {
			r.MessageType = dhcpv6.MessageTypeAdvertise
			r.AddOption(dhcpv6.OptPreference(255)) // the guest need not wait for other servers
		}
		assign(r, m, lease)
	case dhcpv6.MessageTypeRequest, dhcpv6.MessageTypeRenew, dhcpv6.MessageTypeRebind:
		assign(r, m, lease)
	case dhcpv6.MessageTypeConfirm:
		code := iana.StatusSuccess
		if len(otherAddresses(m.Options.OneIANA(), lease.IPv6)) > 0 {
			code = iana.StatusNotOnLink
		}
		r.AddOption(&dhcpv6.OptStatusCode{StatusCode: code})
	case dhcpv6.MessageTypeRelease, dhcpv6.MessageTypeDecline: // the address belongs to the interface
		r.AddOption(&dhcpv6.OptStatusCode{StatusCode: iana.StatusSuccess})
	case dhcpv6.MessageTypeInformationRequest:
		describeIPv6(r, lease)
	default:
		return nil
	}
	return r.ToBytes()
}

// otherAddresses returns the addresses that a guest names besides its own, with lifetimes of zero.
func otherAddresses(ia *dhcpv6.OptIANA, own netip.Addr) (all dhcpv6.Options) {
	if ia == nil {
		return nil
	}
	for _, a := range ia.Options.Addresses() {
		if !a.IPv6Addr.Equal(own.AsSlice()) {
			all.Add(&dhcpv6.OptIAAddress{IPv6Addr: a.IPv6Addr})
		}
	}
	return all
}

// assign adds the guest's address to the reply r to m. The reply to a renewal withdraws all other addresses.
func assign(r, m *dhcpv6.Message, lease Lease) {
	if asked := m.Options.OneIANA(); asked != nil {
		preferred := cmp.Or(lease.PreferredLifetime, defaultPreferred)
		ia := &dhcpv6.OptIANA{IaId: asked.IaId, T1: preferred / 2, T2: preferred / 5 * 4}
		if lease.IPv6.IsValid() {
			ia.Options.Add(&dhcpv6.OptIAAddress{
				IPv6Addr: lease.IPv6.AsSlice(), PreferredLifetime: preferred, ValidLifetime: preferred + grace,
			})
		}
		if m.MessageType == dhcpv6.MessageTypeRenew || m.MessageType == dhcpv6.MessageTypeRebind {
			ia.Options.Options = append(ia.Options.Options, otherAddresses(asked, lease.IPv6)...)
		}
		if len(ia.Options.Options) == 0 {
			ia.Options.Add(&dhcpv6.OptStatusCode{StatusCode: iana.StatusNoAddrsAvail})
		}
		r.AddOption(ia)
	}
	if asked := m.Options.OneIAPD(); asked != nil { // as on EC2, guests find their prefixes in the metadata
		ia := &dhcpv6.OptIAPD{IaId: asked.IaId}
		ia.Options.Add(&dhcpv6.OptStatusCode{StatusCode: iana.StatusNoPrefixAvail})
		r.AddOption(ia)
	}
	describeIPv6(r, lease)
}

// describeIPv6 adds the servers with IPv6 addresses to a reply.
func describeIPv6(r *dhcpv6.Message, lease Lease) {
	if servers := ips(lease.DNS, netip.Addr.Is6); len(servers) > 0 {
		r.AddOption(dhcpv6.OptDNS(servers...))
		if list := searchList(lease.Domains); len(list.Labels) > 0 {
			r.AddOption(dhcpv6.OptDomainSearchList(list))
		}
	}
	if servers := ips(lease.NTP, netip.Addr.Is6); len(servers) > 0 {
		r.AddOption(dhcpv6.OptSNTP(servers...)) // the older option, which dhclient reads
		for _, a := range servers {
			r.AddOption(&dhcpv6.OptNTPServer{Suboptions: dhcpv6.Options{new(dhcpv6.NTPSuboptionSrvAddr(a))}})
		}
	}
}
