package instancetype

import (
	"cmp"
	"path"
	"regexp"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// Range holds the bounds of a number. Nil means no bound.
type Range struct{ Min, Max *float64 }

func (r Range) has(x float64) bool { return opt.Or(r.Min, x) <= x && x <= opt.Or(r.Max, x) }

// Requirements select types by their attributes. The fields have the names and values of EC2's InstanceRequirements.
// Its other fields are omitted because they would exclude no type: all types run on the same CPUs and drives, can
// hibernate, and cost nothing.
type Requirements struct {
	VCpuCount, MemoryMiB, MemoryGiBPerVCpu, NetworkInterfaceCount, NetworkBandwidthGbps Range `json:",omitzero"`

	AllowedInstanceTypes, ExcludedInstanceTypes []string `json:",omitempty"` // * matches any text
	CPUManufacturers, InstanceGenerations       []string `json:",omitempty"`
	BurstablePerformance                        string   `json:",omitempty"`

	// No type has this hardware.
	BareMetal, LocalStorage                                          string   `json:",omitempty"`
	TotalLocalStorageGB, AcceleratorCount, AcceleratorTotalMemoryMiB Range    `json:",omitzero"`
	AcceleratorTypes, AcceleratorManufacturers, AcceleratorNames     []string `json:",omitempty"`
}

// Matching returns the types of an architecture that meet some requirements, the smallest first.
func (c *Catalogue) Matching(r *Requirements, architecture string) (found []Type) {
	// No type has bare metal, local storage or accelerators.
	if r.BareMetal == "required" || r.LocalStorage == "required" || !r.TotalLocalStorageGB.has(0) ||
		!r.AcceleratorCount.has(0) || !r.AcceleratorTotalMemoryMiB.has(0) ||
		len(r.AcceleratorTypes)+len(r.AcceleratorManufacturers)+len(r.AcceleratorNames) > 0 {
		return nil
	}
	for _, t := range c.all {
		if t.Supports(architecture) && r.allowsSize(&t) && r.allowsKind(&t) {
			found = append(found, t)
		}
	}
	slices.SortStableFunc(found, func(a, b Type) int { return cmp.Compare(a.Price(), b.Price()) })
	return found
}

func (r *Requirements) allowsSize(t *Type) bool {
	vcpus, memory := float64(t.VCPUs), float64(t.MemoryMiB)
	return r.VCpuCount.has(vcpus) && r.MemoryMiB.has(memory) && r.MemoryGiBPerVCpu.has(memory/1024/vcpus) &&
		r.NetworkInterfaceCount.has(float64(t.MaxInterfaces)) && r.NetworkBandwidthGbps.has(float64(t.Mbps())/1000)
}

var amdFamily = regexp.MustCompile(`^[a-z]+\d+a`)

func (r *Requirements) allowsKind(t *Type) bool {
	manufacturer, generation := "intel", "current" // as implied by the type's name in AWS
	if t.Supports("arm64") {
		manufacturer = "amazon-web-services"
	} else if amdFamily.MatchString(t.Name) {
		manufacturer = "amd"
	}
	if t.PreviousGeneration {
		generation = "previous"
	}
	among := func(patterns []string, name string) bool {
		return len(patterns) == 0 || slices.ContainsFunc(patterns, func(pattern string) bool {
			matches, _ := path.Match(pattern, name) // a malformed pattern matches nothing
			return matches
		})
	}
	// Burstable types are excluded unless they are "included" or "required".
	return (r.BurstablePerformance == "included" || t.Burstable == (r.BurstablePerformance == "required")) &&
		among(r.CPUManufacturers, manufacturer) && among(r.InstanceGenerations, generation) &&
		among(r.AllowedInstanceTypes, t.Name) &&
		(len(r.ExcludedInstanceTypes) == 0 || !among(r.ExcludedInstanceTypes, t.Name))
}
