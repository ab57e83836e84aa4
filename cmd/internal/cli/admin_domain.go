package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

// adminDomain returns the command that controls which accounts' public hosted zones the DNS server serves.
func (p *program) adminDomain() *cobra.Command {
	grant := p.call("grant DOMAIN ACCOUNT", "Grant a domain to an account", 2, "DOMAIN ACCOUNT",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return nil, cl.GrantDomain(ctx, a[0], a[1])
		})
	grant.Long = `Grant a domain and its subdomains to the account with the given ID.

Any account can create any public hosted zone in Route 53, but --dns-listen serves a zone only if its
account has been granted the domain. You can grant a subdomain to a different account.`
	return parent("domain", "Control which accounts' public hosted zones the DNS server serves", grant,
		p.call("list", "List the domains and their accounts", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ListDomains(ctx) }),
		p.call("revoke DOMAIN", "Revoke a domain; the account keeps its hosted zones", 1, "DOMAIN",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.RevokeDomain(ctx, a[0])
			}))
}
