package autoscaling

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
)

// maxNamed limits the number of instance IDs in one API call.
const maxNamed = 100

func (e *edit) add(i *records.Instance, description, cause string) *Member {
	m := &Member{memberFields: memberFields{
		// Members are ordered by the number of the activity that adds them.
		Number: e.Activities + 1, ID: i.ID, Type: i.Type, Zone: i.Zone, Image: i.Image,
		Launched: records.Time(i.Created), Protected: e.ProtectNew,
		Weight: e.weight(e.types, i.Type, 0), Spot: i.SpotRequest != "",
	}}
	e.Members = append(e.Members, m)
	e.move(m, Pending, description, cause)
	return m
}

func (e *edit) enter(m *Member, s State) { m.State, m.Since, m.Waits = s, e.now, nil }

// move starts an activity that changes the state of a member.
func (e *edit) move(m *Member, s State, description, cause string) {
	e.enter(m, s)
	e.startActivity(m, description, cause)
	m.Extra, m.Reused, m.Starting, m.FromPool = false, false, false, false
	if s == Pending {
		e.report(m, "PreInService", "")
	} else if len(e.Balancers) > 0 {
		e.report(m, "WaitingForELBConnectionDraining", "")
	}
}

func (e *edit) terminate(m *Member, cause string) {
	e.move(m, Terminating, terminating, cause)
}

// abandon gives up on a member that has not come into service.
func (e *edit) abandon(m *Member, status, message string) {
	e.report(m, status, message)
	e.terminate(m, e.because("an instance was taken out of service in response to a launch failure"))
	e.Retry.BackOff()
}

// setGroup records the group name in an instance and its tags. An empty name removes it.
func (e *edit) setGroup(i *records.Instance, name string) error {
	i.Fleet = ""
	if name != "" {
		i.Fleet = membership.Owner(name)
	}
	return tags.SetReserved(e.tx.View, e.tx.Batch, e.Account, i.ID, tags.Tag{Key: groupTag, Value: name})
}

func checkNamed(instances []string) error {
	if len(instances) == 0 || len(instances) > maxNamed {
		return Invalid("InstanceIds must have 1 to %d members.", maxNamed)
	}
	return nil
}

// changeMembers changes all of the named members or none, and returns the activities that have begun.
func (s *Service) changeMembers(
	ctx context.Context, ref Ref, instances []string, f func(*edit, *Member) error,
) (begun []*Activity, err error) {
	if err := checkNamed(instances); err != nil {
		return nil, err
	}
	err = s.change(ctx, ref, func(e *edit) error {
		for _, id := range sortedSet(instances) {
			found := e.members(func(m *Member) bool { return m.ID == id })
			if len(found) == 0 {
				return Invalid("The instance %s is not part of Auto Scaling group %s.", errs.Clip(id), e.Name)
			}
			if err := f(e, found[0]); err != nil {
				return err
			}
		}
		begun = e.added
		return nil
	})
	return begun, err
}

// userRequest returns the cause for a user's request about a member, and changes the desired capacity by delta.
func (e *edit) userRequest(id, what string, delta int) (cause string, err error) {
	const request = "instance %s was %s in response to a user request"
	switch n := e.Desired + delta; {
	case n < e.Min:
		return "", Invalid("Currently, desiredSize equals minSize (%d). Removing an instance without replacement will "+
			"violate group's min size constraint. Either set shouldDecrementDesiredCapacity flag to false or lower "+
			"group's min size.", e.Min)
	case n > e.Max:
		return "", Invalid("AutoScalingGroup %s has max-size=%d. To add the instances, please update the "+
			"AutoScalingGroup sizes appropriately.", e.Name, e.Max)
	case delta == 0:
		// The launch of the replacement reports the same cause.
		e.Cause = e.because(request, id, what)
		return e.Cause, nil
	}
	e.Desired += delta
	return e.because(request+", changing the capacity from %d to %d", id, what, e.Desired-delta, e.Desired), nil
}

// Remove takes members out of service, by way of the state Terminating, Detaching or EnteringStandby. Unless decrement
// lowers the desired capacity, the group replaces them.
func (s *Service) Remove(
	ctx context.Context, ref Ref, instances []string, to State, decrement bool,
) ([]*Activity, error) {
	return s.changeMembers(ctx, ref, instances, func(e *edit, m *Member) error {
		description, what, allowed := "Terminating EC2 instance: ", "taken out of service", m.active() || m.standby()
		switch to {
		case Terminating:
			allowed = allowed || m.pooled()
		case Detaching:
			description, what, allowed = "Detaching EC2 instance: ", "detached", m.inService() || m.State == Standby
		case EnteringStandby:
			description, what, allowed = "Moving EC2 instance to Standby: ", "moved to standby", m.inService()
		}
		if !allowed {
			return Invalid("The instance %s is not in InService. Its lifecycle state is %s.", m.ID, m.LifecycleState())
		}
		delta := 0
		if decrement && m.active() {
			// A weighted member may exceed the desired capacity. At zero, subtract 1 so that userRequest rejects the
			// call.
			delta = -min(m.capacity(), max(e.Desired, 1))
		}
		cause, err := e.userRequest(m.ID, what, delta)
		// An error discards the whole edit, including this move.
		e.move(m, to, description, cause)
		return err
	})
}

// ExitStandby returns members to service, and raises the desired capacity.
func (s *Service) ExitStandby(ctx context.Context, ref Ref, instances []string) ([]*Activity, error) {
	return s.changeMembers(ctx, ref, instances, func(e *edit, m *Member) error {
		if m.State != Standby {
			return Invalid("The instance %s is not in Standby.", m.ID)
		}
		cause, err := e.userRequest(m.ID, "moved out of standby", m.capacity())
		e.move(m, Pending, "Moving EC2 instance out of Standby: ", cause)
		return cmp.Or(e.requireLaunch(), err)
	})
}

func (g *Group) requireLaunch() error {
	if !g.runs(processLaunch) {
		return Invalid("Instances cannot be added to the group %s while its Launch process is suspended.", g.Name)
	}
	return nil
}

// AttachInstances adds running instances to a group, and raises the desired capacity. The caller must be allowed to
// terminate the instances, because the group will.
func (s *Service) AttachInstances(ctx context.Context, caller ec2policy.Caller, ref Ref, instances []string) error {
	nets, err := s.cfg.Records.Network().Account(ref.Account)
	if err != nil {
		return err
	}
	defer nets.Release()
	return s.change(ctx, ref, func(e *edit) error {
		err := cmp.Or(checkNamed(instances), e.requireLaunch())
		for _, id := range sortedSet(instances) {
			resource := []ec2policy.Resource{{Type: "instance", ID: id}}
			if err == nil {
				err = s.cfg.Policy.Describe(ctx, e.Account, resource)
			}
			if err == nil {
				err = s.cfg.Policy.Authorize(ctx, caller, "TerminateInstances", resource...)
			}
			if err == nil {
				err = e.tx.UpdateInstance(id,
					func(i *records.Instance) error { return e.adopt(i, vpcOf(nets, e.Group)) })
			}
		}
		return cmp.Or(asInvalid("", err), checkCount("instances", len(e.Members), e.maxMembers()))
	})
}

func (e *edit) adopt(i *records.Instance, vpc string) error {
	switch {
	case i.State != records.Running:
		return Invalid("Instance %s is not in correct state. Instance(s) must be in the 'running' state.", i.ID)
	case i.Fleet != "" || i.SpotRequest != "" && !i.OneTime:
		return Invalid("The instance %s is already part of an Auto Scaling group, a fleet or a Spot request.", i.ID)
	case !slices.Contains(e.Zones(), i.Zone) || vpc != "" && vpc != i.VPC:
		return Invalid("The instance %s is not in the VPC and the Availability Zones of the group.", i.ID)
	}
	cause, err := e.userRequest(i.ID, "added", max(e.weight(e.types, i.Type, 0), 1))
	e.add(i, "Attaching an existing EC2 instance: ", cause)
	if err != nil {
		return err
	}
	return e.setGroup(i, e.Name)
}

// Protect sets whether members are protected from scale-in.
func (s *Service) Protect(ctx context.Context, ref Ref, instances []string, on bool) error {
	_, err := s.changeMembers(ctx, ref, instances, func(_ *edit, m *Member) error {
		m.Protected = on
		if !m.active() && !m.standby() {
			return Invalid("The instance %s is not in InService or EnteringStandby or Standby.", m.ID)
		}
		return nil
	})
	return err
}

// SetHealth sets the health of a member. With respectGrace, a member in its grace period stays healthy.
func (s *Service) SetHealth(ctx context.Context, ref Ref, instance string, healthy, respectGrace bool) error {
	_, err := s.changeMembers(ctx, ref, []string{instance}, func(e *edit, m *Member) error {
		switch inGrace := m.pending() || e.now.Before(m.Since.Add(seconds(e.GracePeriod))); {
		case m.terminating():
			return Invalid("The instance %s is already terminating.", m.ID)
		case healthy:
			m.Unhealthy = ""
		case !respectGrace || !inGrace:
			m.Unhealthy = "a user health-check"
		}
		return nil
	})
	return err
}
