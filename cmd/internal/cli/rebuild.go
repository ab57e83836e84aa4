package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/journal"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

const missingPeriod = `Changes after %s may be missing. They can include revoked credentials and permissions,
Object Lock retention and legal holds. Check the audit log for that period, and apply them again.
`

const afterRebuild = `The metadata store was rebuilt. Start the server, or all nodes, with the usual settings. Then run:
  aureole admin salvage BUCKET --since %s   copies newer object data into one of your buckets
  aureole admin confirm-original                              resumes replication, backups and expiration
`

func (p *program) rebuild() *cobra.Command {
	o := recovery.RebuildOptions{Prepare: func(ctx context.Context, store kv.Store) error {
		return errors.Join(incarnation.MarkRebuilt(ctx, store), records.DistrustMirrors(ctx, store))
	}}
	c := &cobra.Command{
		Use:   "rebuild DIR...",
		Short: "Rebuild a lost metadata store from the data disks",
		Long: `Rebuild a lost or corrupt metadata store from the journal on the data disks. Normally at most the last
minute of changes is missing afterwards. Object data stays in place.

Stop the server and name its data directories. For a cluster that has lost all replicas, stop all storage
nodes, mount their directories on one machine, and name them all. Each node gets a replica, and then
starts on its own machine again.

If the command is interrupted, repeat it with the same directories and --force.`,
	}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "verify the journal and show its time, but replace nothing")
	c.Flags().BoolVar(&o.Force, "force", false, "replace an intact metadata store too; its files are kept")
	c.RunE = func(c *cobra.Command, dirs []string) error {
		if len(dirs) == 0 {
			return fmt.Errorf("%w: name the data directories", errUsage)
		}
		o.Dirs, o.Log = dirs, p.quiet()
		r, err := recovery.Rebuild(c.Context(), o)
		for _, w := range r.Warnings {
			fmt.Fprintln(p.err, "warning:", w)
		}
		switch {
		case errors.Is(err, datadir.ErrInUse):
			return fmt.Errorf("%w; %w", err, errStillRunning)
		case errors.Is(err, recovery.ErrStoreIntact):
			return fmt.Errorf("%w, and may be newer than the journal; start the server, see aureole cluster recover, "+
				"or add --force", err)
		case errors.Is(err, journal.ErrNotFound):
			return fmt.Errorf("%w; name all data directories and check their node.key, or restore a backup", err)
		case err != nil:
			return err
		}
		fmt.Fprintf(p.out, missingPeriod, r.Time.Format(time.RFC3339))
		if len(r.Kept) > 0 {
			fmt.Fprintf(p.out, "The old files are kept in %s.\n", strings.Join(r.Kept, ", "))
		}
		if !o.DryRun {
			// A slow upload writes data long before it is acknowledged.
			fmt.Fprintf(p.out, afterRebuild, r.Time.Add(-24*time.Hour).Format(time.RFC3339))
		}
		return nil
	}
	return c
}

func (p *program) salvage() *cobra.Command {
	var in object.SalvageInput
	c := &cobra.Command{
		Use:   "salvage BUCKET",
		Short: "Copy object data whose metadata was lost into a bucket",
		Long: `Copy object data whose metadata was lost in a rebuild or repair into a bucket of the operator's account.

The names begin with the original bucket and key. The data belongs to all accounts, so use a private
bucket. Nothing is deleted. If the command is interrupted, run it again.`,
		Args: args(1, "BUCKET"),
	}
	c.Flags().TimeVar(&in.Since, "since", time.Time{}, []string{time.RFC3339},
		"examine only data written after this `time`, which is much faster")
	c.RunE = func(c *cobra.Command, a []string) error {
		in.Bucket = strings.TrimPrefix(a[0], "s3://")
		return p.onSocket(c, func(ctx context.Context, cl *adminapi.Client) error {
			r, err := cl.Salvage(ctx, in)
			if err != nil {
				return err
			}
			fmt.Fprintf(p.out, "%d objects and parts are in %s.\n", r.Objects, in.Bucket)
			for _, problem := range r.Problems {
				fmt.Fprintf(p.out, "not salvaged: %q\n", problem)
			}
			if r.Failed > 0 {
				return fmt.Errorf("%d could not be salvaged; their data stays on the disks", r.Failed)
			}
			return nil
		})
	}
	return c
}
