package config

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
)

// certifiable matches the names that the ACME TLS-ALPN-01 challenge can validate: no wildcards or IP addresses.
var certifiable = regexp.MustCompile(`^([a-z0-9-]{1,63}\.)+[a-z][a-z0-9-]{0,62}$`)

func (c *Config) validateACME() error {
	switch {
	case len(c.TLSACME) == 0 && c.TLSACMEDirectory+c.TLSACMEEmail != "":
		return errors.New("tls-acme-directory and tls-acme-email: they require tls-acme")
	case len(c.TLSACME) > 0 && (c.TLSCert != "" || c.TLSSelfSigned):
		return errors.New("tls-acme: cannot be combined with tls-cert or tls-self-signed")
	}
	for _, name := range c.TLSACME {
		if !certifiable.MatchString(name) || len(name) > 253 {
			return fmt.Errorf("tls-acme: %q is not a host name in lower case, such as cloud.example.org", name)
		}
	}
	if u, err := url.Parse(c.TLSACMEDirectory); c.TLSACMEDirectory != "" &&
		(err != nil || u.Scheme != "https" || u.Host == "") {
		return fmt.Errorf("tls-acme-directory: %q is not a URL that begins with https://", c.TLSACMEDirectory)
	}
	return nil
}
