//go:build linux

package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/hostfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// checkFirewalls finds out whether the packets of guests pass the firewalls that other programs keep on the host.
func checkFirewalls(ctx context.Context, dir string, cfg config.Config) []finding {
	if os.Geteuid() != 0 {
		return []finding{{"firewall", unchecked, "only root can send a probe", "Run this check with sudo."}}
	}
	blocked, err := hostfw.Firewalls{Prefix: cfg.HostPrefix}.Probe(ctx, true)
	if err != nil {
		return []finding{{"firewall", unchecked, "no probe can be sent: " + err.Error(),
			"Try from an instance whether it reaches another machine."}}
	}
	active, _ := hostfw.Active(ctx) // only affects the message
	all := []finding{judgeForwarding(cfg, serverRuns(ctx, dir), active, blocked)}
	for _, p := range active {
		command := "ufw allow %d:%d/udp"
		if p == hostfw.Docker {
			continue
		} else if p == hostfw.Firewalld {
			command = "firewall-cmd --permanent --add-port %d-%d/udp && firewall-cmd --reload"
		}
		all = append(all, finding{"firewall", unchecked,
			fmt.Sprintf("in a cluster, %s must let the other nodes in; the server opens no port to them", p),
			fmt.Sprintf(`In a cluster, open the port of --cluster-address, and for the packets of guests run "%s".`,
				fmt.Sprintf(command, netfw.OverlayPort, netfw.TunnelPort))})
	}
	return all
}

// judgeForwarding evaluates the result of a probe.
func judgeForwarding(cfg config.Config, serving bool, active []hostfw.Program, blocked []link.Way) finding {
	mode := hostfw.Mode(cfg.HostFirewall)
	if len(blocked) == 0 {
		what := "probes from and to the interfaces of guests pass the host"
		if len(active) > 0 {
			what += ", beside " + hostfw.Names(active)
		}
		return finding{"firewall", passed, what, ""}
	}
	if !serving && mode == hostfw.Open && len(active) > 0 {
		return finding{"firewall", warning, hostfw.Describe(blocked),
			"Start the server, which opens the way through " + hostfw.Names(active) + ", and check again."}
	}
	result := problem
	if !slices.ContainsFunc(blocked, func(w link.Way) bool { return !w.IPv6 }) {
		result = warning // guests may have no IPv6
	}
	cure := hostfw.Firewalls{Prefix: cfg.HostPrefix}.Cure(mode, active)
	return finding{"firewall", result, hostfw.Describe(blocked), strings.ToUpper(cure[:1]) + cure[1:] + "."}
}
