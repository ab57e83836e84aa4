package kv

import "time"

// Time is a wall clock reading that accounts for clock skew. Earliest, Latest and Steady are equal while the clock is
// correct. Code that expires data or a protection must read a fresh Time for each decision, and must be listed in
// docs/reference/deletion.md.
type Time struct {
	// Untrusted explains why the clock cannot be trusted. Unless Untrusted is nil, nothing may expire.
	Untrusted error
	// Earliest is for deciding that a period has expired. It is the zero time while the clock is untrusted.
	Earliest time.Time
	// Latest is for the beginning of a period, so that a clock that was set back does not shorten the period.
	Latest time.Time
	// Steady ignores clock jumps. It is for grace periods of minutes, which must expire even on an untrusted clock.
	Steady time.Time
	// Lagging means that Steady is behind by a downtime of unknown length, until the clock is trusted again.
	Lagging bool
	// Corrected is the value of time.Now when Steady was last stepped to match the other nodes or the operator.
	Corrected time.Time
}

// Passed reports whether a moment has certainly come.
func (t Time) Passed(moment time.Time) bool { return t.Untrusted == nil && !t.Earliest.Before(moment) }

// TrustedTime returns the Time of a clock that is right.
func TrustedTime(now time.Time) Time { return Time{Earliest: now, Latest: now, Steady: now} }

// TimeOf returns the time as the processes that share a store know it. It does not block. A store without a method
// Time trusts the clock of the machine.
func TimeOf(s Store) Time {
	if guarded, ok := s.(interface{ Time() Time }); ok {
		return guarded.Time()
	}
	return TrustedTime(time.Now())
}
