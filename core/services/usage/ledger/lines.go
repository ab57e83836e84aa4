package ledger

import (
	"math"
	"slices"
)

const (
	// maxLevel is the largest level of one line, so that the amount of an hour fits into an int64.
	maxLevel = 1 << 50
	// maxSpan is the longest time that counts at once. Only a clock that was wrong by years makes a longer one.
	maxSpan = 400 * Day
)

// writeLine is what receives the lines of a resource.
type writeLine func(day int64, usageType string, l line)

// tagsOn returns the tags that hold for a day.
func (s *state) tagsOn(day int64) string {
	if day < s.Tagged {
		return s.FormerTags
	}
	return s.Tags
}

// accrue writes the lines for the state's levels between two times, without the times in which its host was lost.
func (s *state) accrue(from, to int64, lost outages, write writeLine) {
	for _, o := range append(slices.Clip(lost), outage{to, to}) {
		for usageType, level := range s.Levels {
			s.spread(usageType, level, from, min(o.From, to), write)
		}
		from = max(from, o.To)
	}
}

// spread writes the lines for a level between two times.
func (s *state) spread(usageType string, level, from, to int64, write writeLine) {
	for from = max(from, to-maxSpan); from < to; {
		day, end := DayOf(from), int64(0)
		switch {
		case from%Hour != 0 || to-from < Hour:
			end = min(to, from-from%Hour+Hour)
		case from != day || to-from < Day || day < s.Tagged:
			end = min(to-to%Hour, day+Day)
		default:
			end = min(DayOf(to), MonthOf(from, 1))
		}
		for rest := level; rest != 0; {
			part := max(-maxLevel, min(rest, maxLevel))
			write(day, usageType, line{(from - day) / Hour, max((end-from)/Hour, 1), part * min(end-from, Hour)})
			rest -= part
		}
		from = end
	}
}

// add adds a line to the last one for the same hours, if the sum fits.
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

// fold moves the amounts of the day's hours into its first hour, and reports whether that has saved any lines.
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
