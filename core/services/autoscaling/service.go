package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Region    string
	Store     kv.Store
	Records   *records.Store
	IAM       *iam.Service
	Policy    *ec2policy.Authorizer
	Templates *launchtemplate.Service
	Launch    *launch.Service
	Compute   *compute.Service
	Types     *instancetype.Catalogue
	// RecordSpot stores the Spot requests of a launch.
	RecordSpot launch.Recorder
	Balancers  *balancer.Service
	Alarms     *alarm.Service
	Recorder   *metric.Recorder
	Metrics    *metric.Store
	// Notify sends a message to a topic or a queue, if a principal may do that.
	Notify func(ctx context.Context, who iam.Principal, arn, subject, body string) error
}

// Service manages the groups and launch configurations of all accounts. It is safe for concurrent use. Its errors have
// the Auto Scaling codes as their reasons. A group that does not exist is an error of kind errs.NotFound.
type Service struct {
	cfg       Config
	gauges    gauges
	proposals proposals
	listeners listeners
	members   *memberCache
	health    healthCache
	began     time.Time // when this node became the coordinator
}

// NewService returns a Service that receives the actions of alarms. Groups change only while [Service.Run] runs.
func NewService(cfg Config) *Service {
	s := &Service{cfg: cfg, gauges: gauges{recorder: cfg.Recorder}, members: newMemberCache()}
	cfg.Alarms.OnScale(s.onAlarm)
	return s
}

// ARN returns the ARN of a resource of a kind such as "autoScalingGroup". An empty id stands for a future resource.
func (s *Service) ARN(account, kind, id, path string) string {
	return arn.Format("autoscaling", s.cfg.Region, account, kind+":"+cmp.Or(id, "*")+":"+path)
}

// Group returns a group.
func (s *Service) Group(ctx context.Context, ref Ref) (g *Group, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		g, err = s.readGroup(v, ref)
		return err
	})
	return g, err
}

// EachGroup calls f with the selected groups until f returns false.
func (s *Service) EachGroup(ctx context.Context, sel Selection, f func(*Group) bool) error {
	return s.view(ctx, func(v kv.View) error {
		return scan(v, &groupTable, sel, func(g *Group) (bool, error) {
			err := s.members.load(v, g)
			return err == nil && f(g), err
		})
	})
}

// GroupOf returns the name of the group that an instance is or was last in, or "".
func (s *Service) GroupOf(ctx context.Context, account, instance string) (string, error) {
	i, _, err := records.GetInstance(s.cfg.Records.Latest(ctx), account, instance)
	if err == nil {
		if name, ok := membership.Group(i.Fleet); ok {
			return name, nil
		}
	}
	return "", controlstore.Failed("autoscaling.GroupOf", records.IgnoreNotFound(err))
}

// Sizes are changes of a group's bounds and desired capacity. Nil keeps a value.
type Sizes struct{ Min, Max, Desired *int }

// Update describes a change of a group. Zero fields keep their values.
type Update struct {
	Sizes
	Set  func(*Settings)
	Role string // the ARN of a service-linked role

	// Setting any of these requires the caller to be authorized to launch the group's instances.
	Launch         func(old Launcher) (Launcher, error) // sets Source and Mixed; must not change what old points to
	Zones, Subnets []string
	PlacementGroup *string
	Reservations   *Reservations
}

// Creation describes a new group.
type Creation struct {
	Update
	Name      string
	Tags      []Tag
	Hooks     []Hook
	Balancers []string // see Attachment.Name
	// Configuration, unless nil, is created with the group.
	Configuration *LaunchConfiguration
}

// Create creates a group, if the caller is authorized to launch its instances.
func (s *Service) Create(ctx context.Context, caller ec2policy.Caller, c Creation) error {
	if c.Launch == nil {
		return Invalid("Valid requests must contain either LaunchTemplate, LaunchConfigurationName, InstanceId " +
			"or MixedInstancesPolicy parameter.")
	}
	err := checkName("AutoScalingGroupName", c.Name)
	if err == nil {
		err = s.cfg.Records.Network().Ensure(ctx, caller.AccountID)
	}
	if err != nil {
		return err
	}
	err = s.update(ctx, caller.AccountID, func(tx *records.Tx) error { return s.create(ctx, tx, caller, c) })
	if err == nil { // as in AWS, the role exists from now on; if it cannot be created, the first launch says why
		_, _ = s.linkedRole(ctx, caller.AccountID, "")
	}
	return err
}

func (s *Service) create(ctx context.Context, tx *records.Tx, caller ec2policy.Caller, c Creation) error {
	if old, err := groupTable.Get(tx.View, tx.Account, c.Name); old != nil || err != nil {
		return cmp.Or[error](err, errs.New(errs.Exists, "AlreadyExists",
			"AutoScalingGroup by this name already exists - A group with the name %s already exists", c.Name))
	}
	e := s.begin(tx, &Group{Ref: Ref{tx.Account, c.Name, uuid.NewString()}, Settings: Settings{DefaultCooldown: 300,
		HealthCheckType: "EC2", TerminationPolicies: []string{"Default"}, DeletionProtection: "none"}})
	if e.Created, e.draft = e.now, c.Configuration; e.draft != nil {
		if err := s.putConfiguration(ctx, tx, caller, *e.draft); err != nil {
			return err
		}
	}
	// Preset tags come from a calling service, such as CloudFormation.
	for _, t := range tags.FromMap(preset.Of(ctx).Tags) {
		e.Tags = append(e.Tags, Tag{Tag: t, Propagate: true})
	}
	if err := e.putTags(c.Tags); err != nil {
		return err
	}
	for _, h := range c.Hooks {
		if err := e.putHook(h); err != nil {
			return err
		}
	}
	if err := s.apply(ctx, e, caller, c.Update, "a user request created an AutoScalingGroup"); err != nil {
		return err
	}
	if err := s.attach(ctx, e, c.Balancers); err != nil {
		return err
	}
	for _, h := range e.Hooks {
		if err := s.admitTarget(ctx, e, caller, &h); err != nil {
			return err
		}
	}
	return e.save()
}

// Update changes a group. Its members stay as they were launched.
func (s *Service) Update(ctx context.Context, caller ec2policy.Caller, ref Ref, u Update) error {
	return s.change(ctx, ref, func(e *edit) error {
		return s.apply(ctx, e, caller, u, "a user request update of AutoScalingGroup constraints")
	})
}

func (s *Service) apply(ctx context.Context, e *edit, caller ec2policy.Caller, u Update, what string) error {
	if u.Set != nil {
		u.Set(&e.Settings)
	}
	if err := s.setRole(ctx, e, caller, u.Role); err != nil {
		return err
	}
	err := cmp.Or(e.resize(u.Sizes, what), e.checkMaintenance(),
		checkAmong("DesiredCapacityType", []string{"units", byVCPU, byMemory}, cmp.Or(e.CapacityType, "units")),
		checkAmong("HealthCheckType", []string{"EC2", "ELB", "EBS"}, strings.Split(e.HealthCheckType, ",")...),
		checkAmong("TerminationPolicies", TerminationPolicies(), e.TerminationPolicies...),
		checkCount("termination policies", len(e.TerminationPolicies), len(TerminationPolicies())))
	if err == nil && (u.Launch != nil || len(u.Zones)+len(u.Subnets) > 0 || u.PlacementGroup != nil ||
		u.Reservations != nil) {
		err = s.applyLaunch(ctx, e, caller, u)
	}
	if err != nil {
		return err
	}
	// The two launchers differ during an instance refresh with a desired configuration.
	return cmp.Or(e.checkCombination(&e.Launcher), e.checkCombination(e.launcher()))
}

// applyLaunch updates a group's launch settings and placement.
func (s *Service) applyLaunch(ctx context.Context, e *edit, caller ec2policy.Caller, u Update) (err error) {
	if r := e.refresh(); r != nil && r.Desired != nil {
		return Invalid("An active instance refresh with a desired configuration exists. The group's launch settings " +
			"and placement cannot be updated while the instance refresh is active.")
	}
	if err := s.setSubnets(e, u.Zones, u.Subnets); err != nil {
		return err
	}
	e.PlacementGroup = *cmp.Or(u.PlacementGroup, &e.PlacementGroup)
	e.Reservations = *cmp.Or(u.Reservations, &e.Reservations)
	if err := e.Reservations.check(); err != nil {
		return err
	}
	// The new settings may fix failed launches, so cancel the backoffs.
	e.Retry.NotBefore, e.RebalanceAfter = time.Time{}, time.Time{}
	if u.Launch != nil {
		if e.Launcher, err = u.Launch(e.Launcher); err != nil {
			return err
		}
	}
	e.Launcher, err = s.newLauncher(ctx, e, caller, e.Launcher)
	return err
}

// maxSubnets limits the subnets of a group, each of which gets a dry run.
const maxSubnets = 50

// setSubnets sets a group's subnets or Availability Zones.
func (s *Service) setSubnets(e *edit, zones, subnets []string) error {
	nets, err := s.cfg.Records.Network().Account(e.Account)
	if err != nil {
		return err
	}
	defer nets.Release()
	zones = sortedSet(zones)
	// A Subnet without an ID stands for a zone. Zones alone never replace explicit subnets; they must match them.
	if len(subnets) > 0 {
		e.Subnets = nil
	} else if len(zones) > 0 && (e.Subnets == nil || e.Subnets[0].ID == "") {
		e.Subnets = nil
		for _, zone := range zones {
			if s.cfg.Records.Network().ZoneID(zone) == "" {
				return Invalid("The Availability Zone '%s' is not valid.", errs.Clip(zone))
			}
			e.Subnets = append(e.Subnets, Subnet{Zone: zone})
		}
	}
	for _, id := range sortedSet(subnets) {
		sub := nets.Subnet(id)
		if sub == nil {
			return Invalid("The subnet ID '%s' does not exist", errs.Clip(id))
		}
		e.Subnets = append(e.Subnets, Subnet{id, sub.Zone})
		if sub.VPC != vpcOf(nets, e.Group) {
			return Invalid("The subnets of an Auto Scaling group must belong to the same VPC.")
		}
	}
	switch {
	case len(e.Subnets) == 0:
		return Invalid("At least one Availability Zone or VPC Subnet is required.")
	case len(zones) > 0 && !slices.Equal(zones, e.Zones()):
		return Invalid("The availability zones of the specified subnets and the Auto Scaling group do not match")
	}
	return checkCount("subnets", len(e.Subnets), maxSubnets)
}

// vpcOf returns the VPC of a group's subnets, or "" if the group names only zones.
func vpcOf(nets *network.Account, g *Group) string {
	if sub := nets.Subnet(g.Subnets[0].ID); sub != nil {
		return sub.VPC
	}
	return ""
}

// resolve returns the sizes that a group would have. Unless it is set too, the desired capacity is clamped to the new
// bounds.
func (z Sizes) resolve(g *Group) (least, most, desired int, err error) {
	least, most = *cmp.Or(z.Min, &g.Min), *cmp.Or(z.Max, &g.Max)
	switch desired = *cmp.Or(z.Desired, new(min(max(g.Desired, least), most))); {
	case most > MaxCapacity*g.unit():
		err = Invalid("MaxSize, %d, must be less than or equal to %d", most, MaxCapacity*g.unit())
	case most < least:
		err = Invalid("Max bound, %d, must be greater than or equal to min bound, %d", most, least)
	case desired < least || desired > most:
		err = Invalid("Desired capacity:%d must be between the specified min size:%d and max size:%d", desired, least,
			most)
	}
	return least, most, desired, err
}

func (e *edit) resize(z Sizes, what string) error {
	least, most, desired, err := z.resolve(e.Group)
	if err == nil {
		err = e.checkWaits(most / e.unit())
	}
	if err == nil {
		e.Min, e.Max = least, most
		e.setDesired(desired, 0, what)
	}
	return err
}

// setDesired changes the desired capacity, and begins a cooldown of some seconds.
func (e *edit) setDesired(n, cooldown int, what string) {
	if n != e.Desired {
		e.Cause = e.because("%s changing the desired capacity from %d to %d", what, e.Desired, n)
		e.Desired, e.Scaled, e.Cooldown, e.Retry.NotBefore = n, e.now, cooldown, time.Time{}
	}
}

// SetDesired sets the desired capacity. With honorCooldown, the call fails during a cooldown.
func (s *Service) SetDesired(ctx context.Context, ref Ref, n int, honorCooldown bool) error {
	return s.change(ctx, ref, func(e *edit) error {
		switch {
		case n > e.Max:
			return Invalid("New SetDesiredCapacity value %d is above max value %d for the AutoScalingGroup.", n, e.Max)
		case n < e.Min:
			return Invalid("New SetDesiredCapacity value %d is below min value %d for the AutoScalingGroup.", n, e.Min)
		case honorCooldown && e.coolingDown():
			return cooldownError()
		}
		e.setDesired(n, e.DefaultCooldown, "a user request explicitly set group desired capacity")
		return nil
	})
}

// Delete deletes a group with its policies and their own alarms. A group with members needs force, and stays until they
// have drained and are terminated.
func (s *Service) Delete(ctx context.Context, ref Ref, force bool) error {
	return s.update(ctx, ref.Account, func(tx *records.Tx) error {
		return s.editIn(tx, ref, func(e *edit) error {
			const refusal = "You cannot delete an AutoScalingGroup while there are "
			switch p := e.DeletionProtection; {
			case p == "prevent-all-deletion", p == "prevent-force-deletion" && force:
				return Invalid("The group %s has the deletion protection %s.", e.Name, p)
			case force, len(e.Members) == 0:
			case e.count((*Member).terminating) == len(e.Members):
				return errs.New(errs.Conflict, scalingInProgress,
					refusal+"scaling activities in progress for that group.")
			default:
				return errs.New(errs.Conflict, "ResourceInUse", refusal+"instances still in the group.")
			}
			for _, p := range e.Policies {
				if err := s.deleteAlarms(e, &p); err != nil {
					return err
				}
			}
			if r := e.refresh(); r != nil {
				e.endRefresh(r, cancelled, "The group is being deleted.")
			}
			e.Deleting, e.removed, e.Min, e.Max, e.Desired = true, len(e.Members) == 0, 0, 0, 0
			e.Policies, e.Schedules, e.Hooks, e.Suspended, e.Pool = nil, nil, nil, nil, nil
			for _, m := range e.Members {
				// Stop waiting for lifecycle hooks, and return no member to the warm pool.
				m.Waits, m.Reused = nil, false
				if !m.terminating() && m.State != Detaching {
					e.terminate(m, e.because("a user request force deleted the AutoScalingGroup"))
				}
			}
			return nil
		})
	})
}

// Suspend suspends or resumes processes. An empty list means all.
func (s *Service) Suspend(ctx context.Context, ref Ref, processes []string, suspend bool) error {
	if len(processes) == 0 {
		processes = Processes()
	}
	return s.change(ctx, ref, func(e *edit) error {
		if e.Suspended == nil {
			e.Suspended = map[string]time.Time{}
		}
		for _, p := range processes {
			if !suspend {
				delete(e.Suspended, p)
			} else if e.runs(p) {
				e.Suspended[p] = e.now
			}
		}
		if r := e.refresh(); r != nil { // the pause does not count toward its timeout
			r.Progressed = e.now
		}
		return checkAmong("ScalingProcesses", Processes(), processes...)
	})
}

// Tag adds or replaces tags of groups in one commit.
func (s *Service) Tag(ctx context.Context, caller ec2policy.Caller, given map[Ref][]Tag) error {
	return s.changeTags(ctx, caller, given, func(e *edit) error { return e.putTags(given[e.Ref]) })
}

// Untag removes tags of groups in one commit. An empty value matches any value.
func (s *Service) Untag(ctx context.Context, caller ec2policy.Caller, given map[Ref][]Tag) error {
	return s.changeTags(ctx, caller, given, func(e *edit) error {
		for _, t := range given[e.Ref] {
			e.Tags = slices.DeleteFunc(e.Tags, func(have Tag) bool {
				return have.Key == t.Key && (t.Value == "" || t.Value == have.Value) && !have.isReserved()
			})
		}
		return nil
	})
}

// changeTags calls f for each group. The tags that propagate are part of a launch, and the group launches with its
// role. So a caller who changes those tags must be authorized to launch with them.
func (s *Service) changeTags(
	ctx context.Context, caller ec2policy.Caller, given map[Ref][]Tag, f func(*edit) error,
) error {
	checked := func(e *edit) error {
		before := propagated(e.Tags)
		if err := f(e); err != nil || slices.Equal(before, propagated(e.Tags)) {
			return err
		}
		all, err := s.choices(ctx, e.Account, e.launcher())
		if err == nil {
			err = s.dryRun(ctx, e.Group, caller, all)
		}
		return asInvalid("", err)
	}
	return s.update(ctx, caller.AccountID, func(tx *records.Tx) error {
		for ref := range given {
			if err := s.editIn(tx, ref, checked); err != nil {
				return err
			}
		}
		return nil
	})
}

func (e *edit) putTags(list []Tag) error {
	for _, t := range list {
		if _, err := tags.New([]tags.Tag{t.Tag}); err != nil {
			return asInvalid("", err)
		}
		e.Tags = put(e.Tags, t)
	}
	return checkCount("tags", len(slices.DeleteFunc(slices.Clone(e.Tags), Tag.isReserved)), tags.MaxTags)
}

func (t Tag) isReserved() bool { return tags.IsReserved(t.Key) }

func propagated(all []Tag) (list []tags.Tag) {
	for _, t := range all {
		if t.Propagate && !t.isReserved() {
			list = append(list, t.Tag)
		}
	}
	return list
}

// named is an item of a list that is sorted by name.
type named interface{ name() string }

func (t Tag) name() string        { return t.Key }
func (h Hook) name() string       { return h.Name }
func (p Policy) name() string     { return p.Name }
func (a Schedule) name() string   { return a.Name }
func (a Attachment) name() string { return a.Name }

// find returns the item with the given name, or nil.
func find[T named](list []T, name string) *T {
	if n := slices.IndexFunc(list, func(item T) bool { return item.name() == name }); n >= 0 {
		return &list[n]
	}
	return nil
}

func without[T named](list []T, name string) []T {
	return slices.DeleteFunc(list, func(item T) bool { return item.name() == name })
}

// put adds or replaces an item.
func put[T named](list []T, item T) []T {
	list = append(without(list, item.name()), item)
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(a.name(), b.name()) })
	return list
}
