package autoscaling

import (
	"cmp"
	"encoding/json"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

// decodeLauncher applies a request to a group's launch settings. As in AWS, the parts of a mixed instances policy that
// the request omits keep their values.
func decodeLauncher(
	old autoscaling.Launcher, configuration *string, t *model.LaunchTemplateSpecification,
	policy *model.MixedInstancesPolicy,
) (l autoscaling.Launcher, err error) {
	if policy == nil {
		l.Source, err = decodeSource(configuration, t)
		return l, err
	}
	template, d := opt.Value(policy.LaunchTemplate), opt.Value(policy.InstancesDistribution)
	if l.Source, err = decodeSource(nil, template.LaunchTemplateSpecification); err != nil {
		return l, err
	}
	l.Source = cmp.Or(l.Source, old.Source)
	if configuration != nil || t != nil || l.TemplateID+l.TemplateName == "" {
		return l, autoscaling.Invalid("A MixedInstancesPolicy needs a LaunchTemplateSpecification, and cannot be " +
			"used with LaunchTemplate or LaunchConfigurationName.")
	}
	x := opt.Or(old.Mixed, autoscaling.Mixed{OnDemandPercent: 100, SpotStrategy: "lowest-price", SpotPools: 2})
	if template.Overrides != nil {
		x.Overrides = make([]autoscaling.Override, len(template.Overrides))
	}
	// The default On-Demand strategy depends on whether any override selects instance types by attributes.
	strategy := "prioritized"
	for n, o := range template.Overrides {
		if x.Overrides[n], err = decodeOverride(o); err != nil {
			return l, err
		} else if o.InstanceRequirements != nil {
			strategy = "lowest-price"
		}
	}
	x.OnDemandStrategy = cmp.Or(opt.Value(d.OnDemandAllocationStrategy), x.OnDemandStrategy, strategy)
	assign(&x.OnDemandBase, d.OnDemandBaseCapacity)
	assign(&x.OnDemandPercent, d.OnDemandPercentageAboveBaseCapacity)
	assign(&x.SpotStrategy, d.SpotAllocationStrategy)
	assign(&x.SpotPools, d.SpotInstancePools)
	assign(&x.SpotMaxPrice, d.SpotMaxPrice)
	l.Mixed = &x
	return l, nil
}

func decodeOverride(in model.LaunchTemplateOverrides) (o autoscaling.Override, err error) {
	o.Type, o.Image = opt.Value(in.InstanceType), opt.Value(in.ImageId)
	if in.WeightedCapacity != nil {
		if o.Weight, err = strconv.Atoi(*in.WeightedCapacity); err != nil || o.Weight < 1 {
			return o, autoscaling.Invalid("WeightedCapacity must be a whole number of at least 1.")
		}
	}
	o.Template.Source, err = decodeSource(nil, in.LaunchTemplateSpecification)
	if err != nil || in.InstanceRequirements == nil {
		return o, err
	}
	if o.Description, err = json.Marshal(in.InstanceRequirements); err != nil {
		return o, err
	}
	if most := 16 << 10; len(o.Description) > most {
		return o, autoscaling.Invalid("InstanceRequirements may take at most %d bytes.", most)
	}
	err = json.Unmarshal(o.Description, &o.Requirements) // the two types have the same field names
	return o, err
}

// encodeLauncher encodes a group's launch settings as either a launch template or a mixed instances policy.
func encodeLauncher(l autoscaling.Launcher) (*model.LaunchTemplateSpecification, *model.MixedInstancesPolicy) {
	x := l.Mixed
	if x == nil {
		if l.Unversioned {
			l.Version = ""
		}
		return encodeTemplate(l.Source), nil
	}
	out := &model.MixedInstancesPolicy{
		LaunchTemplate: &model.LaunchTemplate{LaunchTemplateSpecification: encodeTemplate(l.Source)},
		InstancesDistribution: &model.InstancesDistribution{
			OnDemandAllocationStrategy: &x.OnDemandStrategy, SpotAllocationStrategy: &x.SpotStrategy,
			OnDemandBaseCapacity: &x.OnDemandBase, OnDemandPercentageAboveBaseCapacity: &x.OnDemandPercent,
			SpotMaxPrice: opt.NonZero(x.SpotMaxPrice),
		},
	}
	if x.SpotStrategy == "lowest-price" {
		out.InstancesDistribution.SpotInstancePools = &x.SpotPools
	}
	for _, o := range x.Overrides {
		shown := model.LaunchTemplateOverrides{
			InstanceType: opt.NonZero(o.Type), ImageId: opt.NonZero(o.Image), WeightedCapacity: encodeWeight(o.Weight),
			LaunchTemplateSpecification: encodeTemplate(o.Template.Source),
		}
		_ = json.Unmarshal(o.Description, &shown.InstanceRequirements) // fails only without requirements
		if shown != (model.LaunchTemplateOverrides{}) {
			out.LaunchTemplate.Overrides = append(out.LaunchTemplate.Overrides, shown)
		}
	}
	return nil, out
}

func encodeWeight(weight int) *string {
	if weight == 0 {
		return nil
	}
	return new(strconv.Itoa(weight))
}
