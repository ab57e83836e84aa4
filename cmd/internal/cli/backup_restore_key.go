package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
)

func (p *program) backupRestoreKey() *cobra.Command {
	var f destinationFlags
	var in backups.RestoreKeyInput
	c := &cobra.Command{
		Use:   "restore-key KEY",
		Short: "Restore a deleted KMS key from a backup into the running server; KEY is an ID or an ARN",
		Long: `Restore a deleted KMS key from a backup of the same server, so that its data can be decrypted again.
KEY is the key's ID or ARN, as shown by "aureole admin losses".

Without --yes, the command only shows the key's policy and grants. Review them: they are those of the
backup, and may allow access that was revoked later. The key is restored disabled and without aliases,
even if its account was deleted.`,
		Args: args(1, "KEY"),
	}
	addDataFlag(c)
	f.define(c, "")
	f.definePassphrase(c)
	from := c.Flags().String("from", "", "backup `destination` to read; defaults to the scheduled one")
	c.Flags().StringVar(&in.ID, "id", "",
		"ID of the `backup`, as shown by backup list; defaults to the latest that has the key")
	c.Flags().BoolVar(&in.ResetAccess, "reset-access", false, "give the key the default policy and no grants")
	c.Flags().BoolVar(&in.Confirmed, "yes", false, "restore the key")
	c.RunE = func(c *cobra.Command, a []string) (err error) {
		in.Key = a[0]
		if *from != "" {
			if in.From, err = p.place(*from, &f); err != nil {
				return err
			}
		}
		return p.onSocket(c, func(ctx context.Context, cl *adminapi.Client) error {
			r, err := cl.RestoreKey(ctx, in)
			if err != nil {
				return err
			}
			if err := printJSON(p.out, r); err != nil {
				return err
			}
			switch {
			case !in.Confirmed:
				return fmt.Errorf("the key was not restored: review its policy and grants, then add --id %s --yes", r.ID)
			case r.Created:
				fmt.Fprintf(p.err, "The key is restored, but disabled. Run: aureole admin kms enable-key %s\n", r.ARN)
			default:
				fmt.Fprintln(p.err, "The key existed. It keeps its state, policy and grants, and has all of the "+
					"backup's material.")
			}
			return nil
		})
	}
	return c
}
