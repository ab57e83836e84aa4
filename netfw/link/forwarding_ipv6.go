package link

import (
	"errors"
	"os"
	"slices"
)

// IPv6 has one switch for all interfaces. The setting "forwarding" of an interface only says whether the host acts as a
// router on that link, and so ignores router advertisements.
const (
	ipv6Settings   = "ipv6/conf/"
	ipv6Forwarding = ipv6Settings + "all/forwarding"
)

// HasIPv6 reports whether the kernel has IPv6.
func HasIPv6() bool {
	_, err := os.Stat(settingsDir + ipv6Forwarding)
	return err == nil
}

// IPv6Forwarding indicates whether the host forwards IPv6 only because guests need it.
type IPv6Forwarding struct {
	Off, Borrowed bool // Borrowed means enabled only for guests; both are false on a router or without IPv6
	// Bridges and Forced name the links that pass packets while forwarding is off: between their ports, and because of
	// the setting force_forwarding.
	Bridges, Forced []string
}

// ReadIPv6Forwarding returns the state of the host.
func ReadIPv6Forwarding() (IPv6Forwarding, error) {
	value, err := setting(ipv6Forwarding)
	f := IPv6Forwarding{Off: value == "0", Borrowed: value == borrowed}
	links, linksErr := Links(nil)
	for _, l := range links {
		name := l.Attrs().Name
		if l.Type() == "bridge" {
			f.Bridges = append(f.Bridges, name)
		}
		if forced, _ := setting(ipv6Settings + name + "/force_forwarding"); forced == "1" {
			f.Forced = append(f.Forced, name)
		}
	}
	return f, errors.Join(err, linksErr)
}

// BorrowIPv6Forwarding makes the host forward IPv6. The caller has restricted where packets may go.
func BorrowIPv6Forwarding() error { return setIPv6Forwarding(borrowed) }

// setIPv6Forwarding sets the switch without its side effects: the kernel copies the value to every interface, and
// deletes the routes that the interfaces have from router advertisements unless accept_ra is 2. If the process is
// killed between two steps, the interfaces still accept advertisements.
func setIPv6Forwarding(value string) error {
	nics, err := os.ReadDir(settingsDir + ipv6Settings)
	if err != nil {
		return err
	}
	// protect raises accept_ra to 2 before the switch changes, restore resets the values that the kernel overwrites,
	// and unprotect lowers accept_ra again.
	var protect, restore, unprotect []Sysctl
	for _, c := range nics {
		if c.Name() == "all" {
			continue
		}
		present := func(name string) Sysctl {
			path := ipv6Settings + c.Name() + "/" + name
			value, _ := setting(path) // the interface may be gone, and set then skips it
			return Sysctl{path, value}
		}
		router, accepts := present("forwarding"), present("accept_ra")
		if router.Value == borrowed { // left by a killed process
			router.Value = "0"
		}
		restore = append(restore, router, present("force_forwarding"))
		if accepts.Value == "1" && router.Value == "0" {
			protect, unprotect = append(protect, Sysctl{accepts.Path, "2"}), append(unprotect, accepts)
		}
	}
	return set(slices.Concat(protect, []Sysctl{{ipv6Forwarding, value}}, restore, unprotect))
}
