package server

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/diskimage"
	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/host/agent/balancing"
	"github.com/aureole-cloud/aureole/core/host/hostapi"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// openQuotas opens the quotas of accounts.
func (s *Server) openQuotas(ctx context.Context) (err error) {
	c := quota.Config{Store: s.store, Replica: s.replica(), Logger: s.log.With("part", "quota")}
	if c.Defaults, err = s.cfg.QuotaDefaults(); err != nil {
		return err
	}
	if s.quotas, err = quota.Open(ctx, c); err == nil {
		s.onClose("quotas", s.quotas.Close)
	}
	return err
}

func (s *Server) addressPool() network.Pool {
	return append(prefixes(s.cfg.PublicAddresses), s.cfg.IPv6Pool())
}

// cachedNetworkRecords is network.Config.CachedRecords for a node without guests.
const cachedNetworkRecords = 400_000

// openNetwork opens the virtual networks and creates the default VPC of the root account.
func (s *Server) openNetwork(ctx context.Context) (err error) {
	c := network.Config{Store: s.store, Logger: s.log.With("part", "network"), Region: s.cfg.Region, Quotas: s.quotas}
	if c.Limits, err = s.cfg.NetworkLimits(); err != nil {
		return err
	}
	for i, name := range s.cfg.ZoneNames() {
		c.Zones = append(c.Zones, network.Zone{Name: name, ID: network.ZoneID(s.cfg.Region, i)})
	}
	c.PublicPool, c.PublicDomain = prefixes(s.cfg.PublicAddresses), s.publicNames().Domain
	c.AddressAsName, c.IPv6Pool, c.RelayAbove = s.cfg.PublicDomain == "", s.cfg.IPv6Pool(), s.cfg.RelayAbove
	if s.cfg.Hypervisor == "off" && !s.node.ComputeOnly() {
		c.CachedRecords, c.Replica = cachedNetworkRecords, s.store.Store
	}
	if s.networks, err = network.Open(ctx, c); err != nil {
		return err
	}
	s.onClose("networks", func() error { s.networks.Close(); return nil })
	s.flowLogs = &flowlog.Service{
		Region: s.cfg.Region, Network: s.networks, Objects: s.objects, ToGroup: s.logGroups.DeliverFlows,
	}
	s.balancers = balancer.NewService(balancer.Config{
		Store: s.store, Region: s.cfg.Region, Network: s.networks, Quotas: s.quotas, Sealer: s.sealer,
		CheckLogBucket: balancing.CheckLogBucket(s.flowLogs),
		OpenObject: func(ctx context.Context, who iam.Principal, bucket, key, id string) (io.ReadCloser, int64, error) {
			return s.images.OpenVersion(ctx, who, bucket, key, id) // which is opened later
		},
	})
	if s.hasShare() {
		return nil
	}
	_, root := s.iam.Root()
	s.quotas.SetOperatorDefaults(root.Principal.AccountID, s.cfg.OperatorQuotaDefaults())
	return s.networks.Ensure(ctx, root.Principal.AccountID)
}

// openCompute opens the service for instances and images.
func (s *Server) openCompute(ctx context.Context) error {
	if err := os.RemoveAll(s.scratchDir()); err != nil {
		return fmt.Errorf("images that a crash cut off: %w", err)
	}
	images, err := systembucket.Open(ctx, systembucket.Config{
		Buckets: s.objects.Buckets, Objects: s.objects, Uploads: s.objects.Uploads, Alone: s.store.Alone(),
		NoIndex: s.index.Status().Failure != "", ComputeOnly: s.node.ComputeOnly(), Now: s.store.Time(),
	})
	if err != nil {
		return err
	}
	s.images = images
	if err := s.openControlPlane(ctx); err != nil {
		return err
	}
	s.background("events", func(ctx context.Context) { observe.LogEvents(ctx, s.store, s.compute.Records, s.log) })
	return nil
}

func (s *Server) openControlPlane(ctx context.Context) (err error) {
	if s.types, err = s.cfg.LoadInstanceTypes(); err != nil {
		return err
	}
	c := controlplane.Config{
		Store: s.store, Network: s.networks, IAM: s.iam, KMS: s.keys, Types: typesOf(s.types), Keys: keyPair,
		Objects: s.images, Upload: s.images, Inspector: diskimage.Inspector{},
		Disabled: s.hostCalls.WhyNoHost, Unresponsive: s.hostCalls.Unreachable,
		NoHypervisor: s.cfg.Hypervisor == "off" && !s.cfg.HypervisorGiven,
		Console:      s.hostCalls.Console, Screenshot: s.hostCalls.Screenshot,
		Visible: s.cfg.TerminatedFor, Logger: s.log.With("part", "compute"), Controllers: &s.controllers,
		Quotas: s.quotas, Scratch: diskspace.Disk{Dir: s.scratchDir()}, Nested: s.cfg.NestedVirtualization,
		Pauses: s.closed.Pauses(), Regions: s.regions,
	}
	if s.node.ComputeOnly() {
		c.Chunks = hostapi.Chunks{Client: s.node.HostAPI()}
	}
	if s.compute, err = controlplane.Open(controller.WithGate(s.actingAs(ctx, "vmie"), s.gate), c); err != nil {
		return err
	}
	s.onClose("instances", func() error { s.compute.Close(); return nil })
	return nil
}
