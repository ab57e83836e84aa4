package server

import (
	"context"
	"crypto/ecdh"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/host/supervisor"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/cgroup"
	"github.com/aureole-cloud/aureole/hypervisor/libvirt"
	"github.com/aureole-cloud/aureole/hypervisor/memory"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/datadir"
)

// instanceDir returns the directory for the disks of instances.
func (s *Server) instanceDir() string {
	if s.cfg.InstanceDir != "" {
		return s.cfg.InstanceDir
	}
	return s.dir.Instances()
}

// RunsVMs reports whether instances run as real VMs.
func (s *Server) RunsVMs() bool { return s.cfg.Hypervisor == "libvirt" }

// Hypervisor returns a description of the hypervisor for the operator.
func (s *Server) Hypervisor() string {
	switch s.cfg.Hypervisor {
	case "libvirt":
		return "libvirt, in " + s.instanceDir()
	case "test":
		return "test   (instances are simulated, and have no guests)"
	}
	return `off   (no instances run on this machine; "aureole doctor" lists the requirements)`
}

// HostStarting reports whether the first attempt to reach the hypervisor is still running.
func (s *Server) HostStarting() bool { return s.host.supervisor.Starting() }

// HostWarnings returns why this host cannot run the instances that it should.
func (s *Server) HostWarnings() []string { return s.host.supervisor.Warnings() }

// Dir returns the first data directory.
func (s *Server) Dir() *datadir.Dir { return s.dir }

// scratchDir returns the directory for images while they are imported. Files that a crash has left there are removed
// when the instances are opened.
func (s *Server) scratchDir() string { return filepath.Join(s.dir.Path(), "scratch") }

// checkHypervisor rejects settings that would abandon the instances of the data directory.
func (s *Server) checkHypervisor(context.Context) error {
	if err := s.announceBarrier(); err != nil {
		return err
	}
	abandons, err := s.dir.UseHypervisor(s.cfg.Hypervisor, s.cfg.InstanceDir, s.cfg.HypervisorGiven)
	if abandons {
		s.log.Warn(
			"with --hypervisor off, the instances of this host have no DHCP, DNS or metadata and cannot be stopped")
	}
	return err
}

// startHost starts to open the agent in the background.
func (s *Server) startHost(ctx context.Context) error {
	if s.cfg.Hypervisor == "off" {
		return nil
	}
	// A problem with the instance disk does not stop the server. The supervisor tries again below.
	if err := s.storage.devices.PrepareInstances(s.cfg.InstanceDir); err != nil &&
		!errors.Is(err, datadir.ErrInstanceDisk) {
		return fmt.Errorf("directory of instances: %w", err)
	}
	s.openCgroups()
	s.host.supervisor.Start(ctx, func(ctx context.Context) (supervisor.Agent, supervisor.Hypervisor, error) {
		if err := s.storage.devices.PrepareInstances(s.cfg.InstanceDir); err != nil {
			return nil, nil, err
		}
		return s.openAgent(ctx)
	}, s.log)
	s.onClose("agent", s.host.supervisor.Close)
	return nil
}

// openCgroups gives the accounts equal shares of the CPUs, or says why it cannot.
func (s *Server) openCgroups() {
	if !s.RunsVMs() {
		return
	}
	var why error
	if s.host.cgroups, why = cgroup.Open(s.dir.ID()); why != nil {
		s.log.Warn("cannot share CPU time fairly among accounts", "why", why)
		return
	}
	s.background("empty cgroups", func(ctx context.Context) {
		for controller.Sleep(ctx, 10*time.Second) {
			s.host.cgroups.RemoveEmpty()
		}
		s.host.cgroups.RemoveEmpty()
	})
}

// shutDownGuests shuts the guests down if the server stops because its host goes down. cause is why the server stops.
// It gives up when force is closed.
func (s *Server) shutDownGuests(cause error, force <-chan struct{}) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-force:
			cancel()
		case <-ctx.Done():
		}
	}()
	if errors.Is(cause, ErrHostShutdown) || s.RunsVMs() && supervisor.ShuttingDown(ctx) {
		return s.host.supervisor.ShutDownGuests(ctx)
	}
	return nil
}

// openHypervisor returns the driver that the settings name.
func (s *Server) openHypervisor(ctx context.Context) (hypervisor.Driver, error) {
	if s.cfg.Hypervisor == "test" {
		simulated, err := memory.OpenHost(filepath.Join(s.instanceDir(), "simulated"))
		if err != nil {
			return nil, err
		}
		return simulated.Driver(s.dir.ID()), nil
	}
	log := s.log.With("part", "hypervisor")
	return libvirt.Open(ctx, libvirt.Config{
		Socket: s.cfg.LibvirtSocket, Owner: s.dir.ID(), Log: log, Cgroups: s.host.cgroups,
		CPUModel: s.cfg.CPUModel, MachineType: s.cfg.MachineType, Nested: s.cfg.NestedVirtualization,
	})
}

// openAgent connects to the hypervisor and opens the agent.
func (s *Server) openAgent(ctx context.Context) (_ supervisor.Agent, _ supervisor.Hypervisor, err error) {
	driver, err := s.openHypervisor(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("hypervisor %s: %w", s.cfg.Hypervisor, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, driver.Close())
		}
	}()
	c := agent.Config{
		Host: s.dir.ID(), Zones: s.cfg.ZoneNames(), Region: s.cfg.Region, Dir: s.instanceDir(), Store: s.store,
		Compute: s.ec2.compute, Network: s.ec2.networks, Hypervisor: driver, Objects: s.ec2.images,
		Logger: s.log.With("part", "agent"), Kind: s.cfg.Hypervisor, MemoryMiB: s.cfg.HostMemory >> 20,
		Overcommit: s.cfg.VCPUOvercommit, IAM: s.identity.iam, RoleRotation: s.cfg.RoleRotation,
		ShutdownTimeout: s.cfg.GuestShutdown,
		ScrubInterval:   s.cfg.ScrubInterval, ScrubRate: s.cfg.ScrubRate,
		// Keeper is the command line of the fencing process: this binary's hidden "fence" command.
		Address: s.host.calls.Address, Lease: s.cfg.HostLease, Keeper: []string{"/proc/self/exe", "fence"},
		Controllers: &s.controllers, ShareWarm: s.cfg.ShareWarmImages, Roles: s.node.Secrets(),
		FlowLogs: s.node.DeliverFlowLogs(s.ec2.flowLogs.Deliver), Recorder: s.cloudWatch.recorder,
		Egress: s.cfg.Egress(), Domain: s.cfg.NodeZone,
	}
	if s.node.ComputeOnly() {
		s.useHostAPI(&c)
	}
	if s.cfg.HostZone != "" {
		c.Zones = []string{s.cfg.HostZone}
	}
	switch s.cfg.Hypervisor {
	case "libvirt":
		c.Call, c.ShuttingDown, c.GroupProxy = s.host.calls.Open, supervisor.ShuttingDown, s.host.cgroups.Add
		var key *ecdh.PrivateKey
		if s.cfg.EncryptOverlay {
			if key, err = s.host.keys.Tunnel(); err != nil {
				return nil, nil, fmt.Errorf("the key that encrypts packets between hosts: %w", err)
			}
			c.TunnelKey = base64.StdEncoding.EncodeToString(key.PublicKey().Bytes())
		}
		c.Net = s.openHostNetwork(ctx, key)
	case "test": // instances of the in-memory driver have no VMs, so they use no memory and no CPUs
		c.NoGuests, c.VCPUs, c.MemoryMiB = true, 1<<20, 1<<30
	}
	for _, replace := range s.host.simulate {
		replace(&c)
	}
	a, err := agent.Open(ctx, c)
	return a, driver, err
}

// hostServices returns the ports of this host that guests may reach: the endpoint, websites, and those in the settings.
func (s *Server) hostServices() []netfw.Service {
	var all []netfw.Service
	for _, l := range []net.Listener{s.listeners.api, s.listeners.website} {
		if l == nil {
			continue
		}
		if a, ok := l.Addr().(*net.TCPAddr); ok && !a.IP.IsLoopback() {
			at := a.AddrPort()
			all = append(all, netfw.Service{Protocol: netfw.TCP, Addr: at.Addr().Unmap().WithZone(""), Port: at.Port()})
		}
	}
	for _, text := range s.cfg.HostServices {
		h, _ := config.ParseHostService(text) // already validated by Validate
		service := netfw.Service{Protocol: netfw.TCP, Addr: h.At.Addr(), Port: h.At.Port()}
		if h.UDP {
			service.Protocol = netfw.UDP
		}
		all = append(all, service)
	}
	return all
}
