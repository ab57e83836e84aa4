package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/migration"
)

const maxMigrationWorkers = 128

// migrateFlags are the flags that all migration sources share.
type migrateFlags struct {
	profile, sourceProfile, sourceRegion string
	rate, report                         string
	dryRun, json, operatorAccount        bool
	selection                            migrate.Selection
}

func (p *program) migrate() *cobra.Command {
	c := &cobra.Command{
		Use:   "migrate",
		Short: "Migrate from another object store or cloud to this machine's server",
		Long: `Migrate from another object store or cloud to this machine's server.

Run the same command again to resume after an interruption, or to copy only what has changed since the
last run. The command prints a report, and exits with status 6 if something could not be migrated.`,
		Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	f := new(migrateFlags)
	c.AddCommand(p.migrateS3(f), p.migrateMinIO(f), p.migrateSwift(f), p.migrateEC2(f))
	for _, source := range c.Commands() {
		f.addCommonFlags(source)
	}
	c.AddCommand(p.migrateReport())
	return c
}

func (f *migrateFlags) addCommonFlags(c *cobra.Command) {
	addDataFlag(c)
	s := c.Flags()
	s.StringVar(&f.sourceProfile, "source-profile", "", "AWS profile `name` with credentials for the source")
	s.StringVar(&f.sourceRegion, "source-region", "", "`region` of the source")
	s.StringVar(&f.profile, "profile", "",
		"AWS profile `name` for the destination account; defaults to the operator's account")
	s.BoolVar(&f.dryRun, "dry-run", false, "only report what a run would do")
	s.StringVar(&f.rate, "rate", "0", "maximum read rate, as a `size` per second; 0 for no limit")
	s.BoolVar(&f.json, "json", false, "print the report as JSON")
	s.StringVar(&f.report, "report", "", "also write the report as JSON to this `file`")
}

const operatorAccountFlag = "operator-account"

// addUserFlags adds the flags of a source with users.
func (f *migrateFlags) addUserFlags(c *cobra.Command) {
	c.Flags().BoolVar(&f.selection.NoUsers, "no-users", false, "skip users, groups, roles and policies")
	c.Flags().BoolVar(&f.operatorAccount, operatorAccountFlag, false,
		"allow migrated users to keep their permissions in the operator's account")
}

// checkAccount keeps the users of a source out of the operator's account, unless the operator has asked for them.
func (f *migrateFlags) checkAccount(c *cobra.Command, to *migrate.Target) error {
	// Only the commands for sources with users define this flag.
	hasUsers := c.Flags().Lookup(operatorAccountFlag) != nil && !f.selection.NoUsers
	if !hasUsers || !to.Operator || f.operatorAccount {
		return nil
	}
	return fmt.Errorf("%w: the source's users would get their permissions in the operator's account; choose another "+
		"account with --profile, skip the users with --no-users, or allow this with --operator-account", errUsage)
}

// addBucketFlags adds the flags of a source of objects.
func (f *migrateFlags) addBucketFlags(c *cobra.Command) {
	s, to := c.Flags(), &f.selection
	s.StringArrayVar(&to.Buckets, "bucket", nil, "copy only the bucket with this `name`; may be repeated")
	s.BoolVar(&to.Overwrite, "overwrite", false,
		"write to existing buckets and overwrite objects that did not come from this source")
	s.BoolVar(&to.KeepDeleted, "keep-deleted", false, "keep what the source has deleted since an earlier run")
	s.IntVar(&to.Workers, "workers", 16, "`number` of objects to read concurrently")
}

// migrateObjects runs the migration of a source of objects.
func (p *program) migrateObjects(c *cobra.Command, f *migrateFlags, o migrate.Options, from migrate.Source) error {
	if n := f.selection.Workers; n < 1 || n > maxMigrationWorkers {
		return fmt.Errorf("%w: --workers must be 1 to %d", errUsage, maxMigrationWorkers)
	}
	return p.runMigration(c, f, o, func(ctx context.Context, run *migrate.Run, to *migrate.Target) error {
		return migrate.Copy(ctx, run, from, to, f.selection)
	})
}

// runMigration calls work, shows its progress here and in the console, and prints the report. It sets o.Kind, o.DryRun
// and o.Rate from the command and its flags.
func (p *program) runMigration(
	c *cobra.Command, f *migrateFlags, o migrate.Options,
	work func(context.Context, *migrate.Run, *migrate.Target) error,
) (err error) {
	o.Kind, o.DryRun = c.Name(), f.dryRun
	if o.Rate, err = config.ParseSize(f.rate); err != nil {
		return fmt.Errorf("%w: --rate: %w", errUsage, err)
	}
	ctx, stop := interrupted(c.Context())
	defer stop()
	admin, err := p.socketClient(c)
	if err != nil {
		return err
	}
	defer admin.Close()
	local, err := p.localServer(c)
	if err != nil {
		return err
	}
	to, err := migrate.NewTarget(ctx, admin, local, f.profile)
	if err != nil {
		return err
	}
	if err := f.checkAccount(c, to); err != nil {
		return err
	}
	o.Account = to.Account
	if f.report != "" { // fail on a bad path now, not hours later
		if err := os.WriteFile(f.report, nil, 0o600); err != nil {
			return fmt.Errorf("%w: --report: %v", errUsage, err)
		}
	}
	run := migrate.NewRun(o)
	if err := to.Publish(ctx, run.Progress()); err != nil {
		return err
	}
	hide := p.showMigration(ctx, run, to)
	err = work(ctx, run, to)
	hide()
	report := run.End(err)
	// Restore default signal handling. The final report needs a new context, because ctx is now canceled.
	stop()
	last, cancel := context.WithTimeout(c.Context(), 30*time.Second)
	defer cancel()
	switch err := errors.Join(p.printReport(f, report), to.Publish(last, report)); {
	case report.State == migration.Interrupted:
		return errors.Join(fmt.Errorf("%s; the same command resumes the migration", report.Error), err)
	case report.State == migration.Incomplete && err == nil:
		return exitStatus(ExitSkipped)
	default:
		return err
	}
}

func (p *program) printReport(f *migrateFlags, r migration.Report) error {
	data, err := json.MarshalIndent(r, "", "  ")
	data = append(data, '\n')
	if err == nil && f.report != "" {
		err = os.WriteFile(f.report, data, 0o600)
	}
	if !f.json {
		data = []byte(migrate.FormatReport(r))
	}
	_, printing := p.out.Write(data)
	return cmp.Or(err, printing)
}

// showMigration sends the progress to the server, and shows a bar on a terminal, or else a line every ten seconds.
func (p *program) showMigration(ctx context.Context, run *migrate.Run, to *migrate.Target) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var showing sync.WaitGroup
	showing.Go(func() {
		for controller.Sleep(ctx, migration.ReportInterval) {
			// Do not cancel the call: the server might still apply it after the final report.
			call, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
			_ = to.Publish(call, run.Progress()) // the migration notices a failed server itself
			cancel()
		}
	})
	showing.Go(func() {
		const clearLine = "\r\x1b[K"
		if !isTerminal(p.err) {
			for controller.Sleep(ctx, 10*time.Second) {
				fmt.Fprintln(p.err, migrate.FormatProgress(run.Progress().Progress))
			}
			return
		}
		defer fmt.Fprint(p.err, clearLine)
		for controller.Sleep(ctx, time.Second/4) {
			width, _, _ := term.GetSize(int(p.err.Fd()))
			fmt.Fprintf(p.err, "%s%.*s", clearLine, cmp.Or(width, 80)-1,
				migrate.FormatProgress(run.Progress().Progress))
		}
	})
	return func() { cancel(); showing.Wait() }
}

func (p *program) migrateReport() *cobra.Command {
	c := &cobra.Command{
		Use:   "report [ID]",
		Short: "List the migrations of a server, or show the latest report of one migration",
		// Accept zero or one argument.
		Args: func(c *cobra.Command, a []string) error { return args(min(len(a), 1), "[ID]")(c, a) },
		RunE: func(c *cobra.Command, a []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				if len(a) == 0 {
					return cl.ListMigrations(ctx)
				}
				return cl.Migration(ctx, a[0])
			})
		},
	}
	addRemoteFlags(c)
	return c
}
