package cli

import (
	"cmp"
	"context"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
)

func (p *program) clusterTokenList() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the tokens that have not expired", Args: args(0, "")}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
			all, err := cl.Tokens(ctx)
			if err != nil {
				return err
			}
			if *asJSON {
				return printJSON(p.out, all)
			}
			w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
			fmt.Fprintln(w, "ID\tEXPIRES\tUSED BY")
			for _, t := range all {
				fmt.Fprintf(w, "%s\t%s\t%s\n", t.ID, t.Expires.Local().Format(time.DateTime), cmp.Or(t.UsedBy, "-"))
			}
			return w.Flush()
		})
	}
	return c
}

func (p *program) clusterTokenRevoke() *cobra.Command {
	return &cobra.Command{
		Use: "revoke ID|TOKEN|all", Short: "Revoke one or all join tokens", Args: args(1, "ID|TOKEN|all"),
		RunE: func(c *cobra.Command, a []string) error {
			id := a[0]
			// The argument may be the token itself instead of its ID.
			if t, err := membership.ParseToken(id); err == nil {
				id = t.ID()
			}
			return p.remote(c, func(ctx context.Context, cl *adminapi.Client) error {
				revoked, err := cl.RevokeTokens(ctx, id)
				for _, t := range revoked {
					fmt.Fprintf(p.out, "%s is revoked.\n", t.ID)
					if t.UsedBy != "" {
						fmt.Fprintf(p.out, "It was used by node %s, which stays in the cluster until it is removed.\n",
							t.UsedBy)
					}
				}
				return err
			})
		},
	}
}
