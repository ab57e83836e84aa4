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
		Short: "Turn the stopped survivors into a single server, after the majority is lost for good",
		Long: `Turn a stopped node into a single server, after the majority of its cluster is lost for good.

Stop all survivors, mount or copy their data directories on this machine, and name each with --survivor. The server gets
the newest replica of each shard, and those directories become its devices. The last writes, and the bodies that no
survivor has, are lost. Of a cluster of two nothing is lost. New nodes can join afterwards.

With an erasure code, a body of 512 KiB or more needs the disks of several nodes: two for 2+1, three for 3+2, four for
4+2. So name every data directory that can still be read, also those of dead machines. They cannot be added later.

` + lostNodesWarning + `

If the command is interrupted, repeat it with the same directories.`,
		Args: args(0, ""), PreRunE: refuseEndpoint,
	}
	accept := c.Flags().Bool("accept-loss", false, "go on without what only other nodes have")
	survivors := c.Flags().StringArray("survivor", nil, "data `directory` of another stopped node; repeatable")
	c.RunE = func(c *cobra.Command, _ []string) error {
		dataPath, cfg, err := p.dataDir(c)
		if err != nil {
			return err
		}
		if !*accept {
			return fmt.Errorf("%w: this gives up all other nodes for good; read %s --help, then add --accept-loss",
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
			fmt.Fprintf(p.out, "Device %d (%s on node %s) was given up.\n", d.ID, d.Hint, d.Node)
		}
		if r.TooFewFragments > 0 {
			fmt.Fprintf(p.out, "%.3g %% of the partitions have too few fragments left. Their bodies of 512 KiB or more "+
				"are lost; restore those from a backup.\n", r.TooFewFragments)
		}
		if len(r.Kept) > 0 {
			fmt.Fprintf(p.out, "The store of this node was damaged. %s may have records that the server lacks, and "+
				"bodies without a record are kept. When nothing is missing, remove those directories and run: "+
				"aureole repair --forget-lost %s\n", strings.Join(r.Kept, ", "), dataPath)
		}
		if r.Damaged {
			fmt.Fprintf(p.out, "No survivor has an intact store. Run: aureole repair %s\n", dataPath)
		}
		fmt.Fprintln(p.out, lostNodesWarning)
		fmt.Fprintf(p.out, "This is a single server now. Start it with its usual settings, without --join, and run: "+
			"aureole admin scrub --data %s\n", dataPath)
		return nil
	}
	return c
}
