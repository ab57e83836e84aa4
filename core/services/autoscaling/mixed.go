package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
)

const (
	maxOverrides, maxRequirements, maxWeight = 40, 4, 999 // as in AWS
	// maxCandidates limits how many instance types that match the requirements are tested with a dry run.
	maxCandidates = 25
	// maxDryRuns limits the product of a group's launch choices and its subnets.
	maxDryRuns = 500
)

// Mixed is a mixed instances policy. It uses the launch template of the enclosing Launcher.
type Mixed struct {
	Overrides []Override // never empty once stored; a zero override stands for the template itself

	OnDemandStrategy, SpotStrategy string
	OnDemandBase, OnDemandPercent  int
	SpotPools                      int    // only shown, because no pool is interrupted
	SpotMaxPrice                   string `json:",omitempty"`
}

// Override is one kind of instance that a group may launch.
type Override struct {
	Type, Image  string                     `json:",omitempty"`
	Weight       int                        `json:",omitempty"`
	Template     Launcher                   `json:",omitzero"` // instead of the group's
	Requirements *instancetype.Requirements `json:",omitempty"`
	Description  json.RawMessage            `json:",omitempty"` // description of Requirements, for the front end
	// Selected is the type that meets the requirements of the override or of its template. It is set when the group is
	// configured, so that the group launches no type that its author is not permitted to launch.
	Selected string `json:",omitempty"`
}

func (x *Mixed) check() error {
	for _, o := range x.Overrides {
		switch {
		case o.Requirements != nil && (o.Type != "" || o.Weight != 0):
			return Invalid("InstanceRequirements cannot be used with InstanceType or WeightedCapacity.")
		case o.Weight > maxWeight || (o.Weight == 0) != (x.Overrides[0].Weight == 0) || o.Weight > 0 && o.Type == "":
			return Invalid("WeightedCapacity must be 1 to %d, and be given for all instance types or none.", maxWeight)
		}
	}
	if x.OnDemandPercent > 100 || x.SpotPools > 20 {
		return Invalid("OnDemandPercentageAboveBaseCapacity may be at most 100, and SpotInstancePools at most 20.")
	}
	return cmp.Or(checkCount("overrides", len(x.Overrides), maxOverrides),
		asInvalid("", launch.CheckPrices(x.SpotMaxPrice)),
		checkAmong("OnDemandAllocationStrategy", []string{"prioritized", "lowest-price"}, x.OnDemandStrategy),
		checkAmong("SpotAllocationStrategy", []string{"lowest-price", "capacity-optimized",
			"capacity-optimized-prioritized", "price-capacity-optimized"}, x.SpotStrategy))
}

// uses reports whether the policy ever launches Spot Instances or, if spot is false, On-Demand Instances.
func (x *Mixed) uses(spot bool) bool {
	if spot {
		return x.OnDemandPercent < 100
	}
	return x.OnDemandBase+x.OnDemandPercent > 0
}

// onDemand returns the part of a capacity that is not Spot.
func (x *Mixed) onDemand(capacity int) int {
	base := min(capacity, x.OnDemandBase)
	return base + percentOf(capacity-base, x.OnDemandPercent)
}

// templates returns the launcher itself, and the templates of its overrides.
func (l *Launcher) templates() []*Launcher {
	all, overrides := []*Launcher{l}, opt.Value(l.Mixed).Overrides
	for n := range overrides {
		if t := &overrides[n].Template; t.Source != (Source{}) {
			all = append(all, t)
		}
	}
	return all
}

// choice is one launch option: a launch template or configuration, an instance type, and a market (Spot or On-Demand).
type choice struct {
	Source                        // resolved to a concrete template version
	from        *Launcher         // one of Launcher.templates
	kind, image string            // instance type and image, if they override the source's
	market      launch.Parameters // nil to use the source's market options
	reservation launch.Parameters // nil to use the source's Capacity Reservation options
}

func (c choice) spot() bool { return len(c.market) > 0 }

func (c choice) matches(m *Member) bool {
	return m.Source == c.Source && cmp.Or(c.kind, m.Type) == m.Type && cmp.Or(c.image, m.Image) == m.Image
}

// choices returns each override of a launcher in each of its markets, for the current versions of the templates.
func (s *Service) choices(ctx context.Context, account string, l *Launcher) (all []choice, _ error) {
	pinned, err := s.pin(ctx, account, l.Source)
	base := choice{Source: pinned, from: l}
	if l.Mixed == nil || err != nil {
		return []choice{base}, err
	}
	for n := range l.Mixed.Overrides {
		c, o := base, &l.Mixed.Overrides[n]
		if o.Template.Source != (Source{}) {
			if c.Source, err = s.pin(ctx, account, o.Template.Source); err != nil {
				return nil, err
			}
			c.from = &o.Template
		}
		c.kind, c.image = cmp.Or(o.Type, o.Selected), o.Image
		all = append(all, l.Mixed.inMarkets(c)...)
	}
	return all, nil
}

func (x *Mixed) inMarkets(c choice) (all []choice) {
	// Empty but not nil: On-Demand, whatever the template says.
	c.market = (launch.Parameters{})
	if x.uses(false) {
		all = append(all, c)
	}
	c.market = (launch.Parameters{"MarketType": "spot", "SpotOptions.MaxPrice": x.SpotMaxPrice})
	if x.uses(true) {
		all = append(all, c)
	}
	return all
}

// selectType returns the smallest type that meets the requirements of an override or its template, and that the caller
// can launch. It returns "" if there are no requirements.
func (s *Service) selectType(
	ctx context.Context, g *Group, caller ec2policy.Caller, l *Launcher, o Override,
) (string, error) {
	src := cmp.Or(o.Template.Source, l.Source)
	_, version, err := s.cfg.Templates.Get(ctx, launchtemplate.Ref{Account: g.Account, ID: src.TemplateID}, src.Version)
	wanted := cmp.Or(o.Requirements, launch.Parameters(version.Parameters).Requirements())
	if err != nil || o.Type != "" || wanted == nil {
		return "", err
	}
	image := cmp.Or(o.Image, version.Parameters["ImageId"])
	types, refusal := s.cfg.Launch.MatchingTypes(ctx, caller.Principal, image, wanted)
	for _, t := range types[:min(len(types), maxCandidates)] {
		err := s.dryRun(ctx, g, caller, l.Mixed.inMarkets(choice{Source: src, kind: t.Name, image: o.Image}))
		if err == nil || ec2policy.StoreFailure(err) != nil {
			return t.Name, err
		}
		refusal = cmp.Or(refusal, err)
	}
	return "", cmp.Or(refusal, Invalid("No instance type meets the InstanceRequirements."))
}

// prefer returns the choices of the market in which a group launches next, the best first. It may lower want.count.
func (s *Service) prefer(g *Group, all []choice, want *growth) []choice {
	x := g.launcher().Mixed
	if x == nil {
		return all
	}
	// lack is the On-Demand capacity still missing. It is launched before any Spot capacity.
	lack := x.onDemand(g.Desired) - g.capacity(func(m *Member) bool { return m.active() && !m.Spot && !m.Outdated })
	spot := lack <= 0
	if want.zone != "" {
		spot = want.spot
	}
	if !x.uses(spot) {
		spot = !spot
	}
	if !spot && lack > 0 {
		want.count = min(want.count, lack)
	}
	all = slices.DeleteFunc(all, func(c choice) bool { return c.spot() != spot })
	slices.SortStableFunc(all, func(a, b choice) int {
		return cmp.Compare(g.rank(s.cfg.Types, a.kind, spot), g.rank(s.cfg.Types, b.kind, spot))
	})
	return all
}

// rank is lowest for the instance type that the allocation strategy of a market prefers.
func (g *Group) rank(types *instancetype.Catalogue, kind string, spot bool) float64 {
	x := opt.Value(g.launcher().Mixed)
	position := slices.IndexFunc(x.Overrides, func(o Override) bool { return cmp.Or(o.Type, o.Selected) == kind })
	switch {
	case position < 0:
		return math.Inf(1)
	case spot && x.SpotStrategy == "capacity-optimized-prioritized", !spot && x.OnDemandStrategy == "prioritized":
		return float64(position)
	}
	t, _ := types.Get(kind) // the launch reports a type that does not exist
	return t.Price() / float64(max(g.weight(types, kind, 0), 1))
}

// The values of Settings.CapacityType that weigh instances.
const byVCPU, byMemory = "vcpu", "memory-mib"

// unit returns the capacity that counts as one instance for the limits of a group.
func (g *Group) unit() int {
	if g.CapacityType == byMemory {
		return 1024
	}
	return 1
}

// weight returns the Member.Weight for an instance type. A type that has been removed keeps its old weight.
func (g *Group) weight(types *instancetype.Catalogue, kind string, old int) int {
	x := g.launcher().Mixed
	switch {
	case g.CapacityType == byVCPU:
		t, _ := types.Get(kind)
		return cmp.Or(t.VCPUs, old)
	case g.CapacityType == byMemory:
		t, _ := types.Get(kind)
		return cmp.Or(t.MemoryMiB, old)
	case x == nil || x.Overrides[0].Weight == 0:
		return 0
	}
	for n := range x.Overrides {
		if x.Overrides[n].Type == kind {
			return x.Overrides[n].Weight
		}
	}
	return old
}

// largestWeight returns the largest capacity of one member.
func (g *Group) largestWeight() int {
	most := 1
	for _, m := range g.Members {
		most = max(most, m.Weight)
	}
	return most
}

// checkCombination returns an error if a launcher does not suit the other settings of a group.
func (g *Group) checkCombination(l *Launcher) error {
	x, weighs := l.Mixed, g.CapacityType == byVCPU || g.CapacityType == byMemory
	switch {
	case weighs && (x == nil || slices.ContainsFunc(x.Overrides, func(o Override) bool { return o.Selected == "" })):
		return Invalid("The DesiredCapacityType %s needs a MixedInstancesPolicy with InstanceRequirements.",
			g.CapacityType)
	case g.Pool != nil && x != nil && (weighs || x.uses(true) || x.Overrides[0].Weight > 0):
		return Invalid("A group with a warm pool cannot have weights or Spot Instances.")
	}
	return nil
}
