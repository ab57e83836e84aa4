package cli

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/storage/backup"
)

// place builds a self-contained backup destination for the server, which shares neither this command's working
// directory nor its environment.
func (p *program) place(location string, f *destinationFlags) (place backups.Destination, err error) {
	if place.Passphrase, err = p.readPassphrase(f); err != nil {
		return place, err
	}
	if !strings.Contains(location, "://") && location != "" {
		place.Location, err = filepath.Abs(location)
		return place, err
	}
	place.Location, place.Endpoint, place.Variables = location, p.access(f).EndpointOf(), map[string]string{}
	for _, name := range []string{
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_REGION", "AWS_DEFAULT_REGION",
	} {
		place.Variables[name] = p.getenv(name)
	}
	if file := p.getenv("AWS_CA_BUNDLE"); file != "" {
		place.Variables["AWS_CA_BUNDLE"], err = filepath.Abs(file)
	}
	return place, err
}

// onSocket calls f with a client for the admin socket in the data directory. Backup commands cannot use --endpoint-url
// for this, because there it names the backup destination's server.
func (p *program) onSocket(c *cobra.Command, f func(context.Context, *adminapi.Client) error) error {
	cl, err := p.socketClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := interrupted(c.Context())
	defer cancel()
	return f(ctx, cl)
}

func (p *program) backupSchedule() *cobra.Command {
	var f destinationFlags
	var s adminapi.BackupSchedule
	c := &cobra.Command{
		Use:   "schedule DIRECTORY|s3://BUCKET/PREFIX",
		Short: "Schedule regular backups of the running server, starting now",
		Long: `Schedule regular backups of the running server, starting now. This replaces any existing schedule.

Backups are fully encrypted with the passphrase. Keep a copy of it elsewhere, because it cannot be
recovered. The server stores the passphrase encrypted with its master key. For an S3 destination it also
stores AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY that way.`,
		Args: args(1, "DIRECTORY|s3://BUCKET/PREFIX"),
	}
	addDataFlag(c)
	f.define(c, autoRate)
	f.definePassphrase(c)
	c.Flags().DurationVar(&s.Every, "every", 24*time.Hour, "`time` between two backups")
	at := c.Flags().String("at", "03:00", "`time` of day, in UTC, to which the schedule is aligned")
	c.Flags().IntVar(&s.Keep, "keep", 14, "`number` of most recent complete backups to keep")
	c.Flags().DurationVar(&s.VerifyEvery, "verify-every", 7*24*time.Hour,
		"`time` between full verifications of the backups")
	c.Flags().BoolVar(&s.IncludeTiered, "include-tiered", false, includeTieredUsage)
	c.RunE = func(c *cobra.Command, a []string) error {
		clock, err := time.Parse("15:04", *at)
		if err != nil {
			return fmt.Errorf("%w: --at %q is not a time such as 03:00", errUsage, *at)
		}
		s.At = time.Duration(60*clock.Hour()+clock.Minute()) * time.Minute
		if s.Rate, err = f.perSecond(); err != nil {
			return err
		}
		if s.Destination, err = p.place(a[0], &f); err != nil {
			return err
		}
		dir, _, err := p.dataDir(c)
		if err != nil {
			return err
		}
		if err := p.rejectBackupToSelf(dir, s.Destination.Endpoint); err != nil {
			return err
		}
		return p.onSocket(c, func(ctx context.Context, cl *adminapi.Client) error {
			if err := cl.PutBackupSchedule(ctx, s); err != nil {
				return err
			}
			fmt.Fprintln(p.out, `The first backup starts now. "aureole status" shows the last successful backup.`)
			return nil
		})
	}
	return c
}

func (p *program) backupUnschedule() *cobra.Command {
	c := &cobra.Command{
		Use: "unschedule", Short: "Stop scheduled backups; existing backups are kept", Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.onSocket(c, func(ctx context.Context, cl *adminapi.Client) error {
				return cl.DeleteBackupSchedule(ctx)
			})
		},
	}
	addDataFlag(c)
	return c
}

func (p *program) backupRestoreBucket() *cobra.Command {
	var f destinationFlags
	var in backups.RestoreInput
	c := &cobra.Command{
		Use:   "restore-bucket BUCKET[/PREFIX]",
		Short: "Restore a bucket's missing objects from a backup into the running server",
		Long: `Restore a bucket's missing objects and versions into the running server, from a backup of the same
server.

Nothing is replaced or deleted. To recover overwritten objects, restore into another bucket with --to. A
missing bucket is created without its policy and rules. If the command is interrupted, run it again.
Large versions that were just deleted can be restored only after the server's --delete-grace; the
command waits for that.`,
		Args: args(1, "BUCKET[/PREFIX]"),
	}
	addDataFlag(c)
	f.define(c, "")
	f.definePassphrase(c)
	from := c.Flags().String("from", "", "backup `destination` to read; defaults to the scheduled one")
	c.Flags().StringVar(&in.ID, "id", "", "ID of the `backup`, as shown by backup list; defaults to the latest")
	c.Flags().StringVar(&in.To, "to", "", "restore into this `bucket` of the same account instead")
	c.RunE = func(c *cobra.Command, a []string) (err error) {
		in.Bucket, in.Prefix, _ = strings.Cut(strings.TrimPrefix(a[0], "s3://"), "/")
		if *from != "" {
			if in.From, err = p.place(*from, &f); err != nil {
				return err
			}
		}
		return p.onSocket(c, func(ctx context.Context, cl *adminapi.Client) error {
			r, err := cl.RestoreBucket(ctx, in)
			if err != nil {
				return err
			}
			return printRestored(p.out, r)
		})
	}
	return c
}

func printRestored(w io.Writer, r backups.Restored) error {
	fmt.Fprintf(w, "%s: %d versions restored (%s), %d already existed\n", r.ID, r.Restored, bytesText(r.Bytes),
		r.Present)
	if r.Repaired > 0 {
		fmt.Fprintf(w, "%d existing versions had lost their data, and were repaired.\n", r.Repaired)
	}
	if r.Created {
		fmt.Fprintln(w, "The bucket is new: it has no policy, no ACLs and no rules.")
	}
	if r.Skipped > 0 {
		fmt.Fprintf(w, "%d were skipped, because they would replace or hide an object; see --to.\n", r.Skipped)
	}
	if r.Lost > 0 {
		return fmt.Errorf("%w: it is missing the data of %d versions: %q", backup.ErrDamaged, r.Lost, r.LostKeys)
	}
	if r.Unreadable > 0 {
		return fmt.Errorf("%d existing versions are still unreadable; see aureole admin losses, and try an older "+
			"backup; if their remote tier is gone, restore them into another bucket with --to", r.Unreadable)
	}
	return nil
}

// backupText describes the backups for "aureole status".
func backupText(s *backups.Status) string {
	text := "none"
	if s.Last != nil {
		text = fmt.Sprintf("the last good one is %v old, in %s", time.Since(s.Last.Time).Round(time.Second),
			s.Last.Destination)
		if s.Last.TieredBytes > 0 {
			text += ", without the " + bytesText(s.Last.TieredBytes) + " in remote tiers"
		}
	}
	switch c := s.Schedule; {
	case c == nil:
		return text + `   (no schedule: see "aureole backup schedule --help")`
	case c.Suspended:
		return text + "   (the schedule is suspended)"
	case c.Damaged > 0:
		return text + "   (DAMAGED files were found since)"
	case c.Verified.IsZero():
		return fmt.Sprintf("%s   (every %v, not verified yet)", text, c.Every)
	default:
		return fmt.Sprintf("%s   (every %v, verified %s)", text, c.Every, c.Verified.Format("2006-01-02 15:04 MST"))
	}
}
