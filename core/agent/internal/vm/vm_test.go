package vm_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/compute/records"
)

func TestGuestGetsTheProcessorsOfItsCPUOptions(t *testing.T) {
	for options, want := range map[records.CPUOptions][2]int{
		{}: {8, 0}, {Cores: 3, ThreadsPerCore: 1}: {3, 1}, {Cores: 2, ThreadsPerCore: 2}: {4, 2},
	} {
		spec := vm.NewSpec(&records.Instance{VCPUs: 8, CPU: options})
		if got := [2]int{spec.VCPUs, spec.ThreadsPerCore}; got != want {
			t.Errorf("with %+v, a guest of 8 vCPUs has %v processors and threads per core, want %v", options, got, want)
		}
	}
}
