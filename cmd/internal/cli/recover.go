package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

const lostNodesWarning = `Nothing stops the nodes that are given up: if a majority of them starts again, they serve as a second region with the
same keys. Wipe them or keep them off, and take them out of the load balancer. Compute-only nodes must join again with
empty directories. With an external index, change the password of the database, so that they cannot write there.`

// errStillRunning is added to datadir.ErrInUse by a command that needs a stopped server.
var errStillRunning = errors.New("stop the server first")

func (p *program) clusterRecover() *cobra.Command {
	c := &cobra.Command{
		Use:   "recover",
		Short: "Rebuild a single server from the surviving nodes after permanent quorum loss",
		Long: `Turn a stopped node into a single server after its cluster has permanently lost quorum.

Stop all surviving nodes, mount or copy their data directories onto this machine, and pass each with
--survivor. The server uses the newest replica of each shard, and the directories become its devices.
The most recent writes are lost, as is object data that no survivor has. A two-node cluster loses
nothing. New nodes can join afterwards.

With erasure coding, an object of 512 KiB or more needs the disks of several nodes: two for 2+1, three
for 3+2, four for 4+2. So pass every readable data directory, including those of failed machines. They
cannot be added later.

` + lostNodesWarning + `

If the command is interrupted, repeat it with the same directories.`,
		Args: args(0, ""), PreRunE: refuseEndpoint,
	}
	accept := c.Flags().Bool("accept-loss", false, "accept the loss of data that exists only on other nodes")
	survivors := c.Flags().StringArray("survivor", nil, "data `directory` of another stopped node; repeatable")
	c.RunE = func(c *cobra.Command, _ []string) error {
		dataPath, cfg, err := p.dataDir(c)
		if err != nil {
			return err
		}
		if !*accept {
			return fmt.Errorf("%w: this permanently abandons all other nodes; read %s --help, then add --accept-loss",
				errUsage, c.CommandPath())
		}
		r, err := recovery.LeaveCluster(c.Context(), dataPath, *survivors, newLogger(p.err, cfg))
		if errors.Is(err, datadir.ErrInUse) {
			return fmt.Errorf("%w; %w", err, errStillRunning)
		} else if err != nil {
			return err
		}
		for _, path := range r.Devices {
			fmt.Fprintf(p.out, "%s is a device of this server now, and must stay mounted there.\n", path)
		}
		for _, d := range r.Lost {
			fmt.Fprintf(p.out, "Device %d (%s on node %s) was abandoned.\n", d.ID, d.Hint, d.Node)
		}
		if r.TooFewFragments > 0 {
			fmt.Fprintf(p.out, "%.3g %% of the partitions have too few fragments left. Their objects of 512 KiB or "+
				"more are lost; restore those from a backup.\n", r.TooFewFragments)
		}
		if len(r.Kept) > 0 {
			fmt.Fprintf(p.out, "This node's metadata store was damaged. %s may have records that the server lacks, "+
				"so orphaned object data is kept. Once you have checked that nothing is missing, remove those "+
				"directories and run: aureole repair --forget-lost %s\n", strings.Join(r.Kept, ", "), dataPath)
		}
		if r.Damaged {
			fmt.Fprintf(p.out, "No surviving node has an intact metadata store. Run: aureole repair %s\n", dataPath)
		}
		fmt.Fprintln(p.out, lostNodesWarning)
		fmt.Fprintf(p.out, "This is a single server now. Start it with its usual settings, without --join, and run: "+
			"aureole admin scrub --data %s\n", dataPath)
		return nil
	}
	return c
}
