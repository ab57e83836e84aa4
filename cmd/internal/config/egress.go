package config

import (
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/egress"
)

func (c *Config) checkEgress() error {
	for _, text := range c.EgressAddresses {
		if _, err := egress.ParseRule(text); err != nil {
			return fmt.Errorf("egress-addresses: %w", err)
		}
	}
	return nil
}

// Egress returns the guard for outbound connections to tenant-chosen addresses. c must be valid.
func (c *Config) Egress() egress.Guard {
	g := egress.Guard{Network: c.Machine.Network}
	for _, text := range c.EgressAddresses {
		if r, err := egress.ParseRule(text); err == nil {
			g.Allowed = append(g.Allowed, r)
		}
	}
	return g
}
