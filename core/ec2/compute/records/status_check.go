package records

import "time"

// The results of status checks.
const (
	CheckInitializing     CheckStatus = "initializing"
	CheckPassed           CheckStatus = "passed"
	CheckFailed           CheckStatus = "failed"
	CheckInsufficientData CheckStatus = "insufficient-data"
)

// BootGrace is how long a guest may take to respond for the first time after a start or a reboot. Until then its checks
// are initializing, and afterwards they fail.
const BootGrace = 2 * time.Minute

// reportGrace is how long after BootGrace the first report of a host may arrive.
const reportGrace = 30 * time.Second

// IsZero reports whether no host has reported.
func (s StatusChecks) IsZero() bool { return s == StatusChecks{} }

// Covers reports whether the checks were made since the last start and the last reboot of an instance.
func (s StatusChecks) Covers(i *Instance) bool {
	return !s.IsZero() && s.Boot == i.Boot && s.Rebooted == i.Rebooted
}

// Status returns the results of the status checks of a running instance on a host: of the host itself, of the guest and
// of the attached volumes. A guest or a volume passes only if the host has observed that.
func (i *Instance) Status(h *Host, now time.Time) (system, guest, volumes Check) {
	unknown, initializing := Check{Status: CheckInsufficientData}, Check{Status: CheckInitializing}
	switch h.State {
	case HostUp:
		system = Check{Status: CheckPassed}
	case HostLost:
		return Check{Status: CheckFailed, Since: h.LostAt}, unknown, unknown
	default:
		return unknown, unknown, unknown
	}
	switch c := i.Checks; {
	case c.IsZero() || c.Boot != i.Boot:
		if now.Sub(time.UnixMilli(i.Changed)) < BootGrace+reportGrace {
			return system, initializing, initializing
		}
		return system, unknown, unknown // the host runs a version without status checks
	case c.Host != i.Host:
		return system, unknown, unknown // the instance has migrated, and its new host has not reported
	// A reboot has happened since the report, or is about to invalidate a passed check.
	case c.Rebooted != i.Rebooted, i.Reboots > i.Rebooted && c.Guest.Status == CheckPassed:
		return system, initializing, c.Volumes
	default:
		return system, c.Guest, c.Volumes
	}
}
