package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
)

// maxShownDifferences is the maximum number of differing versions that the sync command prints per bucket.
const maxShownDifferences = 20

// replicationCommand holds the flags of the commands for replication.
type replicationCommand struct {
	*program
	own, compare, deleteMarkers, noWait, asJSON bool
}

func (p *program) adminReplication() *cobra.Command {
	r := &replicationCommand{program: p}
	c := &cobra.Command{
		Use:   "replication",
		Short: "Show the replication backlog, and resynchronize destinations",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.PersistentFlags().BoolVar(&r.own, "own", false,
		"act on your own account's buckets; needs no operator permissions")
	run := func(f func(context.Context, *adminapi.Client, []string) error) func(*cobra.Command, []string) error {
		return func(c *cobra.Command, buckets []string) error {
			if r.own && len(buckets) == 0 {
				return fmt.Errorf("%w: --own needs a BUCKET", errUsage)
			}
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error { return f(ctx, cl, buckets) })
		}
	}
	status := &cobra.Command{
		Use:   "status [BUCKET...]",
		Short: "Show pending and failed replication, with the reasons",
		RunE:  run(r.status),
	}
	status.Flags().BoolVar(&r.asJSON, "json", false, "print JSON")
	send := &cobra.Command{
		Use:   "sync [BUCKET...]",
		Short: "Compare buckets with their replication destinations, and send missing versions",
		Long: `Compare buckets with their replication destinations, and send missing versions: those that predate the
rules, failed to replicate, or were lost at the destination. Replicas are sent too, so the command can
repopulate an empty region. It deletes nothing. Without BUCKET, it covers all buckets with replication
rules.

An object that is current on one side and behind a delete marker on the other is reported as a conflict.
The command hides no current object unless you add --delete-markers. Current objects that only the
paired region has are reported as extra.

The command waits until everything is sent. You can interrupt it and run it again. The exit status is 1
if a destination is still missing a version that a rule selects, or if there is a conflict.`,
		RunE: run(r.sync),
	}
	send.Flags().BoolVar(&r.compare, "compare", false, "only compare, and send nothing")
	send.Flags().BoolVar(&r.deleteMarkers, "delete-markers", false,
		"also send delete markers that hide a current object at the destination")
	send.Flags().BoolVar(&r.noWait, "no-wait", false, "return as soon as everything is queued")
	c.AddCommand(status, send)
	return c
}

func (r *replicationCommand) status(ctx context.Context, cl *adminapi.Client, buckets []string) error {
	if len(buckets) == 0 {
		// The empty name selects all buckets.
		buckets = []string{""}
	}
	all := []replication.Backlog{}
	for _, bucket := range buckets {
		some, err := cl.ReplicationBacklogs(ctx, r.own, bucket)
		if err != nil {
			return err
		}
		all = append(all, some...)
	}
	if r.asJSON {
		return printJSON(r.out, all)
	}
	if len(all) == 0 {
		fmt.Fprintln(r.out, "Nothing is pending, and nothing has failed.")
	}
	printBacklogs(r.out, all)
	return nil
}

func printBacklogs(w io.Writer, all []replication.Backlog) {
	for _, l := range all {
		fmt.Fprintf(w, "%s to %s (rule %q): %s\n", l.Bucket, l.Destination, l.Rule, backlogText(l.Counts))
		if l.Delay != "" {
			fmt.Fprintf(w, "    waiting: %s\n", l.Delay)
		}
		if l.Refusal != "" {
			fmt.Fprintf(w, "    failed: %s\n", l.Refusal)
		}
		if l.Held > 0 {
			fmt.Fprintf(w, "    held back until the failed versions are sent or deleted: %d\n", l.Held)
		}
	}
}

func backlogText(c replication.Counts) string {
	text := fmt.Sprintf("%d waiting", c.Pending)
	if c.Partial {
		text = "at least " + text
	}
	if c.Pending > 0 {
		text += fmt.Sprintf(" (%s, the oldest for %v)", bytesText(c.PendingBytes),
			time.Duration(c.AgeSeconds)*time.Second)
	}
	return fmt.Sprintf("%s, %d failed", text, c.Failed)
}

func (r *replicationCommand) sync(ctx context.Context, cl *adminapi.Client, buckets []string) (err error) {
	if len(buckets) == 0 {
		if buckets, err = cl.ListReplicatedBuckets(ctx); len(buckets) == 0 {
			return cmp.Or(err, errors.New("no bucket has replication rules"))
		}
	}
	var failures []error
	for _, bucket := range buckets {
		if err := r.syncBucket(ctx, cl, bucket); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", bucket, err))
		}
	}
	return errors.Join(failures...)
}

func (r *replicationCommand) syncBucket(ctx context.Context, cl *adminapi.Client, bucket string) error {
	states, queued, shown := map[replication.State]int64{}, int64(0), 0
	var repaired, lost int64
	options := replication.SyncOptions{Send: !r.compare, DeleteMarkers: r.deleteMarkers}
	for from := new(replication.Position); from != nil; {
		page, err := cl.SyncReplicas(ctx, r.own,
			adminapi.SyncRequest{Bucket: bucket, From: *from, SyncOptions: options})
		if err != nil {
			return err
		}
		for state, n := range page.States {
			states[state] += n
		}
		for _, d := range page.Differences {
			if shown++; shown <= maxShownDifferences {
				fmt.Fprintln(r.out, strings.TrimSpace(
					fmt.Sprintf("%s in %s: %q, version %s  %s", d.State, d.Destination, d.Key, d.Version, d.Reason)))
			}
		}
		from, queued = page.Next, queued+page.Queued
		repaired, lost = repaired+page.Repaired, lost+page.Lost
	}
	fmt.Fprintf(r.out, "%s: %d equal", bucket, states[replication.Equal])
	delete(states, replication.Equal)
	for _, state := range slices.Sorted(maps.Keys(states)) {
		fmt.Fprintf(r.out, ", %d %s", states[state], state)
	}
	fmt.Fprintf(r.out, "; %d queued\n", queued)
	if repaired > 0 {
		fmt.Fprintf(r.out, "%s: the lost data of %d versions was repaired\n", bucket, repaired)
	}
	// Sending does not resolve these states. Missing and different versions count only if nothing was sent.
	lacking := states[replication.Refused] + states[replication.Excluded] + states[replication.Conflict]
	if r.compare {
		lacking += states[replication.Missing] + states[replication.Different] + states[replication.Extra]
	} else if !r.noWait {
		if err := r.wait(ctx, cl, bucket); err != nil {
			return err
		}
	}
	if lost > 0 {
		return fmt.Errorf("%d versions are still missing their data; run aureole admin losses in both regions", lost)
	}
	if lacking > 0 {
		return fmt.Errorf("the destinations differ (versions: %d)", lacking)
	}
	return nil
}

// wait blocks until every version that is queued now has been replicated or has failed. It does not wait for later
// writes.
func (r *replicationCommand) wait(ctx context.Context, cl *adminapi.Client, bucket string) error {
	const reportEvery, clockSkew = 30 * time.Second, 5 * time.Second // entry ages are measured by the nodes' clocks
	started, reported := time.Now(), time.Now()
	for {
		waited := time.Since(started)
		all, err := cl.ReplicationBacklogs(ctx, r.own, bucket)
		if err != nil {
			return err
		}
		switch sum := replication.Sum(all); {
		// The oldest pending version predates this wait, so keep waiting.
		case sum.Pending > sum.Held && sum.AgeSeconds >= (waited-clockSkew).Seconds():
		case sum.Failed > 0:
			printBacklogs(r.out, all)
			return fmt.Errorf("replication has failed (versions: %d)", sum.Failed)
		default:
			return nil
		}
		if time.Since(reported) > reportEvery {
			printBacklogs(r.err, all)
			reported = time.Now()
		}
		if !controller.Sleep(ctx, min(100*time.Millisecond+waited/10, 10*time.Second)) {
			return ctx.Err()
		}
	}
}
