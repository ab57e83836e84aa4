package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) admin() *cobra.Command {
	c := &cobra.Command{
		Use:   "admin",
		Short: "Manage accounts, keys, quotas and maintenance on a running server; prints JSON",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	addRemoteFlags(c)
	c.AddCommand(p.adminMessage(), p.adminWhy(), p.adminAccount(), p.adminMFA(), p.adminUser(), p.adminKMS(),
		p.adminQuota(), p.adminPrices(), p.adminCold(), p.adminReplication(),
		p.adminPolicy(), p.adminDomain(), p.adminVolume(), p.adminCeph(), p.adminTarget(), p.adminMasterKey(),
		p.adminRecovery(), p.adminQuarantine(), p.confirmOriginal(), p.restoreToTime(), p.salvage(),
		p.call("tasks", "Show the running maintenance tasks (scrub, compact, gc, lifecycle) and their last results", 0,
			"", func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ListTasks(ctx) }),
		p.call("inventory", "Show a bucket's latest S3 Inventory reports and any errors", 1, "BUCKET",
			func(ctx context.Context, cl *adminapi.Client, given []string) (any, error) {
				return cl.InventoryStatus(ctx, given[0])
			}),
		p.call("confirm-clock",
			"Confirm that this node's clock is correct, and resume expiration of data and locks", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ConfirmClock(ctx) }),
		p.call("release-orphans", "Allow this node to delete the orphaned object data that status reports", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ReleaseOrphans(ctx) }),
		p.call("losses", "List the objects whose data is lost, and why their repair has failed", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.ListLosses(ctx) }),
		p.call("dismiss-losses", "Stop reporting a bucket's known data losses in the status", 1, "BUCKET",
			func(ctx context.Context, cl *adminapi.Client, given []string) (any, error) {
				return cl.DismissLosses(ctx, given[0])
			}),
		p.task("scrub", "Verify every replica on all nodes now, repair corruption, and list objects whose data is lost"),
		p.task("compact", "Reclaim the disk space of deleted objects now"),
		p.task("gc", "Run garbage collection for deleted objects and interrupted uploads now"),
		p.task("lifecycle", "Apply the lifecycle rules of all buckets now"))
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
				if err := printJSON(p.out, r); err != nil || len(r.SkippedNodes) == 0 {
					return err
				}
				return fmt.Errorf("the disks of these nodes were not scrubbed: %s",
					strings.Join(slices.Sorted(maps.Keys(r.SkippedNodes)), ", "))
			})
		},
	}
}
