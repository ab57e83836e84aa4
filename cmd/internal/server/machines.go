package server

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/datadir"
	"github.com/aureole-cloud/aureole/core/agent"
	"github.com/aureole-cloud/aureole/core/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/libvirt"
	inmemory "github.com/aureole-cloud/aureole/hypervisor/memory"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

// machines runs the instances on this host. It is opened in the background, because the hypervisor may start slowly or
// later, and S3 does not need it.
type machines struct {
	mu     sync.Mutex
	agent  *agent.Agent      // nil until it is open
	driver hypervisor.Driver // the driver that the agent uses
	why    string            // why there is no agent
	tried  bool              // there was at least one try to open it
	since  time.Time         // time of the first try

	identity sync.Mutex // the key for identity documents is made once

	stop context.CancelFunc
	work sync.WaitGroup
}

// Minimum and maximum wait between two tries.
const (
	firstReopen = 250 * time.Millisecond
	lastReopen  = 2 * time.Second
)

// readyAfter is how long the server waits for the first try before it counts as ready. S3 must not depend on a hypervisor
// that hangs.
const readyAfter = 30 * time.Second

// problem returns the reason why no instances can run, or an empty string if they can.
func (m *machines) problem() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.why
}

// limits returns a message for the operator if instances cannot run or the hypervisor does not answer, and an empty string
// otherwise.
func (m *machines) limits() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.driver != nil {
		if err := m.driver.Down(); err != nil {
			return err.Error()
		}
		return ""
	}
	return m.why
}

// opening reports whether the first try is still running and the server should wait for it.
func (m *machines) opening() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.tried && time.Since(m.since) < readyAfter
}

func (m *machines) set(a *agent.Agent, d hypervisor.Driver, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.agent, m.driver, m.why, m.tried = a, d, why, true
}

// console implements compute.Config.Console.
func (m *machines) console(ctx context.Context, _, instance string, most int) (compute.Console, error) {
	m.mu.Lock()
	a, why := m.agent, m.why
	m.mu.Unlock()
	if a == nil {
		return compute.Console{}, &errs.E{Kind: errs.Unavailable, Reason: records.Unavailable, Msg: "The console cannot be read: " + why + "."}
	}
	return a.Console(ctx, instance, most)
}

// close stops the tries, and closes the agent and the driver if they are open.
func (m *machines) close() error {
	m.stop()
	m.work.Wait()
	m.mu.Lock()
	a, d := m.agent, m.driver
	m.mu.Unlock()
	if a == nil {
		return nil
	}
	return errors.Join(a.Close(), d.Close())
}

// machinesFolder returns the folder for the disks of instances.
func (s *Server) machinesFolder() string {
	if s.cfg.InstanceFolder != "" {
		return s.cfg.InstanceFolder
	}
	return s.dir.Machines()
}

// RunsMachines reports whether instances can have guests.
func (s *Server) RunsMachines() bool { return s.cfg.Hypervisor == "libvirt" }

// Machines returns a description of the hypervisor for the operator.
func (s *Server) Machines() string {
	switch s.cfg.Hypervisor {
	case "libvirt":
		return "libvirt, in " + s.machinesFolder()
	case "test":
		return "in memory: instances without guests"
	}
	return "off   (--hypervisor libvirt, as root, runs instances)"
}

// scratchFolder returns the folder for images while they are imported. Files that a crash has left there are removed when
// the instances are opened.
func (s *Server) scratchFolder() string { return filepath.Join(s.dir.Path(), "scratch") }

// openMachines starts to open the agent in the background.
func (s *Server) openMachines(ctx context.Context) error {
	if s.cfg.Hypervisor == "off" {
		s.machines.set(nil, nil, "it was started with --hypervisor off")
		return nil
	}
	folder := s.machinesFolder()
	if err := os.MkdirAll(folder, 0o711); err != nil {
		return fmt.Errorf("folder of instances: %w", err)
	}
	s.machines.why, s.machines.since = "they are being opened", time.Now()
	ctx, s.machines.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.onClose("machines of this host", s.machines.close)
	s.machines.work.Go(func() { s.keepOpening(ctx, folder) })
	return nil
}

// keepOpening tries to open the agent until it succeeds or ctx is done.
func (s *Server) keepOpening(ctx context.Context, folder string) {
	told := ""
	for wait := firstReopen; ; wait = min(2*wait, lastReopen) {
		a, d, err := s.openAgent(ctx, folder)
		if err == nil {
			s.machines.set(a, d, "")
			if told != "" {
				s.log.Info("instances can be run now")
			}
			return
		}
		if ctx.Err() != nil {
			return
		}
		why := err.Error()
		s.machines.set(nil, nil, why)
		if why != told {
			s.log.Error("no instances can be run yet; trying again", "err", err, "advice", advice(err))
			told = why
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// advice returns what an operator can do about the error.
func advice(err error) string {
	switch {
	case os.Geteuid() != 0:
		return "run the server as root, or with --hypervisor off"
	case errors.Is(err, hypervisor.ErrUnavailable):
		return "install and start libvirtd and qemu (Debian: libvirt-daemon-system, qemu-system-x86), or name its socket by --libvirt-socket"
	}
	return "see docs/operations.md, or run with --hypervisor off"
}

// openHypervisor returns the driver that the settings name.
func (s *Server) openHypervisor(ctx context.Context) (hypervisor.Driver, error) {
	if s.cfg.Hypervisor == "test" {
		simulated, err := inmemory.OpenHost(filepath.Join(s.machinesFolder(), "simulated"))
		if err != nil {
			return nil, err
		}
		return simulated.Driver(s.dir.ID()), nil
	}
	log := s.log.With("part", "hypervisor")
	return libvirt.Open(ctx, libvirt.Config{Socket: s.cfg.LibvirtSocket, Owner: s.dir.ID(), Log: log})
}

// openAgent connects to the hypervisor and opens the agent.
func (s *Server) openAgent(ctx context.Context, folder string) (_ *agent.Agent, _ hypervisor.Driver, err error) {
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
		Host: s.dir.ID(), Zones: s.cfg.ZoneNames(), Region: s.cfg.Region, Dir: folder, Store: s.store, Compute: s.compute,
		Network: s.networks, Hypervisor: driver, Objects: s.images, Logger: s.log.With("part", "agent"), Kind: s.cfg.Hypervisor,
		MemoryMiB: s.cfg.HostMemory >> 20, Overcommit: s.cfg.VCPUOvercommit, IAM: s.iam, RoleRotation: s.cfg.RoleRotation,
		Address: s.hostAddress, Lease: s.cfg.HostLease, Keeper: []string{"/proc/self/exe", "fence"},
	}
	if s.cfg.HostZone != "" {
		c.Zones = []string{s.cfg.HostZone}
	}
	switch s.cfg.Hypervisor {
	case "libvirt":
		c.Call = s.callHost
		c.Net = s.openHostNetwork(ctx)
	case "test": // instances of the in-memory driver have no guests, so they use no memory and no processors
		c.NoGuests, c.VCPUs, c.MemoryMiB = true, 1<<20, 1<<30
	}
	a, err := agent.Open(ctx, c)
	return a, driver, err
}

// openHostNetwork returns a function that opens the host's network for the agent.
func (s *Server) openHostNetwork(ctx context.Context) func(imds.Source) (hostnet.Driver, error) {
	return func(metadata imds.Source) (hostnet.Driver, error) {
		key, err := s.dir.NodeKey()
		if err != nil {
			return nil, err
		}
		// Derive the key for tokens from the node key, so that guests' tokens stay valid after a restart.
		tokens := hmac.New(sha256.New, key)
		tokens.Write([]byte("tokens of the metadata service"))
		signer, err := s.instanceIdentity()
		if err != nil {
			return nil, fmt.Errorf("the key that signs instance identity documents: %w", err)
		}
		var secret []byte
		if s.cfg.EncryptOverlay {
			secret = key // all members have the same
		}
		return netfw.Open(ctx, netfw.Config{
			Prefix: s.cfg.HostPrefix, Metadata: metadata, Identity: signer, TokenKey: tokens.Sum(nil), Masquerade: !s.cfg.PublicRouted,
			Services: s.hostServices(), Sockets: s.limits.guests, TunnelSecret: secret, Log: s.log.With("part", "netfw"),
		})
	}
}

// hostServices returns the ports of this machine that guests may reach: the endpoint, websites, and those in the settings.
func (s *Server) hostServices() []netfw.Service {
	var all []netfw.Service
	for _, l := range []net.Listener{s.listener, s.websiteListener} {
		if l == nil {
			continue
		}
		if a, ok := l.Addr().(*net.TCPAddr); ok && !a.IP.IsLoopback() {
			at := a.AddrPort()
			all = append(all, netfw.Service{Protocol: netfw.TCP, Addr: at.Addr().Unmap().WithZone(""), Port: at.Port()})
		}
	}
	for _, text := range s.cfg.HostServices {
		h, _ := config.ParseHostService(text) // Validate has checked it
		service := netfw.Service{Protocol: netfw.TCP, Addr: h.At.Addr(), Port: h.At.Port()}
		if h.UDP {
			service.Protocol = netfw.UDP
		}
		all = append(all, service)
	}
	return all
}

// instanceIdentity returns the key and the certificate for identity documents of instances. They are made once and then
// kept, so that the certificate stays valid for those who trust it.
func (s *Server) instanceIdentity() (*imds.Identity, error) {
	s.machines.identity.Lock()
	defer s.machines.identity.Unlock()
	b, err := os.ReadFile(s.dir.InstanceIdentity())
	if err == nil {
		return imds.ParseIdentity(b)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	id, err := imds.NewIdentity()
	if err != nil {
		return nil, err
	}
	if b, err = id.PEM(); err != nil {
		return nil, err
	}
	return id, datadir.WriteFile(s.dir.InstanceIdentity(), b, 0o600)
}
