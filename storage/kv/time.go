package kv

import "time"

// Time is what a process knows about the time of day at one moment. All its times are equal while the clock is right.
// Whatever deletes data or ends a protection by the time of day must use a Time that was read for that decision, and is
// listed in docs/reference/deletion.md.
type Time struct {
	// Doubt says why the clock cannot be trusted. Unless Doubt is nil, nothing may end by time.
	Doubt error
	// Earliest is for deciding that a period has ended. It is the zero time in doubt.
	Earliest time.Time
	// Latest is for the beginning of a period, so that a clock that was set back does not shorten the period.
	Latest time.Time
	// Steady ignores jumps of the clock. It is for grace periods of minutes, which must also end in doubt.
	Steady time.Time
	// Lagging says that Steady lacks a stop of unknown length, until the doubt ends.
	Lagging bool
	// Corrected is the value of time.Now when Steady last made a step, because the other nodes or the operator said so.
	Corrected time.Time
}

// Passed reports whether a moment has certainly come.
func (t Time) Passed(moment time.Time) bool { return t.Doubt == nil && !t.Earliest.Before(moment) }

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
