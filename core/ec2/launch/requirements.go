package launch

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/core/ec2/instancetype"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Requirements returns the InstanceRequirements among the parameters of a template or an override, or nil.
func (p Parameters) Requirements() *instancetype.Requirements {
	r := newReader(p).member("InstanceRequirements")
	if r.members == nil {
		return nil
	}
	bounds := func(name string) (b instancetype.Range) {
		if x, err := strconv.ParseFloat(r.member(name).text("Min"), 64); err == nil {
			b.Min = &x
		}
		if x, err := strconv.ParseFloat(r.member(name).text("Max"), 64); err == nil {
			b.Max = &x
		}
		return b
	}
	// Spot Fleet requests add the suffix "Set".
	texts := func(name string) []string { return append(r.texts(name), r.texts(name+"Set")...) }
	return &instancetype.Requirements{
		VCpuCount:                 bounds("VCpuCount"),
		MemoryMiB:                 bounds("MemoryMiB"),
		MemoryGiBPerVCpu:          bounds("MemoryGiBPerVCpu"),
		NetworkInterfaceCount:     bounds("NetworkInterfaceCount"),
		NetworkBandwidthGbps:      bounds("NetworkBandwidthGbps"),
		TotalLocalStorageGB:       bounds("TotalLocalStorageGB"),
		AcceleratorCount:          bounds("AcceleratorCount"),
		AcceleratorTotalMemoryMiB: bounds("AcceleratorTotalMemoryMiB"),
		AllowedInstanceTypes:      texts("AllowedInstanceType"),
		ExcludedInstanceTypes:     texts("ExcludedInstanceType"),
		CPUManufacturers:          texts("CpuManufacturer"),
		InstanceGenerations:       texts("InstanceGeneration"),
		AcceleratorTypes:          texts("AcceleratorType"),
		AcceleratorManufacturers:  texts("AcceleratorManufacturer"),
		AcceleratorNames:          texts("AcceleratorName"),
		BurstablePerformance:      r.text("BurstablePerformance"),
		BareMetal:                 r.text("BareMetal"),
		LocalStorage:              r.text("LocalStorage"),
	}
}

// MatchingTypes returns the types that meet some requirements and can run an image, the smallest first.
func (s *Service) MatchingTypes(
	ctx context.Context, who iam.Principal, image string, r *instancetype.Requirements,
) ([]instancetype.Type, error) {
	if image == "" {
		return nil, missing("ImageId")
	}
	p := Parameters{"ImageId": image}
	if err := s.ReplaceImageAlias(ctx, who, p); err != nil {
		return nil, err
	}
	found, err := s.cfg.Images.Image(ctx, who.AccountID, p["ImageId"])
	if err != nil {
		return nil, err
	}
	return s.cfg.Types.Matching(r, found.Architecture), nil
}

// CheckRequirements rejects InstanceRequirements that cannot be used to select a type on this server.
func (p Parameters) CheckRequirements() error {
	r := newReader(p).member("InstanceRequirements")
	if r.has("BaselinePerformanceFactors") || r.bool("RequireEncryptionInTransit") {
		return unsupported("BaselinePerformanceFactors and RequireEncryptionInTransit are not supported.")
	}
	return nil
}

// maxSelected is how many types a fleet tries for one set of requirements.
const maxSelected = 8

// selectTypes expands each override that has InstanceRequirements, its own or the template's, into overrides for the
// smallest matching instance types. limit is the maximum number of resulting overrides.
func (s *Service) selectTypes(
	ctx context.Context, who iam.Principal, template Parameters, overrides []Parameters, limit int,
) (all []Parameters, _ error) {
	ofTemplate := template.Requirements()
	for _, o := range overrides {
		wanted, source := o.Requirements(), o
		switch {
		case wanted != nil && o["InstanceType"] != "":
			return nil, invalidCombination("Specify either InstanceType or InstanceRequirements.")
		case o["InstanceType"] != "" || wanted == nil && ofTemplate == nil:
			all = append(all, o)
			continue
		case wanted == nil:
			wanted, source = ofTemplate, template
		}
		types, err := s.MatchingTypes(ctx, who, cmp.Or(o["ImageId"], template["ImageId"]), wanted)
		if err = cmp.Or(source.CheckRequirements(), err); err != nil || len(types) == 0 {
			return nil, cmp.Or(err, invalidValue("No instance type meets the InstanceRequirements."))
		}
		for _, t := range types[:min(len(types), maxSelected, limit/len(overrides))] {
			typed := o.Override(Parameters{"InstanceType": t.Name})
			typed.Take("InstanceRequirements")
			all = append(all, typed)
		}
	}
	return all, nil
}
