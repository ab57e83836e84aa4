package config

import (
	"errors"
	"fmt"
	"regexp"
)

// hostName matches a DNS name in lower case whose last label begins with a letter, so that it is no address.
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
	case c.DNSListen == "":
		return nil
	case c.PublicDomain == "" || c.PublicDomain == "off":
		return errors.New("dns-listen: there are no names to serve unless public-domain names a domain")
	}
	return checkAddress("dns-listen", c.DNSListen)
}
