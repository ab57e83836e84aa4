package compute

import (
	"cmp"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// defaultCPU returns the type's default CPU options, which are also its maximum.
func (t *InstanceType) defaultCPU() records.CPUOptions {
	threads := max(t.ThreadsPerCore, 1)
	return records.CPUOptions{Cores: t.VCPUs / threads, ThreadsPerCore: threads}
}

// CPUOf returns the cores and threads that an instance gets. If its type is no longer in the catalogue, the type's
// original defaults apply.
func (s *Service) CPUOf(i *records.Instance) records.CPUOptions {
	if !i.CPU.IsZero() {
		return i.CPU
	}
	t, ok := s.cfg.Types(i.Type)
	if !ok || t.VCPUs != i.VCPUs {
		t = (InstanceType{VCPUs: i.VCPUs})
		if i.VCPUs%2 == 0 && i.Architecture == "x86_64" {
			t.ThreadsPerCore = 2
		}
	}
	return t.defaultCPU()
}

// checkCPU returns an error if the instance type does not support these CPU options.
func (t *InstanceType) checkCPU(c records.CPUOptions) error {
	const invalid = "Value (%d) for parameter %s is invalid. It must be between 1 and %d for the instance type %s."
	switch most := t.defaultCPU(); {
	case c.Cores < 1 || c.Cores > most.Cores:
		return records.InvalidValuef(invalid, c.Cores, "CoreCount", most.Cores, t.Name)
	case c.ThreadsPerCore < 1 || c.ThreadsPerCore > most.ThreadsPerCore:
		return records.InvalidValuef(invalid, c.ThreadsPerCore, "ThreadsPerCore", most.ThreadsPerCore, t.Name)
	}
	return nil
}

// CPUChange holds the CPU options of a request. A nil field means the value of the instance type.
type CPUChange struct {
	Cores, ThreadsPerCore *int
	Nested                *bool // nil changes nothing
}

// setCPU applies the requested CPU options to an instance, if the request has any.
func (s *Service) setCPU(i *records.Instance, t InstanceType, c CPUChange) error {
	set(&i.Nested, c.Nested)
	switch {
	case c.Nested == nil || !i.Nested:
	case !s.cfg.Nested:
		return records.Unsupportedf("Nested virtualization is not allowed in this region. The operator can allow it " +
			"with the setting nested-virtualization.")
	case i.Architecture != "x86_64":
		return records.Unsupportedf("The instance type %s does not support nested virtualization.", t.Name)
	}
	if c.Cores == nil && c.ThreadsPerCore == nil {
		return nil
	}
	all := t.defaultCPU()
	chosen := records.CPUOptions{
		Cores: *cmp.Or(c.Cores, &all.Cores), ThreadsPerCore: *cmp.Or(c.ThreadsPerCore, &all.ThreadsPerCore),
	}
	i.CPU = chosen
	return t.checkCPU(chosen)
}
