package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
)

func (p *program) adminMasterKey() *cobra.Command {
	c := &cobra.Command{
		Use: "master-key", Short: "Manage the master key in node.key, " +
			"which encrypts all stored secrets", Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	status := &cobra.Command{
		Use: "status", Short: "Show the key version, and the records that still use an older version",
		Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) { return cl.MasterKey(ctx) })
		},
	}
	var in adminapi.Rotation
	rotate := &cobra.Command{
		Use: "rotate", Short: "Rotate the master key on all nodes and re-encrypt all secrets", Args: args(0, ""),
		Long: `Rotate the master key on all nodes without downtime, and re-encrypt all stored secrets. If the command
is interrupted, the server finishes the rotation. Unreachable nodes get the new key when they return.

All temporary credentials are revoked immediately, including those of instances. For a routine rotation,
add --keep-sessions 36h to let them expire normally.

Background work, such as stacks and Auto Scaling groups, continues. If the key has leaked, add
--compromised: an intruder may have stored work that restores their access later. See "aureole admin
recovery".`,
		RunE: func(c *cobra.Command, _ []string) error {
			err := p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) {
				return cl.RotateMasterKey(ctx, in)
			})
			if err != nil {
				return err
			}
			fmt.Fprintln(p.err, "If you keep a copy of node.key for your backups, copy the file again.")
			if in.Compromised {
				fmt.Fprintln(p.err, "The background work of all accounts is suspended. See aureole admin recovery.")
			} else if in.KeepSessions == 0 {
				fmt.Fprintln(p.err, "Background work continues. If the key has leaked, rotate with --compromised.")
			}
			return nil
		},
	}
	rotate.Flags().DurationVar(&in.KeepSessions, "keep-sessions", 0,
		"`time` for which temporary credentials from before the rotation stay valid")
	rotate.Flags().BoolVar(&in.Compromised, "compromised", false,
		"the key has leaked: also suspend the background work of all accounts until it is reviewed")
	c.AddCommand(status, rotate)
	return c
}
