package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminMFA() *cobra.Command {
	c := &cobra.Command{
		Use:   "mfa",
		Short: "Recover from a lost MFA device",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	var user adminapi.MFAUser
	c.AddCommand(accountFlag(&cobra.Command{
		Use:   "reset NAME",
		Short: "Delete an IAM or root user's MFA devices, and revoke their sign-ins and session tokens",
		Args:  args(1, "NAME"),
		RunE: func(c *cobra.Command, a []string) error {
			user.Name = a[0]
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.ResetMFA(ctx, user)
			})
		},
	}, &user.AccountID))
	return c
}
