package network

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Placement holds the zones, the assigned host and the serving host of a NAT gateway or a load balancer node. It is
// settled if it needs no reassignment.
type Placement struct {
	Zones          []string
	Host, ServedBy string
}

// Placement returns the zone and the hosts of the gateway.
func (g *NATGateway) Placement() Placement { return Placement{[]string{g.Zone}, g.Host, g.ServedBy} }

func (g *NATGateway) placements() []Placement { return []Placement{g.Placement()} }

// placements returns the placements of the nodes. A node that shares its host with an earlier node gets no zone, and so
// is never settled.
func (f *Frontend) placements() (all []Placement) {
	for k, n := range f.Nodes() {
		p := Placement{f.Zones[k : k+1], n.Host, n.ServedBy}
		if slices.ContainsFunc(all, func(other Placement) bool { return other.Host == n.Host }) {
			p.Zones = nil
		}
		all = append(all, p)
	}
	return all
}

// Lookup terms in Service.index. Each is prefixed with tagNAT or tagFrontend.
const (
	termPlacements = "-placements" // the distinct placements, as text
	termPlaced     = "-placed/"    // placement text -> ids
	termOn         = "-on/"        // host -> ids
)

// placementEntries returns the index entries that list a resource by placement and by host.
func placementEntries(tag byte, id string, placements []Placement, hosts ...string) (all []controlstore.Entry) {
	var terms []string
	for _, p := range placements {
		text := strings.Join(append([]string{p.Host, p.ServedBy}, p.Zones...), "\n")
		if term := string(tag) + termPlaced + text; !slices.Contains(terms, term) {
			terms = append(terms, term)
			all = append(all, controlstore.Entry{ID: text, Terms: []string{string(tag) + termPlacements}})
		}
	}
	for _, host := range slices.Compact(hosts) {
		if host != "" {
			terms = append(terms, string(tag)+termOn+host)
		}
	}
	return append(all, controlstore.Entry{ID: id, Terms: terms})
}

// UnsettledNATGateways returns the pending or available gateways for whose placement settled returns false. If there
// are any, load is the number of all gateways by host.
func (s *Service) UnsettledNATGateways(
	ctx context.Context, settled func(Placement) bool,
) (due []*NATGateway, load map[string]int, err error) {
	// There is no index if all accounts are in memory.
	if s.index == nil {
		return unsettledAmong(s.Hosts.NATGateways(), settled)
	}
	due, load, err = unsettledInIndex(ctx, s, tagNAT, natTable, settled)
	return slices.DeleteFunc(due, (*NATGateway).hasEnded), load, err
}

// UnsettledFrontends is like [Service.UnsettledNATGateways]. It omits those that are suspended.
func (s *Service) UnsettledFrontends(
	ctx context.Context, settled func(Placement) bool,
) (due []*Frontend, load map[string]int, err error) {
	if s.index == nil {
		due, load, err = unsettledAmong(s.Hosts.Frontends(), settled)
	} else {
		due, load, err = unsettledInIndex(ctx, s, tagFrontend, frontendTable, settled)
	}
	return slices.DeleteFunc(due, func(f *Frontend) bool { return f.Suspended }), load, err
}

func unsettledAmong[P interface{ placements() []Placement }](
	all []P, settled func(Placement) bool,
) ([]P, map[string]int, error) {
	load := map[string]int{}
	for _, v := range all {
		for _, p := range v.placements() {
			load[p.Host]++
		}
	}
	return slices.DeleteFunc(all, func(v P) bool {
		return !slices.ContainsFunc(v.placements(), func(p Placement) bool { return !settled(p) })
	}), load, nil
}

// unsettledInIndex finds unsettled resources through the index. It tests the distinct placements, and reads only the
// records of those that are unsettled.
func unsettledInIndex[T any](
	ctx context.Context, s *Service, tag byte, in func(*state) *table[T], settled func(Placement) bool,
) ([]*T, map[string]int, error) {
	parse := func(text string) Placement {
		parts := strings.Split(text, "\n")
		return Placement{parts[2:], parts[0], parts[1]}
	}
	var texts []string
	err := controlstore.View(ctx, s.conf.Replica, "network.Unsettled", func(v kv.View) error {
		// Unlike IDs, Each skips duplicate texts by seeking.
		return s.index.Each(v, []string{string(tag) + termPlacements}, "", func(text string) (bool, error) {
			texts = append(texts, text)
			return true, nil
		})
	})
	if err != nil || !slices.ContainsFunc(texts, func(text string) bool { return !settled(parse(text)) }) {
		return nil, nil, err
	}
	due, load := map[string]bool{}, map[string]int{}
	for _, text := range texts {
		ids, err := listed(ctx, s, string(tag)+termPlaced+text)
		if err != nil {
			return nil, nil, err
		}
		p := parse(text)
		load[p.Host] += len(ids)
		if !settled(p) {
			for _, id := range ids {
				due[id] = true
			}
		}
	}
	found, err := findAll(s, slices.Sorted(maps.Keys(due)), in)
	return found, load, err
}

// unchanged reports whether a record exists and has the content that was observed.
func unchanged[T any, P record[T]](now, observed P) bool {
	return now == observed || now != nil && bytes.Equal(schema.Encode(now), schema.Encode(observed))
}
