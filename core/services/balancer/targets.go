package balancer

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Reason codes for the target states that are determined without a health check.
const (
	NotRegistered = "Target.NotRegistered"
	NotInUse      = "Target.NotInUse"
	InvalidState  = "Target.InvalidState"
)

// location describes where a target is. It is the zero value unless the target is in the VPC of its group.
type location struct {
	zone             string
	running, pending bool
}

func (tx *Tx) locate(g *TargetGroup, id string) (location, error) {
	if g.ByIP {
		return tx.locateAddress(g, id), nil
	}
	if g.ToBalancer {
		return tx.locateBalancer(g, id)
	}
	if ids.Check(ids.Instance, id) != nil {
		return location{}, nil
	}
	var i records.Instance
	if _, err := records.Get(tx.view, records.InstanceRow(tx.account, id), &i); errors.Is(err, kv.ErrNotFound) {
		return location{}, nil
	} else if err != nil || i.VPC != g.VPC || i.State == records.Terminated {
		return location{}, err
	}
	return location{i.Zone, i.State == records.Running, i.State == records.Pending}, nil
}

// locateBalancer locates a target that is an Application Load Balancer. It prefers a zone that the target group's own
// load balancer is also in.
func (tx *Tx) locateBalancer(g *TargetGroup, arn string) (location, error) {
	r, err := tx.Find(KindBalancer, arn)
	if err != nil && errs.KindOf(err) != errs.Invalid && errs.KindOf(err) != errs.NotFound {
		return location{}, err
	} else if err != nil || r.Balancer.Type != Application || r.Balancer.VPC != g.VPC {
		return location{}, nil
	}
	front, err := tx.balancer(g.Balancer)
	shared := first(r.Balancer.Subnets, func(s Subnet) bool {
		return front != nil && slices.ContainsFunc(front.Subnets, func(o Subnet) bool { return o.Zone == s.Zone })
	})
	return location{zone: cmp.Or(shared, r.Balancer.Subnets[0]).Zone, running: true}, err
}

// locateAddress locates an IP target. It accepts only addresses that a network interface can have, because the host
// itself serves a subnet's first addresses as the router and the resolver.
func (tx *Tx) locateAddress(g *TargetGroup, text string) location {
	a, err := netip.ParseAddr(text)
	if err != nil || a.Is6() != g.IPv6 || a.String() != text || !a.IsGlobalUnicast() {
		return location{}
	}
	zone, nic := tx.nets.Locate(g.VPC, a)
	if nic != nil && nic.Balancer != "" { // a load balancer's address could create a forwarding loop
		return location{}
	}
	return location{zone: zone, running: true}
}

// Zone returns the zone of a target, or "" if the target is not in the group's VPC.
func (tx *Tx) Zone(g *TargetGroup, id string) (string, error) {
	at, err := tx.locate(g, id)
	return at.zone, err
}

// CheckReachable returns an error with the reason InvalidTarget unless a target runs or is about to run, and has an
// address of its group's family.
func (tx *Tx) CheckReachable(g *TargetGroup, id string) error {
	switch at, err := tx.locate(g, id); {
	case err != nil:
		return err
	case !at.running && !at.pending:
		return Refuse("InvalidTarget", "The following targets are not in a running state: '%s'", id)
	case g.IPv6 && !g.ByIP:
		if all := tx.nets.AttachedTo(id); len(all) == 0 || len(all[0].IPv6) == 0 {
			return Refuse("InvalidTarget", "The following targets have no IPv6 address: '%s'", id)
		}
	}
	return nil
}

// Targets returns the targets of a group, without those that have drained and without terminated instances.
func (tx *Tx) Targets(g *TargetGroup) (present []Target, _ error) {
	for _, t := range g.Targets {
		at, err := tx.locate(g, t.ID)
		if err != nil {
			return nil, err
		}
		// An instance has no zone once it is terminated. DrainUntil is zero until deregistration.
		if (g.ByIP || at.zone != "") && (t.DrainUntil.IsZero() || t.DrainUntil.After(tx.now)) {
			present = append(present, t)
		}
	}
	return present, nil
}

func (g *TargetGroup) indexOf(id TargetID) int {
	return slices.IndexFunc(g.Targets, func(t Target) bool { return t.TargetID == id })
}

func (g *TargetGroup) invalidTarget(id string) error {
	switch {
	case isClassic(g.ID):
		return Refuse("InvalidInstance", "The instance '%s' does not exist in the VPC '%s'", id, g.VPC)
	case g.ToBalancer:
		return Refuse("InvalidTarget", "'%s' is not an application load balancer in the VPC '%s'", id, g.VPC)
	case g.ByIP:
		return Refuse("InvalidTarget", "The IP address '%s' is not a usable address in a subnet of the VPC '%s'", id,
			g.VPC)
	}
	return Refuse("InvalidTarget", "The following targets are not valid instances in the VPC '%s': '%s'", g.VPC, id)
}

// Register adds targets to a group, or ends their draining. The reason of the error for a target outside of the group's
// VPC is InvalidTarget, or InvalidInstance for a classic load balancer.
func (tx *Tx) Register(g *TargetGroup, targets []TargetID) (err error) {
	// Prune drained and terminated targets first.
	if g.Targets, err = tx.Targets(g); err != nil {
		return err
	}
	for _, id := range targets {
		if zone, err := tx.Zone(g, id.ID); zone == "" {
			return cmp.Or(err, g.invalidTarget(id.ID))
		}
		if i := g.indexOf(id); i < 0 {
			g.Targets = append(g.Targets, Target{TargetID: id, Registered: tx.now})
		} else if !g.Targets[i].DrainUntil.IsZero() {
			g.Targets[i] = Target{TargetID: id, Registered: tx.now}
		}
	}
	staying := slices.DeleteFunc(slices.Clone(g.Targets), func(t Target) bool { return !t.DrainUntil.IsZero() })
	if g.ToBalancer && len(staying) > 1 {
		return Refuse("TooManyTargets", "A target group of the type alb can have only one target")
	}
	return checkCount("TooManyTargets", "targets per target group", len(g.Targets), MaxTargets)
}

// Deregister starts the draining of targets. It ignores well-formed targets that are not registered, or that drain.
func (tx *Tx) Deregister(g *TargetGroup, targets []TargetID) (err error) {
	until := tx.now
	// A group without a load balancer has no connections to drain.
	if !g.SkipDraining && g.Balancer != "" {
		until = until.Add(time.Duration(g.DrainSeconds) * time.Second)
	}
	for _, id := range targets {
		_, err := netip.ParseAddr(id.ID)
		if g.ByIP && err != nil || !g.ByIP && !g.ToBalancer && ids.Check(ids.Instance, id.ID) != nil {
			return g.invalidTarget(id.ID)
		}
		if i := g.indexOf(id); i >= 0 && g.Targets[i].DrainUntil.IsZero() {
			g.Targets[i].DrainUntil = until
		}
	}
	g.Targets, err = tx.Targets(g)
	return err
}

// Health returns the states of the given targets of a group, or of all its targets if none is given. Only a health
// check makes a target healthy or unhealthy.
func (tx *Tx) Health(g *TargetGroup, only []TargetID) (all []Health, _ error) {
	targets, err := tx.Targets(g)
	b, err2 := tx.balancer(g.Balancer)
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}
	observed, err := ReadObserved(tx.view, tx.account, g.ID)
	if err != nil {
		return nil, err
	}
	state, _ := tx.State(cmp.Or(b, new(Balancer)))
	if len(only) == 0 {
		for _, t := range targets {
			only = append(only, t.TargetID)
		}
	}
	for _, id := range only {
		at, err := tx.locate(g, id.ID)
		if err != nil {
			return nil, err
		}
		var h Health
		switch t := first(targets, func(t Target) bool { return t.TargetID == id }); {
		case t.ID == "" && at.zone == "":
			return nil, g.invalidTarget(id.ID)
		case t.ID == "":
			h = Health{id, Unused, NotRegistered, "Target is not registered to the target group"}
		case !t.DrainUntil.IsZero():
			h = Health{id, Draining, "Target.DeregistrationInProgress", "Target deregistration is in progress"}
		case b == nil:
			h = Health{id, Unused, NotInUse, "Target group is not configured to receive traffic from the load balancer"}
		case !slices.ContainsFunc(b.Subnets, func(s Subnet) bool { return s.Zone == at.zone }):
			h = Health{id, Unused, NotInUse, "Target is in an Availability Zone that is not enabled for the load balancer"}
		case !at.running:
			h = Health{id, Unused, InvalidState, "Target is not in the running state"}
		case len(tx.hostsOf(b.ID)) == 0 && state != "provisioning":
			h = Health{id, Unavailable, "Elb.InternalError", "No host serves the load balancer"}
		default:
			// Ignore results from an earlier registration of the same target.
			o := first(observed, func(o Observation) bool {
				return o.TargetID == id &&
					o.Registered.Equal(t.Registered)
			})
			h = cmp.Or(o.Health, Health{id, Initial, "Elb.InitialHealthChecking", "Initial health checks in progress"})
		}
		all = append(all, h)
	}
	return all, nil
}
