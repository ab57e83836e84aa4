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

// dockerUser is the iptables chain that Docker reserves for user rules. Its rules do not survive a reboot.
const dockerUser = "DOCKER-USER"

func iptablesCommands() []string {
	if !link.HasIPv6() {
		return []string{"iptables"}
	}
	return []string{"iptables", "ip6tables"}
}

// filterRules lists the filter table with iptables or ip6tables. A host without the command has no such rules.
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

// dockerRules returns the rules of the server's chain. They keep guests from the ports that containers do not publish,
// as Docker's own policy does. listing shows Docker's bridges, which may have any name. Bridges with Docker's default
// names are blocked as soon as they are created.
func (f Firewalls) dockerRules(listing string, links []net.Interface) []string {
	// usual matches the bridge names that Docker generates. named collects Docker's bridges with custom names.
	usual, bridge := regexp.MustCompile(`^br-[0-9a-f]{12}$`), regexp.MustCompile(`^br-[\w.-]+$`)
	var named []string
	for _, m := range regexp.MustCompile(`(?m)^-A \S+ -o (\S+) -j DOCKER$`).FindAllStringSubmatch(listing, -1) {
		if !usual.MatchString(m[1]) && !strings.HasPrefix(m[1], "docker") {
			named = append(named, m[1])
		}
	}
	from, rules := "-i "+f.uplinks(), []string{"-o " + f.uplinks() + " -j ACCEPT"}
	// Exempt br-* bridges that are not Docker's from the DROP rule for br-+ below.
	for _, l := range links {
		if bridge.MatchString(l.Name) && !usual.MatchString(l.Name) && !slices.Contains(named, l.Name) {
			rules = append(rules, from+" -o "+l.Name+" -j ACCEPT")
		}
	}
	for _, bridges := range append(named, "docker+", "br-+") {
		rules = append(rules, from+" -o "+bridges+" -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DROP")
	}
	return append(rules, from+" -j ACCEPT")
}

// sameRule compares rules by their interfaces and targets. Other iptables versions may print the rest differently, and
// comparing it would cause an endless loop of rewrites.
func sameRule(a, b string) bool {
	essence := regexp.MustCompile(`(?:^| )-[ioj] \S+`)
	return slices.Equal(essence.FindAllString(a, -1), essence.FindAllString(b, -1))
}

// openDocker installs the server's chain and a jump to it from DOCKER-USER, after the operator's own rules.
func (f Firewalls) openDocker(ctx context.Context) (changed bool, _ error) {
	links, err := net.Interfaces()
	if err != nil {
		return false, err
	}
	jump := "-j " + f.label()
	for _, command := range iptablesCommands() {
		listing, err := filterRules(ctx, command)
		if err != nil {
			return changed, err
		}
		users, want := rulesOf(listing, dockerUser), f.dockerRules(listing, links)
		// Nothing to do if Docker is absent, or if the jump and the rules are current.
		if !strings.Contains(listing, "-N "+dockerUser+"\n") ||
			slices.Contains(users, jump) && slices.EqualFunc(rulesOf(listing, f.label()), want, sameRule) {
			continue
		}
		// Declaring the chain creates or flushes it.
		script := []string{":" + f.label() + " - [0:0]"}
		for _, rule := range want {
			script = append(script, "-A "+f.label()+" "+rule)
		}
		if !slices.Contains(users, jump) {
			// Docker before version 28 ends the chain with RETURN.
			before := slices.Index(append(users, "-j RETURN"), "-j RETURN")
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

// restore changes the filter table in one transaction.
func restore(ctx context.Context, command string, script []string) error {
	_, err := run(ctx, "*filter\n"+strings.Join(script, "\n")+"\nCOMMIT\n", command+"-restore", "-w", "--noflush")
	return err
}
