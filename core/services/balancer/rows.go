package balancer

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The prefixes of the rows that hosts read. The account follows.
const (
	BalancerRowPrefix    = "elb.b"
	GroupRowPrefix       = "elb.g"
	CertificateRowPrefix = "elb.c"
	TrustStoreRowPrefix  = "elb.t"
)

// The quotas of this package.
var (
	BalancerQuota = defineQuota("load-balancers", 50, "TooManyLoadBalancers")
	// GroupQuota also counts one group for each classic load balancer.
	GroupQuota = defineQuota("target-groups", 3000, "TooManyTargetGroups")
	// TargetQuota counts a target once for each listener of a network load balancer.
	TargetQuota = defineQuota("balancer-targets", 10_000, "TooManyTargets")
)

func defineQuota(name string, byDefault int64, reason errs.Reason) quota.Name {
	return quota.Define(quota.Spec{Name: name, Default: byDefault, Reason: reason, Counter: "elb.n*" + name})
}

const service = "elasticloadbalancing"

var (
	balancerTable = table.Table[Balancer]{ // keyed by rowName
		Prefix: BalancerRowPrefix, Quota: BalancerQuota, Hosts: true, Service: service,
		Resources: (*Balancer).resources, Secrets: (*Balancer).secrets,
		Usage:     table.OnePerRecord[Balancer](balancerHours),
		Authority: balancerAuthority,
	}
	groupTable = table.Table[TargetGroup]{ // keyed by rowName
		Prefix: GroupRowPrefix, Quota: GroupQuota, Hosts: true, Service: service, NoAuthority: true,
		Resources: func(g *TargetGroup, found func(string, tags.Set)) { found(g.ID, g.Tags.Sorted()) },
	}
	certificateTable = table.Table[Certificate]{ // keyed by ID
		Prefix: CertificateRowPrefix, Quota: defineQuota("certificates", 1000, "LimitExceeded"), Service: "acm",
		Resources:   func(c *Certificate, found func(string, tags.Set)) { found("certificate/"+c.ID, c.Tags.Sorted()) },
		Secrets:     func(c *Certificate) []*[]byte { return []*[]byte{&c.SealedKey} },
		NoAuthority: true,
	}
	trustTable = table.Table[TrustStore]{ // keyed by name
		Prefix: TrustStoreRowPrefix, Quota: defineQuota("trust-stores", 20, "TooManyTrustStores"), Hosts: true,
		Service:   service,
		Resources: func(s *TrustStore, found func(string, tags.Set)) { found(s.ID, s.Tags.Sorted()) },
		Authority: trustAuthority,
	}
	// The IDs of the load balancers that use a certificate, by the ID of that certificate.
	userTable = table.Table[[]string]{Prefix: iam.CertificateUsersPrefix, NoAuthority: true}
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(billed(),
		balancerTable.Declaration(), groupTable.Declaration(), table.Quotas(TargetQuota),
		certificateTable.Declaration(), userTable.Declaration(), observedTable.Declaration(), trustTable.Declaration())
}

// resources reports a load balancer, its listeners and their rules.
func (b *Balancer) resources(found func(string, tags.Set)) {
	if isClassic(b.ID) {
		found(string(KindBalancer)+"/"+b.Name(), b.Tags.Sorted())
		return
	}
	found(string(KindBalancer)+"/"+b.ID, b.Tags.Sorted())
	for _, l := range b.Listeners {
		found(string(KindListener)+"/"+b.ID+"/"+l.ID, l.Tags.Sorted())
		for _, r := range l.Rules {
			found(string(KindRule)+"/"+b.ID+"/"+l.ID+"/"+r.ID, r.Tags.Sorted())
		}
	}
}

// rowName returns the row name for an ID: "c" (classic) or "v" (ELBv2), followed by the resource's name.
func rowName(id string) string {
	if isClassic(id) {
		return "c" + nameIn(id)
	}
	return "v" + nameIn(id)
}

func isClassic(id string) bool { return strings.HasPrefix(id, "classic/") }

// BalancerRow returns the key of a load balancer's row.
func BalancerRow(account, id string) []byte { return balancerTable.Key(account, rowName(id)) }

// GroupRow returns the key of a target group's row.
func GroupRow(account, id string) []byte { return groupTable.Key(account, rowName(id)) }

// matches reports whether the record with ID id, which was looked up by ref's name, is the one that ref means. A ref of
// the form TYPE/NAME, without the random suffix, matches any ID.
func matches(ref, id string) bool { return ref == id || strings.Count(ref, "/") == 1 }

// ReadBalancer returns a load balancer, or nil if it does not exist.
func ReadBalancer(v kv.View, account, id string) (*Balancer, error) {
	b, err := balancerTable.Get(v, account, rowName(id))
	if b == nil || !matches(id, b.ID) {
		return nil, err
	}
	return b, nil
}

// ReadGroup returns a target group, or nil if it does not exist.
func ReadGroup(v kv.View, account, id string) (*TargetGroup, error) {
	g, err := groupTable.Get(v, account, rowName(id))
	if g == nil || !matches(id, g.ID) {
		return nil, err
	}
	return g, nil
}
