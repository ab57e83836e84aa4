package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminCold() *cobra.Command {
	c := &cobra.Command{
		Use:   "cold",
		Short: "Manage storage tiering to buckets on other S3 servers",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	unmap := p.call("unmap CLASS", "Stop tiering a storage class", 1, "CLASS",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return cl.MapStorageClass(ctx, a[0], "")
		})
	unmap.Long = `Stop tiering a storage class.

When no storage class maps to a remote tier, its object data moves back to this server, which must have
enough free space. The remote tier keeps a copy while a backup or COMPLIANCE retention needs it. After
that you can delete the target.`
	c.AddCommand(unmap,
		p.call("map CLASS TARGET", "Tier a storage class's existing and future object data to a target", 2,
			"CLASS TARGET", func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				if a[1] == "" {
					return nil, fmt.Errorf("%w: the target name is empty", errUsage)
				}
				return cl.MapStorageClass(ctx, a[0], a[1])
			}),
		p.call("status", "Show the remote tiers, and the backups for which they retain deleted data", 0, "",
			func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) { return cl.RemoteTiers(ctx) }),
		p.call("forget-backups PLACE",
			"Release deleted data that is retained only for one backup destination", 1, "PLACE",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.ForgetBackups(ctx, a[0])
			}))
	return c
}
