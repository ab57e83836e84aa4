package hostfw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// ufwRules returns the server's rules as "ufw show added" lists them. Each holds for IPv4 and IPv6.
func (f Firewalls) ufwRules() []string {
	rules := []string{"route allow in on " + f.uplinks(), "route allow out on " + f.uplinks()}
	for _, p := range f.Ports {
		rules = append(rules, fmt.Sprintf("allow in on %s to any port %d proto %s", f.uplinks(), p.Number, p.Protocol))
	}
	return rules
}

// setUFW reconciles the ufw rules tagged with the server's comment to match want. ufw persists them. A rule that the
// operator has added already stays the operator's, even if that rule denies.
func (f Firewalls) setUFW(ctx context.Context, want []string) (changed bool, _ error) {
	listing, err := run(ctx, "", "ufw", "show", "added")
	if err != nil {
		return false, err
	}
	var commands, present []string
	// Compare rules regardless of their action, so that an operator's deny rule counts as present.
	asAllowed := strings.NewReplacer("deny ", "allow ", "reject ", "allow ", "limit ", "allow ")
	for line := range strings.Lines(listing) {
		rule, comment, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "ufw "), " comment ")
		present = append(present, asAllowed.Replace(rule))
		// Delete only the server's own rules that are no longer wanted.
		if comment != "'"+f.label()+"'" ||
			slices.Contains(want, rule) {
			continue
		}
		if routed, ok := strings.CutPrefix(rule, "route "); ok {
			commands = append(commands, "route delete "+routed)
		} else {
			commands = append(commands, "delete "+rule)
		}
	}
	for _, rule := range want {
		if !slices.Contains(present, rule) {
			commands, present = append(commands, rule+" comment "+f.label()), append(present, rule)
		}
	}
	for _, c := range commands {
		if _, err := run(ctx, "", "ufw", strings.Fields(c)...); err != nil {
			return changed, err
		}
		changed = true
	}
	return changed, nil
}

func (f Firewalls) removeUFW(ctx context.Context) error {
	stored, err := os.ReadFile(f.etc("ufw", "user.rules"))
	if err == nil && strings.Contains(string(stored), f.uplinks()) { // ufw itself is slow
		_, err = f.setUFW(ctx, nil)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, exec.ErrNotFound) {
		return nil
	}
	return err
}

func (f Firewalls) etc(path ...string) string {
	return filepath.Join(cmp.Or(f.Etc, "/etc"), filepath.Join(path...))
}
