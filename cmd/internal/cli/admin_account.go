package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminAccount() *cobra.Command {
	c := &cobra.Command{
		Use:   "account",
		Short: "Create, list and close accounts",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	var root adminapi.NewAccount
	create := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an account and print the access key of its root, the secret for the only time",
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
	c.AddCommand(create, list, p.setAccountMirror(),
		p.setAccountClosed("close", "Refuse all keys and sessions of an account; its resources stay", true),
		p.setAccountClosed("reopen", "Open a closed account again", false))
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

func (p *program) setAccountMirror() *cobra.Command {
	var off bool
	c := &cobra.Command{
		Use:   "mirror ID",
		Short: "Mirror the volumes that an account creates from now on to a second host",
		Args:  args(1, "ID"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.SetAccountMirror(ctx, a[0], !off)
			})
		},
	}
	c.Flags().BoolVar(&off, "off", false, "mirror only those that ask for it by a tag")
	return c
}
