package records

import (
	"fmt"
	"testing"
	"time"
)

func TestStatusPassesOnlyByACurrentReport(t *testing.T) {
	started, passed := time.UnixMilli(1e12), Check{Status: CheckPassed}
	for _, tc := range []struct {
		name   string
		change func(*Instance, *Host)
		age    time.Duration
		want   string // system, guest, volumes
	}{
		{"current report", func(*Instance, *Host) {}, 0, "passed passed passed"},
		{"no report yet", func(i *Instance, _ *Host) { i.Checks = StatusChecks{} }, BootGrace,
			"passed initializing initializing"},
		{"host never reports", func(i *Instance, _ *Host) { i.Checks = StatusChecks{} }, time.Hour,
			"passed insufficient-data insufficient-data"},
		{"started again", func(i *Instance, _ *Host) { i.Boot++ }, 0, "passed initializing initializing"},
		{"reboot requested", func(i *Instance, _ *Host) { i.Reboots++ }, time.Hour, "passed initializing passed"},
		{"reboot done", func(i *Instance, _ *Host) { i.Reboots, i.Rebooted = 1, 1 }, time.Hour,
			"passed initializing passed"},
		{"reboot of a failed guest requested", func(i *Instance, _ *Host) {
			i.Reboots, i.Checks.Guest.Status = 1, CheckFailed
		},
			time.Hour, "passed failed passed"},
		{"migrated", func(i *Instance, _ *Host) { i.Checks.Host = "other" }, 0,
			"passed insufficient-data insufficient-data"},
		{"host lost", func(_ *Instance, h *Host) { h.State = HostLost }, 0,
			"failed insufficient-data insufficient-data"},
		{"hypervisor down", func(_ *Instance, h *Host) { h.State = HostDown }, 0,
			"insufficient-data insufficient-data insufficient-data"},
	} {
		h := &Host{ID: "host", State: HostUp}
		i := &Instance{Host: h.ID, Boot: 1, State: Running, Changed: started.UnixMilli(),
			Checks: StatusChecks{Host: h.ID, Boot: 1, Guest: passed, Volumes: passed}}
		tc.change(i, h)
		system, guest, volumes := i.Status(h, started.Add(tc.age))
		if got := fmt.Sprintf("%s %s %s", system.Status, guest.Status, volumes.Status); got != tc.want {
			t.Errorf("%s: the checks of system, guest and volumes are %q, want %q", tc.name, got, tc.want)
		}
	}
}
