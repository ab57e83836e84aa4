package ledger

import (
	"bytes"
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/meter"
)

// rememberedIDs is how many record IDs are kept per sender to detect duplicates. A sender retries only its last
// delivery.
const rememberedIDs = 16 * meter.MaxDelivery

// apply posts one usage record from the inbox to the ledger.
func (t *tx) apply(r *meter.Record) error {
	for _, c := range r.Changes {
		if err := t.applyChange(c, t.clampTime(r.At)); err != nil {
			return err
		}
	}
	for _, a := range r.Deltas {
		t.applyDelta(a)
	}
	if len(r.Counts) == 0 {
		return nil
	}
	key := []byte(senderPrefix + r.Sender)
	seen, _ := load[recordIDs](t, key)
	if slices.Contains(*seen, r.ID) {
		return nil
	}
	*seen = append((*seen)[max(len(*seen)-rememberedIDs, 0):], r.ID)
	t.set(key, seen)
	for _, a := range r.Counts {
		t.applyCount(a)
	}
	return nil
}

// clampTime returns the nearest time that is neither in a closed month nor in the future.
func (t *tx) clampTime(at int64) int64 { return max(min(at, t.now), t.head.Closed) }

// settle writes a resource's usage up to at to its daily usage rows (sheets), and returns its state for the caller to
// modify.
func (t *tx) settle(r meter.Resource, at int64) *state {
	key := stateKey(r)
	s, _ := load[state](t, key)
	if at > s.Since {
		// t.lost holds the host's outages, which are not billed.
		s.accrue(max(s.Since, t.head.Closed), at, t.lost[s.Host], t.writer(r, s))
		s.Since = at
	}
	t.set(key, s)
	return s
}

func (s *state) addLevel(usageType string, n int64) {
	if s.Levels == nil {
		s.Levels = map[string]int64{}
	}
	if s.Levels[usageType] += n; s.Levels[usageType] == 0 {
		delete(s.Levels, usageType)
	}
}

// unused reports whether the resource is gone. Its state stays for some time, for counts that are still in flight.
func (s *state) unused() bool { return s.Rows == 0 && len(s.Levels) == 0 }

// applyChange replaces the stored reading of a control shard row, that is, the metered levels and tags derived from
// that row.
func (t *tx) applyChange(c meter.Change, at int64) error {
	key := append([]byte(readingPrefix), c.Row...)
	old, existed := load[meter.Reading](t, key)
	if bytes.Equal(old.Encode(), c.Reading) {
		return nil
	}
	next := new(meter.Reading)
	// An empty reading means that the row is no longer metered.
	if len(c.Reading) == 0 {
		t.set(key, nil)
	} else if err := meter.Schema.Decode(c.Reading, next); err != nil {
		return err
	} else {
		t.set(key, next)
	}
	if existed {
		t.removeReading(old, at, old.Resource == next.Resource)
	}
	if len(c.Reading) > 0 {
		t.addReading(next, at)
	}
	return nil
}

// removeReading subtracts a reading from its resource's state as of at. replaced means that a new reading for the same
// resource follows. A reading without an account stands for a host outage.
func (t *tx) removeReading(r *meter.Reading, at int64, replaced bool) {
	if r.Resource.Account == "" { // the host is back
		if times := t.lost[r.Host]; len(times) > 0 {
			last := &times[len(times)-1]
			last.To = max(at, last.From)
			t.setOutages(r.Host, times)
		}
		return
	}
	s := t.settle(r.Resource, at)
	s.Rows--
	for _, l := range r.Levels {
		s.addLevel(l.Type, -l.N)
	}
	switch size := rowOverhead + len(r.Resource.ID) + len(s.Tags) + len(s.FormerTags); {
	case replaced:
	case r.Tags != "" && s.Rows > 0:
		t.setTags(r.Resource, s, "")
	// Keep a deleted resource's state for late counts only if it fits in the account's ledger quota.
	case s.unused() && !t.charge(r.Resource.Account, at, size):
		t.set(stateKey(r.Resource), nil)
	}
}

func (t *tx) addReading(r *meter.Reading, at int64) {
	if r.Resource.Account == "" {
		// A host outage begins. It stays open until the reading is removed.
		t.setOutages(r.Host, append(t.lost[r.Host], outage{at, math.MaxInt64}))
		return
	}
	s := t.settle(r.Resource, at)
	if r.Tags != "" || s.Rows == 0 {
		t.setTags(r.Resource, s, r.Tags)
	}
	s.Rows++
	for _, l := range r.Levels {
		s.addLevel(l.Type, l.N)
		s.Host = r.Host
	}
}

func (t *tx) setOutages(host string, times outages) {
	t.lost[host] = times
	if len(times) == 0 {
		t.set([]byte(outagePrefix+host), nil)
	} else {
		t.set([]byte(outagePrefix+host), &times)
	}
}

// setTags changes the tags of a resource that has just been settled, for that whole day.
func (t *tx) setTags(r meter.Resource, s *state, tags string) {
	if tags == "{}" {
		tags = ""
	}
	if tags == s.Tags {
		return
	}
	day := DayOf(s.Since)
	if s.Tagged != day {
		s.Tagged, s.FormerTags = day, s.Tags
	}
	s.Tags = tags
	t.bytes += 2 * len(tags)
	key := sheetKey(r, day)
	if today, exists := load[sheet](t, key); exists && t.charge(r.Account, day, len(tags)-len(today.Tags)) {
		today.Tags = tags
		t.set(key, today)
	}
}

// applyDelta adjusts a level (a gauge, such as stored bytes) from a.At onward. Deltas may come in any order.
func (t *tx) applyDelta(a meter.Amount) {
	at := t.clampTime(a.At)
	s := t.settle(a.Resource, at)
	// A late delta must also be applied to the time that is already settled.
	s.spread(a.Type, a.N, at, s.Since, t.writer(a.Resource, s))
	s.addLevel(a.Type, a.N)
}

// applyCount adds an event count to its resource's usage, or to the account as a whole if the resource is unknown.
func (t *tx) applyCount(a meter.Amount) {
	s, exists := load[state](t, stateKey(a.Resource))
	if !exists {
		a.Resource.ID = ""
	}
	at := t.clampTime(a.At)
	t.writer(a.Resource, s)(DayOf(at), a.Type, line{at % Day / Hour, 1, a.N})
}
