package libvirt

import (
	"context"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// Guest is a VM that a Driver of any owner has defined.
type Guest struct {
	Name, Owner string
	Running     bool
	ConsoleLog  string // empty if it has none
}

// surveyor returns a Driver that can make calls, but has not probed the host and watches nothing.
func surveyor(cfg Config) (*Driver, error) {
	cfg.Owner, cfg.Connections = "survey", 1
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	d := &Driver{cfg: cfg, pool: newPool(cfg)}
	d.mu.owned = map[lv.UUID]string{}
	return d, nil
}

// Probe returns the versions of the daemon and the emulator, and how guests would be executed. Unlike Open, it changes
// nothing on the host, and needs no owner.
func Probe(ctx context.Context, cfg Config) (version string, accel hypervisor.Accel, err error) {
	d, err := surveyor(cfg)
	if err != nil {
		return "", "", err
	}
	defer d.pool.close()
	h, err := d.probe(ctx)
	return h.version, h.accel, err
}

// HasVirtualization reports whether the CPU can run guests with KVM.
func HasVirtualization() bool { return kvmWorks("/proc/cpuinfo") }

// Guests returns the VMs of all owners. It changes nothing on the host.
func Guests(ctx context.Context, socket string) ([]Guest, error) {
	d, err := surveyor(Config{Socket: socket})
	if err != nil {
		return nil, err
	}
	defer d.pool.close()
	var all []Guest
	err = d.call(ctx, "list", "", func(l *lv.Libvirt) error {
		domains, _, err := l.ConnectListAllDomains(1, 0)
		if err != nil {
			return err
		}
		for _, dom := range domains {
			switch g, err := d.describeGuest(l, dom); {
			case isCode(err, lv.ErrNoDomain): // removed since it was listed
			case err != nil:
				return err
			// A domain without an owner was not defined by Aureole.
			case g.Owner != "":
				all = append(all, g)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

func (d *Driver) describeGuest(l *lv.Libvirt, dom lv.Domain) (g Guest, err error) {
	g = Guest{Name: dom.Name, Running: dom.ID > 0}
	if g.Owner, err = d.owner(l, dom); err != nil || g.Owner == "" {
		return g, err
	}
	x, err := readXML(l, dom, 0)
	if err != nil || x.Devices == nil {
		return g, err
	}
	for _, s := range x.Devices.Serials {
		if s.Log != nil {
			g.ConsoleLog = s.Log.File
		}
	}
	return g, nil
}
