package compute

import (
	"cmp"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// defaultCPU returns the processors of the type, which are also the most that its instances can have.
func (t *InstanceType) defaultCPU() records.CPUOptions {
	threads := max(t.ThreadsPerCore, 1)
	return records.CPUOptions{Cores: t.VCPUs / threads, ThreadsPerCore: threads}
}

// checkCPU returns an error if an instance of the type cannot have these processors.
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
type CPUChange struct{ Cores, ThreadsPerCore *int }

// setCPU gives an instance of a type the requested processors. It does nothing if the request names none.
func (s *Service) setCPU(i *records.Instance, t InstanceType, c CPUChange) error {
	if c == (CPUChange{}) {
		return nil
	}
	all := t.defaultCPU()
	chosen := records.CPUOptions{
		Cores: *cmp.Or(c.Cores, &all.Cores), ThreadsPerCore: *cmp.Or(c.ThreadsPerCore, &all.ThreadsPerCore),
	}
	if chosen == all && !s.store.Reached(kv.FourthVersion) { // older nodes give a guest these processors anyway
		return nil
	}
	i.CPU = chosen
	return cmp.Or(t.checkCPU(chosen), s.store.RequireVersion(kv.FourthVersion, "A choice of CPU options"))
}
