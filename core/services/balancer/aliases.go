package balancer

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// AliasTarget is a load balancer as the target of an alias record.
type AliasTarget struct {
	ID   string
	Name string // resolves to the load balancer, even if the API shows an address as its DNS name
}

// AliasTargets returns the load balancers of an account by the DNS names that the API shows, in lower case.
func (s *Service) AliasTargets(ctx context.Context, v kv.View, account string) (map[string]AliasTarget, error) {
	all := map[string]AliasTarget{}
	return all, s.View(ctx, account, func(tx *Tx) error {
		for row, err := range balancerTable.List(v, account, table.Range{}) {
			if err != nil {
				return err
			}
			// A frontend is the network's record of a load balancer's interfaces.
			if f := tx.nets.Frontend(row.Record.ID); f != nil {
				all[strings.ToLower(tx.DNSName(row.Record))] = AliasTarget{f.ID, s.cfg.Network.FrontendName(f)}
			}
		}
		return nil
	})
}

// HasHealthyTargets reports whether a load balancer has a healthy target, and no target group whose targets are all
// unhealthy.
func HasHealthyTargets(v kv.View, account, id string) (healthy bool, _ error) {
	b, err := ReadBalancer(v, account, id)
	if b == nil {
		return false, err
	}
	for _, group := range b.TargetGroups() {
		all, err := ReadObserved(v, account, group)
		ok := slices.ContainsFunc(all, func(o Observation) bool { return o.State == Healthy })
		if err != nil || len(all) > 0 && !ok {
			return false, err
		}
		healthy = healthy || ok
	}
	return healthy, nil
}
