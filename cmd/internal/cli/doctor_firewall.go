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

// checkFirewalls checks whether guest traffic passes the host's other firewalls, such as Docker's, ufw and firewalld.
func checkFirewalls(ctx context.Context, dir string, cfg config.Config) []finding {
	if os.Geteuid() != 0 {
		return []finding{{"firewall", unchecked, "only root can send a probe", "Run this check with sudo."}}
	}
	blocked, err := hostfw.Firewalls{Prefix: cfg.HostPrefix}.Probe(ctx, true)
	if err != nil {
		return []finding{{"firewall", unchecked, "cannot send a probe: " + err.Error(),
			"Check from an instance that it can reach another machine."}}
	}
	active, _ := hostfw.Active(ctx) // only affects the message
	all := []finding{diagnoseForwarding(cfg, serverRuns(ctx, dir), active, blocked)}
	for _, p := range active {
		command := "ufw allow %d:%d/udp"
		if p == hostfw.Docker {
			continue
		} else if p == hostfw.Firewalld {
			command = "firewall-cmd --permanent --add-port %d-%d/udp && firewall-cmd --reload"
		}
		all = append(all, finding{"firewall", unchecked,
			fmt.Sprintf(
				"in a cluster, %s must allow traffic from the other nodes; the server does not open ports for them", p),
			fmt.Sprintf(`In a cluster, open the port of --cluster-address, and for guest traffic run "%s".`,
				fmt.Sprintf(command, netfw.OverlayPort, netfw.TunnelPort))})
	}
	return all
}

// diagnoseForwarding turns the result of a forwarding probe into a finding.
func diagnoseForwarding(cfg config.Config, serving bool, active []hostfw.Program, blocked []link.Way) finding {
	mode := hostfw.Mode(cfg.HostFirewall)
	if len(blocked) == 0 {
		what := "the host forwards probes to and from guest interfaces"
		if len(active) > 0 {
			what += ", beside " + hostfw.Names(active)
		}
		return finding{"firewall", passed, what, ""}
	}
	if !serving && mode == hostfw.Open && len(active) > 0 {
		return finding{"firewall", warning, hostfw.Describe(blocked),
			"Start the server, which adds forwarding rules to " + hostfw.Names(active) + ", and check again."}
	}
	result := problem
	if !slices.ContainsFunc(blocked, func(w link.Way) bool { return !w.IPv6 }) {
		result = warning // only IPv6 is blocked, which guests may not use
	}
	cure := hostfw.Firewalls{Prefix: cfg.HostPrefix}.Remediation(mode, active)
	return finding{"firewall", result, hostfw.Describe(blocked), strings.ToUpper(cure[:1]) + cure[1:] + "."}
}
