package hostfw

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/netfw/link"
)

// dockerUser is the chain that Docker leaves to others. No reboot keeps its rules.
const dockerUser = "DOCKER-USER"

func iptablesCommands() []string {
	if !link.HasIPv6() {
		return []string{"iptables"}
	}
	return []string{"iptables", "ip6tables"}
}

// filterRules lists the table filter by iptables or ip6tables. A host without the command has no such rules.
func filterRules(ctx context.Context, command string) (string, error) {
	rules, err := run(ctx, "", command, "-w", "-S")
	if errors.Is(err, exec.ErrNotFound) {
		return "", nil
	}
	return rules, err
}

// rulesOf returns the rules of a chain in a listing, without the name of the chain.
func rulesOf(listing, chain string) (rules []string) {
	for line := range strings.Lines(listing) {
		if rule, ok := strings.CutPrefix(strings.TrimSpace(line), "-A "+chain+" "); ok {
			rules = append(rules, rule)
		}
	}
	return rules
}

// dockerRules returns the rules of the server's chain, as iptables lists them. They keep guests from the ports that
// containers do not publish, as Docker's own policy does.
func (f Firewalls) dockerRules(links []net.Interface) []string {
	from, ofDocker := "-i "+f.uplinks(), regexp.MustCompile(`^br-[0-9a-f]{12}$`)
	rules := []string{"-o " + f.uplinks() + " -j ACCEPT"}
	for _, l := range links {
		if ok, _ := regexp.MatchString(`^br-[\w.-]+$`, l.Name); ok && !ofDocker.MatchString(l.Name) {
			rules = append(rules, from+" -o "+l.Name+" -j ACCEPT")
		}
	}
	for _, bridges := range []string{"docker+", "br-+"} {
		rules = append(rules, from+" -o "+bridges+" -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP")
	}
	return append(rules, from+" -j ACCEPT")
}

// openDocker leads from DOCKER-USER to a chain of the server, after the operator's own rules.
func (f Firewalls) openDocker(ctx context.Context) (changed bool, _ error) {
	links, err := net.Interfaces()
	if err != nil {
		return false, err
	}
	want, jump := f.dockerRules(links), "-j "+f.label()
	for _, command := range iptablesCommands() {
		listing, err := filterRules(ctx, command)
		if err != nil {
			return changed, err
		}
		users := rulesOf(listing, dockerUser)
		// The rules are only counted. If another iptables listed them differently, each change would cause the next.
		if !strings.Contains(listing, "-N "+dockerUser+"\n") ||
			slices.Contains(users, jump) && len(rulesOf(listing, f.label())) == len(want) {
			continue
		}
		script := []string{":" + f.label() + " - [0:0]"}
		for _, rule := range want {
			script = append(script, "-A "+f.label()+" "+rule)
		}
		if !slices.Contains(users, jump) {
			before := slices.Index(append(users, "-j RETURN"), "-j RETURN") // Docker before 28 ends the chain so
			script = append(script, fmt.Sprintf("-I %s %d %s", dockerUser, before+1, jump))
		}
		if err := restore(ctx, command, script); err != nil {
			return changed, err
		}
		changed = true
	}
	return changed, nil
}

func (f Firewalls) removeDocker(ctx context.Context) (failed error) {
	for _, command := range iptablesCommands() {
		listing, err := filterRules(ctx, command)
		if strings.Contains(listing, "-N "+f.label()+"\n") {
			var script []string
			for _, rule := range rulesOf(listing, dockerUser) {
				if rule == "-j "+f.label() {
					script = append(script, "-D "+dockerUser+" "+rule)
				}
			}
			err = restore(ctx, command, append(script, "-F "+f.label(), "-X "+f.label()))
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// restore changes the table filter in one transaction.
func restore(ctx context.Context, command string, script []string) error {
	_, err := run(ctx, "*filter\n"+strings.Join(script, "\n")+"\nCOMMIT\n", command+"-restore", "-w", "--noflush")
	return err
}
