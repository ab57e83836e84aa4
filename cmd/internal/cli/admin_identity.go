package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

// parent returns a command that only has subcommands.
func parent(use, short string, below ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: use, Short: short, Args: args(0, ""), RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(below...)
	return c
}

// call returns a command that calls the admin API and prints the result, if there is one.
func (p *program) call(
	use, short string, n int, names string, f func(ctx context.Context, cl *adminapi.Client, a []string) (any, error),
) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: args(n, names),
		RunE: func(c *cobra.Command, a []string) error {
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				v, err := f(ctx, cl, a)
				if err != nil || v == nil {
					return err
				}
				return printJSON(p.out, v)
			})
		},
	}
}

func accountFlag(c *cobra.Command, account *string) *cobra.Command {
	c.Flags().StringVar(account, "account", "", "12-digit `id` of the account that NAME must belong to")
	return c
}

// adminUser returns the command for the roots of accounts, which IAM's API can neither create nor give a first key.
func (p *program) adminUser() *cobra.Command {
	var n adminapi.NewAccount
	create := p.call("create NAME", "Create an account with a root and an access key; the secret is printed only now",
		1, "NAME",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			n.Name = a[0]
			return cl.CreateAccount(ctx, n)
		})
	create.Flags().StringVar(&n.AccessKeyID, "access-key", "", "access key `id`; generated when not given")
	create.Flags().Var(secretFlag{p.in, &n.SecretAccessKey}, "secret-key",
		"the key's `secret`, or - to read it from standard input; generated when not given")
	create.Flags().StringVar(&n.AccountID, "account", "", "12-digit `id` of the new account; generated when not given")
	create.Flags().StringVar(&n.DisplayName, "display-name", "",
		"`name` of the account in owners and grants; the root's when not given")
	create.Flags().StringVar(&n.Email, "email", "", "e-mail `address` of the account")
	var account string
	remove := p.call("delete NAME", "Delete the root of an account with its access keys", 1, "NAME",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return nil, cl.DeleteRoot(ctx, account, a[0])
		})
	return parent("user", "Manage the roots of accounts and their access keys; aws iam manages all other users",
		create, accountFlag(remove, &account), p.adminKey())
}

// adminKey returns the command for the access keys of roots.
func (p *program) adminKey() *cobra.Command {
	var account string
	var k adminapi.NewAccessKey
	create := accountFlag(p.call("create NAME", "Give a root another access key; the secret is printed only now", 1,
		"NAME",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
			return cl.CreateAccessKey(ctx, account, a[0], k)
		}), &account)
	create.Long = `Give a root another access key; the secret is printed only now.

With --account, --access-key and --secret-key, NAME may also be an IAM user. This imports a key from another server, which
aws iam create-access-key cannot do.`
	create.Flags().StringVar(&k.AccessKeyID, "access-key", "", "its `id`; generated when not given")
	create.Flags().Var(secretFlag{p.in, &k.SecretAccessKey}, "secret-key",
		"its `secret`, or - to read it from standard input; generated when not given")
	set := func(use, short string, active bool) *cobra.Command {
		return p.call(use+" ID", short, 1, "ID", func(ctx context.Context, cl *adminapi.Client, a []string) (any,
			error) {
			return nil, cl.SetAccessKey(ctx, a[0], active)
		})
	}
	return parent("key", "Create, list, disable, enable and delete the access keys of a root", create,
		accountFlag(p.call("list NAME", "List the access keys of a root", 1, "NAME",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return cl.ListAccessKeys(ctx, account, a[0])
			}), &account),
		set("disable", "Refuse requests signed with a key until it is enabled again", false),
		set("enable", "Take requests signed with a key again", true),
		p.call("delete ID", "Delete an access key", 1, "ID",
			func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) {
				return nil, cl.DeleteAccessKey(ctx, a[0])
			}))
}
