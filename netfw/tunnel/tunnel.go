// Package tunnel encrypts packets between hosts with the WireGuard protocol: in the kernel if that has WireGuard, and
// otherwise in the process, by its authors' implementation in Go. Hosts of both kinds work together.
//
// A packet that is sent to the tunnel's device reaches the host with its destination address encrypted, or not at all.
// A packet that comes out of the device was sent by the holder of the key of its source address. The device outlives
// the process. The kernel's device keeps working then; the other kind drops all packets.
//
// The package needs CAP_NET_ADMIN, and wireguard or tun in the kernel. It is independent of networks and guests.
package tunnel

import (
	"crypto/ecdh"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// Overhead is what the tunnel adds to a packet, in bytes: the headers of WireGuard, UDP and IPv4.
const Overhead = 60

// PublicKey is the X25519 key by which other hosts know a host.
type PublicKey = [wgtypes.KeyLen]byte

// Config holds the settings of a Tunnel.
type Config struct {
	Name      string // name of the device
	MTU       int    // MTU of the device
	Port      uint16 // UDP; the same on all hosts
	Key       *ecdh.PrivateKey
	InProcess bool // use wireguard-go even if the kernel has WireGuard
	Log       *slog.Logger
}

// engine is an implementation of the protocol.
type engine interface {
	configure(changes []wgtypes.PeerConfig) error
	// peers returns the peers that the device has, with their sorted addresses.
	peers() (map[PublicKey][]netip.Addr, error)
	close()
}

// Tunnel serves one device. It is not safe for concurrent use.
type Tunnel struct {
	port   uint16
	engine engine
}

// Open serves a device, which it makes if there is none of the right kind. A device of the kernel keeps its peers and
// their sessions. setUp is called to bring the device up.
func Open(c Config, setUp func() error) (*Tunnel, error) {
	kind, open := "tuntap", openInProcess
	if !c.InProcess && InKernel() {
		kind, open = "wireguard", openInKernel
	}
	if l, err := netlink.LinkByName(c.Name); err == nil && l.Type() != kind {
		if err := netlink.LinkDel(l); err != nil {
			return nil, fmt.Errorf("replace %s: %w", c.Name, err)
		}
	}
	e, err := open(c, setUp)
	if err != nil {
		return nil, fmt.Errorf("tunnel %s at UDP port %d: %w", c.Name, c.Port, err)
	}
	c.Log.Info("packets between hosts are encrypted", "device", c.Name, "in_kernel", kind == "wireguard")
	return &Tunnel{c.Port, e}, nil
}

// SetPeers replaces the set of peers with the given hosts. Sessions with unchanged peers continue.
func (t *Tunnel) SetPeers(hosts map[netip.Addr]PublicKey) error {
	have, err := t.engine.peers()
	if err != nil {
		return fmt.Errorf("read the peers of the tunnel: %w", err)
	}
	// Group by key, so that a host that claims another's key cannot displace its address.
	want := map[PublicKey][]netip.Addr{}
	for _, host := range slices.SortedFunc(maps.Keys(hosts), netip.Addr.Compare) {
		want[hosts[host]] = append(want[hosts[host]], host)
	}
	var changes []wgtypes.PeerConfig
	for key := range have {
		if want[key] == nil {
			changes = append(changes, wgtypes.PeerConfig{PublicKey: key, Remove: true})
		}
	}
	for key, addresses := range want {
		if !slices.Equal(have[key], addresses) {
			changes = append(changes, t.peer(key, addresses))
		}
	}
	if err := t.engine.configure(changes); err != nil {
		return fmt.Errorf("set the peers of the tunnel: %w", err)
	}
	return nil
}

func (t *Tunnel) peer(key PublicKey, addresses []netip.Addr) wgtypes.PeerConfig {
	p := wgtypes.PeerConfig{
		PublicKey: key, Endpoint: net.UDPAddrFromAddrPort(netip.AddrPortFrom(addresses[0], t.port)),
		ReplaceAllowedIPs: true,
		// The first keepalive begins a session at once. The peer would otherwise use a lost session for 15 s.
		PersistentKeepaliveInterval: new(25 * time.Second),
	}
	for _, a := range addresses {
		p.AllowedIPs = append(p.AllowedIPs, net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(32, 32)})
	}
	return p
}

// Close stops serving the device, but does not delete it.
func (t *Tunnel) Close() { t.engine.close() }

func addressesOf(allowed []net.IPNet) (all []netip.Addr) {
	for _, n := range allowed {
		a, _ := netip.AddrFromSlice(n.IP)
		all = append(all, a.Unmap())
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
