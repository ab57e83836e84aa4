package hostedzone

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Query is a DNS query.
type Query struct {
	Name         string // as in a zone file
	Type         uint16
	Account, VPC string // the client's account and VPC; empty outside any VPC
	// Balancer returns the addresses for the name in a [balancer.AliasTarget].
	Balancer func(name string) ([]netip.Addr, error)
}

// Limits of a query. Its work is counted in bytes of metadata read.
const (
	maxWork       = 512 << 10
	workOfSeek    = 256
	maxAliases    = 8  // in a chain
	maxMultivalue = 8  // records in a response
	aliasTTL      = 60 // seconds, for load balancers and websites
)

var errTooComplex = errors.New("hostedzone: the aliases of the name form a loop, or are too many")

// lookup holds the state of resolving one query in one zone. After an error, it reads nothing more.
type lookup struct {
	kv.View
	service *Service
	query   Query
	zone    *binding
	work    int
	err     error
}

// Resolve returns the RCODE, the AA flag and the record sections of the response to a query. It returns nil if no zone
// that the client sees contains the name. It follows aliases, but no CNAME.
func (s *Service) Resolve(ctx context.Context, q Query) (_ *dns.Msg, err error) {
	name, _ := fromZoneFile(q.Name) // the root is in no zone
	l := lookup{service: s, query: q}
	if l.View, err = s.Local(ctx); err != nil {
		return nil, err
	}
	defer l.Close()
	if q.VPC == "" {
		l.zone, err = publicZone(l.View, name)
	} else {
		l.zone, err = closestZone(l.View, q.Account, q.VPC, name)
	}
	// The public zones of a closed account are not served.
	if l.zone == nil || q.VPC == "" && s.Closed(l.zone.Account) {
		return nil, err
	}
	if q.VPC == "" {
		s.countQuery(l.zone)
	}
	m := l.respond(name)
	return m, l.err
}

// respond builds the response according to RFC 1034, section 4.3.2, and RFC 4592 for wildcards.
func (l *lookup) respond(name Name) *dns.Msg {
	if m := l.referral(name); m != nil {
		return m
	}
	m := &dns.Msg{MsgHdr: dns.MsgHdr{Authoritative: true}}
	exists := func(n Name) bool { return l.sets(subtree(l.zone.Zone, n), 1) != nil }
	// If the name does not exist, try the wildcard below its closest existing ancestor.
	for n := name; n != l.zone.Name && !exists(n); n = n.parent() {
		name = wildcard + n.parent()
	}
	kind := dns.Type(l.query.Type).String()
	// The trailing space excludes subdomains. A name that has only subdomains exists, and gets no NXDOMAIN.
	if first := l.sets(subtree(l.zone.Zone, name)+" ", 1); first == nil && !exists(name) {
		m.Rcode = dns.RcodeNameError
	} else if first != nil && (first[0].Type == "CNAME" || l.query.Type == dns.TypeANY) { // RFC 8482
		kind = first[0].Type
	}
	if m.Answer = l.records(l.query.Name, name, kind, 0); len(m.Answer) == 0 {
		m.Ns = l.ownRecords(l.zone.Name, "SOA")
		for _, rr := range m.Ns {
			rr.Header().Ttl = min(rr.Header().Ttl, rr.(*dns.SOA).Minttl) // RFC 2308
		}
	}
	return m
}

// referral returns the response for a name that the zone delegates, or nil.
func (l *lookup) referral(name Name) *dns.Msg {
	var cut Name
	for n := name; n != l.zone.Name; n = n.parent() {
		// The delegation nearest the apex wins. DS records at the cut itself belong to the parent zone.
		if (n != name || l.query.Type != dns.TypeDS) && l.sets(setsOf(l.zone.Zone, n, "NS"), 1) != nil {
			cut = n
		}
	}
	if cut == "" {
		return nil
	}
	m := &dns.Msg{Ns: l.ownRecords(cut, "NS")}
	for _, rr := range m.Ns[:min(len(m.Ns), 13)] {
		server, _ := fromZoneFile(rr.(*dns.NS).Ns)
		// Glue for another account's names would allow spoofing.
		if owner, _ := ownerOf(l, server); owner == l.zone.Account {
			m.Extra = slices.Concat(m.Extra, l.ownRecords(server, "A"), l.ownRecords(server, "AAAA"))
		}
	}
	return m
}

// spend charges the lookup's work limit, and reports whether the lookup may continue.
func (l *lookup) spend(work int, err error) bool {
	if l.work += work; l.work > maxWork {
		err = errTooComplex
	}
	l.err = cmp.Or(l.err, err)
	return l.err == nil
}

// Get reads from the view and charges the work limit.
func (l *lookup) Get(key []byte) (kv.Value, error) {
	v, err := l.View.Get(key)
	l.spend(workOfSeek+len(v.Data), nil)
	return v, cmp.Or(l.err, err)
}

// sets returns up to limit record sets whose row names start with prefix.
func (l *lookup) sets(prefix string, limit int) (all []*RecordSet) {
	if !l.spend(workOfSeek, nil) {
		return nil
	}
	for row, err := range recordSets.List(l.View, l.zone.Account, table.Range{Prefix: prefix}) {
		if !l.spend(row.Size, err) {
			return nil
		}
		if all = append(all, row.Record); len(all) == limit {
			break
		}
	}
	return all
}

// siblings returns the record sets with the given name and type. depth is the number of aliases followed so far.
func (l *lookup) siblings(name Name, kind string, depth int) []*RecordSet {
	if depth > maxAliases {
		l.err = errTooComplex
	}
	return l.sets(setsOf(l.zone.Zone, name, kind), maxSiblings)
}

func (l *lookup) ownRecords(name Name, kind string) []dns.RR {
	return l.records(decimalEscapes(string(name)), name, kind, 0)
}

// records applies the routing policy for name, follows aliases, and returns the records with owner as their owner name.
func (l *lookup) records(owner string, name Name, kind string, depth int) (all []dns.RR) {
	chosen := l.choose(l.siblings(name, kind, depth), depth)
	for _, r := range chosen {
		if r.Alias != nil && r.Alias.Zone == l.zone.Zone {
			return l.records(owner, r.Alias.Name, kind, depth+1)
		}
		for _, value := range l.values(r) {
			if rr, err := parseValue(kind, value); l.spend(0, err) {
				// All records of a response share one TTL.
				rr.Header().Name, rr.Header().Ttl = owner, uint32(opt.Or(chosen[0].TTL, aliasTTL))
				all = append(all, rr)
			}
		}
	}
	return shuffled(dns.Dedup(all, nil))
}

func shuffled[T any](all []T) []T {
	rand.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	return all
}

// values returns the values of a set that is not an alias within the zone.
func (l *lookup) values(r *RecordSet) (all []string) {
	if r.Alias == nil {
		return r.Values
	}
	addresses := l.service.WebsiteAddresses
	if name := r.Alias.Balancer.Name; name != "" {
		found, err := l.query.Balancer(name)
		addresses, l.err = found, cmp.Or(l.err, err)
	}
	for _, a := range addresses {
		if a.Is4() == (r.Type == "A") {
			all = append(all, a.String())
		}
	}
	return all
}

// choose applies the routing policy of sets. As in AWS, all sets count as healthy if none is.
func (l *lookup) choose(all []*RecordSet, depth int) []*RecordSet {
	if len(all) < 2 {
		return all
	}
	healthy := slices.DeleteFunc(slices.Clone(all), func(r *RecordSet) bool { return !l.healthy(r, depth) })
	if len(healthy) > 0 {
		all = healthy
	}
	if shuffled(all)[0].Multivalue {
		return all[:min(len(all), maxMultivalue)]
	}
	chosen, total := all[0], int64(0)
	for _, r := range all {
		weight := opt.Value(r.Weight)
		// Take the failover primary, or sample by weight. If neither applies, the shuffle has chosen at random.
		if total += weight; r.Failover == "PRIMARY" || weight > 0 && rand.Int64N(total) < weight {
			chosen = r
		}
	}
	return []*RecordSet{chosen}
}

func (l *lookup) healthy(r *RecordSet, depth int) bool {
	if r.HealthCheck != "" {
		status, err := Statuses.Get(l, l.zone.Account, r.HealthCheck)
		if !l.spend(0, err) || opt.Value(status).Unhealthy {
			return false
		}
	}
	switch a := r.Alias; {
	case a == nil || !a.EvaluateHealth:
	case a.Zone == l.zone.Zone:
		return slices.ContainsFunc(l.siblings(a.Name, r.Type, depth+1), func(target *RecordSet) bool {
			return l.healthy(target, depth+1)
		})
	case a.Balancer.ID != "":
		ok, err := balancer.HasHealthyTargets(l, l.zone.Account, a.Balancer.ID)
		return l.spend(0, err) && ok
	}
	return true
}

const namespace = "AWS/Route53"

func (s *Service) countQuery(b *binding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queries == nil {
		s.queries = map[[2]string]int{}
	}
	s.queries[[2]string{b.Account, b.Zone}]++
}

// CollectQueries is a metric.Collector that reports and meters this node's query counts for public zones.
func (s *Service) CollectQueries(_ context.Context, minute time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for of, n := range s.queries {
		s.Recorder.Record(metric.SourceOf(of[0], namespace, "HostedZoneId", of[1]), minute,
			metric.One("DNSQueries", "Count", float64(n)))
		zone := meter.Resource{Account: of[0], Service: Zones.Service, ID: "hostedzone/" + of[1]}
		s.Recorder.Usage().Add(zone, queryUsage, int64(n))
	}
	s.queries = nil
}
