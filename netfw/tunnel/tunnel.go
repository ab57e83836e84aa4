// Package tunnel encrypts packets between hosts with the WireGuard protocol, by its authors' implementation in Go.
//
// A packet that is sent to the tunnel's device reaches the host with its destination address encrypted, or not at all.
// A packet that comes out of the device was sent by somebody who knows the secret. The device outlives the process, and
// drops all packets while no process serves it.
//
// The package needs tun in the kernel and CAP_NET_ADMIN. It knows nothing of networks and guests.
package tunnel

import (
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"
)

// Overhead is what the tunnel adds to a packet, in bytes: the headers of WireGuard, UDP and IPv4.
const Overhead = 60

// Config holds the settings of a Tunnel.
type Config struct {
	Name   string // of the device
	MTU    int    // of the device
	Self   netip.Addr
	Port   uint16 // UDP; the same on all hosts
	Secret []byte // random, and the same on all hosts; the key of each is derived from it and the host's address
	Log    *slog.Logger
}

// Tunnel serves one device. It is not safe for concurrent use.
type Tunnel struct {
	cfg    Config
	device *device.Device
	peers  []netip.Addr
}

// Open serves a device, which it makes if there is none. setUp is called to bring the device up.
func Open(c Config, setUp func() error) (*Tunnel, error) {
	t := &Tunnel{cfg: c}
	key, err := t.key(c.Self)
	if err != nil {
		return nil, err
	}
	dev, err := tun.CreateTUN(c.Name, c.MTU)
	if err != nil {
		return nil, fmt.Errorf("make %s: %w", c.Name, err)
	}
	if err := errors.Join(setUp(), persist(dev)); err != nil {
		return nil, fmt.Errorf("set up %s: %w", c.Name, errors.Join(err, dev.Close()))
	}
	t.device = device.NewDevice(dev, conn.NewDefaultBind(), &device.Logger{
		Verbosef: device.DiscardLogf,
		// This is logged for each packet to an unreachable host, so it is not a warning.
		Errorf: func(format string, args ...any) { c.Log.Debug("tunnel", "err", fmt.Sprintf(format, args...)) },
	})
	if err := errors.Join(t.device.IpcSet(fmt.Sprintf("private_key=%x\nlisten_port=%d\n", key.Bytes(), c.Port)),
		t.device.Up()); err != nil {
		t.Close()
		return nil, fmt.Errorf("tunnel at UDP port %d: %w", c.Port, err)
	}
	return t, nil
}

func persist(dev tun.Device) error {
	raw, err := dev.File().SyscallConn()
	if err != nil {
		return err
	}
	var refused error
	err = raw.Control(func(fd uintptr) { refused = unix.IoctlSetInt(int(fd), unix.TUNSETPERSIST, 1) })
	return errors.Join(err, refused)
}

func (t *Tunnel) key(host netip.Addr) (*ecdh.PrivateKey, error) {
	seed, err := hkdf.Expand(sha256.New, t.cfg.Secret, "tunnel of host "+host.String(), 32)
	if err != nil {
		return nil, fmt.Errorf("key of host %s: %w", host, err)
	}
	return ecdh.X25519().NewPrivateKey(seed)
}

// SetPeers makes exactly the given hosts the peers. Sessions with the remaining peers continue.
func (t *Tunnel) SetPeers(hosts []netip.Addr) error {
	var changes strings.Builder
	for _, host := range slices.Concat(t.peers, hosts) {
		wanted := slices.Contains(hosts, host)
		if wanted && slices.Contains(t.peers, host) {
			continue
		}
		key, err := t.key(host)
		if err != nil {
			return err
		}
		fmt.Fprintf(&changes, "public_key=%x\n", key.PublicKey().Bytes())
		if !wanted {
			changes.WriteString("remove=true\n")
			continue
		}
		// The first keepalive begins a session at once. After a restart the peer would otherwise use the old one for 15
		// s.
		fmt.Fprintf(&changes, "endpoint=%s\nallowed_ip=%s/32\npersistent_keepalive_interval=25\n",
			netip.AddrPortFrom(host, t.cfg.Port), host)
	}
	if err := t.device.IpcSet(changes.String()); err != nil {
		return fmt.Errorf("peers of the tunnel: %w", err)
	}
	t.peers = slices.Clone(hosts)
	return nil
}

// SetSecret replaces the secret. Packets between two hosts are lost while only one of them has the new secret.
func (t *Tunnel) SetSecret(secret []byte) error {
	t.cfg.Secret = secret
	key, err := t.key(t.cfg.Self)
	if err == nil {
		err = t.device.IpcSet(fmt.Sprintf("private_key=%x\nreplace_peers=true\n", key.Bytes()))
	}
	if err != nil {
		return fmt.Errorf("key of the tunnel: %w", err)
	}
	peers := t.peers
	t.peers = nil
	return t.SetPeers(peers)
}

// Close stops serving the device, which stays.
func (t *Tunnel) Close() { t.device.Close() }
