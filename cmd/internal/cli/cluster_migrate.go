package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

// migratePoll is the interval at which "cluster migrate" checks on the instance.
const migratePoll = 250 * time.Millisecond

func (p *program) clusterMigrate() *cobra.Command {
	var wait time.Duration
	c := p.call("migrate INSTANCE NODE", "Live-migrate an instance to a chosen host", 2, "INSTANCE NODE",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return nil, p.migrateInstance(ctx, cl, a[0], a[1], wait)
		})
	c.Long = `Live-migrate an instance to a chosen host in its Availability Zone, and wait until it is there.
A stopped instance moves with its volumes.

If the migration fails, the instance keeps running on its host. Interrupting the command does not cancel
the migration; run it again to keep waiting.`
	c.Flags().DurationVar(&wait, "wait", time.Hour, "maximum `time` to wait; 0 only starts the migration")
	return c
}

func (p *program) migrateInstance(ctx context.Context, cl *adminapi.Client, id, node string, wait time.Duration) error {
	if wait < 0 {
		return fmt.Errorf("--wait is %v; it must not be negative", wait)
	}
	begun, err := cl.MigrateInstance(ctx, id, node)
	if err != nil {
		return err
	}
	to := begun.MovesTo
	if begun.Host != to {
		fmt.Fprintf(p.out, "Migrating %s from %s to %s.\n", id, begun.Host, to)
	}
	for end := time.Now().Add(wait); wait > 0; time.Sleep(migratePoll) {
		switch at, err := cl.InstanceHost(ctx, id); {
		case err != nil:
			return fmt.Errorf("cannot follow the migration, which may continue; run the command again: %w", err)
		case at.Host == to:
			fmt.Fprintf(p.out, "%s is %s on %s.\n", id, at.State, to)
			return nil
		case at.MovesTo != to:
			return fmt.Errorf("%s did not migrate, and is %s on %s: %s", id, at.State, at.Host,
				cmp.Or(at.MoveError, "a host failed, or the owner changed the instance"))
		case time.Now().After(end):
			return fmt.Errorf("%s is still migrating after %v; run the command again to keep waiting", id, wait)
		}
	}
	return nil
}
