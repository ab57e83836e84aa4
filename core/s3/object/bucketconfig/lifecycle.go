package bucketconfig

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
)

// maxLifecycleRules is the maximum number of rules in a lifecycle configuration.
const maxLifecycleRules = 1000

// The minimum object sizes for transitions by rules that do not filter by size.
const (
	TransitionAll128K = "all_storage_classes_128K" // 128 KiB for all classes
	TransitionVaries  = "varies_by_storage_class"  // 128 KiB, but no minimum for transitions to archive classes
)

// Lifecycle is a lifecycle configuration: it says when versions expire or change their storage class, and when uploads
// are aborted.
type Lifecycle struct {
	Rules       []LifecycleRule
	MinimumSize string // TransitionAll128K or TransitionVaries
}

// LifecycleRule is a rule of a lifecycle configuration. It has a Filter or, in the old form, a Prefix.
type LifecycleRule struct {
	ID      string
	Enabled bool
	Prefix  *string `json:",omitempty"`
	Filter  *Filter `json:",omitempty"`

	Expiration            *Expiration            `json:",omitempty"`
	Noncurrent            *NoncurrentExpiration  `json:",omitempty"`
	Transitions           []Transition           `json:",omitempty"`
	NoncurrentTransitions []NoncurrentTransition `json:",omitempty"`
	AbortDays             *int                   `json:",omitempty"` // age at which uploads are aborted
}

// Expiration deletes current versions, by age or date, or delete markers without noncurrent versions.
type Expiration struct {
	Days    *int       `json:",omitempty"`
	Date    *time.Time `json:",omitempty"`
	Markers *bool      `json:",omitempty"`
}

// NoncurrentExpiration deletes versions that have been noncurrent for Days, except for the newest Keep noncurrent ones.
type NoncurrentExpiration struct {
	Days int
	Keep *int `json:",omitempty"`
}

// Transition changes the storage class of current versions, by age or date.
type Transition struct {
	Days  *int       `json:",omitempty"`
	Date  *time.Time `json:",omitempty"`
	Class string
}

// NoncurrentTransition changes the storage class of versions that have been noncurrent for Days, except for the newest
// Keep noncurrent ones.
type NoncurrentTransition struct {
	Days  int
	Keep  *int `json:",omitempty"`
	Class string
}

// Expiry describes when a version expires or an upload is aborted, and by which rule.
type Expiry struct {
	Date time.Time
	Rule string
}

// ParseLifecycle parses a stored configuration.
func ParseLifecycle(data []byte) (*Lifecycle, error) {
	c := &Lifecycle{}
	if err := json.Unmarshal(data, c); err != nil {
		return nil, err
	}
	if len(c.Rules) == 0 || len(c.Rules) > maxLifecycleRules {
		return nil, fmt.Errorf("bucketconfig: %d lifecycle rules", len(c.Rules))
	}
	for i := range c.Rules {
		for _, t := range c.Rules[i].Transitions {
			if _, err := storageclass.Parse(t.Class); err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

// prefix returns the prefix of the keys that the rule applies to.
func (r *LifecycleRule) prefix() string { return prefixOf(r.Prefix, r.Filter) }

// covers reports whether the rule applies to a version.
func (r *LifecycleRule) covers(v *Version) bool {
	return r.Enabled && strings.HasPrefix(v.Key, r.prefix()) && r.Filter.selects(v)
}

// sized reports whether the rule filters by size. If it does, the default minimum size for transitions does not apply.
func (r *LifecycleRule) sized() bool {
	return r.Filter != nil && (r.Filter.GreaterThan != nil || r.Filter.LessThan != nil)
}

// Day is the length of a day. Tests use shorter days, for which midnight has no meaning.
type Day time.Duration

// CalendarDay is the length of a day outside tests.
const CalendarDay = Day(24 * time.Hour)

// After returns the time n days after t, rounded up to the next midnight. The offset is capped at the 292 years that a
// time.Duration can hold.
func (d Day) After(t time.Time, n int) time.Time {
	due := t.Add(time.Duration(min(Day(n), math.MaxInt64/max(d, 1)) * d))
	if d < CalendarDay {
		return due
	}
	return nextMidnight(due)
}

// nextMidnight returns the first midnight in UTC that is not before t.
func nextMidnight(t time.Time) time.Time {
	m := t.UTC().Truncate(24 * time.Hour)
	if m.Before(t) {
		m = m.Add(24 * time.Hour)
	}
	return m
}

// expiresAt returns the time at which a current version expires by the rule; false if it never does.
func (e *Expiration) expiresAt(d Day, modified time.Time) (time.Time, bool) {
	switch {
	case e == nil:
	case e.Days != nil:
		return d.After(modified, *e.Days), true
	case e.Date != nil:
		return *e.Date, true
	}
	return time.Time{}, false
}

// Expiry returns when and by which rule a current version expires, as responses show it; nil if it never does. It
// always counts in calendar days.
func (c *Lifecycle) Expiry(v Version) *Expiry {
	if c == nil || v.Marker {
		return nil
	}
	var first *Expiry
	for i := range c.Rules {
		r := &c.Rules[i]
		if r.Expiration == nil || !r.covers(&v) {
			continue
		}
		if t, ok := r.Expiration.expiresAt(CalendarDay, v.Modified); ok && (first == nil || t.Before(first.Date)) {
			first = &Expiry{t, r.ID}
		}
	}
	return first
}

// Aborts returns when an upload will be aborted; nil if never.
func (c *Lifecycle) Aborts(d Day, key string, initiated time.Time) *Expiry {
	if c == nil {
		return nil
	}
	var first *Expiry
	for i := range c.Rules {
		r := &c.Rules[i]
		if !r.Enabled || r.AbortDays == nil || !strings.HasPrefix(key, r.prefix()) {
			continue
		}
		if t := d.After(initiated, *r.AbortDays); first == nil || t.Before(first.Date) {
			first = &Expiry{t, r.ID}
		}
	}
	return first
}

// Action is the lifecycle action that the rules require for a version. The zero value means no change.
type Action struct {
	Expire bool
	Move   bool
	Class  uint8 // the new storage class, if Move is set
}

// minTransition is the minimum size of objects for transitions by default.
const minTransition = 128 << 10

// Evaluate applies the rules to a current version, or to a delete marker without noncurrent versions.
func (c *Lifecycle) Evaluate(d Day, now time.Time, v Version) Action {
	var a Action
	for i := range c.Rules {
		r := &c.Rules[i]
		if !r.covers(&v) {
			continue
		}
		if t, ok := r.Expiration.expiresAt(d, v.Modified); ok && !t.After(now) {
			return Action{Expire: true}
		}
		if v.Marker {
			if e := r.Expiration; e != nil && e.Markers != nil && *e.Markers {
				return Action{Expire: true}
			}
			continue
		}
		for _, t := range r.Transitions {
			due := t.Date
			if t.Days != nil {
				at := d.After(v.Modified, *t.Days)
				due = &at
			}
			if !due.After(now) {
				a.consider(c, r, &v, t.Class)
			}
		}
	}
	return a
}

// EvaluateNoncurrent applies the rules to a noncurrent version. since is when it became noncurrent, and rank is the
// number of newer noncurrent versions.
func (c *Lifecycle) EvaluateNoncurrent(d Day, now time.Time, v Version, rank int, since time.Time) Action {
	var a Action
	for i := range c.Rules {
		r := &c.Rules[i]
		if !r.covers(&v) {
			continue
		}
		if n := r.Noncurrent; n != nil && (n.Keep == nil || rank >= *n.Keep) && !d.After(since, n.Days).After(now) {
			return Action{Expire: true}
		}
		if v.Marker {
			continue
		}
		for _, t := range r.NoncurrentTransitions {
			if (t.Keep == nil || rank >= *t.Keep) && !d.After(since, t.Days).After(now) {
				a.consider(c, r, &v, t.Class)
			}
		}
	}
	return a
}

// consider chooses a transition that is due, unless a colder class was already chosen. So if several are due, the
// coldest class wins.
func (a *Action) consider(c *Lifecycle, r *LifecycleRule, v *Version, name string) {
	class, err := storageclass.Parse(name)
	if err != nil {
		return
	}
	// A higher order is a colder class. Transitions only go to colder classes.
	cold := storageclass.Order(class)
	archive := name == "GLACIER" || name == "DEEP_ARCHIVE"
	small := v.Size < minTransition && !r.sized() && (c.MinimumSize != TransitionVaries || !archive)
	if cold <= storageclass.Order(v.Class) || a.Move && cold <= storageclass.Order(a.Class) || small {
		return
	}
	a.Move, a.Class = true, class
}

// ActsOnCurrent reports whether the rule has an action for current versions.
func (r *LifecycleRule) ActsOnCurrent() bool { return r.Expiration != nil || len(r.Transitions) > 0 }

// ActsOnNoncurrent reports whether the rule has an action for noncurrent versions.
func (r *LifecycleRule) ActsOnNoncurrent() bool {
	return r.Noncurrent != nil || len(r.NoncurrentTransitions) > 0
}

// ActsOnUploads reports whether the rule aborts multipart uploads.
func (r *LifecycleRule) ActsOnUploads() bool { return r.AbortDays != nil }

// Prefixes returns the key prefixes of the enabled rules for which acts reports true. They are sorted, and none begins
// with another.
func (c *Lifecycle) Prefixes(acts func(*LifecycleRule) bool) (outermost []string) {
	var all []string
	for i := range c.Rules {
		if r := &c.Rules[i]; r.Enabled && acts(r) {
			all = append(all, r.prefix())
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(outermost) == 0 || !strings.HasPrefix(prefix, outermost[len(outermost)-1]) {
			outermost = append(outermost, prefix)
		}
	}
	return outermost
}

// Tagged reports whether any rule filters by tags.
func (c *Lifecycle) Tagged() bool {
	for i := range c.Rules {
		if f := c.Rules[i].Filter; f != nil && len(f.Tags) > 0 {
			return true
		}
	}
	return false
}
