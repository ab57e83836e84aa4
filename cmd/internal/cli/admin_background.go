package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminRecovery() *cobra.Command {
	var account string
	var all bool
	review := p.call("review", "List an account's background work and the access that it grants to others", 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
			return cl.ReviewRecovery(ctx, account)
		})
	release := p.call("release [RESOURCE...]", "Resume suspended background work", 0, "",
		func(ctx context.Context, cl *adminapi.Client, resources []string) (any, error) {
			return nil, cl.ReleaseWork(ctx, account, adminapi.Release{Resources: resources, All: all})
		})
	release.Args = cobra.ArbitraryArgs
	release.Flags().BoolVar(&all, "all", false, "release all suspended work of the account")
	for _, c := range []*cobra.Command{review, release} {
		c.Flags().StringVar(&account, "account", "",
			"account `ID`, when run on the server's machine; defaults to your own")
	}
	suspend := p.call("suspend ACCOUNT", "Suspend all of an account's background work", 1, "ACCOUNT",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return cl.SuspendWork(ctx, a[0])
		})
	c := parent("recovery", "After a compromise, suspend and review what an intruder may have left", suspend, review,
		release)
	c.Long = `Replacing credentials does not stop work that an intruder has stored, such as a stack that waits for a signal
and then creates an administrator. Suspend the account's work, delete what you do not recognize, and release the rest.

"aureole region recover" and "aureole admin master-key rotate --compromised" suspend work too. The root user of an
account can run review and release from any machine, with --endpoint-url.`
	return c
}

func (p *program) adminQuarantine() *cobra.Command {
	return parent("quarantine", "Manage background work that this node quarantined after repeated crashes",
		p.call("list", "List the quarantined items, with their accounts", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ListQuarantine(ctx) }),
		p.call("release ID", "Retry a quarantined item now", 1, "ID",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.ReleaseFromQuarantine(ctx, a[0])
			}))
}
