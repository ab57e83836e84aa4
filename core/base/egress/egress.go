// Package egress prevents server-side request forgery (SSRF) through endpoints that tenants configure: identity
// providers, SNS subscribers and health check targets. Connections to this machine or to private networks are refused
// unless the operator allows them. The check runs on the resolved address at dial time, because a check of the URL
// could be bypassed by DNS rebinding or a redirect.
package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// ErrRefused is the cause of the error for an address that tenants may not reach.
var ErrRefused = errors.New("the address is private or the server's own, and --egress-addresses does not " +
	"allow it for this port, purpose and account")

// Guard decides which addresses tenants may reach. The zero value allows the public addresses of other machines.
type Guard struct {
	Allowed []Rule           // exceptions that the operator allows
	Network platform.Network `json:"-"`

	purpose Purpose
	account string
}

// For returns a copy of g for connections with the given purpose and account. Rules that are restricted by purpose or
// account apply only to such a copy.
func (g Guard) For(purpose Purpose, account string) Guard {
	g.purpose, g.account = purpose, account
	return g
}

// Accounts returns the accounts that rules name. These must share no connection with other accounts.
func (g Guard) Accounts() (all []string) {
	for _, r := range g.Allowed {
		all = append(all, r.Accounts...)
	}
	return all
}

// DialContext is like [net.Dialer.DialContext], but connects only to addresses that pass [Guard.Check].
func (g Guard) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if g.Network.Virtual != nil { // it has no host names, so the address is already resolved
		if err := g.checkResolved(address); err != nil {
			return nil, err
		}
		return g.Network.DialContext(ctx, network, address)
	}
	d := net.Dialer{Control: func(_, resolved string, _ syscall.RawConn) error { return g.checkResolved(resolved) }}
	return d.DialContext(ctx, network, address)
}

func (g Guard) checkResolved(address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return ErrRefused
	}
	return g.Check(to)
}

// special holds the ranges that package netip considers public, but that lead into the networks of a site (RFC 6890).
var special = []string{
	"0.0.0.0/8", "100.64.0.0/10", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4", "::/96", "64:ff9b::/32", "2002::/16",
	"2001::/32", "fec0::/10",
}

// Check returns [ErrRefused] if tenants may not reach the address. A service calls it to refuse a setting early, and
// still connects by [Guard.DialContext].
func (g Guard) Check(to netip.AddrPort) error {
	a := to.Addr().Unmap().WithZone("")
	for _, r := range g.Allowed {
		if r.Range.Contains(a) && admits(r.Ports, to.Port()) && admits(r.Purposes, g.purpose) &&
			admits(r.Accounts, g.account) {
			return nil
		}
	}
	if !a.IsGlobalUnicast() || a.IsPrivate() ||
		slices.ContainsFunc(special, func(s string) bool { return netip.MustParsePrefix(s).Contains(a) }) {
		return ErrRefused
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("egress: %w", err)
	}
	for _, o := range own {
		if n, ok := o.(*net.IPNet); ok && n.IP.Equal(a.AsSlice()) {
			return ErrRefused
		}
	}
	return nil
}
