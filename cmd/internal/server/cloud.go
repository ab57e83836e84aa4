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

// openQuotas opens the account quotas.
func (s *Server) openQuotas(ctx context.Context) (err error) {
	c := quota.Config{Store: s.store, Replica: s.replica(), Logger: s.log.With("part", "quota")}
	if c.Defaults, err = s.cfg.QuotaDefaults(); err != nil {
		return err
	}
	if s.accounts.quotas, err = quota.Open(ctx, c); err == nil {
		s.onClose("quotas", s.accounts.quotas.Close)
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
	c := network.Config{
		Store: s.store, Logger: s.log.With("part", "network"), Region: s.cfg.Region, Quotas: s.accounts.quotas,
	}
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
	if s.ec2.networks, err = network.Open(ctx, c); err != nil {
		return err
	}
	s.onClose("networks", func() error { s.ec2.networks.Close(); return nil })
	s.ec2.flowLogs = &flowlog.Service{
		Region: s.cfg.Region, Network: s.ec2.networks, Objects: s.s3.objects,
		ToGroup: s.cloudWatch.logGroups.DeliverFlows,
	}
	s.ec2.balancers = balancer.NewService(balancer.Config{
		Store: s.store, Region: s.cfg.Region, Network: s.ec2.networks, Quotas: s.accounts.quotas,
		Sealer: s.identity.sealer, CheckLogBucket: balancing.CheckLogBucket(s.ec2.flowLogs),
		OpenObject: func(ctx context.Context, who iam.Principal, bucket, key, id string) (io.ReadCloser, int64, error) {
			return s.ec2.images.OpenVersion(ctx, who, bucket, key, id) // this is opened later
		},
	})
	// A compute-only node has only its share of the metadata, and leaves account setup to other nodes.
	if s.hasShare() {
		return nil
	}
	_, root := s.identity.iam.Root()
	s.accounts.quotas.SetOperatorDefaults(root.Principal.AccountID, s.cfg.OperatorQuotaDefaults())
	return s.ec2.networks.Ensure(ctx, root.Principal.AccountID)
}

// openCompute opens the service for instances and images.
func (s *Server) openCompute(ctx context.Context) error {
	if err := os.RemoveAll(s.scratchDir()); err != nil {
		return fmt.Errorf("clean up images interrupted by a crash: %w", err)
	}
	images, err := systembucket.Open(ctx, systembucket.Config{
		Buckets: s.s3.objects.Buckets, Objects: s.s3.objects, Uploads: s.s3.objects.Uploads,
		Standalone: s.store.Standalone(),
		NoIndex:    s.index.Status().Failure != "", ComputeOnly: s.node.ComputeOnly(), Now: s.store.Time(),
	})
	if err != nil {
		return err
	}
	s.ec2.images = images
	if err := s.openControlPlane(ctx); err != nil {
		return err
	}
	s.background("events", func(ctx context.Context) { observe.LogEvents(ctx, s.store, s.ec2.compute.Records, s.log) })
	return nil
}

func (s *Server) openControlPlane(ctx context.Context) (err error) {
	if s.ec2.types, err = s.cfg.LoadInstanceTypes(); err != nil {
		return err
	}
	c := controlplane.Config{
		Store: s.store, Network: s.ec2.networks, IAM: s.identity.iam, KMS: s.identity.kms, Types: typesOf(s.ec2.types),
		Keys: keyPair, Objects: s.ec2.images, Upload: s.ec2.images, Inspector: diskimage.Inspector{},
		Disabled: s.host.calls.WhyNoHost, Unresponsive: s.host.calls.Unreachable, Expendable: s.host.calls.Expendable,
		NoHypervisor: s.cfg.Hypervisor == "off" && !s.cfg.HypervisorGiven,
		Console:      s.host.calls.Console, Screenshot: s.host.calls.Screenshot,
		Visible: s.cfg.TerminatedFor, Logger: s.log.With("part", "compute"), Controllers: &s.controllers,
		Quotas: s.accounts.quotas, Scratch: diskspace.Disk{Dir: s.scratchDir()}, Nested: s.cfg.NestedVirtualization,
		Pauses: s.accounts.closed.Pauses(), Regions: s.identity.regions,
	}
	if s.node.ComputeOnly() {
		c.Chunks = hostapi.Chunks{Client: s.node.HostAPI()}
	}
	// vmie is the service name of VM Import/Export, under which the audit log records this background work.
	s.ec2.compute, err = controlplane.Open(controller.WithGate(s.actingAs(ctx, "vmie"), s.accounts.gate), c)
	if err != nil {
		return err
	}
	s.onClose("instances", func() error { s.ec2.compute.Close(); return nil })
	return nil
}
