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
		Use: "index", Short: "Keep the records of objects in an external database", Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	addRemoteFlags(c)
	c.AddCommand(&cobra.Command{
		Use: "move", Short: "Move the embedded index to the database of --index-store", Args: args(0, ""),
		Long: `Move the records of objects from the nodes to the database, while the cluster serves.

First restart every node with --index-store. If the command is interrupted, the cluster goes on serving; run the
command again, on any node that stores data. Only a backup and a restore undo the move.`,
		RunE: func(c *cobra.Command, _ []string) error { return p.remote(c, p.moveIndex) },
	}, &cobra.Command{
		Use: "accept-loss", Short: "Go on with a database that has lost commits", Args: args(0, ""),
		Long: `Go on with a database that has lost commits, such as one that was restored from its own backup.

Newer objects and buckets are lost, and their bodies are removed as orphans. Objects that were deleted or replaced
since come back, and may lack their bodies: "aureole admin scrub" lists them. Restart all nodes afterwards.`,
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
