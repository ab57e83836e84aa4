package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const maxBalancers = 100

// The stored states of an attachment.
const (
	adding   = "Adding"
	added    = "Added"
	removing = "Removing"
)

// Attachment connects a group with a target group or a classic load balancer.
type Attachment struct {
	Name  string // the ARN of a target group, or the name of a classic load balancer
	State string
	// TargetGroup is the target group's ID in package balancer.
	TargetGroup string
}

// IsClassic reports whether the attachment is to a classic load balancer.
func (a Attachment) IsClassic() bool { return !strings.HasPrefix(a.Name, "arn:") }

// IsLeaving reports whether the attachment will be removed once the members have drained.
func (a Attachment) IsLeaving() bool { return a.State == removing }

// Attach makes a group register its members with target groups or classic load balancers.
func (s *Service) Attach(ctx context.Context, ref Ref, names []string) error {
	return s.change(ctx, ref, func(e *edit) error { return s.attach(ctx, e, names) })
}

func (s *Service) attach(ctx context.Context, e *edit, names []string) error {
	nets, err := s.cfg.Records.Network().Account(e.Account)
	if err != nil {
		return err
	}
	defer nets.Release()
	for _, name := range sortedSet(names) {
		a, prefix := Attachment{Name: name, State: adding}, "Provided Target Groups may not be valid. "
		if a.IsClassic() {
			prefix = "Provided Load Balancers may not be valid: only classic ones are attached by name, and others by " +
				"their target groups. "
		}
		target, err := s.cfg.Balancers.Lookup(ctx, e.Account, name)
		switch {
		case err != nil:
			return asInvalid(prefix, err)
		case target.ByIP, target.ToBalancer:
			return Invalid("%s%s does not have the target type 'instance'.", prefix, name)
		// If the group's VPC is unknown, any VPC passes.
		case target.VPC != cmp.Or(vpcOf(nets, e.Group), target.VPC):
			return Invalid("%s%s is not in the VPC of the Auto Scaling group.", prefix, name)
		}
		a.TargetGroup = target.ID
		e.Balancers = put(e.Balancers, a)
	}
	return checkCount("target groups and load balancers", len(e.Balancers), maxBalancers)
}

// Detach deregisters the members of a group from target groups or classic load balancers.
func (s *Service) Detach(ctx context.Context, ref Ref, names []string) error {
	return s.change(ctx, ref, func(e *edit) error {
		for _, name := range names {
			a := find(e.Balancers, name)
			if a == nil {
				return Invalid("Trying to remove Target Groups or Load Balancers that are not part of the group: %s",
					errs.Clip(name))
			}
			a.State = removing
		}
		return nil
	})
}

// AttachmentState returns Adding, Added or Removing; or InService if the load balancer finds a member healthy.
func (s *Service) AttachmentState(ctx context.Context, g *Group, a Attachment) (string, error) {
	if a.State != added {
		return a.State, nil
	}
	states, err := s.cfg.Balancers.InstanceHealth(ctx, g.Account, a.Name)
	if g.count(func(m *Member) bool { return states[m.ID] == balancer.Healthy }) > 0 {
		return string(InService), nil
	}
	// StoreFailure keeps server failures and drops rejections, such as a deleted load balancer.
	return added, ec2policy.StoreFailure(err)
}

// traffic holds the target states that a group's load balancers reported after registration and deregistration.
type traffic struct {
	// keyed by attachment and instance; an instance without a state is not registered
	states  map[string]map[string]string
	refused map[string]string // why an instance could not be registered
	err     error             // if set, nothing is known
}

// has reports whether a load balancer reports m in one of the given states.
func (t *traffic) has(m *Member, states ...string) bool {
	for _, of := range t.states {
		if slices.Contains(states, of[m.ID]) {
			return true
		}
	}
	return false
}

// syncTargets registers the group's instances with its load balancers, or deregisters them, as their lifecycle states
// require. It is idempotent.
func (s *Service) syncTargets(ctx context.Context, g *Group) *traffic {
	t := &traffic{states: map[string]map[string]string{}, refused: map[string]string{}}
	moving := g.count(func(m *Member) bool { return m.State == PendingProceed || m.draining() }) > 0
	for _, a := range g.Balancers {
		// Query a load balancer only if a registration may change, or if its health checks are needed.
		if moving || a.State != added || g.checks("ELB") {
			if err := s.syncAttachment(ctx, g, a, t); err != nil {
				return &traffic{err: err}
			}
		}
	}
	return t
}

func (s *Service) syncAttachment(ctx context.Context, g *Group, a Attachment, t *traffic) error {
	balancers := s.cfg.Balancers
	states, err := balancers.InstanceHealth(ctx, g.Account, a.Name)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return err
	}
	var join, leave []string
	for _, m := range g.Members {
		switch registered := states[m.ID] != "" && states[m.ID] != balancer.Draining; {
		case a.IsLeaving() || m.draining():
			if registered {
				leave = append(leave, m.ID)
			}
		case registered:
		// Register members that are about to enter service and, for a new attachment, those already in service.
		case m.State == PendingProceed && g.runs(processRegister), m.inService() && a.State == adding:
			join = append(join, m.ID)
		}
	}
	t.states[a.Name] = states
	if len(join)+len(leave) == 0 {
		return nil
	}
	if len(leave) > 0 {
		if err := balancers.DeregisterInstances(ctx, g.Account, a.Name, leave); err != nil {
			return err
		}
	}
	why := "The instance is not in that VPC."
	if len(join) > 0 {
		if err := balancers.RegisterInstances(ctx, g.Account, a.Name, join); ec2policy.StoreFailure(err) != nil {
			return err
		} else if err != nil {
			_, why = launch.Explain(err, roleSubject)
		}
	}
	t.states[a.Name], err = balancers.InstanceHealth(ctx, g.Account, a.Name)
	for _, id := range join {
		if t.states[a.Name][id] == "" {
			t.refused[id] = "Registering the instance " + id + " with " + a.Name + " failed: " + why
		}
	}
	return ec2policy.StoreFailure(err)
}

// settleAttachments finalizes the attachment changes that syncTargets has completed.
func (r *review) settleAttachments() {
	if r.traffic.err != nil {
		return
	}
	for _, m := range r.members(func(m *Member) bool { return m.inService() && r.traffic.refused[m.ID] != "" }) {
		r.reportFailure("Updating load balancers", r.because("a user request attached a load balancer"),
			r.traffic.refused[m.ID])
	}
	for _, a := range slices.Clone(r.Balancers) {
		if !a.IsLeaving() {
			find(r.Balancers, a.Name).State = added
			continue
		}
		if r.count(func(m *Member) bool { return r.traffic.states[a.Name][m.ID] != "" }) == 0 {
			r.Balancers = without(r.Balancers, a.Name)
		}
		// Schedule another pass, to see whether draining has finished.
		r.poll()
	}
}
