package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminAccount() *cobra.Command {
	c := &cobra.Command{
		Use:   "account",
		Short: "Create, list, close and delete accounts",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	var root adminapi.NewAccount
	create := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an account and print its root access key; the secret is shown only once",
		Args:  args(1, "NAME"),
		RunE: func(c *cobra.Command, a []string) error {
			root.Name = a[0]
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.CreateAccount(ctx, root)
			})
		},
	}
	create.Flags().StringVar(&root.Email, "email", "", "e-mail `address` of the account")
	list := &cobra.Command{
		Use:   "list",
		Short: "List all accounts",
		Args:  args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.ListAccounts(ctx)
			})
		},
	}
	c.AddCommand(create, list, p.setAccountMirror(), p.deleteAccount(),
		p.setAccountClosed("close",
			"Block an account's credentials and stop its instances and traffic; deletes nothing", true),
		p.setAccountClosed("reopen", "Reopen a closed account and restart its resources", false))
	return c
}

func (p *program) setAccountClosed(verb, short string, closed bool) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " ID",
		Short: short,
		Args:  args(1, "ID"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.SetAccountClosed(ctx, a[0], closed)
			})
		},
	}
}

func (p *program) deleteAccount() *cobra.Command {
	var yes bool
	var keyDays int
	c := &cobra.Command{
		Use:   "delete ID",
		Short: "List an account's resources; with --yes, permanently delete the closed account and its resources",
		Args:  args(1, "ID"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				has, err := cl.AccountInventory(ctx, a[0])
				if err != nil {
					return err
				}
				if err := printJSON(p.out, has); err != nil {
					return err
				}
				if !yes {
					return errors.New(
						"nothing was deleted; add --yes to permanently delete the account and all of these resources")
				}
				if err := cl.DeleteAccount(ctx, a[0], keyDays); err != nil {
					return err
				}
				return awaitDeletion(ctx, cl, a[0], c.ErrOrStderr())
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "delete the account")
	c.Flags().IntVar(&keyDays, "delete-shared-keys-after", 0,
		"also delete the KMS keys that other accounts may use, after this many `days` (7 to 30)")
	return c
}

// awaitDeletion reports the progress of a deletion until the account is gone or retained.
func awaitDeletion(ctx context.Context, cl *adminapi.Client, id string, progress io.Writer) error {
	for last := ""; ; {
		d, err := cl.AccountDeletion(ctx, id)
		switch {
		case err != nil:
			return fmt.Errorf("the server continues the deletion, but its progress is unknown: %w", err)
		case d.Done:
			_, err := fmt.Fprintf(progress, "The account %s is deleted.\n", id)
			return err
		case d.Retained:
			_, err := fmt.Fprintf(progress, "The account %s is retained, because it has %s. Its other resources are "+
				"deleted, except IAM identities and KMS keys. The server retries the deletion daily.\n", id, d.Waiting)
			return err
		case d.Waiting != last:
			last = d.Waiting
			_, _ = fmt.Fprintf(progress, "deleting %s\n", last)
		}
		select {
		// The next call fails and reports the cancellation.
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func (p *program) setAccountMirror() *cobra.Command {
	var off bool
	c := &cobra.Command{
		Use:   "mirror ID",
		Short: "Mirror an account's new volumes to a second host",
		Args:  args(1, "ID"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.SetAccountMirror(ctx, a[0], !off)
			})
		},
	}
	c.Flags().BoolVar(&off, "off", false, "mirror only volumes that request it with a tag")
	return c
}
