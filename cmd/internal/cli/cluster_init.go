package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/storage/datadir"
)

func (p *program) clusterInit() *cobra.Command {
	return &cobra.Command{
		Use:   "init",
		Short: "Initialize an empty data directory as the first node of a new cluster",
		Long: `Initialize an empty data directory as the first node of a new cluster.

A server with --cluster-address, --node-name or --node-zone does not start on an empty directory without
--join, because it may be a node that has lost its disk. Run this command once, manually, as the user
that runs the server. Do not put it in a unit file or startup script: after a disk failure it would
create a second, empty region.`,
		Args: args(0, ""), PreRunE: refuseEndpoint,
		RunE: func(c *cobra.Command, _ []string) error {
			path, _, err := p.dataDir(c)
			if err == nil {
				err = datadir.Init(path)
			}
			if err == nil {
				fmt.Fprintf(p.out, "The next start of a server on %s creates a new region.\n", path)
			}
			return err
		},
	}
}
