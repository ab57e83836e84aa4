package clock

import (
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// Machine holds the clocks of a computer.
type Machine interface {
	// Clocks returns the time of day without a monotonic reading, and the monotonic clock of this process.
	Clocks() (wall time.Time, monotonic time.Duration)
	// Boot returns an id of this boot, and the time since the boot with all suspends. Both are zero if unknown.
	Boot() (id string, since time.Duration)
}

// System returns the machine that the process runs on.
func System() Machine {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, each start counts as a boot
	return system{time.Now(), strings.TrimSpace(string(id))}
}

type system struct {
	started time.Time
	boot    string
}

func (s system) Clocks() (time.Time, time.Duration) {
	now := time.Now()
	return now.Round(0), now.Sub(s.started)
}

func (s system) Boot() (string, time.Duration) {
	var since unix.Timespec
	if unix.ClockGettime(platform.ClockBoottime, &since) != nil {
		return "", 0
	}
	return s.boot, time.Duration(since.Nano())
}

// uptime is a reading of the clocks that cannot be set.
type uptime struct {
	boot                 string
	sinceBoot, monotonic time.Duration
}

func readUptime(m Machine) (u uptime) {
	for { // retry if the process was paused between the readings
		_, u.monotonic = m.Clocks()
		u.boot, u.sinceBoot = m.Boot()
		if _, after := m.Clocks(); after-u.monotonic < noise/2 {
			return u
		}
	}
}
