package agent

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// bootID returns the kernel's boot ID, which changes with every boot, or an empty string if it cannot be read.
func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// finishBoot stores the boot ID once the instances run again. If the agent ends before, the next one goes on starting them,
// and does not take them for crashed.
func (a *Agent) finishBoot(ctx context.Context) {
	for a.rebooted.Load() && sleep(ctx, time.Second) {
		bound, err := a.cfg.Compute.Bound(ctx, a.cfg.Host)
		waiting := slices.ContainsFunc(bound, func(i *compute.Instance) bool {
			m, _ := a.machine(ctx, i.ID)
			return i.State == compute.Running && (m == nil || m.State != hypervisor.StateRunning)
		})
		if err == nil && !waiting && a.cfg.Compute.HostBooted(ctx, a.cfg.Host, bootID()) == nil {
			a.rebooted.Store(false)
		}
	}
}
