package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

func (p *program) restore() *cobra.Command {
	var f destinationFlags
	var id string
	o := recovery.RestoreOptions{}
	c := &cobra.Command{
		Use:   "restore DIRECTORY|s3://BUCKET/PREFIX --data DIR",
		Short: "Restore a backup into empty data directories",
		Long: `Restore the latest backup, or the one given by --id, into the --data directories, which must be empty or
not exist. Each directory becomes a device; their number may differ from the original server's. If a
restore is interrupted, run it again.

A backup without keys needs the original server's node.key (--node-key), which decrypts users' secrets
and encrypted objects. With --keys none everything else is restored, but the server does not start until
that file is in place.

The passphrase or the --node-key file also verifies that the backup has not been tampered with. Backups
from early builds have no signature, and need --unsigned.`,
		Args: args(1, "DIRECTORY|s3://BUCKET/PREFIX --data DIR"),
	}
	config.AddFlags(c.Flags(), "data")
	// The empty default omits the --rate flag.
	f.define(c, "")
	f.definePassphrase(c)
	keys := ""
	c.Flags().StringVar(&id, "id", "", "ID of the `backup`, as shown by backup list; defaults to the latest")
	f.defineAuthentication(c)
	c.Flags().StringVar(&keys, "keys", "", "none: restore without `keys`")
	c.Flags().BoolVar(&o.Incomplete, "incomplete", false, "restore a backup even if some objects' data is missing")
	includeTiered := c.Flags().Bool("include-tiered", false,
		"also restore the backup's data from remote tiers, to the data directories")
	c.RunE = func(c *cobra.Command, a []string) error {
		cfg, err := config.Load(c.Flags(), p.environ)
		if err != nil {
			return err
		}
		if keys != "" && keys != "none" {
			return fmt.Errorf("%w: --keys %q: the only valid value is none", errUsage, keys)
		}
		o.Data, o.NoKeys, o.Unsigned, o.Log = cfg.Data, keys == "none", f.unsigned, p.quiet()
		if o.Secrets, err = p.readSecrets(&f); err != nil {
			return err
		}
		repo, err := p.repository(c.Context(), a[0], &f)
		if err != nil {
			return err
		}
		ctx, cancel := interrupted(c.Context())
		defer cancel()
		m, err := repo.Find(ctx, id)
		if err != nil {
			return err
		}
		place, err := p.place(a[0], &f)
		if err != nil {
			return err
		}
		o.Prepare = func(ctx context.Context, store kv.Store) error { return backups.PrepareCopy(ctx, store, m, place) }
		restored := m.Bytes - m.TieredBytes
		if *includeTiered {
			o.RecallTiered, restored = backups.RecallTiered, m.Bytes
		}
		if err := recovery.Restore(ctx, repo, m, o); err != nil {
			if errors.Is(err, recovery.ErrNoKeys) {
				err = fmt.Errorf("%w: name the server's node.key with --node-key; without it neither users' secrets "+
					"nor encrypted objects can be read; to restore everything else until you find it, use --keys none",
					err)
			}
			if errors.Is(err, recovery.ErrNoPassphrase) {
				err = fmt.Errorf("%w: provide it with %s or --passphrase-file", err, passphraseEnv)
			}
			return explainUnsigned(err)
		}
		fmt.Fprintf(p.out, "%s restored into %s: %d blobs, %s\n", m.ID(), strings.Join(o.Data, ", "), m.Blobs,
			bytesText(restored))
		if restored < m.Bytes {
			fmt.Fprintf(p.out, "%s stay in remote tiers. If a tier is gone, restore with --include-tiered instead.\n",
				bytesText(m.TieredBytes))
		}
		fmt.Fprintln(p.out, "Settings are not restored. Configure the server again, for example with --require-mfa.")
		if len(m.Settings) > 0 {
			fmt.Fprintf(p.out, "The original had these settings:\n  %s\n", strings.Join(m.Settings, "\n  "))
		}
		fmt.Fprintln(p.out, "Replication, backups and expiration stay paused until you run "+
			"aureole admin confirm-original. Do not run that after a test restore.")
		// Neither a passphrase nor a node key was given.
		if !o.IsSet() {
			fmt.Fprintln(p.out, notAuthenticated)
		}
		if o.NoKeys {
			fmt.Fprintf(p.out, "The server will not start until %s/node.key is restored.\n", o.Data[0])
		}
		return nil
	}
	return c
}

func (p *program) confirmOriginal() *cobra.Command {
	c := p.call("confirm-original", "Let a restored, cloned or rolled-back server act as the original", 0, "",
		func(ctx context.Context, cl *adminapi.Client, _ []string) (any, error) {
			return cl.ConfirmOriginal(ctx)
		})
	c.Long = `Let a restored, cloned or rolled-back server act as the original.

This resumes replication, backups, expiration, and changes to remote tiers and Ceph, in the whole region.
Do it only if the original is permanently gone. Otherwise each server would delete data that the other needs.

In a region pair, first run "aureole region home" for each shared account in the other region. Otherwise
this server's older users and access keys replace the current ones there.`
	return c
}
