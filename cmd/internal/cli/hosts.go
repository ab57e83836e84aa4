package cli

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/aureole-cloud/aureole/core/cluster"
)

func printHosts(w io.Writer, hosts []cluster.HostStatus) {
	if len(hosts) == 0 {
		return
	}
	fmt.Fprintln(w)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "HOST\tZONE\tHYPERVISOR\tVCPUS\tMEMORY MiB\tINSTANCES\tRECOVERABLE\tVOLUMES\tSTATE")
	var notes []string
	for _, h := range hosts {
		zone, state, recoverable := "all", h.State, 0
		if len(h.Zones) == 1 {
			zone = h.Zones[0]
		}
		switch {
		case h.Problem != "":
			state += ": " + h.Problem
		// A brief status omits the host's instances and volumes, so it cannot show that none are left.
		case h.Draining && !h.Brief && len(h.Instances)+h.Volumes+h.NATGateways+h.Balancers == 0:
			state += ", drained"
		case h.Draining:
			state += ", draining"
		case h.Cordoned:
			state += ", cordoned"
		}
		if h.Draining && h.Balancers > 0 {
			notes = append(notes, fmt.Sprintf("%d load balancers stay on %s until their zones have another host",
				h.Balancers, h.Name))
		}
		if h.Draining && h.NATGateways > 0 {
			notes = append(notes, fmt.Sprintf("%d NAT gateways stay on %s until another host of their zone serves them",
				h.NATGateways, h.Name))
		}
		for _, i := range h.Instances {
			if i.RecoversOn != "" {
				recoverable++
			}
			if h.Draining && i.MovesTo == "" && i.MoveError != "" {
				notes = append(notes, fmt.Sprintf("%s stays on %s: %s", i.ID, h.Name, i.MoveError))
			}
		}
		counts := fmt.Sprintf("%d\t%d\t%d", len(h.Instances), recoverable, h.Volumes)
		if h.Brief {
			counts = "-\t-\t-"
		}
		fmt.Fprintf(t, "%s\t%s\t%s %s\t%d/%d\t%d/%d\t%s\t%s\n", h.Name, zone, h.Hypervisor, h.Architecture,
			h.UsedVCPUs, h.VCPUs, h.UsedMiB, h.MemoryMiB, counts, state)
	}
	_ = t.Flush()
	for _, note := range notes {
		fmt.Fprintln(w, note)
	}
}
