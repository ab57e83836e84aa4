package network

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// Nodes returns the load balancer's nodes in a new slice. A node is one of f.Interfaces with the host assigned to it.
func (f *Frontend) Nodes() []FrontendNode {
	all := make([]FrontendNode, len(f.Interfaces))
	for k, id := range f.Interfaces {
		all[k] = f.node(id)
	}
	return all
}

func (f *Frontend) node(nic string) FrontendNode {
	if k := slices.IndexFunc(f.Placed, func(n FrontendNode) bool { return n.Interface == nic }); k >= 0 {
		return f.Placed[k]
	}
	// An older record has a single host for all interfaces. Otherwise these fields are empty, and the node is unplaced.
	return FrontendNode{Interface: nic, Host: f.SoleHost, ServedBy: f.SoleServedBy}
}

// WithNodes returns a copy of the frontend with other nodes.
func (f *Frontend) WithNodes(nodes []FrontendNode) *Frontend {
	c := *f
	c.Placed, c.SoleHost, c.SoleServedBy = nodes, "", ""
	return &c
}

// Hosts returns the distinct hosts assigned to the load balancer, in the order of their interfaces. f may be nil.
func (f *Frontend) Hosts() (all []string) {
	if f == nil {
		return nil
	}
	for _, n := range f.Nodes() {
		if n.Host != "" && !slices.Contains(all, n.Host) {
			all = append(all, n.Host)
		}
	}
	return all
}

// Reporter returns the host whose health check results are stored. Every host routes traffic by its own checks.
func (f *Frontend) Reporter() (host string) {
	for _, n := range f.Nodes() {
		if n.Serves() {
			return n.Host
		}
		host = cmp.Or(host, n.Host)
	}
	return host
}

// Serves reports whether the node's host has reported that it has applied the configuration.
func (n FrontendNode) Serves() bool { return n.Host != "" && n.ServedBy == n.Host && n.Failure == "" }

// frontendTimeout is how long a new load balancer may wait for a host, which may still be starting, before it is
// reported as failed.
const frontendTimeout = 15 * time.Second

// State returns ELBv2's code for the state of the load balancer (provisioning, active, active_impaired or failed), and
// the reason for the last two. A load balancer that has failed becomes active when the cause is gone.
func (f *Frontend) State(now time.Time) (code, reason string) {
	var hasNew, wasServed bool
	for _, n := range f.Nodes() {
		// ServedBy is empty until a host has first reported the node in service.
		hasNew, wasServed = hasNew || n.ServedBy == "", wasServed || n.ServedBy != ""
		reason = cmp.Or(reason, n.Failure)
		if n.Host == "" {
			reason = "No host can serve the load balancer. A load balancer needs a host that can run instances."
		} else if n.ServedBy != "" && n.ServedBy != n.Host {
			reason = cmp.Or(reason, "An address of the load balancer is moving to another host.")
		}
	}
	switch {
	case hasNew && (reason == "" || now.Sub(f.Created) < frontendTimeout):
		return "provisioning", ""
	case !wasServed:
		return "failed", reason
	case reason != "":
		return "active_impaired", reason
	}
	return "active", ""
}

func (f *Frontend) withHosts(hosts []string) *Frontend {
	nodes := f.Nodes()
	for k, n := range nodes {
		if n.Host != hosts[k] {
			nodes[k].Host, nodes[k].Failure = hosts[k], ""
		}
	}
	return f.WithNodes(nodes)
}

// PlaceFrontend assigns each node of a frontend to a host, or to none. It does nothing if the frontend has changed
// since it was observed.
func (s *Service) PlaceFrontend(ctx context.Context, observed *Frontend, hosts ...string) error {
	return s.replaceFrontend(ctx, "network.PlaceFrontend", observed, observed.withHosts(hosts))
}

// ReportFrontend records that a host serves its nodes of a frontend, or else failure, a user-facing message. withdrawn
// has the new values of FrontendNode.Withdrawn, by interface. ReportFrontend does nothing if the record is up to date,
// or if the frontend has changed since it was observed.
func (s *Service) ReportFrontend(
	ctx context.Context, observed *Frontend, host, failure string, withdrawn map[string]bool,
) error {
	nodes := observed.Nodes()
	for k := range nodes {
		n := &nodes[k]
		if n.Host != host {
			continue
		}
		n.Failure = failure
		if failure == "" {
			n.ServedBy = host
		}
		if value, changes := withdrawn[n.Interface]; changes {
			n.Withdrawn = value
		}
	}
	return s.replaceFrontend(ctx, "network.ReportFrontend", observed, observed.WithNodes(nodes))
}
