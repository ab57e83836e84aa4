package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/platform"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// passphraseEnv is the environment variable with the passphrase. There is no flag for it, because other users could see
// that with ps.
const passphraseEnv = "AUREOLE_BACKUP_PASSPHRASE"

// autoRate chooses a rate that leaves the server enough of the disk's throughput.
const autoRate = "auto"

const includeTieredUsage = "also copy the object data that is in remote tiers"

// destinationFlags are the flags for accessing a backup destination, shared by all backup commands.
type destinationFlags struct {
	endpoint   string
	passphrase string // name of a file
	rate       string
	nodeKey    string // name of a file
	unsigned   bool

	known string // the passphrase, once its file was read; the file may be a pipe
}

// define adds the flags to c. rate is the default of --rate, or "" to omit that flag.
func (f *destinationFlags) define(c *cobra.Command, rate string) {
	c.Flags().StringVar(&f.endpoint, "endpoint-url", "",
		"S3 endpoint `URL` for s3:// destinations; defaults to AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or Amazon S3")
	usage := "maximum read rate, as a `size` per second; 0 for no limit"
	if rate == autoRate {
		usage += "; auto is 32MiB while the server has clients, and otherwise no limit"
	}
	if rate != "" {
		c.Flags().StringVar(&f.rate, "rate", rate, usage)
	}
}

func (f *destinationFlags) definePassphrase(c *cobra.Command) {
	c.Flags().StringVar(&f.passphrase, "passphrase-file", "",
		"`file` with the backup passphrase ("+passphraseEnv+")")
}

func (p *program) access(f *destinationFlags) recovery.Access {
	return recovery.Access{Endpoint: f.endpoint, Env: p.getenv, Network: p.network}
}

// getenv returns an environment variable that the process was given. If there are several of the same name, the last
// one counts.
func (p *program) getenv(name string) string {
	for _, e := range slices.Backward(p.environ) {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			return v
		}
	}
	return ""
}

func (p *program) repository(ctx context.Context, place string, f *destinationFlags) (*backup.Repository, error) {
	t, err := recovery.OpenTarget(place, p.access(f))
	if err != nil {
		return nil, err
	}
	return p.unlock(ctx, t, f, false)
}

// unlock opens the repository in a target. With encrypt, an empty target becomes an encrypted repository.
func (p *program) unlock(
	ctx context.Context, t backup.Target, f *destinationFlags, encrypt bool,
) (*backup.Repository, error) {
	passphrase, err := p.readPassphrase(f)
	if err != nil {
		return nil, err
	}
	if encrypt {
		return backup.Encrypt(ctx, t, passphrase)
	}
	repo, err := backup.Unlock(ctx, t, passphrase)
	if errors.Is(err, backup.ErrEncrypted) {
		err = fmt.Errorf("%w: provide it with %s or --passphrase-file", err, passphraseEnv)
	}
	return repo, err
}

// readPassphrase returns the passphrase, or "" if there is none.
func (p *program) readPassphrase(f *destinationFlags) (string, error) {
	if f.passphrase == "" {
		return p.getenv(passphraseEnv), nil
	}
	if f.known != "" {
		return f.known, nil
	}
	data, err := os.ReadFile(f.passphrase)
	if err != nil {
		return "", fmt.Errorf("passphrase: %w", err)
	}
	s := strings.TrimRight(string(data), "\r\n")
	if s == "" {
		return "", fmt.Errorf("passphrase: %s is empty", f.passphrase)
	}
	f.known = s
	return s, nil
}

func (f *destinationFlags) perSecond() (int64, error) {
	if f.rate == autoRate {
		return recovery.AutoRate, nil
	}
	n, err := config.ParseSize(f.rate)
	if err != nil {
		return 0, fmt.Errorf("%w: --rate: %w", errUsage, err)
	}
	return n, nil
}

func (p *program) backup() *cobra.Command {
	var f destinationFlags
	var keys string
	var newPassphrase, encrypt, includeTiered bool
	c := &cobra.Command{
		Use:   "backup DIRECTORY|s3://BUCKET/PREFIX",
		Short: "Back up a running or stopped server",
		Long: `Create a point-in-time backup of objects, versions, buckets and their settings, users, keys and EC2
metadata. Instance disks are not included. The server may be running or stopped. Backups to the same
destination are incremental.

The server's keys (node.key and its certificates) decrypt users' secrets and encrypted objects, so the
backup protects them with a passphrase:

  AUREOLE_BACKUP_PASSPHRASE=… aureole backup /mnt/backups
  aureole backup s3://bucket/aureole --passphrase-file /root/passphrase --endpoint-url https://s3.example

Use --keys clear to store the keys unencrypted, or --keys none to omit them. If you omit them, keep
node.key elsewhere: a restored server cannot start without it.`,
		Args: args(1, "DIRECTORY|s3://BUCKET/PREFIX"),
	}
	addDataFlag(c)
	f.define(c, autoRate)
	f.definePassphrase(c)
	c.Flags().StringVar(&keys, "keys", backup.KeysSealed,
		"how to store the server's `keys`: sealed (encrypted), none or clear")
	c.Flags().BoolVar(&newPassphrase, "new-passphrase", false,
		"allow a different passphrase; earlier backups keep theirs")
	c.Flags().BoolVar(&encrypt, "encrypt", false,
		"encrypt all data at the destination with the passphrase; cannot be turned off later")
	c.Flags().BoolVar(&includeTiered, "include-tiered", false, includeTieredUsage)
	c.MarkFlagsMutuallyExclusive("encrypt", "new-passphrase")
	c.MarkFlagsMutuallyExclusive("encrypt", "keys")
	c.RunE = func(c *cobra.Command, a []string) error {
		o, err := p.backupOptions(c, &f, keys)
		if err != nil {
			return err
		}
		o.NewPassphrase = newPassphrase
		t, err := recovery.OpenTarget(a[0], p.access(&f))
		if err != nil {
			return err
		}
		ctx, cancel := interrupted(c.Context())
		defer cancel()
		place, err := p.place(a[0], &f)
		if err != nil {
			return err
		}
		s, ctx, release, err := p.snapshot(ctx, c, o, place.String())
		if err != nil {
			return err
		}
		if recovery.IsBucket(a[0]) {
			err = p.rejectBackupToSelf(o.DataDir, p.access(&f).EndpointOf())
		}
		if f.rate == autoRate {
			t = recovery.Throttled(t, a[0], o.DataDir, s.Busy)
		}
		if s.Stopped {
			o.References = backups.ReferencesOfStopped
		} else if includeTiered && err == nil {
			var cl *adminapi.Client
			if cl, err = p.socketClient(c); err == nil {
				defer cl.Close()
				o.ReadTiered = cl.ReadTiered
			}
		}
		var repo *backup.Repository
		if err == nil {
			repo, err = p.unlock(ctx, t, &f, encrypt)
		}
		var m *backup.Manifest
		if err == nil {
			if p.network.Virtual == nil { // not in cloudtest, where the servers share this process
				platform.YieldToOthers()
			}
			m, err = recovery.Backup(ctx, repo, &s, o)
		}
		if cause := context.Cause(ctx); errors.Is(cause, adminapi.ErrSnapshotEnded) {
			err = cause
		}
		if errors.Is(err, recovery.ErrOtherPassphrase) {
			err = fmt.Errorf("%w: use the earlier passphrase, or change it for future backups with --new-passphrase",
				err)
		}
		if err = errors.Join(err, release()); err != nil {
			return err
		}
		fmt.Fprintf(p.out, "%s: %d blobs, %s, of which %s are new; keys: %s\n", m.ID(), m.Blobs, bytesText(m.Bytes),
			bytesText(m.NewBytes), m.Keys.Method)
		if m.TieredBytes > 0 {
			fmt.Fprintf(p.out, "It includes %s from remote tiers.\n", bytesText(m.TieredBytes))
		}
		if m.OmittedBytes > 0 && !includeTiered {
			fmt.Fprintf(p.out, "It lacks the %s in remote tiers; see --include-tiered.\n", bytesText(m.OmittedBytes))
		}
		if !m.Complete() {
			return fmt.Errorf(
				"the backup was saved without the data of these objects, which could not be read: %s (%s)",
				someOf(m.Missing), strings.Join(append(s.Down, "see aureole admin scrub"), "; "))
		}
		if !s.Stopped {
			p.recordBackup(c, repo, m, place)
		}
		return nil
	}
	c.AddCommand(p.backupList(), p.backupVerify(), p.backupPrune(), p.backupSchedule(), p.backupUnschedule(),
		p.backupRestoreBucket(), p.backupRestoreKey())
	return c
}

// recordBackup tells the server about a backup. A failure is only a warning, since the backup itself is valid.
func (p *program) recordBackup(
	c *cobra.Command, repo *backup.Repository, m *backup.Manifest, place backups.Destination,
) {
	err := p.onSocket(c, func(ctx context.Context, cl *adminapi.Client) error {
		b := backups.Describe(m, place)
		b.OldestEpoch = backups.OldestEpoch(ctx, repo)
		return cl.RecordBackup(ctx, b)
	})
	if err != nil {
		fmt.Fprintf(p.err, "warning: aureole status will not show this backup: %v\n", err)
	}
}

func (p *program) backupOptions(c *cobra.Command, f *destinationFlags, keys string) (o recovery.Options, err error) {
	o = recovery.Options{
		Keys: keys, Log: p.quiet(), BinaryVersion: buildinfo.Read().Version, References: backups.References,
		Network: p.network, TieredBlobs: backups.TieredBlobs,
	}
	if o.DataDir, _, err = p.dataDir(c); err != nil {
		return o, err
	}
	if o.Rate, err = f.perSecond(); err != nil {
		return o, err
	}
	switch keys {
	case backup.KeysNone, backup.KeysClear:
	case backup.KeysSealed:
		o.Passphrase, err = p.readPassphrase(f)
		if err == nil && o.Passphrase == "" {
			err = fmt.Errorf("%w: the server's keys need a passphrase: provide one with %s or --passphrase-file, "+
				"omit the keys with --keys none, or store them unencrypted with --keys clear", errUsage,
				passphraseEnv)
		}
	default:
		err = fmt.Errorf("%w: --keys %q is not one of sealed, none, clear", errUsage, keys)
	}
	return o, err
}

// quiet returns an errors-only logger, for server packages that a command calls.
func (p *program) quiet() *slog.Logger {
	return slog.New(slog.NewTextHandler(p.err, &slog.HandlerOptions{Level: slog.LevelError}))
}

// snapshot takes a snapshot through the running server, or of its directories if no server runs. The returned context
// is cancelled if the snapshot ends early.
func (p *program) snapshot(
	ctx context.Context, c *cobra.Command, o recovery.Options, place string,
) (recovery.Snapshot, context.Context, func() error, error) {
	s, release, err := recovery.TakeStopped(ctx, o.DataDir, o.Log)
	// ErrInUse means that a server is running, so the snapshot must come from it.
	if !errors.Is(err, datadir.ErrInUse) {
		return s, ctx, release, err
	}
	cl, err := p.socketClient(c)
	if err != nil {
		return s, nil, nil, err
	}
	s, held, done, err := cl.Snapshot(ctx, place)
	return s, held, func() error { done(); return nil }, err
}

// rejectBackupToSelf refuses a backup to a bucket on the server that is being backed up, because it would be lost
// together with the server. This happens easily after "aureole env", which sets the endpoint for the shell.
func (p *program) rejectBackupToSelf(dataPath, endpoint string) error {
	s, err := datadir.ReadServer(dataPath)
	if err != nil || strings.TrimSuffix(endpoint, "/") != s.Endpoint {
		return nil
	}
	return fmt.Errorf(
		"%w: the bucket is on the server that is being backed up; specify another server with --endpoint-url",
		errUsage)
}

func someOf(names []string) string {
	const few = 5
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}

func (p *program) backupList() *cobra.Command {
	var f destinationFlags
	var asJSON bool
	c := &cobra.Command{
		Use: "list DIRECTORY|s3://BUCKET/PREFIX", Short: "List backups, oldest first",
		Args: args(1, "DIRECTORY|s3://BUCKET/PREFIX"),
	}
	f.define(c, "")
	f.definePassphrase(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.RunE = func(c *cobra.Command, a []string) error {
		repo, err := p.repository(c.Context(), a[0], &f)
		if err != nil {
			return err
		}
		ctx, cancel := interrupted(c.Context())
		defer cancel()
		all, err := repo.List(ctx)
		if err != nil {
			return err
		}
		if asJSON {
			return printJSON(p.out, listed(all))
		}
		t := tabwriter.NewWriter(p.out, 0, 8, 2, ' ', 0)
		fmt.Fprintln(t, "ID\tTIME\tBLOBS\tSIZE\tNEW\tKEYS\tSTATE")
		for _, l := range listed(all) {
			fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", l.ID, l.Time.Local().Format(time.DateTime), l.Bodies,
				bytesText(l.Bytes), bytesText(l.NewBytes), l.Keys, l.State)
		}
		return t.Flush()
	}
	return c
}

// listedBackup is a line in the list of backups.
type listedBackup struct {
	ID       string    `json:"id"`
	Time     time.Time `json:"time,omitzero"`
	Bodies   int64     `json:"bodies"`
	Bytes    int64     `json:"bytes"`
	NewBytes int64     `json:"newBytes"`
	Keys     string    `json:"keys"`
	State    string    `json:"state"`

	OmittedBytes int64 `json:"omittedBytes,omitempty"` // in remote tiers
}

func listed(all []backup.Listed) []listedBackup {
	lines := make([]listedBackup, 0, len(all))
	for _, l := range all {
		b := listedBackup{ID: l.ID, State: "complete"}
		if m := l.Manifest; m != nil {
			b.Time, b.Bodies, b.Bytes, b.NewBytes, b.Keys = m.Created, m.Blobs, m.Bytes, m.NewBytes, m.Keys.Method
			if !m.Complete() {
				b.State = fmt.Sprintf("incomplete: %d objects are missing their data", len(m.Missing))
			}
			if b.OmittedBytes = m.OmittedBytes; b.OmittedBytes > 0 {
				b.State += ", without " + bytesText(m.OmittedBytes) + " in remote tiers"
			}
		} else {
			b.State = l.Err.Error()
		}
		lines = append(lines, b)
	}
	return lines
}

func (p *program) backupVerify() *cobra.Command {
	var f destinationFlags
	c := &cobra.Command{
		Use:   "verify DIRECTORY|s3://BUCKET/PREFIX [ID]",
		Short: "Read every file of one or all backups, and report corruption",
		Args:  atMost(2, "DIRECTORY|s3://BUCKET/PREFIX [ID]"),
	}
	f.define(c, "0")
	c.Flags().StringVar(&f.passphrase, "passphrase-file", "",
		"`file` with the passphrase, which authenticates the backups ("+passphraseEnv+")")
	f.defineAuthentication(c)
	c.RunE = func(c *cobra.Command, a []string) error {
		secrets, err := p.readSecrets(&f)
		if err != nil {
			return err
		}
		repo, err := p.repository(c.Context(), a[0], &f)
		if err != nil {
			return err
		}
		rate, err := f.perSecond()
		if err != nil {
			return err
		}
		ctx, cancel := interrupted(c.Context())
		defer cancel()
		// The ID is optional. Without it, all backups are verified.
		id := strings.Join(a[1:], "")
		r, err := repo.Verify(ctx, id, recovery.Pace(rate, nil))
		if err != nil {
			return err
		}
		for _, d := range r.Damage {
			fmt.Fprintln(p.out, d)
		}
		fmt.Fprintf(p.out, "%d backups, %d files, %s: %d damaged\n", r.Backups, r.Files, bytesText(r.Bytes),
			len(r.Damage))
		if len(r.Damage) > 0 {
			return fmt.Errorf("%w: back up again to rewrite the data that the server still has; if this command has "+
				"no write access to mark the damaged files, remove them first", backup.ErrDamaged)
		}
		return p.authenticate(ctx, repo, id, secrets, f.unsigned)
	}
	return c
}

func (p *program) backupPrune() *cobra.Command {
	var f destinationFlags
	var keep int
	c := &cobra.Command{
		Use:   "prune DIRECTORY|s3://BUCKET/PREFIX [ID]",
		Short: "Remove old backups, or one backup, and the files that no other backup needs",
		Args:  atMost(2, "DIRECTORY|s3://BUCKET/PREFIX [ID]"),
	}
	f.define(c, "")
	f.definePassphrase(c)
	c.Flags().IntVar(&keep, "keep", 0, "`number` of most recent backups to keep")
	c.RunE = func(c *cobra.Command, a []string) error {
		// Require exactly one of --keep and an ID.
		if (keep > 0) == (len(a) == 2) {
			return fmt.Errorf("%w: specify the backup to remove, or the number of backups to keep with --keep",
				errUsage)
		}
		repo, err := p.repository(c.Context(), a[0], &f)
		if err != nil {
			return err
		}
		ctx, cancel := interrupted(c.Context())
		defer cancel()
		stays, err := retentionFilter(ctx, repo, keep, a[1:])
		if err != nil {
			return err
		}
		r, err := repo.Prune(ctx, stays)
		if err != nil {
			return err
		}
		for _, id := range r.Backups {
			fmt.Fprintln(p.out, id)
		}
		fmt.Fprintf(p.out, "%d backups removed, %d files, %s\n", len(r.Backups), r.Files, bytesText(r.Bytes))
		return nil
	}
	return c
}

// retentionFilter returns a function that reports whether a backup is kept. If ids contains an id, every other backup
// is kept. Otherwise the newest keep backups are kept.
func retentionFilter(
	ctx context.Context, repo *backup.Repository, keep int, ids []string,
) (func(backup.Listed) bool, error) {
	all, err := repo.List(ctx)
	if err != nil {
		return nil, err
	}
	var drop []string
	if len(ids) == 1 {
		for _, l := range all {
			if strings.HasPrefix(l.ID, ids[0]) {
				drop = append(drop, l.ID)
			}
		}
		if len(drop) != 1 {
			return nil, fmt.Errorf("%w: %d backups begin with %q", backup.ErrNoBackup, len(drop), ids[0])
		}
	} else {
		// Damaged backups are not counted, so that they do not displace good backups.
		good := 0
		for _, l := range slices.Backward(all) {
			if good >= keep {
				drop = append(drop, l.ID)
			} else if l.Err == nil {
				good++
			}
		}
	}
	return func(l backup.Listed) bool { return !slices.Contains(drop, l.ID) }, nil
}

// atMost checks that there are 1 to n arguments.
func atMost(n int, names string) cobra.PositionalArgs {
	return func(c *cobra.Command, given []string) error {
		if len(given) < 1 || len(given) > n {
			return fmt.Errorf("%w: %s %s", errUsage, c.CommandPath(), names)
		}
		return nil
	}
}
