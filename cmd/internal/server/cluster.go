package server

import (
	"cmp"
	"context"
	"errors"
	"net"

	"github.com/aureole-cloud/aureole/cmd/internal/buildinfo"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/backups"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/storage/clock"
)

// join sets up this node's cluster membership. It runs before the metadata store and the keys are opened, because a new
// node gets its secrets from the cluster.
func (s *Server) join(ctx context.Context) (err error) {
	s.host.keys.Dir = s.dir
	if m := s.dir.Membership(); s.cfg.IndexStore+s.cfg.IndexPassword != "" &&
		(s.cfg.ComputeOnly || m != nil && m.ComputeOnly) {
		return errors.New("index-store: a compute-only node does not use the database; remove the setting and its " +
			"password from this machine, and revoke the login")
	}
	var endpoint net.IP
	if s.listeners.api != nil {
		endpoint = s.listeners.api.Addr().(*net.TCPAddr).IP
	}
	s.node, err = cluster.Join(ctx, cluster.NodeConfig{
		Dir: s.dir, DataDirs: s.cfg.Data, Token: s.cfg.Join, ComputeOnly: s.cfg.ComputeOnly,
		Address: s.cfg.ClusterAddress, EndpointIP: endpoint, Network: s.cfg.Machine.Network,
		Name: s.cfg.NodeName, Zone: s.cfg.NodeZone, Region: s.cfg.Region, Host: s.cfg.Hypervisor != "off",
		ElectionTimeout: s.cfg.ElectionTimeout, Peers: s.cfg.ClusterPeers, Logger: s.log, Shares: s.declared.Hosts,
		NewGuard: s.newHostGuard,
		// Identity creates the key for instance identity documents on first use.
		CreateSharedFiles: func() error { _, err := s.host.keys.Identity(); return err },
	})
	if err != nil {
		return err
	}
	s.onClose("listener for other nodes", s.node.CloseListener)
	s.host.calls = cluster.HostCalls{Node: s.node, Local: &s.host.supervisor}
	return s.node.CreateMasterKey()
}

// hasShare reports whether this node receives only its share of the metadata, rather than all records. Such a node does
// not handle tenants' API calls.
func (s *Server) hasShare() bool { return s.store.Share() != nil }

func (s *Server) resumeNode(ctx context.Context) error {
	s.onClose("node", s.node.Disconnect)
	s.monitor.health.WatchNode(s.node)
	return s.node.Resume(ctx, s.storage.files)
}

// guardClock starts clock skew detection. It must run before any component that expires data is opened.
func (s *Server) guardClock(ctx context.Context) error {
	if s.node.ComputeOnly() {
		return nil
	}
	clocks := cmp.Or(s.cfg.Machine.Clocks, clock.System())
	g, err := s.store.GuardClock(ctx, s.dir.ID(), clocks, s.node.Peer, s.log.With("part", "clock"))
	if err == nil {
		s.background("checks of the clock", g.Run)
	}
	return err
}

// guardCopy pauses expiration and replication while the region is an unconfirmed copy. It must run before any component
// that does either is opened.
func (s *Server) guardCopy(ctx context.Context) error {
	if s.node.ComputeOnly() {
		return nil
	}
	if err := backups.ConvertSuspensions(ctx, s.store); err != nil {
		return err
	}
	if err := incarnation.KeepName(ctx, s.store, s.cfg.Region); errors.Is(err, incarnation.ErrRenamed) {
		return err
	} else if err != nil { // a server must start on a full disk
		s.log.Warn("cannot record the region's name", "err", err)
	}
	watch := incarnation.Watch(s.store, s.dir.ID(), s.log, s.store.PauseExpiration)
	if err := watch.Start(ctx); err != nil {
		return err
	}
	s.background("copy detection", watch.Run)
	return nil
}

func (s *Server) openCluster(ctx context.Context) error {
	s.cluster = cluster.New(cluster.Config{
		Node: s.node, Ring: s.storage.devices.Manager, Repairer: s.storage.repairer, Hosts: s.ec2.compute.Hosting,
		Monitor: &s.monitor.health, RevokeBlobLeases: s.s3.objects.Leases.Revoke, SaveAudit: s.saveAudit,
		Version: buildinfo.Read().Version, Logger: s.log.With("part", "cluster"), Controllers: &s.controllers,
		Index: s.index,
	})
	return s.cluster.RemoveFormerHosts(ctx)
}

// activateNode is the last step of startup: the node starts serving the other nodes.
func (s *Server) activateNode(ctx context.Context) error {
	s.host.calls.Serve()
	if err := s.serveHosts(ctx); err != nil {
		return err
	}
	s.cluster.Start(ctx)
	s.onClose("coordinator", func() error { s.cluster.Stop(); return nil })
	return s.node.Activate(ctx)
}
