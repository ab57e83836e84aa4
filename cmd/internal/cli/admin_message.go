package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminMessage() *cobra.Command {
	return &cobra.Command{
		Use:   "decode-authorization-message MESSAGE",
		Short: "Decode an EC2 authorization failure message: principal, action and conditions",
		Args:  args(1, "MESSAGE"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.DecodeMessage(ctx, a[0])
			})
		},
	}
}

func (p *program) adminWhy() *cobra.Command {
	return p.call("why REQUEST-ID",
		"Explain which policy statements denied a recent request, or which allow is missing; "+
			`"last" selects the latest`, 1, "REQUEST-ID",
		func(ctx context.Context, cl *adminapi.Client, a []string) (any, error) { return cl.Why(ctx, a[0]) })
}
