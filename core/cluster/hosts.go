package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
)

// RemoveFormerHosts removes the other hosts of the cluster from which a single server was restored or recovered.
func (s *Service) RemoveFormerHosts(ctx context.Context) error {
	if !s.store.Standalone() {
		return nil
	}
	hosts, err := s.hosts.Hosts(ctx)
	for _, h := range hosts {
		// Only hosts in a cluster have a lease.
		if h.ID != s.node.ID() && h.Lease > 0 {
			err = errors.Join(err, s.hosts.RemoveHost(ctx, h.ID))
		}
	}
	return err
}

// maxDetailed is the maximum number of hosts for which the status lists instances and volumes.
const maxDetailed = 232

// detailedHosts returns the IDs of the hosts to show in detail: all of them or, if there are more than maxDetailed,
// only those that need attention.
func detailedHosts(hosts []records.HostUsage) []string {
	var draining, unusual, others []string
	for n := range hosts {
		switch h := &hosts[n]; {
		case h.Removed:
		case h.Draining:
			draining = append(draining, h.ID)
		case h.Cordoned || h.State != records.HostUp:
			unusual = append(unusual, h.ID)
		default:
			others = append(others, h.ID)
		}
	}
	all := slices.Concat(draining, unusual, others)
	if len(all) > maxDetailed {
		return all[:min(len(all)-len(others), maxDetailed)]
	}
	return all
}

// hostStatuses returns the hosts among the nodes.
func (s *Service) hostStatuses(ctx context.Context, roster *membership.Roster) (all []HostStatus, err error) {
	hosts, err := s.hosts.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	detailed := detailedHosts(hosts)
	volumes, err := s.hosts.VolumeCounts(ctx, detailed...)
	if err != nil {
		return nil, err
	}
	for _, m := range roster.Current() {
		at, ok := slices.BinarySearchFunc(hosts, m.ID, func(h records.HostUsage, id string) int {
			return strings.Compare(h.ID, id)
		})
		if !ok {
			continue
		}
		if !slices.Contains(detailed, m.ID) {
			all = append(all, briefStatus(m.Name, &hosts[at]))
			continue
		}
		shown, err := s.describeHost(ctx, m.Name, &hosts[at], volumes[m.ID])
		if err != nil {
			return nil, err
		}
		all = append(all, shown)
	}
	return all, nil
}

func briefStatus(name string, h *records.HostUsage) HostStatus {
	return HostStatus{
		ID: h.ID, Name: name, Address: h.Address, Zones: h.Zones, Architecture: h.Architecture,
		Hypervisor: h.Hypervisor, State: h.State, Problem: h.Problem, Cordoned: h.Cordoned, Draining: h.Draining,
		VCPUs: h.VCPUs, MemoryMiB: h.MemoryMiB, UsedVCPUs: h.UsedVCPUs, UsedMiB: h.UsedMiB,
		Instances: []HostInstance{}, Brief: true,
	}
}

func (s *Service) describeHost(ctx context.Context, name string, h *records.HostUsage, volumes int) (HostStatus,
	error) {
	instances, err := s.hosts.InstancesOn(ctx, h.ID)
	shown := briefStatus(name, h)
	shown.Brief, shown.Volumes = false, volumes
	gateways, gerr := s.hosts.NATGatewaysOn(ctx, h.ID)
	balancers, berr := s.hosts.BalancersOn(ctx, h.ID)
	shown.NATGateways, shown.Balancers, err = gateways, balancers, errors.Join(err, gerr, berr)
	if h.State == records.HostUp {
		// a host is not empty until it has removed the files of volumes that have moved to other hosts
		left, lerr := s.hosts.ObsoleteVolumes(ctx, h.ID)
		shown.Volumes, err = shown.Volumes+len(left), errors.Join(err, lerr)
	}
	recovery, rerr := s.hosts.RecoveryHosts(ctx, instances)
	for _, i := range instances {
		shown.Instances = append(shown.Instances, HostInstance{
			ID: i.ID, State: i.State.String(), RecoversOn: recovery[i.ID], MovesTo: i.MoveTo, MoveError: i.MoveError,
		})
	}
	return shown, errors.Join(err, rerr)
}

// hostLoad returns how many instances and volumes a node has.
func (s *Service) hostLoad(ctx context.Context, nodeID string) (instances, volumes int, err error) {
	counts, err := s.hosts.VolumeCounts(ctx, nodeID)
	if err != nil {
		return 0, 0, err
	}
	h, err := s.describeHost(ctx, "", &records.HostUsage{Host: records.Host{ID: nodeID}}, counts[nodeID])
	return len(h.Instances), h.Volumes, err
}

// changeHostOnly changes a node's role as a host, and leaves its Raft votes and blobs unchanged.
func (s *Service) changeHostOnly(ctx context.Context, c Change) (p Plan, err error) {
	roster, err := membership.ReadRoster(ctx, s.store)
	if err != nil {
		return p, err
	}
	m := roster.Find(c.Node)
	if m == nil || !m.Host {
		return p, errs.New(errs.NotFound, "", "there is no host %q; see aureole cluster status", c.Node)
	}
	if p.Instances, p.Volumes, err = s.hostLoad(ctx, m.ID); err != nil || c.Plan {
		return p, err
	}
	return p, s.changeHost(ctx, m.ID, c.Verb)
}

func (s *Service) changeHost(ctx context.Context, id, verb string) error {
	switch verb {
	case "drain":
		return s.hosts.DrainHost(ctx, id, true)
	case "remove":
		return s.hosts.RemoveHost(ctx, id)
	}
	// The remaining verbs are cordon and promote, which uncordons the host.
	return s.hosts.CordonHost(ctx, id, verb == "cordon")
}
