package ledger

import (
	"math"
	"slices"
)

const (
	// maxLevel is the largest level (quantity in use) that one ledger line can carry, so that level times the seconds
	// in an hour fits in an int64.
	maxLevel = 1 << 50
	// maxSpan is the longest interval that is accrued at once. Only a clock that was wrong by years makes a longer one.
	maxSpan = 400 * Day
)

// writeLine receives a resource's usage entries (lines), each with the day on which it starts.
type writeLine func(day int64, usageType string, l line)

// tagsOn returns the tags in effect on a day.
func (s *state) tagsOn(day int64) string {
	if day < s.Tagged {
		return s.FormerTags
	}
	return s.Tags
}

// accrue writes the usage of the state's levels over [from, to), excluding outages of its host.
func (s *state) accrue(from, to int64, lost outages, write writeLine) {
	// Each iteration writes the time before one outage. The empty outage at the end covers the remainder.
	for _, o := range append(slices.Clip(lost), outage{to, to}) {
		for usageType, level := range s.Levels {
			s.spread(usageType, level, from, min(o.From, to), write)
		}
		from = max(from, o.To)
	}
}

// spread writes the usage of a constant level over [from, to), split into lines for partial hours, whole hours within a
// day, and whole days within a month.
func (s *state) spread(usageType string, level, from, to int64, write writeLine) {
	for from = max(from, to-maxSpan); from < to; {
		day, end := DayOf(from), int64(0)
		switch {
		case from%Hour != 0 || to-from < Hour:
			end = min(to, from-from%Hour+Hour)
		// Days before a tag change are written singly, so that no line spans the change.
		case from != day || to-from < Day || day < s.Tagged:
			end = min(to-to%Hour, day+Day)
		default:
			end = min(DayOf(to), MonthOf(from, 1))
		}
		for rest := level; rest != 0; {
			part := max(-maxLevel, min(rest, maxLevel))
			// A line is the first hour of the day, the number of hours, and the amount per hour.
			write(day, usageType, line{(from - day) / Hour, max((end-from)/Hour, 1), part * min(end-from, Hour)})
			rest -= part
		}
		from = end
	}
}

// add merges l into an existing line for the same hours, or appends it if there is none or the sum would overflow.
func (s *sheet) add(usageType string, l line) {
	lines := s.Lines[usageType]
	for i, old := range slices.Backward(lines) {
		fits := l.Amount >= 0 && old.Amount <= math.MaxInt64-l.Amount ||
			l.Amount < 0 && old.Amount >= math.MinInt64-l.Amount
		if old.First == l.First && old.Hours == l.Hours && fits {
			lines[i].Amount += l.Amount
			return
		}
	}
	if s.Lines == nil {
		s.Lines = map[string][]line{}
	}
	s.Lines[usageType] = append(lines, l)
}

// fold downsamples a sheet to daily resolution by moving all amounts into the day's first hour, and reports whether
// that has saved any lines.
func (s *sheet) fold() (saved bool) {
	all := s.Lines
	s.Lines = nil
	for usageType, lines := range all {
		for _, l := range lines {
			if l.Hours*Hour >= Day {
				s.add(usageType, l)
				continue
			}
			for range l.Hours {
				s.add(usageType, line{0, 1, l.Amount})
			}
		}
		saved = saved || len(s.Lines[usageType]) < len(lines)
	}
	return saved
}
