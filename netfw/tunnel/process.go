package tunnel

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// process is the engine for kernels without WireGuard: wireguard-go on a tun device.
type process struct {
	device *device.Device
	known  map[PublicKey][]netip.Addr
}

func openInProcess(c Config, setUp func() error) (engine, error) {
	dev, err := tun.CreateTUN(c.Name, c.MTU)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(setUp(), persist(dev)); err != nil {
		return nil, errors.Join(err, dev.Close())
	}
	d := device.NewDevice(dev, conn.NewDefaultBind(), &device.Logger{
		Verbosef: device.DiscardLogf,
		// This is logged for each packet to an unreachable host, so it is not a warning.
		Errorf: func(format string, args ...any) { c.Log.Debug("tunnel", "err", fmt.Sprintf(format, args...)) },
	})
	settings := fmt.Sprintf("private_key=%x\nlisten_port=%d\n", c.Key.Bytes(), c.Port)
	if err := errors.Join(d.IpcSet(settings), d.Up()); err != nil {
		d.Close()
		return nil, err
	}
	return process{d, map[PublicKey][]netip.Addr{}}, nil
}

// persist makes the tun device outlive the process.
func persist(dev tun.Device) error {
	raw, err := dev.File().SyscallConn()
	if err != nil {
		return err
	}
	var refused error
	err = raw.Control(func(fd uintptr) { refused = unix.IoctlSetInt(int(fd), unix.TUNSETPERSIST, 1) })
	return errors.Join(err, refused)
}

func (p process) configure(changes []wgtypes.PeerConfig) error {
	for _, c := range changes {
		var text strings.Builder
		fmt.Fprintf(&text, "public_key=%x\n", c.PublicKey[:])
		if c.Remove {
			text.WriteString("remove=true\n")
		} else {
			fmt.Fprintf(&text, "endpoint=%s\npersistent_keepalive_interval=%.0f\nreplace_allowed_ips=true\n",
				c.Endpoint, c.PersistentKeepaliveInterval.Seconds())
		}
		for _, n := range c.AllowedIPs {
			fmt.Fprintf(&text, "allowed_ip=%s\n", &n)
		}
		if err := p.device.IpcSet(text.String()); err != nil {
			return err
		}
		p.known[c.PublicKey] = addressesOf(c.AllowedIPs)
		if c.Remove {
			delete(p.known, c.PublicKey)
		}
	}
	return nil
}

func (p process) peers() (map[PublicKey][]netip.Addr, error) { return p.known, nil }

func (p process) close() { p.device.Close() }
