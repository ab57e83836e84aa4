package hostedzone

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// Change is one step of a batch.
type Change struct {
	Action string // CREATE, UPSERT or DELETE
	*RecordSet
}

// Limits, as in AWS. In a batch, an UPSERT counts twice.
const (
	maxRecordSets  = 10_000 // per zone
	maxBatchValues = 1000
	maxBatchBytes  = 32_000
)

// batch holds the working state of a change batch for one zone.
type batch struct {
	*Service
	tx        table.Tx
	zone      *Zone
	byName    map[Name][]*RecordSet // record sets of the names loaded so far, with the changes applied
	balancers func() (map[string]balancer.AliasTarget, error)
}

// Apply makes changes in their order. The zone must have been loaded in tx, and must be valid after the last change.
func (s *Service) Apply(ctx context.Context, tx table.Tx, z *Zone, changes []Change) error {
	b := batch{s, tx, z, map[Name][]*RecordSet{}, sync.OnceValues(func() (map[string]balancer.AliasTarget, error) {
		return s.Balancers.AliasTargets(ctx, tx.View, tx.Account)
	})}
	count, size := 0, 0
	for _, c := range changes {
		weight := 1
		if c.Action == "UPSERT" {
			weight = 2
		}
		if count += weight * max(len(c.Values), 1); count > maxBatchValues {
			return badBatch("Number of records limit of %d exceeded.", maxBatchValues)
		}
		if size += weight * c.valueBytes(); size > maxBatchBytes {
			return badBatch("RDATA character limit of %d exceeded.", maxBatchBytes)
		}
		if err := b.apply(c); err != nil {
			return err
		}
	}
	for _, c := range changes {
		if err := b.finish(c.RecordSet); err != nil {
			return err
		}
	}
	if z.Count > maxRecordSets {
		return badBatch("A hosted zone can have at most %d record sets.", maxRecordSets)
	}
	return Zones.Put(tx, z.ID, z)
}

func (b *batch) load(name Name) (_ []*RecordSet, err error) {
	if _, ok := b.byName[name]; !ok {
		// The trailing space selects the name's own record sets, without its subdomains.
		b.byName[name], err = All(&recordSets, b.tx.View, b.tx.Account, subtree(b.zone.ID, name)+" ")
	}
	return b.byName[name], err
}

func (b *batch) apply(c Change) error {
	if err := c.check(b.zone); err != nil {
		return err
	}
	all, err := b.load(c.Name)
	i := slices.IndexFunc(all, func(o *RecordSet) bool { return o.Type == c.Type && o.SetID == c.SetID })
	switch {
	case err != nil:
		return err
	case c.Action == "CREATE" && i >= 0:
		return badBatch("Tried to create resource record set %s but it already exists", c.RecordSet)
	case c.Action == "DELETE" && i < 0:
		return badBatch("Tried to delete resource record set %s but it was not found", c.RecordSet)
	case c.Action == "DELETE" && !c.same(all[i]):
		return badBatch("Tried to delete resource record set %s but the values provided do not match the current "+
			"values", c.RecordSet)
	case c.Action == "DELETE":
		b.byName[c.Name] = slices.Delete(all, i, i+1)
		b.zone.Count--
		return recordSets.Delete(b.tx, c.rowName(b.zone.ID))
	case i >= 0:
		all[i] = c.RecordSet
	default:
		b.byName[c.Name] = append(all, c.RecordSet)
		b.zone.Count++
	}
	return nil
}

// finish validates a changed record set against the zone's final state, and stores it unless the batch has deleted or
// replaced it.
func (b *batch) finish(r *RecordSet) error {
	all := b.byName[r.Name]
	if r.Name == b.zone.Name && (r.Type == "NS" || r.Type == "SOA") && !slices.ContainsFunc(all, r.sameType) {
		return badBatch("A HostedZone must contain at least one %s record for the zone itself.", r.Type)
	}
	if !slices.Contains(all, r) {
		return nil
	}
	if err := r.checkAmong(all, b.zone); err != nil {
		return err
	}
	if r.HealthCheck != "" {
		if _, err := LoadCheck(b.tx, r.HealthCheck); err != nil {
			return err
		}
	}
	if r.Alias != nil {
		if err := b.findTarget(r); err != nil {
			return err
		}
	}
	return recordSets.Put(b.tx, r.rowName(b.zone.ID), r)
}

func (r *RecordSet) sameType(o *RecordSet) bool { return r.Type == o.Type }

var amazonWebsite = regexp.MustCompile(`(^|\.)s3-website[.-][a-z0-9-]+\.amazonaws\.com\.$`)

// findTarget validates the target of an alias record, and sets Alias.Balancer if it is a load balancer.
func (b *batch) findTarget(r *RecordSet) error {
	a := r.Alias
	refuse := func(why string) error {
		return badBatch("Tried to create an alias that targets %s, type %s in zone %s, but %s", a.Name, r.Type, a.Zone, why)
	}
	if a.Zone == b.zone.ID {
		all, err := b.load(a.Name)
		if err == nil && (a.Name == r.Name || !slices.ContainsFunc(all, r.sameType)) {
			return refuse("that target was not found")
		}
		return err
	}
	all, err := b.balancers()
	a.Balancer = all[strings.TrimPrefix(a.Name.Bare(), "dualstack.")]
	switch {
	case r.Type != "A" && r.Type != "AAAA":
		return refuse("only A and AAAA records can have a target outside of their zone")
	case err != nil || a.Balancer.ID != "":
		return err
	case !amazonWebsite.MatchString(string(a.Name)) &&
		!slices.ContainsFunc(b.WebsiteDomains, func(d string) bool { return a.Name.within(Name(d + ".")) }):
		return refuse("that is neither a load balancer of this account nor the website endpoint")
	}
	served, err := b.zone.Served(b.tx.View, b.tx.Account)
	if served && len(b.WebsiteAddresses) == 0 {
		return refuse("the operator has not configured a website address (--website-address)")
	}
	return err
}
