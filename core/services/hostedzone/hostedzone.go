// Package hostedzone keeps the hosted zones and the health checks of Route 53, and resolves names from them.
//
// # Guarantees
//
//   - A batch of changes is one commit, and a query sees all of it or nothing.
//   - A private zone is seen only in its VPCs, and reaches only the compute-only hosts that serve one of them.
//   - Any account can create any public zone. A name is resolved from it only if the closest domain that the operator
//     has assigned belongs to that account.
//   - Queries read the node's own copy of the metadata store, so they need no quorum. Each query has a limit on its
//     work.
//   - Health checks connect only through an egress.Guard.
//
// # Out of scope
//
// The API protocol, authorization, and DNS sockets.
package hostedzone

import (
	"context"
	"crypto/rand"
	"net/netip"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/share"
)

var (
	// Zones holds the zones by ID. Each change of a zone's records also writes the zone.
	Zones = table.Table[Zone]{
		Prefix: "dns.z", Authority: zoneAuthority,
		Quota:     quota.Define(quota.Spec{Name: "hosted-zones", Default: 500, Reason: "TooManyHostedZones"}),
		Service:   "route53",
		Resources: func(z *Zone, found func(string, tags.Set)) { found("hostedzone/"+z.ID, tags.FromMap(z.Tags)) },
		Usage:     table.OnePerRecord[Zone](zoneUsage),
	}
	// Checks holds the health checks by ID.
	Checks = table.Table[Check]{
		Prefix: "dns.h", NoAuthority: true,
		Quota:     quota.Define(quota.Spec{Name: "health-checks", Default: 200, Reason: "TooManyHealthChecks"}),
		Service:   "route53",
		Resources: func(c *Check, found func(string, tags.Set)) { found("healthcheck/"+c.ID, tags.FromMap(c.Tags)) },
		Usage:     table.OnePerRecord[Check](checkUsage),
	}
	// Statuses holds the results of the health checks, by ID.
	Statuses = table.Table[Status]{Prefix: "dns.s", NoAuthority: true}
	// DelegationSets holds the reusable delegation sets by ID.
	DelegationSets = table.Table[DelegationSet]{
		Prefix: "dns.n", NoAuthority: true,
		Quota: quota.Define(quota.Spec{Name: "delegation-sets", Default: 100, Reason: "LimitsExceeded"}),
	}

	references = table.Table[string]{Prefix: "dns.c", NoAuthority: true}    // the IDs of zones, by Zone.Reference
	recordSets = table.Table[RecordSet]{Prefix: "dns.r", NoAuthority: true} // keyed by RecordSet.rowName
	bindings   = table.Table[binding]{Prefix: "dns.b", NoAuthority: true}   // keyed by Zone.bindingName
	domains    = table.Table[Domain]{Prefix: "dns.d", NoAuthority: true}    // keyed by name, without an account
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	ownerOfDomain := func(_, value []byte) string {
		d, _ := domains.Decode(value) // an unreadable row has no owner
		return opt.Value(d).Account
	}
	return table.Join(billed(),
		Zones.Declaration(), Checks.Declaration(), Statuses.Declaration(), DelegationSets.Declaration(),
		recordSets.Declaration(), bindings.Declaration(), domains.Declaration(), references.Declaration(),
		table.Declaration{
			Families: []controlstore.Family{{Prefix: domains.Prefix, Unowned: true, Owner: ownerOfDomain}},
			Hosts: share.Rules{
				{Prefix: bindings.Prefix, Route: routeBinding}, {Prefix: recordSets.Prefix, Route: routeRecordSet},
				// A status has no route of its own; routeRecordSet adds it.
				{Prefix: Statuses.Prefix, Route: func(_, _ []byte, _ *share.Routes) error { return nil }},
			},
		})
}

func zoneTopic(id string) string { return share.Topic("hosted-zone", id) }

// routeBinding replicates a private zone's VPC association, and with it the zone's records, to the compute-only hosts
// that serve the VPC.
func routeBinding(key, value []byte, to *share.Routes) error {
	b, err := bindings.Decode(value)
	if err == nil && b.VPC != public {
		to.Add(key, network.MemberTopic(b.VPC))
		to.Link(network.MemberTopic(b.VPC), zoneTopic(b.Zone))
	}
	return err
}

// routeRecordSet replicates a record set and its health check status to the compute-only hosts that receive its zone.
func routeRecordSet(key, value []byte, to *share.Routes) error {
	account := controlstore.AccountInKey(key)
	zone, _, _ := strings.Cut(string(key[len(recordSets.Key(account, "")):]), " ")
	to.Add(key, zoneTopic(zone))
	if r, err := recordSets.Decode(value); err == nil && r.HealthCheck != "" {
		to.Add(Statuses.Key(account, r.HealthCheck), zoneTopic(zone))
	}
	return nil
}

// Service changes zones and resolves names. It needs all exported fields, and is safe for concurrent use.
type Service struct {
	Region    string
	Tables    table.Store
	Network   *network.Service
	Balancers *balancer.Service
	Egress    egress.Guard
	Recorder  *metric.Recorder

	NameServers      []string // for new zones
	PublicDomain     string   // public domain of the server's own names; may be empty
	WebsiteDomains   []string
	WebsiteAddresses []netip.Addr

	// Local returns a snapshot of this node's copy of the control shard, without asking another node.
	Local func(context.Context) (kv.View, error)
	// InSync reports whether all commits before the call have reached the nodes that resolve the names of an account's
	// public or private zones.
	InSync func(ctx context.Context, account string, private bool) bool
	Closed func(account string) bool

	mu      sync.Mutex
	queries map[[2]string]int // query counts since the last call of CollectQueries, by account and public zone
}

// InvalidInput is the reason of most errors for bad input.
const InvalidInput errs.Reason = "InvalidInput"

// Refuse returns the error for a bad request.
func Refuse(reason errs.Reason, format string, args ...any) error {
	return errs.New(errs.Invalid, reason, format, args...)
}

// NewID returns a random ID that begins with the given letter.
func NewID(letter string) string { return letter + rand.Text()[:16] }

// All returns the records of an account whose names have a prefix.
func All[T any](t *table.Table[T], v kv.View, account, prefix string) (all []*T, _ error) {
	for row, err := range t.List(v, account, table.Range{Prefix: prefix}) {
		if err != nil {
			return nil, err
		}
		all = append(all, row.Record)
	}
	return all, nil
}
