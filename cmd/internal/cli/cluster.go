package cli

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func (p *program) cluster() *cobra.Command {
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Create a cluster and manage its nodes",
		Args:  args(0, ""),
		RunE:  func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	addRemoteFlags(c)
	var force, instancesOnly bool
	change := func(verb, short string) *cobra.Command {
		return &cobra.Command{Use: verb + " NODE", Short: short, Args: args(1, "NODE"),
			RunE: func(c *cobra.Command, a []string) error {
				return p.changeNode(c, cluster.Change{
					Verb: verb, Node: a[0], Force: force, InstancesOnly: instancesOnly,
				})
			}}
	}
	remove := change("remove", "Remove a drained or lost node")
	remove.Flags().BoolVar(&force, "force", false, "remove a node that is unreachable and permanently lost")
	drain := change("drain", "Move a node's instances, Raft votes and object data to the other nodes")
	drain.Flags().BoolVar(&instancesOnly, "instances-only", false,
		"move only instances and volumes, for example before a reboot")
	plan := &cobra.Command{
		Use: "plan drain|remove|promote NODE", Short: "Preview the data movement that a change would cause",
		Args: args(2, "VERB NODE"),
		RunE: func(c *cobra.Command, a []string) error {
			return p.changeNode(c, cluster.Change{Verb: a[0], Node: a[1], Plan: true})
		},
	}
	// The node has no name yet. Node only completes the output line "join of a node: ...".
	joining := cluster.Change{Verb: "join", Node: "of a node", Plan: true}
	join := &cobra.Command{
		Use: "join", Short: "Preview the data movement to a new node", Args: args(0, ""),
		RunE: func(c *cobra.Command, _ []string) error { return p.changeNode(c, joining) },
	}
	join.Flags().StringVar(&joining.Zone, "zone", "", "the new node's --node-zone")
	join.Flags().Float64Var(&joining.Weight, "weight", 0,
		"the new node's disk size in `GiB`; defaults to the largest existing device")
	plan.AddCommand(join)
	c.AddCommand(p.clusterInit(), p.clusterMigrate())
	c.AddCommand(p.clusterToken(), p.clusterStatus(), plan, remove, p.clusterRecover(),
		drain, change("cordon", "Stop scheduling new instances on a host"),
		change("promote", "Return a cordoned, drained or long-unreachable node to service"))
	return c
}

func (p *program) clusterToken() *cobra.Command {
	var in cluster.Invitation
	c := &cobra.Command{
		Use:   "token",
		Short: "Print a single-use join token",
		Long: `Print a single-use token for "aureole serve --join TOKEN". Keep it secret: whoever uses it first gets
all data and secrets.

A standalone server starts listening for nodes until its next restart. It becomes a cluster when the
first node joins.`,
		Args: args(0, ""),
	}
	c.Flags().DurationVar(&in.Valid, "valid", time.Hour, "`time` after which the token expires")
	config.AddFlags(c.Flags(), "cluster-address")
	c.RunE = func(c *cobra.Command, _ []string) error {
		cl, err := p.client(c)
		if err != nil {
			return err
		}
		defer cl.Close()
		in.Address = c.Flag("cluster-address").Value.String()
		if in, err = cl.Invite(c.Context(), in); err != nil {
			return err
		}
		fmt.Fprintln(p.out, in.Token)
		if isTerminal(p.err) {
			fmt.Fprintf(p.err, "\nWithin %v, run on one server that can reach %s: aureole serve --join TOKEN\n",
				in.Valid,
				in.Address)
		}
		return nil
	}
	c.AddCommand(p.clusterTokenList(), p.clusterTokenRevoke())
	return c
}

func (p *program) clusterStatus() *cobra.Command {
	c := &cobra.Command{
		Use: "status", Short: "Show the nodes, their problems, " +
			"and how many failures the cluster tolerates", Args: args(0, ""),
		Long: `Show the nodes, their problems, and how many failures the cluster tolerates.

The exit status is 0 even if there are problems, and 1 if this node is stopped or still starting.`,
	}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *asJSON {
			return p.show(c, func(ctx context.Context, cl *adminapi.Client) (any, error) { return cl.Cluster(ctx) })
		}
		cl, err := p.client(c)
		if err != nil {
			return err
		}
		defer cl.Close()
		status, err := cl.Cluster(c.Context())
		if err == nil {
			printCluster(p.out, status)
		}
		return err
	}
	return c
}

// printClusterVersion prints the cluster version, and the version that it will advance to after a rolling upgrade.
func printClusterVersion(w io.Writer, v kv.Version) {
	fmt.Fprintf(w, "Cluster version: %d", v)
	if v < kv.BinaryVersion {
		fmt.Fprintf(w, " (rises to %d when all nodes run this release and are reachable)", kv.BinaryVersion)
	}
	fmt.Fprintln(w)
}

func printCluster(w io.Writer, c cluster.Status) {
	if len(c.Nodes) == 0 {
		fmt.Fprintln(w, `This is a standalone server. To let another server join, run "aureole cluster token".`)
		printClusterVersion(w, c.Version)
		printVerdict(w, c)
		return
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tADDRESS\tSTATE\tVOTES\tLEADS\tDEVICES\tBLOBS\tVERSION\tHEALTH")
	for _, m := range c.Nodes {
		health := "up"
		if !m.Up {
			health = "unreachable"
		} else if m.Failure != "" {
			health = m.Failure
		}
		if m.ComputeOnly {
			m.State += ", compute-only"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%v\t%d\t%s\t%s\n", m.Name, m.Address, m.State, m.Votes, m.Leads, m.Devices,
			m.Blobs, m.Version, health)
	}
	_ = t.Flush()
	printHosts(w, c.Hosts)
	fmt.Fprintln(w)
	printRedundancy(w, c.Redundancy, ": ")
	printClusterVersion(w, c.Version)
	printVerdict(w, c)
}

// printVerdict prints the problems, each with its remedy, and then the summary.
func printVerdict(w io.Writer, c cluster.Status) {
	printProblems(w, c.Problems)
	switch {
	case c.Summary != "":
		fmt.Fprintln(w, c.Summary)
	case len(c.Nodes) == 0:
	// The remaining cases handle an older release that sends no summary, as during a rolling upgrade.
	case c.Problem != "":
		fmt.Fprintf(w, "This node serves no requests: %s\n", c.Problem)
	case c.Tolerates > 0 && c.PendingVotes == 0 && c.PendingReplicas == 0:
		fmt.Fprintln(w, "Any one node may fail.")
	default:
		fmt.Fprintln(w, "Do not stop any node.")
	}
}

func (p *program) changeNode(c *cobra.Command, change cluster.Change) error {
	cl, err := p.client(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	plan, err := cl.ChangeNode(c.Context(), change)
	if err != nil {
		return err
	}
	if change.HostOnly() || plan.Instances+plan.Volumes > 0 {
		fmt.Fprintf(p.out, "%s has %d instances and %d volumes.\n", change.Node, plan.Instances, plan.Volumes)
	}
	if !change.HostOnly() {
		fmt.Fprintf(p.out, "%s %s: %d shards change voters; %d partition replicas move, about %d MiB.\nAfterwards: "+
			"%d voters, and %d replicas of each blob.\n",
			change.Verb, change.Node, plan.Shards, plan.Moves, plan.Bytes>>20, plan.Voters, plan.Replicas)
		printConversion(p.out, plan.Converts)
		printForecast(p.out, plan.Forecast)
	}
	if change.Plan {
		fmt.Fprintln(p.out, "Nothing was changed.")
	} else {
		fmt.Fprintln(p.out, `"aureole cluster status" shows the progress.`)
	}
	return nil
}
