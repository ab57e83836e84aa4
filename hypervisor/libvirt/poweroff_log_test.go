package libvirt

import (
	"strings"
	"testing"
)

// The lines are those of QEMU 7.2 and libvirt 9.0. TestGetTellsWhoHasEndedAGuest has the simple cases.
func TestLogShowsWhoHasEndedAGuest(t *testing.T) {
	const (
		start    = "2026-12-30 22:45:20.592+0000: starting up libvirt version: 9.0.0\n"
		traced   = "-trace qemu_system_powerdown_request \\\n"
		run      = "5761@1798670724.646595:runstate_set current_run_state 6 (prelaunch) new_state 9 (running)\n"
		pause    = "5761@1798670724.650000:runstate_set current_run_state 9 (running) new_state 3 (io-error)\n"
		button   = "5761@1798670724.684148:qemu_system_powerdown_request \n"
		powerOff = "5771@1798670729.714035:qemu_system_shutdown_request reason=6\n"
		end      = "2026-12-30T22:45:29.728465Z qemu-system-x86_64: terminating on signal 15 from pid 234 (libvirtd)\n"
	)
	for _, c := range []struct {
		name    string
		log     []string
		outside bool
	}{
		{"no log", nil, false},
		{"a guest that an older version has started", []string{start, run, button, end, start, end}, false},
		{"an emulator that traces nothing", []string{start, traced, end}, false},
		{"a power-off after a reboot by the button", []string{start, run, button, powerOff, run, powerOff, end}, false},
		{"a signal after a reboot", []string{start, run, powerOff, run, end}, true},
		{"the button, with a disk error in between", []string{start, run, button, pause, run, powerOff, end}, true},
	} {
		if got := showsOutsideCause([]byte(strings.Join(c.log, ""))); got != c.outside {
			t.Errorf("for %s the cause is outside: %t, want %t", c.name, got, c.outside)
		}
	}
}
