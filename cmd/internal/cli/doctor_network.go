//go:build linux

package cli

import (
	"fmt"
	"net/netip"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// checkAddresses checks the public address pool and IPv6 support, which determine how guests can be reached.
func checkAddresses(cfg config.Config) []finding {
	t, err := link.ReadTopology()
	if err != nil {
		return []finding{{"network", unchecked, err.Error(), "Allow netlink sockets."}}
	}
	all := []finding{diagnosePool(cfg, t)}
	if !link.HasIPv6() {
		all = append(all, finding{"network", warning, "the kernel lacks IPv6, so guests get only IPv4",
			"Boot without ipv6.disable=1."})
	}
	return all
}

func diagnosePool(cfg config.Config, t *link.Topology) finding {
	c := netfw.Config{Masquerade: !cfg.PublicRouted}
	for _, text := range cfg.PublicAddresses {
		p := netip.MustParsePrefix(text) // already validated by Validate
		for _, a := range t.Taken() {
			if p.Contains(a) {
				return finding{"network", warning,
					fmt.Sprintf("the public addresses %s include %s of this host or its router, and maybe those of other machines", p, a),
					"Give --public-addresses a range that no machine and no DHCP server uses."}
			}
		}
		c.Pool = append(c.Pool, p)
	}
	if lans := c.LANs(t); len(lans) > 0 {
		return finding{"network", passed,
			fmt.Sprintf("public addresses are on the LAN %s of %s", lans[0].Prefix, lans[0].Interface), ""}
	}
	return finding{"network", passed, "public addresses are not on a LAN; other machines need a route to reach guests",
		""}
}
