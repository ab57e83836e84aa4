package dlm

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/dlm/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/lifecycle"
)

const (
	snapshotPolicy = "EBS_SNAPSHOT_MANAGEMENT"
	imagePolicy    = "IMAGE_MANAGEMENT"
	instance       = "INSTANCE"
	cloud          = "CLOUD"
)

// planner validates a lifecycle policy's details, fills in defaults, and translates them to a lifecycle.Plan.
type planner struct {
	peer string // the region to which the account can copy, if any
	now  time.Time
}

// refuseIf returns an error with a message if a condition holds.
func refuseIf(condition bool, message string) error {
	if condition {
		return lifecycle.Invalidf("%s", message)
	}
	return nil
}

// unsupported returns an error that names all features that are given, or nil if none is.
func unsupported(given map[string]bool) error {
	maps.DeleteFunc(given, func(_ string, is bool) bool { return !is })
	names := slices.Sorted(maps.Keys(given))
	return refuseIf(len(names) > 0, "This server does not support "+strings.Join(names, "; ")+".")
}

func decodeTags(list []model.Tag) []tags.Tag {
	return opt.Map(list, func(t model.Tag) tags.Tag {
		return tags.Tag{Key: opt.Value(t.Key), Value: opt.Value(t.Value)}
	})
}

func (pl planner) plan(d *model.PolicyDetails) (lifecycle.Plan, error) {
	if err := unsupported(map[string]bool{
		"event-based policies": d.PolicyType == "EVENT_BASED_POLICY" || d.EventSource != nil || len(d.Actions) > 0,

		"CrossRegionCopyConfiguration": d.CrossRegionCopyConfiguration != nil,
		"locations other than CLOUD":   len(d.ResourceLocations) > 0 && d.ResourceLocations[0] != cloud,
	}); err != nil {
		return lifecycle.Plan{}, err
	}
	// Only default policies have ResourceType; custom policies have ResourceTypes.
	if d.ResourceType != "" {
		return pl.defaultPlan(d)
	}
	return pl.customPlan(d)
}

func (pl planner) defaultPlan(d *model.PolicyDetails) (p lifecycle.Plan, err error) {
	policyType, excluded := snapshotPolicy, opt.Value(d.Exclusions)
	p = lifecycle.Plan{
		Default: true, ExtendDeletion: opt.Value(d.ExtendDeletion), ExcludeBoot: opt.Value(excluded.ExcludeBootVolumes),
		ExcludeTags: decodeTags(excluded.ExcludeTags), ExcludeTypes: excluded.ExcludeVolumeTypes,
	}
	if d.ResourceType == instance {
		policyType, p.Images, p.Instances = imagePolicy, true, true
	}
	every, kept := *cmp.Or(d.CreateInterval, new(1)), *cmp.Or(d.RetainInterval, new(7))
	unknownType := func(t string) bool {
		return !slices.Contains(strings.Fields("standard gp2 gp3 io1 io2 st1 sc1"), t)
	}
	if err := cmp.Or(
		refuseIf(len(d.Schedules)+len(d.TargetTags)+len(d.ResourceTypes) > 0 || d.Parameters != nil ||
			d.PolicyLanguage == "STANDARD", "A default policy must have the PolicyLanguage SIMPLIFIED, and no "+
			"Schedules, TargetTags, ResourceTypes or Parameters."),
		refuseIf(cmp.Or(d.PolicyType, policyType) != policyType, "The PolicyType must be "+policyType+"."),
		refuseIf(every > 7, "CreateInterval must be between 1 and 7 days."),
		refuseIf(kept > 14 || kept <= every,
			"RetainInterval must be greater than CreateInterval, and at most 14 days."),
		refuseIf(p.Images && (p.ExcludeBoot || len(p.ExcludeTypes) > 0), "Instances can be excluded only by tags."),
		refuseIf(slices.ContainsFunc(p.ExcludeTypes, unknownType), "ExcludeVolumeTypes has an unknown type."),
	); err != nil {
		return p, err
	}
	s := lifecycle.Schedule{Name: "Default", Timing: lifecycle.Timing{Hours: 24 * every},
		Age: lifecycle.Period{Days: kept}, CopyTags: opt.Value(d.CopyTags)}
	s.Copy, err = pl.copyRule(opt.Map(d.CrossRegionCopyTargets, func(
		t model.CrossRegionCopyTarget,
	) model.CrossRegionCopyRule {
		return model.CrossRegionCopyRule{Target: t.TargetRegion, CopyTags: d.CopyTags,
			RetainRule: &model.CrossRegionCopyRetainRule{Interval: &kept, IntervalUnit: "DAYS"}}
	}))
	p.Schedules = []lifecycle.Schedule{s}
	d.PolicyType, d.PolicyLanguage, d.CreateInterval, d.RetainInterval = policyType, "SIMPLIFIED", &every, &kept
	d.CopyTags, d.ExtendDeletion = new(s.CopyTags), new(p.ExtendDeletion)
	return p, err
}

func (pl planner) customPlan(d *model.PolicyDetails) (lifecycle.Plan, error) {
	given := opt.Value(d.Parameters)
	p := lifecycle.Plan{
		Images: d.PolicyType == imagePolicy, Instances: slices.Contains(d.ResourceTypes, instance),
		TargetTags: decodeTags(d.TargetTags), ExcludeBoot: opt.Value(given.ExcludeBootVolume),
		ExcludeTags: decodeTags(given.ExcludeDataVolumeTags),
	}
	p.Reboot = p.Images && given.NoReboot != nil && !*given.NoReboot
	if err := cmp.Or(
		refuseIf(len(d.ResourceTypes) == 0 || len(d.TargetTags) == 0 || len(d.Schedules) == 0,
			"PolicyDetails needs ResourceTypes, TargetTags and Schedules, unless the policy is a default policy."),
		refuseIf(d.PolicyLanguage == "SIMPLIFIED" || d.CreateInterval != nil || d.RetainInterval != nil ||
			opt.Value(d.CopyTags) || opt.Value(d.ExtendDeletion) || len(d.CrossRegionCopyTargets) > 0 ||
			d.Exclusions != nil, "Only a default policy has the PolicyLanguage SIMPLIFIED, CreateInterval, "+
			"RetainInterval, CopyTags, ExtendDeletion, CrossRegionCopyTargets or Exclusions."),
		refuseIf(p.Images && !p.Instances, "The resources of an image policy must be of the type INSTANCE."),
		refuseIf((p.ExcludeBoot || len(p.ExcludeTags) > 0) && (p.Images || !p.Instances),
			"Only a snapshot policy for instances can exclude volumes."),
	); err != nil {
		return p, err
	}
	d.PolicyType, d.PolicyLanguage = cmp.Or(d.PolicyType, snapshotPolicy), "STANDARD"
	d.ResourceLocations = []string{cloud}
	for n := range d.Schedules {
		in := &d.Schedules[n]
		in.Name = cmp.Or(in.Name, new("Schedule "+strconv.Itoa(n+1)))
		s, err := pl.schedule(in, &p)
		if err != nil {
			return p, err
		}
		in.CopyTags, in.CreateRule.Location = &s.CopyTags, cloud
		p.Schedules = append(p.Schedules, s)
	}
	return p, nil
}

// schedule translates the next schedule of p.
func (pl planner) schedule(in *model.Schedule, p *lifecycle.Plan) (s lifecycle.Schedule, err error) {
	create, retain := opt.Value(in.CreateRule), opt.Value(in.RetainRule)
	s = lifecycle.Schedule{
		Name: *in.Name, Count: opt.Value(retain.Count), CopyTags: opt.Value(in.CopyTags),
		Tags: decodeTags(in.TagsToAdd), VariableTags: decodeTags(in.VariableTags),
		Timing: lifecycle.Timing{Hours: opt.Value(create.Interval), At: cmp.Or(create.Times...),
			Cron: create.CronExpression},
	}
	byInterval := slices.Contains([]int{1, 2, 3, 4, 6, 8, 12, 24}, s.Timing.Hours) && create.IntervalUnit != "" &&
		s.Timing.Cron == ""
	// A cron expression must be the only timing field that is set.
	byCron := s.Timing.Cron != "" && s.Timing == lifecycle.Timing{Cron: s.Timing.Cron}
	badVariable := func(t tags.Tag) bool {
		return !p.Instances || t.Value != lifecycle.InstanceVariable && t.Value != lifecycle.TimeVariable
	}
	if err := cmp.Or(
		unsupported(map[string]bool{
			"FastRestoreRule": in.FastRestoreRule != nil, "ArchiveRule": in.ArchiveRule != nil,
			"DeprecateRule": in.DeprecateRule != nil, "ShareRules": len(in.ShareRules) > 0,
			"Scripts, which the hooks of qemu-guest-agent can run": len(create.Scripts) > 0,
			"locations other than CLOUD":                           cmp.Or(create.Location, cloud) != cloud,
		}),
		refuseIf(!lifecycle.ValidName(s.Name),
			"The name of a schedule must consist of letters, digits, spaces, hyphens and underscores."),
		refuseIf(slices.ContainsFunc(p.Schedules, func(other lifecycle.Schedule) bool { return other.Name == s.Name }),
			"Two schedules have the same name."),
		refuseIf(!byInterval && !byCron, "A CreateRule needs either a CronExpression, or an Interval of 1, 2, 3, 4, "+
			"6, 8, 12 or 24 with the IntervalUnit HOURS."),
		refuseIf((s.Count > 0) == (opt.Value(retain.Interval) > 0),
			"A RetainRule needs either a Count or an Interval."),
		refuseIf(slices.ContainsFunc(s.VariableTags, badVariable),
			"VariableTags are for instances, and have the values $(instance-id) or $(timestamp)."),
		checkTags(slices.Concat(s.Tags, s.VariableTags)),
	); err != nil {
		return s, err
	}
	if err := s.Timing.Check(pl.now); err != nil {
		return s, err
	}
	if s.Count == 0 {
		if s.Age, err = period(retain.Interval, retain.IntervalUnit); err != nil {
			return s, err
		}
	}
	s.Copy, err = pl.copyRule(in.CrossRegionCopyRules)
	return s, err
}

func period(interval *int, unit string) (lifecycle.Period, error) {
	n := min(opt.Value(interval), 1<<20) // avoids overflow
	p := map[string]lifecycle.Period{
		"DAYS": {Days: n}, "WEEKS": {Days: 7 * n}, "MONTHS": {Months: n}, "YEARS": {Months: 12 * n},
	}[unit]
	return p, refuseIf(p == lifecycle.Period{} || !p.Valid(),
		"A retention needs an Interval and an IntervalUnit, and lasts at most 100 years.")
}

func (pl planner) copyRule(rules []model.CrossRegionCopyRule) (_ *lifecycle.CopyRule, err error) {
	if len(rules) == 0 {
		return nil, nil
	}
	in := rules[0]
	r := &lifecycle.CopyRule{Region: cmp.Or(opt.Value(in.Target), opt.Value(in.TargetRegion)),
		Encrypted: opt.Value(in.Encrypted), Key: opt.Value(in.CmkArn), CopyTags: opt.Value(in.CopyTags)}
	if in.RetainRule != nil {
		r.Retention, err = period(in.RetainRule.Interval, in.RetainRule.IntervalUnit)
	}
	return r, cmp.Or(
		refuseIf(pl.peer == "", "Copies need a paired region with which the operator has shared this account."),
		refuseIf(len(rules) > 1, "A schedule can copy to only one region."),
		refuseIf(r.Region != pl.peer, "Copies can go to "+pl.peer+", and not to '"+errs.Clip(r.Region)+"'."),
		refuseIf(cmp.Or(opt.Value(in.TargetRegion), r.Region) != r.Region, "Target and TargetRegion differ."),
		refuseIf(r.Key != "" && (!r.Encrypted || !strings.HasPrefix(r.Key, "arn:aws:kms:"+pl.peer+":")),
			"CmkArn needs Encrypted, and must be the ARN of a key in "+pl.peer+"."),
		unsupported(map[string]bool{"DeprecateRule": in.DeprecateRule != nil}),
		err)
}
