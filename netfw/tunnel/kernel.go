package tunnel

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// InKernel reports whether the kernel has WireGuard. The lookup makes the kernel load the module, and needs no
// privilege.
func InKernel() bool {
	_, err := netlink.GenlFamilyGet(unix.WG_GENL_NAME)
	return err == nil
}

// kernel is the engine that uses the kernel's WireGuard module.
type kernel struct {
	name   string
	client *wgctrl.Client
}

func openInKernel(c Config, setUp func() error) (engine, error) {
	l := &netlink.Wireguard{LinkAttrs: netlink.NewLinkAttrs()}
	l.Name = c.Name
	if err := netlink.LinkAdd(l); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, err
	}
	client, err := wgctrl.New()
	if err != nil {
		return nil, err
	}
	// Setting an unchanged key and port keeps existing sessions. The kernel compares the key with its own copy, which
	// is clamped.
	key := wgtypes.Key(c.Key.Bytes())
	key[0], key[31] = key[0]&248, key[31]&127|64
	settings := wgtypes.Config{PrivateKey: &key, ListenPort: new(int(c.Port))}
	if err := errors.Join(netlink.LinkSetMTU(l, c.MTU), client.ConfigureDevice(c.Name, settings), setUp()); err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return kernel{c.Name, client}, nil
}

func (k kernel) configure(changes []wgtypes.PeerConfig) error {
	return k.client.ConfigureDevice(k.name, wgtypes.Config{Peers: changes})
}

func (k kernel) peers() (map[PublicKey][]netip.Addr, error) {
	device, err := k.client.Device(k.name)
	if err != nil {
		return nil, err
	}
	all := map[PublicKey][]netip.Addr{}
	for _, p := range device.Peers {
		all[p.PublicKey] = addressesOf(p.AllowedIPs)
	}
	return all, nil
}

func (k kernel) close() { _ = k.client.Close() } // the socket has nothing to flush
