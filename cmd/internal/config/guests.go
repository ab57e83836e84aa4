package config

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
)

// hostName matches a DNS name in lower case whose last label begins with a letter, so that it is not an address.
var hostName = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

// maxDomain leaves space in a name of 253 bytes for the label ec2-255-255-255-255.
const maxDomain = 233

// validateGuestNames validates the settings for the names that guests have and use.
func (c *Config) validateGuestNames() error {
	valid := func(name string) bool { return len(name) <= maxDomain && hostName.MatchString(name) }
	switch {
	case c.GuestEndpoint != "on" && c.GuestEndpoint != "off" && !valid(c.GuestEndpoint):
		return fmt.Errorf("guest-endpoint: %q is not on, off or a host name in lower case such as cloud.example.org",
			c.GuestEndpoint)
	case c.PublicDomain != "" && c.PublicDomain != "off" && !valid(c.PublicDomain):
		return fmt.Errorf("public-domain: %q is not off or a domain in lower case such as compute.example.org",
			c.PublicDomain)
	case slices.ContainsFunc(c.DNSNames, func(name string) bool { return !valid(name) }):
		return fmt.Errorf("dns-name: %q must be host names in lower case such as ns1.example.org", c.DNSNames)
	// An address that does not parse appears as the zero address.
	case slices.Contains(c.AddressesOfWebsites(), netip.Addr{}):
		return fmt.Errorf("website-address: %q must be IP addresses", c.WebsiteAddresses)
	case c.DNSListen == "":
		return nil
	}
	return checkAddress("dns-listen", c.DNSListen)
}

// NameServers returns the name servers of new hosted zones. The default has four names, as templates expect.
func (c *Config) NameServers() []string {
	if len(c.DNSNames) > 0 {
		return c.DNSNames
	}
	return []string{"ns-1.aureole.invalid", "ns-2.aureole.invalid", "ns-3.aureole.invalid", "ns-4.aureole.invalid"}
}

// AddressesOfWebsites returns the addresses at which clients reach the listener of websites, if they are known.
func (c *Config) AddressesOfWebsites() (all []netip.Addr) {
	for _, text := range c.WebsiteAddresses {
		a, _ := netip.ParseAddr(text) // Validate rejects the zero address
		all = append(all, a.Unmap().WithZone(""))
	}
	if at, err := netip.ParseAddrPort(c.WebsiteListen); all == nil && err == nil && !at.Addr().IsUnspecified() {
		return []netip.Addr{at.Addr()}
	}
	return all
}
