package server

import (
	"context"
	"errors"
	"net"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/cluster"
)

// hostAddress returns the IP address by which other hosts reach this one; "" while the server is alone.
func (s *Server) hostAddress() string {
	if s.store.Alone() {
		return ""
	}
	return s.member.listener.Addr().(*net.TCPAddr).IP.String()
}

// silent implements records.Config.Unresponsive.
func (s *Server) silent(host string) bool {
	return !s.store.Alone() && host != s.dir.ID() && !s.member.node.Load().Up(host)
}

// removeFormerHosts gives up the other hosts of the cluster from which a single server was restored or recovered.
func (s *Server) removeFormerHosts(ctx context.Context) error {
	if !s.store.Alone() {
		return nil
	}
	hosts, err := s.compute.Hosting.Hosts(ctx)
	for _, h := range hosts {
		if h.ID != s.dir.ID() && h.Lease > 0 {
			err = errors.Join(err, s.compute.Hosting.RemoveHost(ctx, h.ID))
		}
	}
	return err
}

// hosts returns the hosts among the members.
func (s *Server) hosts(ctx context.Context, roster *cluster.Roster) (all []adminapi.Host, err error) {
	hosts, err := s.compute.Hosting.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range roster.Current() {
		for _, h := range hosts {
			if h.ID != m.ID {
				continue
			}
			shown, err := s.describeHost(ctx, m.Name, &h)
			if err != nil {
				return nil, err
			}
			all = append(all, shown)
		}
	}
	return all, nil
}

func (s *Server) describeHost(ctx context.Context, name string, h *records.HostUsage) (adminapi.Host, error) {
	instances, err := s.compute.Hosting.InstancesOn(ctx, h.ID)
	volumes, verr := s.compute.Hosting.VolumesOn(ctx, h.ID)
	shown := adminapi.Host{
		ID: h.ID, Name: name, Address: h.Address, Zones: h.Zones, Architecture: h.Architecture, Hypervisor: h.Hypervisor,
		State: h.State, Problem: h.Problem, Cordoned: h.Cordoned, Draining: h.Draining, VCPUs: h.VCPUs, MemoryMiB: h.MemoryMiB,
		UsedVCPUs: h.UsedVCPUs, UsedMiB: h.UsedMiB, Volumes: len(volumes), Instances: []adminapi.HostInstance{},
	}
	if h.State == records.HostUp { // it is not empty before it has removed the files of those that have left
		left, lerr := s.compute.Hosting.ObsoleteVolumes(ctx, h.ID)
		shown.Volumes, verr = shown.Volumes+len(left), errors.Join(verr, lerr)
	}
	recovery, rerr := s.compute.Hosting.RecoveryHosts(ctx, instances)
	for _, i := range instances {
		shown.Instances = append(shown.Instances, adminapi.HostInstance{
			ID: i.ID, State: i.State.String(), RecoversOn: recovery[i.ID], MovesTo: i.MoveTo, MoveError: i.MoveError,
		})
	}
	return shown, errors.Join(err, verr, rerr)
}

// hostLoad returns how many instances and volumes a member has.
func (s *Server) hostLoad(ctx context.Context, member string) (instances, volumes int, err error) {
	h, err := s.describeHost(ctx, "", &records.HostUsage{Host: records.Host{ID: member}})
	return len(h.Instances), h.Volumes, err
}

// changeHostOnly changes what a member does as a host, and leaves its votes and blobs.
func (s *Server) changeHostOnly(ctx context.Context, c adminapi.MemberChange) (p adminapi.MemberPlan, err error) {
	roster, err := cluster.ReadRoster(ctx, s.store)
	if err != nil {
		return p, err
	}
	m := roster.Find(c.Member)
	if m == nil || !m.Host {
		return p, errs.New(errs.NotFound, "", "there is no host %q; see aureole cluster status", c.Member)
	}
	if p.Instances, p.Volumes, err = s.hostLoad(ctx, m.ID); err != nil || c.Plan {
		return p, err
	}
	return p, s.changeHost(ctx, m.ID, c.Verb)
}

func (s *Server) changeHost(ctx context.Context, id, verb string) error {
	switch verb {
	case "drain":
		return s.compute.Hosting.DrainHost(ctx, id, true)
	case "remove":
		return s.compute.Hosting.RemoveHost(ctx, id)
	}
	return s.compute.Hosting.CordonHost(ctx, id, verb == "cordon")
}
