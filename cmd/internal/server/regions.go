package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/quota"
)

// regionConnections limits the connections of the listener for the paired region. One address can have half of them.
const regionConnections = 2048

// watchRegionPair keeps the region pairing state in memory, because IAM needs it for authorization.
func (s *Server) watchRegionPair(ctx context.Context) (err error) {
	if s.node.ComputeOnly() {
		return nil
	}
	if s.identity.pair, err = region.OpenState(ctx, s.store, s.log.With("part", "region")); err != nil {
		return err
	}
	s.onClose("state of the pair", func() error { s.identity.pair.Close(); return nil })
	return nil
}

func (s *Server) openRegions(ctx context.Context) (err error) {
	c := region.Config{
		Name: s.cfg.Region, State: s.identity.pair, IAM: s.identity.iam, Closed: s.accounts.closed,
		Logger: s.log.With("part", "region"), Endpoint: s.listeners.api.Addr().String(), Network: s.cfg.Machine.Network,
		ActingAs: s.actingAs,
	}
	// pair is nil on a compute-only node.
	if s.cfg.RegionListen != "" && s.identity.pair != nil {
		if s.listeners.region, err = c.Network.Listen(ctx, "tcp", s.cfg.RegionListen); err != nil {
			return fmt.Errorf("region-listen: %w", err)
		}
		s.onClose("listener for the paired region", s.listeners.region.Close)
		c.Listen = s.listeners.region.Addr().String()
	}
	s.identity.regions = region.NewService(c)
	return nil
}

// serveRegions starts replicating shared accounts and serving the paired region's calls. All services must have set
// their handlers.
func (s *Server) serveRegions(context.Context) error {
	if s.identity.pair != nil {
		s.s3.objects.ReplicateBuckets(s.identity.regions)
		s.identity.regions.AddSurvey(s.regionalResources)
		s.background("shared accounts", func(ctx context.Context) {
			s.identity.regions.Run(s.actingAs(ctx, "iam"), &s.controllers)
		})
		s.background("replicated resources", func(ctx context.Context) {
			s.identity.regions.RunReplication(ctx, &s.controllers)
		})
	}
	if s.listeners.region != nil {
		limited := httpd.NewClients(regionConnections, 0, nil).Listener(s.listeners.region)
		s.background("calls of the paired region", func(ctx context.Context) {
			s.identity.regions.Serve(ctx, limited, s.store.CatchUp)
		})
	}
	return nil
}

// regionalResources is the region.Survey of the resources that are never replicated. It counts them by their quotas, so
// that it covers each new service.
func (s *Server) regionalResources(ctx context.Context, account string, found func(resource, reason string)) error {
	all, err := s.accounts.quotas.Status(ctx, account, s.declared.Quotas)
	var counts []string
	for _, q := range all {
		surveyed := slices.Contains([]string{"buckets", "objects", "secrets", "volumes"}, q.Name.String())
		if q.Used > 0 && q.Name.Unit() == quota.UnitCount && !surveyed {
			counts = append(counts, fmt.Sprint(q.Name, " ", q.Used))
		}
	}
	if counts != nil {
		found("regional resources", "deploy them in both regions: "+strings.Join(counts, ", "))
	}
	return err
}
