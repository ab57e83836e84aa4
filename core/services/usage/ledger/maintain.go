package ledger

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// grace is how long after the end of a day the ledger waits for late counts. Then the daily work is due.
	grace = Hour
	// unusedFor is how long the state of a deleted resource stays.
	unusedFor = Day
)

// Maintain is like Collect, and does the daily work if that is due: it reconciles the ledger with the metadata store,
// closes the months that have ended, downsamples old hourly data, and deletes all but the last keepMonths closed
// months. now must come from a trusted clock.
func (l *Ledger) Maintain(ctx context.Context, now int64, keepMonths int) error {
	p, err := l.begin(ctx)
	if err == nil {
		err = p.collect(ctx)
	}
	today := DayOf(now - grace)
	// Surveyed is when the daily work was last completed.
	if err != nil || p.head.Surveyed >= today+grace {
		return err
	}
	if err := p.survey(ctx); err != nil {
		return err
	}
	if err := p.closeMonths(ctx, MonthOf(today, 0)); err != nil {
		return err
	}
	if err := p.fold(ctx, today-HourlyFor); err != nil {
		return err
	}
	if err := p.expire(ctx, MonthOf(today, -keepMonths)); err != nil {
		return err
	}
	return p.setHead(ctx, func(h *Head) { h.Surveyed = now })
}

// closeMonths closes the months that precede before. It writes their accrued usage to the daily rows (sheets), and
// deletes the states and outages that are no longer needed.
func (p *pass) closeMonths(ctx context.Context, before int64) error {
	err := p.rewrite(ctx, below(statePrefix), func(t *tx, it kv.Iterator) error {
		var s state
		r, err := decodeResource(it.Key()[len(statePrefix):])
		switch err = errors.Join(err, schema.Decode(it.Value(), &s)); {
		case err != nil:
		case s.unused() && s.Since < t.now-unusedFor:
			t.set(it.Key(), nil)
		case len(s.Levels) > 0 && s.Since < before:
			t.settle(r, before)
		}
		return err
	})
	if err != nil || p.head.Closed >= before {
		return err
	}
	return p.commit(ctx, func(t *tx) error {
		for host, times := range t.lost {
			t.setOutages(host, slices.DeleteFunc(times, func(o outage) bool { return o.To <= before }))
		}
		t.head.Closed = before
		return nil
	})
}

// fold downsamples the days that precede before from hourly to daily resolution.
func (p *pass) fold(ctx context.Context, before int64) error {
	months := kv.ScanOptions{
		Lower: monthKey(sheetPrefix, p.head.Folded), Upper: keys.PrefixEnd(monthKey(sheetPrefix, before-1)),
	}
	err := p.rewrite(ctx, months, func(t *tx, it kv.Iterator) (err error) {
		if day := dayOfSheet(it.Key()); t.head.Folded <= day && day < before {
			s := new(sheet)
			err = schema.Decode(it.Value(), s)
			if s.fold() {
				t.set(it.Key(), s)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	return p.setHead(ctx, func(h *Head) { h.Folded = max(h.Folded, before) })
}

// expire deletes the months that precede before. Readers ignore them from the first commit on.
func (p *pass) expire(ctx context.Context, before int64) error {
	if err := p.setHead(ctx, func(h *Head) { h.Expired = max(h.Expired, before) }); err != nil {
		return err
	}
	for _, prefix := range []string{sheetPrefix, bytesPrefix} {
		old := kv.ScanOptions{Lower: []byte(prefix), Upper: monthKey(prefix, p.head.Expired)}
		err := p.rewrite(ctx, old, func(t *tx, it kv.Iterator) error { t.set(it.Key(), nil); return nil })
		if err != nil {
			return err
		}
	}
	return nil
}

// Rewind recovers from ErrAhead. It deletes the usage from the current hour on, and opens the current month if that was
// closed. Without ErrAhead, Rewind changes nothing and returns false.
func (l *Ledger) Rewind(ctx context.Context) (wasAhead bool, _ error) {
	p, err := l.begin(ctx)
	if !errors.Is(err, ErrAhead) {
		return false, err
	}
	now := l.now()
	later := kv.ScanOptions{Lower: monthKey(sheetPrefix, now), Upper: below(sheetPrefix).Upper}
	err = p.rewrite(ctx, later, func(t *tx, it kv.Iterator) error {
		var old sheet
		err := schema.Decode(it.Value(), &old)
		kept := &sheet{Tags: old.Tags}
		for usageType, lines := range old.Lines {
			for _, l := range lines {
				if l.Hours = min(l.Hours, (now-dayOfSheet(it.Key()))/Hour-l.First); l.Hours > 0 {
					kept.add(usageType, l)
				}
			}
		}
		t.set(it.Key(), nil)
		if kept.Lines != nil {
			t.set(it.Key(), kept)
		}
		return err
	})
	if err != nil {
		return true, err
	}
	err = p.rewrite(ctx, below(statePrefix), func(t *tx, it kv.Iterator) error {
		s := new(state)
		err := schema.Decode(it.Value(), s)
		s.Since, s.Tagged = min(s.Since, now), min(s.Tagged, DayOf(now))
		t.set(it.Key(), s)
		return err
	})
	if err != nil {
		return true, err
	}
	return true, p.commit(ctx, func(t *tx) error {
		for host, times := range t.lost {
			for i, o := range times {
				times[i].From = min(o.From, now)
				// MaxInt64 marks an outage that has not ended.
				if o.To != math.MaxInt64 {
					times[i].To = min(o.To, now)
				}
			}
			t.setOutages(host, times)
		}
		h, month := &t.head, MonthOf(now, 0)
		h.Began, h.Through, h.Surveyed = min(h.Began, now), now, min(h.Surveyed, now)
		h.Closed, h.Folded, h.Expired = min(h.Closed, month), min(h.Folded, month), min(h.Expired, month)
		return nil
	})
}
