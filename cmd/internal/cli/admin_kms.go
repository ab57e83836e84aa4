package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminKMS() *cobra.Command {
	c := &cobra.Command{
		Use:   "kms",
		Short: "Manage KMS keys",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	var n adminapi.NewKey
	create := &cobra.Command{
		Use:   "create-key",
		Short: "Create a key and print it",
		Args:  args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.CreateKey(ctx, n)
			})
		},
	}
	create.Flags().StringVar(&n.Alias, "alias", "", "alias `name`, with or without the alias/ prefix")
	create.Flags().StringVar(&n.Description, "description", "", "`text` that describes the key")
	create.Flags().StringVar(&n.AccountID, "account", "",
		"12-digit `id` of the only account that may use the key; by default all accounts may")
	var account string
	list := &cobra.Command{
		Use:   "list-keys",
		Short: "List keys; aureole/s3 is the built-in key for SSE-S3",
		Args:  args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.ListKeys(ctx, account)
			})
		},
	}
	list.Flags().StringVar(&account, "account", "", "list only the keys of the account with this 12-digit `id`")
	c.AddCommand(create, list,
		p.changeKey("rotate", "Rotate a key's material; existing data stays readable"),
		p.changeKey("disable", "Disable a key, which blocks encryption and decryption"),
		p.changeKey("reset", "Restore the default key policy after a lockout"),
		p.changeKey("enable", "Enable a disabled key"))
	return c
}

func (p *program) changeKey(verb, short string) *cobra.Command {
	ch := adminapi.KeyChange{Verb: verb}
	c := &cobra.Command{
		Use:   verb + "-key KEY",
		Short: short + "; KEY is an id, an ARN or an alias",
		Args:  args(1, "KEY"),
		RunE: func(c *cobra.Command, a []string) error {
			ch.Key = a[0]
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.ChangeKey(ctx, ch)
			})
		},
	}
	c.Flags().StringVar(&ch.AccountID, "account", "",
		"12-digit `id` of the account that owns the key ID or alias; defaults to the operator's")
	return c
}

// show calls ask with a client for the running server and prints the result.
func (p *program) show(c *cobra.Command, ask func(context.Context, *adminapi.Client) (any, error)) error {
	return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
		v, err := ask(ctx, cl)
		if err != nil {
			return err
		}
		return printJSON(p.out, v)
	})
}
