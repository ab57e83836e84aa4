package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

// adminDomain returns the command that says whose public zones the name server serves.
func (p *program) adminDomain() *cobra.Command {
	grant := p.call("grant DOMAIN ACCOUNT", "Give a domain to the account with an ID", 2, "DOMAIN ACCOUNT",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return nil, cl.GrantDomain(ctx, a[0], a[1])
		})
	grant.Long = `Give a domain, with all names below it, to the account with an ID.

Any account can create any public zone in Route 53, but --dns-listen serves a zone only if its account has the domain.
A subdomain can be given to another account.`
	return parent("domain", "Say which accounts' public zones the name server serves", grant,
		p.call("list", "List the domains and their accounts", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ListDomains(ctx) }),
		p.call("revoke DOMAIN", "Take a domain back; the account keeps its zones", 1, "DOMAIN",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.RevokeDomain(ctx, a[0])
			}))
}
