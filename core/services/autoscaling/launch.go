package autoscaling

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/resource/budget"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
)

const (
	// maxLaunch is how many instances a group launches in one commit, before other accounts get their turn.
	maxLaunch = 100
	// rebalancePause is how long a group stays out of balance after a zone has refused a launch.
	rebalancePause = 10 * time.Minute
	// startupTime is how long a new coordinator waits before reporting that no host is up. Clients give up on a group
	// that has a failed activity.
	startupTime = 30 * time.Second

	groupTag    = "aws:autoscaling:groupName"
	terminating = "Terminating EC2 instance: "
	launching   = "Launching a new EC2 instance"
)

// errChanged means that a group was written after the controller had read it. That commit causes another
// reconciliation.
var errChanged = errors.New("autoscaling: the group has changed since it was read")

// pin resolves a source to its launch template's ID and name, and to a concrete version number.
func (s *Service) pin(ctx context.Context, account string, src Source) (Source, error) {
	if src.Configuration != "" {
		return src, nil
	}
	ref := launchtemplate.Ref{Account: account, ID: src.TemplateID, Name: src.TemplateName}
	t, version, err := s.cfg.Templates.Get(ctx, ref, cmp.Or(src.Version, "$Default"))
	return Source{TemplateID: t.ID, TemplateName: t.Name, Version: strconv.FormatInt(version.Number, 10)}, err
}

// request returns the request that launches one instance for a group.
func (s *Service) request(
	ctx context.Context, g *Group, caller ec2policy.Caller, src choice, in Subnet,
) (launch.Request, error) {
	p := launch.Parameters{
		"LaunchTemplate.LaunchTemplateId": src.TemplateID, "LaunchTemplate.Version": src.Version, "SubnetId": in.ID,
		"InstanceType": src.kind, "ImageId": src.image,
	}
	if src.Configuration != "" {
		var err error
		// draft is a launch configuration that is being created with the group and is not stored yet.
		c := g.draft
		if c == nil {
			c, err = s.Configuration(ctx, g.Account, src.Configuration)
		}
		if err == nil {
			p, err = s.parametersOf(g.Account, c)
		}
		if err != nil {
			return launch.Request{}, err
		}
		p[primaryInterface+"SubnetId"] = in.ID
	}
	p["Placement.AvailabilityZone"], p["Placement.GroupName"] = in.Zone, g.PlacementGroup
	p["MinCount"], p["MaxCount"] = "1", "1"
	p.Put("CapacityReservationSpecification", src.reservation)
	maps.DeleteFunc(p, func(_, value string) bool { return value == "" })
	system := []tags.Tag{{Key: groupTag, Value: g.Name}}
	for _, t := range g.Tags {
		if t.isReserved() {
			system = append(system, t.Tag)
		}
	}
	for n, t := range propagated(g.Tags) {
		p["TagSpecification.1.ResourceType"] = "instance"
		p.Put("TagSpecification.1.Tag."+strconv.Itoa(n+1), launch.Parameters{"Key": t.Key, "Value": t.Value})
	}
	return launch.Request{Caller: caller, Parameters: p, Owner: membership.Owner(g.Name), Record: s.recordSpot,
		SystemTags: system, Market: src.market}, nil
}

func (s *Service) recordSpot(tx *records.Tx, l *launch.Launch, made []*records.Instance) error {
	// A persistent request would relaunch instances that the group terminates.
	if l.Input.Spot != nil && l.Input.Spot.Persistent {
		return Invalid("Auto Scaling only supports the 'one-time' Spot instance type.")
	}
	return s.cfg.RecordSpot(tx, l, made)
}

// growth is a decision to launch.
type growth struct {
	count int    // in capacity units
	zone  string // set only for zone rebalancing
	spot  bool   // with zone: the market of the member that the instance replaces
	warm  bool   // for the warm pool
	cause string
}

// editUnchanged is like editIn, but fails with errChanged unless the group is as it was read.
func (s *Service) editUnchanged(tx *records.Tx, g *Group, f func(*edit) error) error {
	err := s.editIn(tx, g.Ref, func(e *edit) error {
		if e.revision != g.revision {
			return errChanged
		}
		return f(e)
	})
	if errs.KindOf(err) == errs.NotFound {
		return errChanged
	}
	return err
}

// grow makes one launch, or records why no launch succeeds.
func (s *Service) grow(ctx context.Context, g *Group, want growth) error {
	failure := s.trySubnets(budget.For(ctx, "RunInstances"), g, want)
	hostsStarting := errs.ReasonOf(failure) == records.Unavailable && time.Since(s.began) < startupTime
	if failure == nil || isInterruption(failure) || hostsStarting {
		return failure
	}
	err := s.update(ctx, g.Account, func(tx *records.Tx) error {
		return s.editUnchanged(tx, g, func(e *edit) error {
			_, message := launch.Explain(failure, roleSubject)
			e.reportFailure(launching, want.cause, strings.TrimSuffix(message, ".")+". Launching EC2 instance failed.")
			if want.zone != "" { // a backoff would hold up the launches that matter more
				e.RebalanceAfter = e.now.Add(rebalancePause)
			} else {
				e.Retry.BackOff()
			}
			return nil
		})
	})
	if err == nil && errs.KindOf(failure) == errs.Internal { // for the operator's log
		return failure
	}
	return err
}

// isInterruption reports whether a launch was interrupted by a conflict, a cancellation or an outage, rather than
// refused.
func isInterruption(err error) bool {
	return errors.Is(err, errChanged) || errs.KindOf(err) == errs.Canceled ||
		errs.KindOf(err) == errs.Unavailable && errs.ReasonOf(err) != records.Unavailable &&
			errors.Unwrap(err) != nil
}

// trySubnets attempts the launch in each of the group's subnets, emptiest zone first. It returns nil after the first
// launch that succeeds, or else the error of the emptiest zone.
func (s *Service) trySubnets(ctx context.Context, g *Group, want growth) (failure error) {
	choices, err := s.choices(ctx, g.Account, g.launcher())
	if err != nil {
		return err
	}
	for _, t := range g.launcher().templates() {
		if err := s.checkVersion(ctx, g, t, choices); err != nil {
			return err
		}
	}
	choices = g.withReservations(s.prefer(g, choices, &want))
	role, err := s.linkedRole(ctx, g.Account, g.RoleSuffix)
	if err != nil {
		return err
	}
	counts := map[string]int{}
	stays := func(m *Member) bool { return (m.active() || want.warm && m.pooled()) && !m.Outdated }
	for _, m := range g.members(stays) {
		counts[m.Zone]++
	}
	left := slices.DeleteFunc(slices.Clone(g.Subnets), func(s Subnet) bool {
		return want.zone != "" && s.Zone != want.zone
	})
	// Shuffle first, so that the stable sort breaks ties at random.
	rand.Shuffle(len(left), func(a, b int) { left[a], left[b] = left[b], left[a] })
	slices.SortStableFunc(left, func(a, b Subnet) int { return counts[a.Zone] - counts[b.Zone] })
	for n, subnet := range left {
		// After a failure, a balanced-only group tries only zones that are equally empty, with one instance.
		if n > 0 && g.BalancedOnly {
			want.count = 1
			if counts[subnet.Zone] > counts[left[0].Zone] {
				break
			}
		}
		for _, c := range choices {
			r, err := s.request(ctx, g, role, c, subnet)
			if err != nil {
				return err
			}
			r.Record = s.recorder(g, c.Source, want, n > 0)
			weight := max(g.weight(s.cfg.Types, c.kind, 0), 1)
			wanted := min((want.count+weight-1)/weight, g.maxMembers()-len(g.Members))
			if err = s.launchUpTo(ctx, r, countForZone(left[n:], counts, wanted)); err == nil || isInterruption(err) {
				return err
			}
			failure = cmp.Or(failure, err)
		}
	}
	return failure
}

// launchUpTo launches at most n instances. After a quota error it retries with half as many, because a quota refuses a
// launch as a whole.
func (s *Service) launchUpTo(ctx context.Context, r launch.Request, n int) (err error) {
	for n = min(n, maxLaunch); n > 0; n /= 2 {
		r.Parameters["MaxCount"] = strconv.Itoa(n)
		if _, err = s.cfg.Launch.Run(ctx, r); errs.KindOf(err) != errs.Limit {
			break
		}
	}
	return err
}

// countForZone returns how many of the wanted instances go to the zone of the first subnet, if each goes to the
// emptiest zone.
func countForZone(subnets []Subnet, counts map[string]int, wanted int) int {
	after := maps.Clone(counts)
	for range wanted {
		after[slices.MinFunc(subnets, func(a, b Subnet) int { return after[a.Zone] - after[b.Zone] }).Zone]++
	}
	return after[subnets[0].Zone] - counts[subnets[0].Zone]
}

// recorder returns a callback that adds launched instances to a group, in the commit of that launch.
func (s *Service) recorder(g *Group, src Source, want growth, afterRefusal bool) launch.Recorder {
	return func(tx *records.Tx, l *launch.Launch, made []*records.Instance) error {
		return s.editUnchanged(tx, g, func(e *edit) error {
			if err := e.Pool.checkLaunch(l); want.warm && err != nil {
				return err
			}
			for _, i := range made {
				m := e.add(i, launching+": ", want.cause)
				m.Source, m.Extra = src, want.zone != ""
				if want.warm {
					m.Warm = e.Pool.State
				}
			}
			if afterRefusal {
				e.RebalanceAfter = e.now.Add(rebalancePause)
			}
			return s.recordSpot(tx, l, made)
		})
	}
}
