package server

import (
	"context"
	"net/netip"
	"time"

	"github.com/aureole-cloud/aureole/core/services/hostedzone"
	"github.com/aureole-cloud/aureole/netfw/dns"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// openZones opens the hosted zones, which the resolvers of this node read.
func (s *Server) openZones(context.Context) error {
	s.ec2.zones = &hostedzone.Service{
		Region: s.cfg.Region, Tables: s.tables(), Network: s.ec2.networks, Balancers: s.ec2.balancers,
		Egress: s.cfg.Egress(), Recorder: s.cloudWatch.recorder, NameServers: s.cfg.NameServers(),
		PublicDomain: s.publicNames().Domain, WebsiteDomains: s.cfg.WebsiteDomains,
		WebsiteAddresses: s.cfg.AddressesOfWebsites(), Local: s.localView, InSync: s.zonesInSync,
		Closed: s.accounts.closed.Closed,
	}
	s.cloudWatch.recorder.Collect(s.ec2.zones.CollectQueries)
	s.node.ServeCatchUp(s.catchUpCopy)
	return nil
}

// startHealthChecks starts Route 53's health checks. The alarms must be open.
func (s *Server) startHealthChecks() {
	s.background("health checks of Route 53", func(ctx context.Context) {
		s.ec2.zones.RunChecks(ctx, s.cloudWatch.alarms, s.log.With("part", "route53"), &s.controllers)
	})
}

// localView returns a view of this node's local copy of the metadata, which may be stale.
func (s *Server) localView(ctx context.Context) (kv.View, error) {
	// A compute-only node keeps only its share of the metadata.
	if s.hasShare() {
		return s.store.Share().(interface{ LastView() kv.View }).LastView(), nil
	}
	if s.node.ComputeOnly() { // a node that joined under an older version has no local copy
		return s.store.View(ctx, kv.Control)
	}
	return s.replica().View(ctx, kv.Control)
}

// catchUpCopy waits until localView reflects every commit made before the call.
func (s *Server) catchUpCopy(ctx context.Context) error {
	if s.hasShare() {
		_, err := s.store.Share().Sync(ctx)
		return err
	}
	return s.store.CatchUp(ctx)
}

// zonesInSync reports whether the nodes that resolve an account's zones have all changes so far. For a private zone,
// these include the account's hosts.
func (s *Server) zonesInSync(ctx context.Context, account string, private bool) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return s.catchUpCopy(ctx) == nil && s.node.AwaitCopies(ctx, func(host string) (bool, error) {
		if !private {
			return false, nil
		}
		return s.hostServes(ctx, host, account)
	}) == nil
}

// resolveHosted implements dns.Hosted.
func (s *Server) resolveHosted(
	ctx context.Context, name string, qtype uint16, from dns.Client, mayAsk func() bool,
) (*dns.Message, error) {
	return s.ec2.zones.Resolve(ctx, hostedzone.Query{
		Name: name, Type: qtype, Account: from.Account, VPC: from.Network,
		Balancer: func(name string) ([]netip.Addr, error) { return s.resolveBalancer(ctx, name, from, mayAsk) },
	})
}
