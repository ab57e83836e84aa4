package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// statusTimeout is how long a server may take to report its status.
const statusTimeout = 30 * time.Second

func (p *program) status() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the endpoint, capacity and instances of the server, and what needs attention",
		Long: `Show the endpoint, capacity and instances of the server, and what needs attention.

The exit status is 0 even if something needs attention, and 1 if the server is stopped or still starting.`,
		Args: args(0, ""),
	}
	addRemoteFlags(c)
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		// Even the search for the socket may wait for a disk.
		r, err := cluster.Within(c.Context(), new(cluster.Overdue), statusTimeout,
			func(ctx context.Context) (adminapi.Status, error) { return p.readStatus(ctx, c) })
		if errors.Is(err, cluster.ErrOverdue) {
			return fmt.Errorf("%w: the server or its data disk is not responding; check /readyz on the admin "+
				"listener, or another node", err)
		}
		if err != nil {
			return err
		}
		if *asJSON {
			return printJSON(p.out, r)
		}
		return printReport(p.out, r)
	}
	return c
}

// readStatus returns the status of the server. For the server of a data directory, it adds the guests of this machine
// that no server looks after.
func (p *program) readStatus(ctx context.Context, c *cobra.Command) (r adminapi.Status, err error) {
	switch endpoint, err := p.endpoint(c); {
	case err != nil:
		return r, err
	case endpoint != nil:
		r, err = endpointClient(endpoint).Status(ctx)
		r.Endpoint = endpoint.Endpoint()
		return r, err
	}
	dir, cfg, err := p.dataDir(c)
	if err != nil {
		return r, err
	}
	cl, err := p.socketClient(c)
	if err != nil {
		return r, err
	}
	defer cl.Close()
	if r, err = cl.Status(ctx); err != nil {
		return r, err
	}
	// server.json exists only while the server is serving.
	if _, err := datadir.ReadServer(dir); err != nil {
		return r, fmt.Errorf("the server is starting or stopping: %w", err)
	}
	r.Data = dir
	if m, err := datadir.ReadManifest(dir); err == nil && (r.Compute == nil || r.Compute.Hypervisor != "test") {
		r.Attention = append(r.Attention, abandoned(ctx, guestsOfMachine(ctx, cfg), m.ID)...)
	}
	return r, nil
}

func printReport(w io.Writer, r adminapi.Status) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	ready := "ready"
	if !r.Ready {
		ready = "NOT READY"
	}
	fmt.Fprintf(t, "endpoint\t%s   (region %s, %s)\n", r.Endpoint, r.Region, ready)
	fmt.Fprintf(t, "console\t%s\n", orOff(r.Console))
	fmt.Fprintf(t, "metrics\t%s\ndata\t%s\n", orOff(r.Admin), r.Data)
	if r.Nodes > 1 {
		fmt.Fprintf(t, "nodes\t%d of %d are up\n", r.NodesUp, r.Nodes)
	}
	if r.Index.Configured || r.Index.Failure != "" {
		fmt.Fprintf(t, "index\t%s\n", r.Index.State)
	}
	if c := r.Replication; c != nil && c.Pending+c.Failed > 0 {
		fmt.Fprintf(t, "replication\t%s\n", backlogText(*c))
	}
	for _, d := range r.Devices {
		if d.Health == "broken" || d.Health == "missing" { // its space is unknown, or of no use
			fmt.Fprintf(t, "device %d\t%s   (%s)\n", d.ID, d.Health, d.Path)
			continue
		}
		verified := "not verified yet"
		if !d.Verified.IsZero() {
			verified = d.Verified.Format("verified 2006-01-02 15:04 MST")
		} else if d.Space.Usable == 0 {
			verified = "last verification unknown"
		}
		fmt.Fprintf(t, "device %d\t%s, %s, %s   (%s)\n", d.ID, spaceText(d.Space), d.Health, verified, d.Path)
	}
	if len(r.Devices) > 1 {
		fmt.Fprintf(t, "space\t%s\n", capacityText(r.Capacity))
		printRedundancy(t, r.Redundancy, "\t")
	} else if len(r.Devices) == 1 {
		fmt.Fprintf(t, "redundancy\t%s   (one disk)\n", toleranceText(0))
	}
	if r.Backups != nil {
		fmt.Fprintf(t, "backup\t%s\n", backupText(r.Backups))
	}
	if r.Compute != nil {
		printCompute(t, r.Compute)
	}
	if len(r.Attention) == 0 {
		except := ""
		if r.Backups != nil && r.Backups.Last == nil {
			except = ", except that there is NO BACKUP"
		}
		fmt.Fprintf(t, "\nNothing needs attention%s.\n", except)
		return t.Flush()
	}
	fmt.Fprintln(t, "\nNeeds attention:")
	printProblems(t, r.Attention)
	return t.Flush()
}

// printProblems prints each problem with its remedy and its documentation page.
func printProblems(w io.Writer, problems []health.Problem) {
	for _, p := range problems {
		fmt.Fprintf(w, "* %s\n", p.What)
		if p.Fix != "" {
			fmt.Fprintf(w, "    %s\n", p.Fix)
		}
		fmt.Fprintf(w, "    see %s\n", p.Kind.Page())
	}
}

func spaceText(s blobpool.Space) string {
	return fmt.Sprintf("%s of %s used, %s reclaimable, %s free", bytesText(s.Used), bytesText(s.Usable),
		bytesText(s.Reclaimable), bytesText(s.Free))
}

func capacityText(c blobpool.Capacity) string {
	return fmt.Sprintf("%s; %s available for objects", spaceText(c.Space), bytesText(c.Available))
}

func printCompute(t io.Writer, c *adminapi.Compute) {
	switch {
	case c.Simulated:
		fmt.Fprintln(t, "hypervisor\tinstances are SIMULATED: they have no guests, and nothing runs in them")
	case c.Hosts == 0 && c.Hypervisor == "off":
		fmt.Fprintln(t, "hypervisor\tnone: no instances can be launched; \"aureole doctor\" lists the requirements")
	case c.Hosts == 0:
		fmt.Fprintf(t, "hypervisor\t%s, but no host is up\n", c.Hypervisor)
	}
	if c.Hosts > 0 {
		fmt.Fprintf(t, "capacity\t%d of %d vCPUs and %s of %s of memory are in use   (hosts with libvirt: %d)\n",
			c.UsedVCPUs, c.VCPUs, bytesText(c.UsedMiB<<20), bytesText(c.MemoryMiB<<20), c.Hosts)
	}
	total, counts := 0, []string{}
	for _, state := range slices.Sorted(maps.Keys(c.States)) {
		total, counts = total+c.States[state], append(counts, fmt.Sprint(c.States[state], " ", state))
	}
	if total == 0 {
		fmt.Fprintln(t, "instances\tnone")
		return
	}
	fmt.Fprintf(t, "instances\t%s\n\nINSTANCE\tACCOUNT\tTYPE\tSTATE\tPRIVATE ADDRESS\n", strings.Join(counts, ", "))
	for _, i := range c.Instances {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", i.ID, i.Account, i.Type, i.State, i.PrivateIP)
	}
	if total > len(c.Instances) {
		fmt.Fprintf(t, "and %d more\n", total-len(c.Instances))
	}
	if c.Examined > 0 {
		fmt.Fprintf(t, "Only the first %d instances were examined for problems.\n", c.Examined)
	}
}
