package balancing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// records holds the stored configuration of a load balancer.
type records struct {
	balancer *balancer.Balancer
	groups   []*balancer.TargetGroup
	observed map[string][]balancer.Observation // keyed by group
	keys     map[string]proxy.KeyPair
	keyErr   error // why keys or secrets is incomplete or out of date

	trustStores    map[string]*balancer.TrustStore // keyed by ID
	authenticating map[string]*balancer.Rule       // keyed by ID
	secrets        map[string]iam.Secret           // keyed by ciphertext
}

// mayUse reports whether a row of the load balancer's account may be among its records.
func (s *served) mayUse(key []byte) bool {
	rows := s.rows.Load()
	return rows == nil || (*rows)[string(key)]
}

// load reads the records of a load balancer if they have changed. After an error, the previous records stay.
func (c *Controller) load(ctx context.Context, s *served) error {
	if !s.stale.Swap(false) {
		return nil
	}
	s.rows.Store(nil)
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	r := &records{observed: map[string][]balancer.Observation{}, keys: map[string]proxy.KeyPair{}}
	rows := map[string]bool{string(balancer.BalancerRow(s.account, s.id)): true}
	err := controlstore.View(ctx, c.cfg.Store, "balancing.load", func(v kv.View) (err error) {
		if r.balancer, err = balancer.ReadBalancer(v, s.account, s.id); r.balancer == nil {
			return err
		}
		for _, id := range r.balancer.TargetGroups() {
			rows[string(balancer.GroupRow(s.account, id))], rows[string(balancer.ObservedRow(s.account, id))] = true,
				true
			g, err := balancer.ReadGroup(v, s.account, id)
			if g != nil {
				r.groups = append(r.groups, g)
				r.observed[id], err = balancer.ReadObserved(v, s.account, id)
			}
			if err != nil {
				return err
			}
		}
		r.trustStores = map[string]*balancer.TrustStore{}
		for _, id := range r.balancer.TrustStores() {
			rows[string(balancer.TrustStoreRow(s.account, id))] = true
			if r.trustStores[id], err = balancer.ReadTrustStore(v, s.account, id); err != nil {
				return err
			}
		}
		// On the first load, r stands in for the previous records.
		c.loadKeys(v, r, cmp.Or(s.records.Load(), r))
		c.loadSecrets(r, cmp.Or(s.records.Load(), r))
		return nil
	})
	// Reload after a failure. Never clear the flag, which a concurrent change may have set.
	s.stale.CompareAndSwap(false, err != nil || r.keyErr != nil)
	if err == nil && r.balancer != nil {
		for kind, settings := range r.balancer.Attributes.Logs() {
			// Keep the last record with the log enabled, so that pending files still reach its bucket.
			if settings.Enabled || s.logged[kind].Load() == nil {
				s.logged[kind].Store(r.balancer)
			}
		}
		s.records.Store(r)
		s.rows.Store(&rows)
	}
	return err
}

// loadKeys loads the certificates and private keys of the secure listeners. It reuses those in old, unless a
// certificate was reimported or the last load failed.
func (c *Controller) loadKeys(v kv.View, r, old *records) {
	current := old.keyErr == nil && old.balancer.Reimports == r.balancer.Reimports
	for _, l := range r.balancer.Listeners {
		if !l.Protocol.IsSecure() {
			continue
		}
		for _, ref := range append([]string{l.Certificate}, l.SNICertificates...) {
			pair, known := old.keys[ref]
			if !known || !current {
				chain, key, err := balancer.KeyPair(v, c.cfg.IAM.Sealer(), r.balancer, ref)
				r.keyErr = errors.Join(r.keyErr, err)
				if err == nil {
					pair = proxy.KeyPair{Chain: chain, Key: key.Reveal()}
				}
			}
			r.keys[ref] = pair
		}
	}
}

// resolve looks up the interfaces and targets of a load balancer. The returned state includes the stored health check
// results. unusable lists, by target group, the targets that could cause a forwarding loop.
func (c *Controller) resolve(
	r *records, f *network.Frontend, now time.Time,
) (_ *state, unusable map[string][]balancer.Target) {
	nets, unusable := c.cfg.Network, map[string][]balancer.Target{}
	s := &state{&proxy.Config{Region: c.cfg.Region, Balancer: r.balancer, Keys: r.keys, TrustStores: r.trustStores,
		Groups: map[string]*proxy.Group{}, Seed: r.secrets[string(r.balancer.SealedSeed)].Reveal()},
		map[string]proxy.Result{}}
	if v := nets.Hosts.VPC(f.VPC); v != nil {
		for _, block := range v.IPv6 {
			s.Blocks = append(s.Blocks, block.CIDR)
		}
	}
	name, byZone := nets.Hosts.DNSName(f.ID), map[string]proxy.Node{}
	for _, placed := range f.Nodes() {
		if nic := nets.Hosts.Interface(placed.Interface); nic != nil && placed.Host == c.cfg.Host {
			n := proxy.Node{Interface: placed.Interface, Addr: nic.Addresses[0].Private, IPv6: cmp.Or(nic.IPv6...)}
			// An address that doubles as the load balancer's DNS name serves all zones.
			if name != nic.Addresses[0].Public.String() {
				n.Zone = nic.Zone
			}
			s.Nodes, byZone[nic.Zone] = append(s.Nodes, n), n
		}
	}
	if len(s.Nodes) > 0 && len(s.Nodes) < len(f.Interfaces) { // the first node here is the last to move away
		for _, zone := range f.Zones {
			byZone[zone] = s.Nodes[0]
		}
	}
	for _, g := range r.groups {
		out, known := &proxy.Group{TargetGroup: *g}, map[balancer.TargetID]balancer.Observation{}
		s.Groups[g.ID], out.Targets = out, nil
		for _, o := range r.observed[g.ID] {
			known[o.TargetID] = o
		}
		for t, place := range c.places(g) {
			addr, zone, nic := c.locate(g, place)
			from := byZone[zone].Addr
			if g.IPv6 {
				from = byZone[zone].IPv6
			}
			switch {
			// Skip targets outside the load balancer's zones, without an address, or fully drained.
			case !from.IsValid(), !addr.IsValid(), !t.DrainUntil.IsZero() && !now.Before(t.DrainUntil):
			case nic != nil && nic.Balancer != "" && !g.ToBalancer:
				unusable[g.ID] = append(unusable[g.ID], t)
			default:
				m := proxy.Member{Target: t, Key: proxy.Key(g.ID, t.TargetID, addr), Addr: addr, From: from, Zone: zone}
				// A stored result from an earlier registration of the target does not count.
				if o := known[t.TargetID]; o.Registered.Equal(t.Registered) {
					m.Result = resultOf(o.Health)
				}
				out.Members, s.results[m.Key] = append(out.Members, m), m.Result
			}
		}
	}
	return s, unusable
}

// places returns the targets of a group with their IDs. A load balancer target is expanded to its addresses.
func (c *Controller) places(g *balancer.TargetGroup) iter.Seq2[balancer.Target, string] {
	return func(yield func(balancer.Target, string) bool) {
		for _, t := range g.Targets {
			if !g.ToBalancer && !yield(t, t.ID) {
				return
			}
			if _, id, ok := strings.Cut(t.ID, ":loadbalancer/"); ok {
				for _, id := range opt.Value(c.cfg.Network.Hosts.Frontend(id)).Interfaces {
					nic := c.cfg.Network.Hosts.Interface(id)
					if nic != nil && !yield(t, nic.Addresses[0].Private.String()) {
						return
					}
				}
			}
		}
	}
}

// locate returns the address of a target. The zone is empty if the target is not in the group's VPC.
func (c *Controller) locate(g *balancer.TargetGroup, id string) (a netip.Addr, zone string, nic *network.Interface) {
	if g.ByIP || g.ToBalancer {
		a, _ = netip.ParseAddr(id) // an invalid address is in no zone
		zone, nic = c.cfg.Network.Hosts.Locate(g.VPC, a)
	} else if all := c.cfg.Network.Hosts.InterfacesOf(id); len(all) > 0 && all[0].VPC == g.VPC {
		a, zone, nic = all[0].Addresses[0].Private, all[0].Zone, all[0]
		if g.IPv6 {
			a = cmp.Or(nic.IPv6...)
		}
	}
	return a, zone, nic
}

// simulate replaces health checks on a host without guests: a target is healthy if an instance has its address.
// core/services/balancer reports the instances that do not run as unused.
func (c *Controller) simulate(s *state) {
	for _, g := range s.Groups {
		for _, m := range g.Members {
			s.results[m.Key] = proxy.Result{Healthy: true}
			if _, _, nic := c.locate(&g.TargetGroup, m.ID); !g.ToBalancer && (nic == nil || nic.Attachment == nil) {
				s.results[m.Key] = proxy.Result{Failure: proxy.Failed}
			}
		}
	}
}

// nextDrain returns the time until the next target finishes draining, or 0 if none is draining.
func (s *state) nextDrain() (wait time.Duration) {
	for _, g := range s.Groups {
		for _, m := range g.Members {
			left := max(time.Until(m.DrainUntil), 1)
			if !m.DrainUntil.IsZero() {
				wait = min(cmp.Or(wait, left), left)
			}
		}
	}
	return wait
}

// listeners returns the listeners for the kernel.
func (s *state) listeners() (all []netfw.Listener) {
	for _, l := range s.Balancer.Listeners {
		if !s.InKernel(l) {
			continue
		}
		for _, n := range s.Nodes {
			out, closes := s.listenerAt(l, n)
			// UDP flows never set KeepOthers: they do not close, so they would stay with a removed target for as long
			// as the client sends.
			out.Protocol = netfw.UDP
			// A TCP_UDP listener passes both tests and yields two entries.
			if l.Protocol != balancer.TCP {
				all = append(all, out)
			}
			out.Protocol, out.KeepOthers = netfw.TCP, !closes
			if l.Protocol != balancer.UDP {
				all = append(all, out)
			}
		}
	}
	return all
}

// listenerAt returns a listener without its protocol, and whether the connections to deregistered targets should be
// closed.
func (s *state) listenerAt(l *balancer.Listener, n proxy.Node) (out netfw.Listener, closes bool) {
	at := func(m proxy.Member) netip.AddrPort { return netip.AddrPortFrom(m.Addr, uint16(m.Port)) }
	out = netfw.Listener{Interface: n.Interface, Port: l.Port, Keep: map[netip.AddrPort]bool{},
		IdleSeconds: cmp.Or(l.IdleSeconds, balancer.DefaultIdleSeconds)}
	groups := l.DefaultRule().Action.Forward
	for _, w := range groups {
		g := cmp.Or(s.Groups[w.Group], new(proxy.Group))
		out.BySource, closes = out.BySource || g.Stickiness.Enabled, closes || g.CloseAfterDrain
		for _, m := range g.Members {
			out.Keep[at(m)] = out.Keep[at(m)] || g.Keeps(s.results[m.Key]) || !m.DrainUntil.IsZero()
		}
		if len(groups) > 1 && w.Weight == 0 {
			continue
		}
		usable := s.Usable(g, n, s.results)
		for _, m := range usable {
			out.Targets = append(out.Targets, at(m))
			if len(groups) > 1 {
				// Split the group's weight among its targets, scaled up to limit rounding error.
				out.Weights = append(out.Weights, w.Weight*100*balancer.MaxTargets/len(usable))
			}
		}
	}
	return out, closes
}

const mismatch = "Health checks failed with these codes: [%d]"

// healthOf converts a health check result to a target's health. It copies no text from the proxy.
func healthOf(t balancer.TargetID, r proxy.Result) balancer.Health {
	failure, description := proxy.Failed, "Health checks failed"
	switch {
	case r.Healthy:
		return balancer.Health{TargetID: t, State: balancer.Healthy}
	case r.Failure == proxy.Timeout:
		failure, description = r.Failure, "Request timed out"
	case r.Failure == proxy.CodeMismatch:
		failure, description = r.Failure, fmt.Sprintf(mismatch, r.Status)
	}
	state := balancer.Unhealthy
	if r.Draining {
		state = balancer.UnhealthyDraining
	}
	return balancer.Health{TargetID: t, State: state, Reason: string(failure), Description: description}
}

func resultOf(h balancer.Health) proxy.Result {
	r := proxy.Result{Healthy: h.State == balancer.Healthy, Draining: h.State == balancer.UnhealthyDraining}
	if h.State == balancer.Unhealthy || r.Draining {
		r.Failure = proxy.Failure(h.Reason)
		_, _ = fmt.Sscanf(h.Description, mismatch, &r.Status) // other descriptions have no status
	}
	return r
}

// Each change in a target's health rewrites the results of its whole target group, and tenants control how often that
// happens. So each account may commit resultsPerSecond results per host, in bursts of resultsAtOnce. Each commit costs
// an extra resultsPerCommit.
const resultsPerSecond, resultsAtOnce, resultsPerCommit = 500, 25_000, 25

// reportsOf returns the limiter for the results of an account. The caller holds c.mu.
func (c *Controller) reportsOf(account string) *rate.Limiter {
	for _, s := range c.served {
		if s.account == account {
			return s.reports
		}
	}
	return rate.NewLimiter(resultsPerSecond, resultsAtOnce)
}

// withdrawals returns the nodes to remove from or restore to DNS, as new FrontendNode.Withdrawn values by interface, if
// the account's rate limit allows a commit. Such a commit reaches many hosts, so it costs a full second of that limit.
func (s *served) withdrawals(f *network.Frontend, now *state) (changes map[string]bool, postponed bool) {
	changes, stored := map[string]bool{}, f.Nodes()
	for _, n := range now.Nodes {
		withdrawn := len(stored) > 1 && now.Withdrawn(n, now.results)
		if withdrawn != stored[slices.Index(f.Interfaces, n.Interface)].Withdrawn {
			changes[n.Interface] = withdrawn
		}
	}
	if len(changes) > 0 && !s.reports.AllowN(time.Now(), resultsPerSecond) {
		return nil, true
	}
	return changes, false
}

// report commits the health of the target groups whose stored results differ, within the account's rate limit.
func (c *Controller) report(
	ctx context.Context, of *served, r *records, s *state, unusable map[string][]balancer.Target,
) (postponed bool, err error) {
	for id, g := range s.Groups {
		var all []balancer.Observation
		for _, m := range g.Members {
			// A zero result means that the health checks have not decided yet.
			if result := s.results[m.Key]; result != (proxy.Result{}) {
				o := balancer.Observation{Health: healthOf(m.TargetID, result), Registered: m.Registered}
				if last := len(all) - 1; last < 0 || !g.ToBalancer || all[last].TargetID != o.TargetID {
					all = append(all, o)
				} else if result.Healthy { // a load balancer is healthy if one of its addresses is
					all[last] = o
				}
			}
		}
		for _, t := range unusable[id] {
			all = append(all, balancer.Observation{Registered: t.Registered, Health: balancer.Health{
				TargetID: t.TargetID, State: balancer.Unused, Reason: "Target.IpUnusable",
				Description: "The IP address cannot be used as a target, as it is in use by a load balancer",
			}})
		}
		if !slices.EqualFunc(all, r.observed[id], func(a, b balancer.Observation) bool {
			return a.Health == b.Health && a.Registered.Equal(b.Registered)
		}) {
			if of.reports.Tokens() <= 0 {
				return true, err
			}
			of.reports.ReserveN(time.Now(), resultsPerCommit+len(all))
			err = errors.Join(err, balancer.Observe(ctx, c.cfg.Store, r.balancer, id, all))
			of.stale.Store(true)
		}
	}
	return false, err
}
