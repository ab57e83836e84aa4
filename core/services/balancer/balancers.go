package balancer

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

const (
	maxName      = 32
	alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
)

// consistsOf reports whether text has 1 to most characters, which are letters, digits or in others.
func consistsOf(text string, most int, others string) bool {
	return text != "" && len(text) <= most && strings.Trim(text, alphanumeric+others) == ""
}

func checkName(what, name string) error {
	if !consistsOf(name, maxName, "-") || strings.Trim(name, "-") != name {
		return Invalid("The %s name '%s' must have 1 to %d letters, digits and hyphens, and cannot begin or end with "+
			"a hyphen", what, name, maxName)
	}
	return nil
}

// Prefix returns the ID prefix for this load balancer type: app/, net/ or classic/.
func (t Type) Prefix() string {
	if t == Classic {
		return "classic/"
	}
	return string(t[:3]) + "/"
}

// balancer returns the load balancer with the given ID, or nil.
func (tx *Tx) balancer(id string) (*Balancer, error) {
	b, err := load(tx, &balancerTable, tx.balancers, rowName(id))
	// Rows are keyed by name, so the row may belong to a newer load balancer with another ID.
	if b == nil || !matches(id, b.ID) {
		return nil, err
	}
	return b, nil
}

// BalancerNamed returns an application or network load balancer. If there is none, the reason is BalancerNotFound.
func (tx *Tx) BalancerNamed(name string) (*Balancer, error) {
	if err := checkName("load balancer", name); err != nil {
		return nil, err
	}
	// This finds Network Load Balancers too: the two types share a namespace.
	b, err := tx.balancer(Application.Prefix() + name)
	if b == nil && err == nil {
		err = notFound(BalancerNotFound, "Load balancers '[%s]' not found", name)
	}
	return b, err
}

// Classic returns a classic load balancer with its implicit target group. If there is none, the reason is
// BalancerNotFound.
func (tx *Tx) Classic(name string) (r Resource, err error) {
	if checkName("", name) == nil {
		r.Balancer, err = tx.balancer(Classic.Prefix() + name)
	}
	if r.Balancer == nil {
		return r, cmp.Or(err, notFound(BalancerNotFound, "There is no ACTIVE Load Balancer named '%s'", name))
	}
	r.Group, err = tx.Group(r.Balancer.ID)
	return r, err
}

// Balancers returns a read-only page of up to limit Application and Network Load Balancers whose names are greater than
// after. next is the value of after for the next page, or "".
func (tx *Tx) Balancers(after string, limit int) (page []*Balancer, next string, err error) {
	// Application and Network Load Balancers share one row name prefix.
	return list(tx, &balancerTable, rowName(Application.Prefix()), after, limit)
}

// ClassicBalancers is like Balancers, for the classic type.
func (tx *Tx) ClassicBalancers(after string, limit int) (page []*Balancer, next string, err error) {
	return list(tx, &balancerTable, rowName(Classic.Prefix()), after, limit)
}

// NewBalancer returns a load balancer with the defaults of its type, for [Tx.CreateBalancer].
func (tx *Tx) NewBalancer(t Type, name string, internal bool) (*Balancer, error) {
	if err := cmp.Or(checkOneOf("The type", t, Application, Network, Classic),
		checkName("load balancer", name)); err != nil {
		return nil, err
	}
	if t != Classic && strings.HasPrefix(name, "internal-") {
		return nil, Invalid("The load balancer name '%s' cannot begin with 'internal-'", name)
	}
	b := &Balancer{
		ID: t.Prefix() + name + "/" + randomID(), Account: tx.account, Type: t, Internal: internal, Created: tx.now,
		Attributes: Attributes{
			CrossZone: t == Application, HTTP2: t == Application, PreserveHost: t == Classic, IdleSeconds: 60,
			ForwardedFor: "append", AccessLog: AccessLog{Minutes: 5},
		},
	}
	if t == Classic {
		b.Attributes.AccessLog.Minutes = 60
	}
	return b, nil
}

// CreateBalancer adds a load balancer whose subnets are already set, and returns it. If the account has a load balancer
// with the same name and settings, CreateBalancer returns that load balancer instead.
func (tx *Tx) CreateBalancer(b *Balancer) (*Balancer, error) {
	if group := tx.defaultSecurityGroup(b.Type, b.VPC); len(b.Groups) == 0 && group != "" {
		b.Groups = []string{group}
	}
	key := rowName(b.ID)
	old, err := load(tx, &balancerTable, tx.balancers, key)
	switch {
	case err != nil:
		return nil, err
	case old != nil && equal(old.creationSettings(), b.creationSettings()):
		return old, nil
	case old != nil:
		return nil, Refuse("DuplicateLoadBalancerName",
			"A load balancer with the same name '%s' exists, but with different settings", b.Name())
	case b.Type == Classic && len(b.Listeners) == 0:
		return nil, Invalid("Listeners cannot be empty")
	case b.Type == Classic:
		// A classic load balancer has an implicit target group with the same ID.
		tx.groups[rowName(b.ID)] = &TargetGroup{
			ID: b.ID, Account: b.Account, VPC: b.VPC, DrainSeconds: 300, SkipDraining: true,
			Check: HealthCheck{
				Protocol: TCP, Port: b.Listeners[0].Backend.Port, IntervalSeconds: 30, TimeoutSeconds: 5, Healthy: 10,
				Unhealthy: 2,
			},
		}
	}
	tx.balancers[key] = b
	return b, nil
}

func (b *Balancer) creationSettings() []any {
	all := []any{b.Type, b.Internal, b.Dualstack, b.Subnets, b.Groups}
	if b.Type == Classic {
		for _, l := range b.Listeners {
			all = append(all, l.creationSettings())
		}
	}
	return all
}

// DeleteBalancer deletes a load balancer with its listeners and interfaces, unless it has deletion protection.
func (tx *Tx) DeleteBalancer(b *Balancer) error {
	if b.Attributes.DeletionProtection {
		return Refuse(NotPermitted, "Load balancer '%s' cannot be deleted because deletion protection is enabled", b.ID)
	}
	// A nil entry deletes the row at commit.
	tx.balancers[rowName(b.ID)] = nil
	if b.Type == Classic {
		tx.groups[rowName(b.ID)] = nil
	}
	return nil
}

// State returns the load balancer's state. See [network.Frontend.State].
func (tx *Tx) State(b *Balancer) (code, reason string) {
	if f := tx.nets.Frontend(b.ID); f != nil {
		return f.State(tx.now)
	}
	return "provisioning", ""
}

// DNSName returns the DNS name of a load balancer. A new load balancer has a name only after the commit.
func (tx *Tx) DNSName(b *Balancer) string { return tx.nets.DNSName(b.ID) }

// hostsOf returns the hosts that should serve a load balancer.
func (tx *Tx) hostsOf(id string) []string { return tx.nets.Frontend(id).Hosts() }

// planBalancer validates a load balancer change and updates the resources that it uses. old or b may be nil.
func (tx *Tx) planBalancer(ctx context.Context, old, b *Balancer) error {
	before, after := cmp.Or(old, new(Balancer)), cmp.Or(b, new(Balancer))
	if b != nil {
		if err := b.CheckAttributes(); err != nil {
			return err
		}
		if err := b.checkListeners(); err != nil {
			return err
		}
		if err := b.applyPolicies(); err != nil {
			return err
		}
	}
	if err := tx.linkGroups(before, after); err != nil {
		return err
	}
	if err := tx.linkCertificates(before, after); err != nil {
		return err
	}
	if err := tx.linkTrustStores(before, after); err != nil {
		return err
	}
	if err := tx.planInterfaces(before, after); err != nil {
		return err
	}
	for kind, log := range after.Attributes.Logs() {
		if !log.Enabled || log == before.Attributes.Logs()[kind] {
			continue
		}
		if tx.cfg.CheckLogBucket == nil {
			return Refuse(InvalidConfiguration, "This server cannot deliver access logs")
		}
		if err := tx.cfg.CheckLogBucket(ctx, b, kind); err != nil {
			return err
		}
	}
	return nil
}

// linkGroups records in target groups whether a load balancer uses them.
func (tx *Tx) linkGroups(old, b *Balancer) error {
	used := b.TargetGroups()
	for _, id := range slices.Concat(old.TargetGroups(), used) {
		switch g, err := tx.group(id); {
		case err != nil:
			return err
		case g == nil: // deleted with its classic load balancer
		case !slices.Contains(used, id):
			g.Balancer, g.Listeners = "", 0
		case g.VPC != b.VPC:
			return Refuse(InvalidConfiguration,
				"The following target groups are in a different VPC than load balancer '%s': %s", b.ID, id)
		case g.IPv6 && !b.Dualstack:
			return Refuse(InvalidConfiguration, "The IPv6 target group '%s' needs a dualstack load balancer", id)
		case g.Balancer != "" && g.Balancer != b.ID:
			return Refuse("TargetGroupAssociationLimit",
				"The following target groups cannot be associated with more than one load balancer: %s", id)
		default:
			g.Balancer, g.Listeners = b.ID, b.networkListeners(id)
		}
	}
	for _, l := range b.Listeners {
		if err := tx.checkGroupsOf(l); err != nil {
			return err
		}
	}
	return checkCount("TooManyUniqueTargetGroupsPerLoadBalancer", "target groups per load balancer", len(used),
		MaxGroups)
}
