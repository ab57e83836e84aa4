package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) admin() *cobra.Command {
	c := &cobra.Command{
		Use:   "admin",
		Short: "Accounts, keys, quotas and housekeeping of a running server; the output is JSON",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	addRemoteFlags(c)
	c.AddCommand(p.adminMessage(), p.adminWhy(), p.adminAccount(), p.adminMFA(), p.adminUser(), p.adminKMS(),
		p.adminQuota(), p.adminPrices(), p.adminCold(), p.adminReplication(),
		p.adminPolicy(), p.adminDomain(), p.adminVolume(), p.adminTarget(), p.adminMasterKey(),
		p.adminRecovery(), p.adminQuarantine(),
		p.call("tasks", "Show which of scrub, compact, gc and lifecycle run now, and how their last runs have ended", 0,
			"", func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ListTasks(ctx) }),
		p.call("inventory", "Show the last reports of S3 Inventory for a bucket, and why one fails", 1, "BUCKET",
			func(ctx context.Context, cl *adminapi.Client, given []string) (any, error) {
				return cl.InventoryStatus(ctx, given[0])
			}),
		p.call("confirm-clock", "Declare the clock of this node right, so that data and locks end by time again", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ConfirmClock(ctx) }),
		p.call("release-orphans", "Let this node remove the many bodies without a record that the status names", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ReleaseOrphans(ctx) }),
		p.task("scrub", "Verify every stored replica now, repair what is damaged, and list objects without a body"),
		p.task("compact", "Return the space of deleted objects now"),
		p.task("gc", "Remove what deleted objects and broken uploads left behind now"),
		p.task("lifecycle", "Carry out the lifecycle rules of all buckets now"))
	return c
}

// task returns a command that runs a background task of the server now.
func (p *program) task(name, short string) *cobra.Command {
	return &cobra.Command{
		Use:   name,
		Short: short,
		Args:  args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				r, err := cl.RunTask(ctx, name)
				if err != nil {
					return err
				}
				return printJSON(p.out, r)
			})
		},
	}
}
