package hostfw

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

type file struct{ path, text string }

// firewalldFiles returns a zone for the uplinks, and the policies that forward from and to the zone. One firewall-cmd
// for each of their settings would take minutes on a slow machine.
func (f Firewalls) firewalldFiles() []file {
	const head = `<?xml version="1.0" encoding="utf-8"?>` + "\n"
	const about = "  <description>For the guests of Aureole, which filters their packets itself. " +
		`The server writes this file, and "aureole remove-guests" removes it.</description>` + "\n"
	zone := fmt.Sprintf("%s<zone>\n%s  <interface name=%q/>\n  <forward/>\n", head, about, f.uplinks())
	for _, p := range f.Ports {
		zone += fmt.Sprintf("  <port port=\"%d\" protocol=%q/>\n", p.Number, p.Protocol)
	}
	policy := func(suffix, from, to string) file {
		return file{f.etc("firewalld", "policies", f.label()+suffix+".xml"), fmt.Sprintf(
			"%s<policy target=\"ACCEPT\">\n%s  <ingress-zone name=%q/>\n  <egress-zone name=%q/>\n</policy>\n",
			head, about, from, to)}
	}
	return []file{{f.etc("firewalld", "zones", f.label()+".xml"), zone + "</zone>\n"},
		policy("-out", f.label(), "ANY"), policy("-in", "ANY", f.label())}
}

// openFirewalld writes the files, and reloads firewalld unless they are in effect. Only a reload adds a zone.
func (f Firewalls) openFirewalld(ctx context.Context) (changed bool, _ error) {
	files := f.firewalldFiles()
	zones, _ := filepath.Glob(f.etc("firewalld", "zones", "*.xml"))
	for _, path := range zones {
		// files[0] is the server's own zone. An interface can belong to only one zone.
		if text, _ := os.ReadFile(path); path != files[0].path && strings.Contains(string(text), `"`+f.uplinks()+`"`) {
			return false, fmt.Errorf("the zone %s has the interfaces %s; remove them there", path, f.uplinks())
		}
	}
	policies, err := run(ctx, "", "firewall-cmd", "--get-policies") // also waits for a firewalld that is starting
	if err != nil {
		return false, err
	}
	// If firewalld does not list the policy, it needs a reload even if the files are up to date.
	changed = !slices.Contains(strings.Fields(policies), f.label()+"-in")
	for _, w := range files {
		if have, _ := os.ReadFile(w.path); string(have) != w.text {
			if changed, err = true, w.write(); err != nil {
				return false, err
			}
		}
	}
	if !changed {
		return false, nil
	}
	// Check first: reloading an invalid configuration, even if the mistake is the operator's, would leave firewalld in
	// its failed state.
	if _, err = run(ctx, "", "firewall-cmd", "--check-config"); err != nil {
		return false, err
	}
	_, err = run(ctx, "", "firewall-cmd", "--reload")
	return err == nil, err
}

// write replaces the file atomically, so that a power failure cannot leave a partial file.
func (w file) write() error {
	if err := os.MkdirAll(filepath.Dir(w.path), 0o750); err != nil {
		return err
	}
	next, err := os.OpenFile(w.path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_SYNC, 0o644)
	if err != nil {
		return err
	}
	_, err = next.WriteString(w.text)
	if err := errors.Join(err, next.Close()); err != nil {
		return err
	}
	return os.Rename(next.Name(), w.path)
}

func (f Firewalls) removeFirewalld(ctx context.Context) error {
	removed := false
	for _, w := range slices.Backward(f.firewalldFiles()) { // the policies refer to the zone
		for _, suffix := range []string{"", ".new", ".old"} { // firewalld creates .old when it changes a file
			err := os.Remove(w.path + suffix)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			removed = removed || err == nil
		}
	}
	if !removed {
		return nil
	}
	active, err := Active(ctx)
	if slices.Contains(active, Firewalld) {
		_, err = run(ctx, "", "firewall-cmd", "--reload")
	}
	return err
}
