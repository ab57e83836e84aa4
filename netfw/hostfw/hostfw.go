// Package hostfw lets the packets of guests through the firewalls that other programs keep on the host: Docker, ufw and
// firewalld.
//
// # Guarantees
//
//   - Traffic is allowed only for the uplinks of one prefix, with each firewall's own tools, and only if it has rules
//     in the process's namespace.
//   - Opening a firewall is idempotent, and Remove undoes it.
//   - Problems are found by sending packets, not by reading rules.
//   - No program is run while no rule changes, unless the host uses the legacy iptables, which has no events.
//
// # Dependencies
//
// Root, and the commands of those programs on the PATH.
//
// # Out of scope
//
// This package is independent of networks and guests. The host's own table decides what guests may reach.
package hostfw

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// Mode describes what a server does about the firewalls of other programs.
type Mode string

// The modes. The empty mode means Off.
const (
	Open  Mode = "open"  // add rules for guest traffic, and report if it is still blocked
	Check Mode = "check" // only report
	Off   Mode = "off"
)

// Program identifies software that manages a host firewall.
type Program string

// The programs that this package knows.
const (
	Docker    Program = "Docker"
	UFW       Program = "ufw"
	Firewalld Program = "firewalld"
)

// Port is a port of the host.
type Port struct {
	Protocol string // tcp or udp
	Number   uint16
}

// Firewalls represents the firewalls of the host, as the server with one prefix sees them.
type Firewalls struct {
	// Prefix starts all of the server's interface names. In uplink names it is followed by the letter u.
	Prefix string
	// Ports are the ports of the host that guests may reach.
	Ports []Port
	// Etc is the directory with the settings of ufw and firewalld. Empty means /etc.
	Etc string
}

// uplinks returns the pattern for the names of uplinks, as all three programs write it.
func (f Firewalls) uplinks() string { return f.Prefix + "u+" }

// label returns the name of the chain, zone or rule comment that the server adds to a firewall.
func (f Firewalls) label() string { return "aureole-" + f.Prefix }

// Probe sends test packets and returns the paths on which the host drops guest traffic.
func (f Firewalls) Probe(ctx context.Context, ipv6 bool) ([]link.Way, error) {
	return link.ProbeForwarding(ctx, f.Prefix+"u", f.Prefix, ipv6)
}

// Active returns the programs that have rules in the process's namespace.
func Active(ctx context.Context) (all []Program, _ error) {
	rules, err := filterRules(ctx, "iptables")
	if strings.Contains(rules, "-N "+dockerUser+"\n") {
		all = append(all, Docker)
	}
	if strings.Contains(rules, "-N ufw-user-forward\n") {
		all = append(all, UFW)
	}
	table := nft.New("firewalld", 0)
	defer table.Close()
	exists, tableErr := table.Exists()
	if exists || strings.Contains(rules, "-N FORWARD_POLICIES") { // the chain exists with firewalld's iptables backend
		all = append(all, Firewalld)
	}
	return all, errors.Join(err, tableErr)
}

// open allows guest traffic in one program's firewall, and reports whether it changed anything.
func (f Firewalls) open(ctx context.Context, p Program) (changed bool, err error) {
	switch p {
	case Docker:
		return f.openDocker(ctx)
	case UFW:
		return f.setUFW(ctx, f.ufwRules())
	default:
		return f.openFirewalld(ctx)
	}
}

// Remove deletes everything that a server with the prefix has added to the firewalls, whether their programs run or
// not.
func (f Firewalls) Remove(ctx context.Context) error {
	return errors.Join(f.removeUFW(ctx), f.removeFirewalld(ctx), f.removeDocker(ctx))
}

// Describe says in a sentence which packets do not pass.
func Describe(blocked []link.Way) string {
	var ways []string
	for _, w := range blocked {
		ways = append(ways, w.String())
	}
	return "a host firewall does not forward " + strings.Join(ways, ", ")
}

// Remediation returns instructions for the operator to allow guest traffic permanently, given the active firewalls.
func (f Firewalls) Remediation(mode Mode, active []Program) string {
	byHand := fmt.Sprintf(`add iifname "%[1]su*" accept and oifname "%[1]su*" accept to each forward chain of your `+
		`own that drops packets, as in /etc/nftables.conf`, f.Prefix)
	if len(active) == 0 {
		return byHand
	}
	if mode != Open {
		return "serve with --host-firewall open, which adds forwarding rules to " + Names(active)
	}
	return "the server adds forwarding rules to " + Names(active) + ", so see its log for errors, and remove rules " +
		"there that deny " + f.uplinks() + "; or " + byHand
}

// Names lists programs for a sentence.
func Names(programs []Program) string {
	var names []string
	for _, p := range programs {
		names = append(names, string(p))
	}
	return strings.Join(names, " and ")
}

// commandTimeout limits a command. firewalld takes a minute for a reload on a slow machine.
const commandTimeout = 3 * time.Minute

// run returns the output of a command.
func run(ctx context.Context, input, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = strings.NewReader(input), &stderr, time.Second
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %.300s", name, strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
