package egress

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Purpose is why the server connects to an address that a tenant has chosen.
type Purpose string

// The purposes, as rules name them.
const (
	IdentityProvider Purpose = "identity-provider" // used by IAM or by a load balancer
	Subscriber       Purpose = "subscriber"        // an SNS subscription endpoint
	HealthCheck      Purpose = "health-check"      // a Route 53 health check
)

// Rule allows connections to a range of addresses. An empty list restricts nothing.
type Rule struct {
	Range    netip.Prefix
	Ports    []uint16
	Purposes []Purpose
	Accounts []string
}

// ParseRule reads a range in CIDR notation, followed by restrictions, each of which may be repeated:
//
//	10.1.2.3/32;port=443;purpose=identity-provider;account=123456789012
func ParseRule(text string) (r Rule, err error) {
	parts := strings.Split(text, ";")
	r.Range, err = netip.ParsePrefix(parts[0])
	if err != nil || r.Range.Masked() != r.Range {
		return r, fmt.Errorf("%q is not an address range such as 10.0.0.0/24 or 192.0.2.7/32", parts[0])
	}
	for _, part := range parts[1:] {
		if !r.restrict(part) {
			return r, fmt.Errorf("%q is not one of port=NUMBER, account=ID, purpose=%s, purpose=%s and purpose=%s",
				part,
				IdentityProvider, Subscriber, HealthCheck)
		}
	}
	return r, nil
}

// restrict adds a restriction of the form NAME=VALUE, and reports whether it is valid.
func (r *Rule) restrict(text string) bool {
	name, value, _ := strings.Cut(text, "=")
	switch name {
	case "port":
		port, err := strconv.ParseUint(value, 10, 16)
		r.Ports = append(r.Ports, uint16(port))
		return err == nil && port != 0
	case "purpose":
		r.Purposes = append(r.Purposes, Purpose(value))
		return slices.Contains([]Purpose{IdentityProvider, Subscriber, HealthCheck}, Purpose(value))
	case "account":
		r.Accounts = append(r.Accounts, value)
		return len(value) == 12 && strings.Trim(value, "0123456789") == ""
	}
	return false
}

func admits[T comparable](list []T, v T) bool { return len(list) == 0 || slices.Contains(list, v) }
