package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/storage/cluster"
)

func (p *program) index() *cobra.Command {
	c := &cobra.Command{
		Use: "index", Short: "Manage an object index in an external database", Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	addRemoteFlags(c)
	c.AddCommand(&cobra.Command{
		Use: "move", Short: "Migrate the embedded object index to the --index-store database", Args: args(0, ""),
		Long: `Migrate the object index from the nodes to the external database while the cluster stays online.

First restart every node with --index-store. If the command is interrupted, the cluster keeps serving;
run the command again on any storage node. The only way to undo the migration is to back up and restore.`,
		RunE: func(c *cobra.Command, _ []string) error { return p.remote(c, p.moveIndex) },
	}, &cobra.Command{
		Use: "accept-loss", Short: "Continue with a database that has lost commits", Args: args(0, ""),
		Long: `Continue with a database that has lost commits, such as one that was restored from its own backup.

Newer objects and buckets are lost, and their data is deleted as orphaned. Objects that were deleted or
overwritten since then reappear, possibly without their data: "aureole admin scrub" lists them. Restart
all nodes afterwards.`,
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.AcceptIndexLoss(ctx)
			})
		},
	})
	return c
}

func (p *program) moveIndex(ctx context.Context, cl *adminapi.Client) error {
	for {
		switch s, err := cl.MoveIndex(ctx); {
		case err != nil:
			return fmt.Errorf("%w; the command can be run again", err)
		case s.State == cluster.IndexExternal:
			fmt.Fprintln(p.out, "The index is in the database.")
			return nil
		default:
			fmt.Fprintf(p.out, "%d of %d shards have moved\n", s.Moved, s.Total)
		}
	}
}
