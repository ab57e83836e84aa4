package fleet

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// maxLaunch is how many instances a fleet launches in one commit, before other accounts get their turn.
const maxLaunch = 100

// maxTries bounds the work for a fleet whose launches fail. A round tries that many choices (see launch.Choice) in the
// order of preference, and as many of the others at random.
const maxTries = 16

// errChanged means that a fleet was written after its launch was decided.
var errChanged = errors.New("fleet: changed since it was read")

// grow performs one launch for a fleet that lacks capacity, or records why no launch succeeds.
func (s *Service) grow(ctx context.Context, f *Fleet) error {
	failure := s.tryChoices(budget.For(ctx, "RunInstances"), f)
	if failure == nil || errors.Is(failure, errChanged) {
		return nil
	}
	err := s.change(ctx, f.Account, []string{f.ID}, func(_ *records.Tx, now *Fleet) error {
		if now.revision == f.revision {
			now.fail(problemOf(failure))
		}
		return nil
	})
	if errs.KindOf(failure) == errs.Internal { // for the operator's log
		return errors.Join(err, failure)
	}
	return err
}

// tryChoices tries the fleet's launch choices until one succeeds. If all fail, it returns the preferred choice's error.
func (s *Service) tryChoices(ctx context.Context, f *Fleet) (failure error) {
	caller, err := s.callerOf(ctx, f)
	if err != nil {
		return err
	}
	plan := f.Plan
	// A fleet stored by an older release may still name its templates, so pin them to IDs first.
	plan.Templates = f.templates()
	if err := s.pin(ctx, f.Account, &plan, f); err != nil {
		return err
	}
	choices, err := s.cfg.Launch.Choices(ctx, caller.Principal, plan)
	if err != nil {
		return err
	}
	for _, spot := range []bool{false, true} {
		inPool, missing := map[int]float64{}, f.Missing(spot)
		for _, m := range f.Members {
			if m.isSpot() == spot && !m.Leaving {
				inPool[m.Pool] += m.Weight
			}
		}
		for left, tried := slices.Clone(choices), 0; len(left) > 0 && missing > 0; tried++ {
			if tried == maxTries && len(left) > maxTries {
				rand.Shuffle(len(left), func(a, b int) { left[a], left[b] = left[b], left[a] })
				left = left[:maxTries]
			}
			choice, count := f.Target(spot).Next(left, inPool, missing)
			// Halve the count until the launch fits the quota.
			for count = min(count, maxLaunch); count > 0; count /= 2 {
				_, err = s.cfg.Launch.Run(ctx, s.request(f, caller, choice, spot, count))
				if err == nil || errs.KindOf(err) != errs.Limit {
					break
				}
			}
			if err == nil || errors.Is(err, errChanged) || ctx.Err() != nil {
				return err
			}
			failure, left = cmp.Or(failure, err), choice.RemoveFrom(left)
		}
	}
	return failure
}

// request returns a launch that adds its instances to a fleet, and fails if the fleet has changed.
func (s *Service) request(f *Fleet, caller ec2policy.Caller, c launch.Choice, spot bool, count int) launch.Request {
	r := c.Request(caller, spot, 1, count)
	r.Owner = f.ID
	switch kind := f.kind(); {
	case kind == ids.Fleet:
		r.SystemTags = []tags.Tag{{Key: "aws:ec2:fleet-id", Value: f.ID}}
	case kind == ids.SpotFleet:
		r.SystemTags = []tags.Tag{{Key: "aws:ec2spot:fleet-request-id", Value: f.ID}}
	// The remaining kind is a Spot request.
	case f.Maintain:
		r.Market["SpotOptions.SpotInstanceType"] = "persistent"
	}
	r.Record = func(tx *records.Tx, l *launch.Launch, made []*records.Instance) error {
		now, err := s.get(tx.View, f.Account, f.ID)
		if err != nil || now.revision != f.revision {
			return cmp.Or(err, errChanged)
		}
		now.Problem = nil
		for _, i := range made {
			now.add(i, c.Pool, c.Weight)
		}
		if err := s.put(tx, now, maxConfiguration); err != nil {
			return err
		}
		return s.RecordSpot(tx, l, made)
	}
	return r
}

func (f *Fleet) add(i *records.Instance, pool int, weight float64) {
	f.Members = append(f.Members,
		Member{ID: i.ID, Type: i.Type, Zone: i.Zone, SpotRequest: i.SpotRequest, Pool: pool, Weight: weight})
	f.log(Event{Type: InstanceChange, SubType: "launched", Instance: i.ID, Message: i.Type + " in " + i.Zone})
}

// RecordSpot is a launch.Recorder that stores a fulfilled Spot request for each Spot Instance that has none.
func (s *Service) RecordSpot(tx *records.Tx, l *launch.Launch, made []*records.Instance) error {
	if l.Input.Spot == nil || l.Input.Spot.Request != "" {
		return nil
	}
	shown := maps.Clone(l.Parameters)
	shown.Take("UserData")
	shown.Take("TagSpecification")
	spec := Spec{
		Plan: launch.Plan{Spot: launch.Target{Capacity: 1}}, ValidUntil: l.Spot.ValidUntil,
		Description: launch.Parameters{
			"SpotPrice": l.Spot.MaxPrice, "InstanceInterruptionBehavior": l.Spot.InterruptionBehavior,
		},
	}
	spec.Description.Put("LaunchSpecification", shown)
	config := configuration{Spec: spec}
	if l.Input.Spot.Persistent {
		spec.Maintain = true
		spec.Templates = []launch.FleetTemplate{l.AsFleetTemplate()}
		config = configure(l.Request.Caller, spec)
	}
	all := make([]*Fleet, len(made))
	for n, i := range made {
		all[n] = &Fleet{configuration: config, ID: i.SpotRequest, Tags: l.Spot.Tags}
		all[n].add(i, 0, 1)
	}
	if err := spec.checkPeriod(); err != nil {
		return err
	}
	return s.insert(tx, all)
}
