package ledger

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// survey reconciles the ledger's per-resource states with the resources' own metadata rows and stored byte totals
// (stocks).
func (p *pass) survey(ctx context.Context) (err error) {
	for _, m := range p.Meters {
		for from := []byte(m.Prefix); from != nil; {
			if from, err = p.surveyRows(ctx, m, from); err != nil {
				return err
			}
		}
	}
	if err := p.surveyStocks(ctx); err != nil || p.head.Surveyed != 0 {
		return err
	}
	// The first survey needs a second pass. A resource that predates the ledger and was emptied just before it was
	// checked looked as if it had always been empty, so its deltas now make its level negative.
	shards, err := p.busyShards(ctx)
	for i := 0; i < len(shards) && err == nil; i++ {
		err = p.sealDeltas(ctx, shards[i], p.now()+Hour)
	}
	if err != nil {
		return err
	}
	return p.surveyStocks(ctx)
}

// skipCorrupt lets the survey continue after a row that cannot be decoded, so that months are still closed.
func (p *pass) skipCorrupt(r meter.Resource, err error) error {
	if errors.Is(err, controlstore.ErrMalformed) || errors.Is(err, controlstore.ErrSchema) {
		p.Logger.Error("the usage of a resource cannot be checked", "resource", r, "err", err)
		return nil
	}
	return err
}

func (p *pass) surveyStocks(ctx context.Context) error {
	if err := p.collect(ctx); err != nil {
		return err
	}
	stocked := map[meter.Resource]bool{}
	err := p.rewrite(ctx, below(statePrefix), func(_ *tx, it kv.Iterator) error {
		r, err := decodeResource(it.Key()[len(statePrefix):])
		if p.Stocks[r.Service] != nil {
			stocked[r], stocked[meter.Resource{Account: r.Account, Service: r.Service}] = true, true
		}
		return err
	})
	for r := range stocked {
		if err == nil && p.now() > p.head.Through+60 {
			err = p.collect(ctx)
		}
		if err == nil {
			err = p.surveyStock(ctx, r)
		}
	}
	return err
}

// surveyRows meters one page of rows, queues the readings that differ from the ledger's, and returns the start of the
// next page. Queuing a reading twice is harmless.
func (p *pass) surveyRows(ctx context.Context, m meter.Meter, from []byte) (next []byte, err error) {
	const page = pageRows / 4
	bounds := kv.ScanOptions{Lower: from, Upper: below(m.Prefix).Upper}
	rows := map[string]kv.Value{} // their readings and revisions
	err = kv.Read(ctx, p.Store, kv.Control, func(v kv.View) error {
		next, err = scan(v, bounds, func(it kv.Iterator) (bool, error) {
			reading, err := m.Read(string(it.Key()[len(m.Prefix):]), it.Value())
			if err != nil { // then the resource costs nothing
				p.Logger.Error("a resource cannot be metered", "row", string(it.Key()), "err", err)
				reading = meter.Reading{}
			}
			rows[string(it.Key())] = kv.Value{Data: reading.Encode(), Revision: it.Revision()}
			return len(rows) < page, nil
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	if next != nil {
		bounds.Upper = next
	}
	known := map[string][]byte{}
	bounds.Lower, bounds.Upper = append([]byte(readingPrefix), from...), append([]byte(readingPrefix), bounds.Upper...)
	err = p.rewrite(ctx, bounds, func(_ *tx, it kv.Iterator) error {
		key := string(it.Key()[len(readingPrefix):])
		known[key] = bytes.Clone(it.Value())
		// The metered row is gone, so queue an empty reading.
		if rows[key].Revision == 0 {
			rows[key] = kv.Value{}
		}
		return nil
	})
	maps.DeleteFunc(rows, func(key string, v kv.Value) bool { return bytes.Equal(v.Data, known[key]) })
	for part := range slices.Chunk(slices.Sorted(maps.Keys(rows)), page) {
		if err == nil {
			err = p.journal(ctx, part, rows)
		}
	}
	return next, err
}

// journal adds the readings of the named rows to the inbox. It skips rows that have changed since, because that change
// has queued its own reading.
func (p *pass) journal(ctx context.Context, names []string, rows map[string]kv.Value) error {
	for len(names) > 0 {
		var b kv.Batch
		var changes []meter.Change
		for _, key := range names {
			b.IfRevision([]byte(key), rows[key].Revision)
			changes = append(changes, meter.Change{Row: []byte(key), Reading: rows[key].Data})
		}
		meter.PutChanges(&b, p.now(), changes)
		_, err := p.Store.Commit(ctx, kv.Control, &b)
		failed, ok := errors.AsType[*kv.ConditionError](err)
		if !ok {
			return err
		}
		names = slices.Delete(names, failed.Cond, failed.Cond+1)
	}
	return nil
}

// surveyStock corrects a resource's delta-tracked levels if they differ from the bytes that it actually stores.
func (p *pass) surveyStock(ctx context.Context, r meter.Resource) error {
	stock, err := p.Stocks[r.Service](ctx, r)
	if err != nil {
		return p.skipCorrupt(r, err)
	}
	var s state
	err = kv.Read(ctx, p.Store, Shard, func(v kv.View) error { _, err := get(v, stateKey(r), &s); return err })
	if err == nil && stock != nil {
		err = p.subtractStock(ctx, r, stock, &s)
	}
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil || len(s.Levels) == 0 {
		return p.skipCorrupt(r, err)
	}
	shards, err := p.busyShards(ctx)
	if err != nil {
		return err
	}
	for _, shard := range shards { // a deleted resource of that name may have left deltas anywhere
		if stock != nil && shard == stock.Shard {
			continue
		}
		var others state
		err := kv.Read(ctx, p.Store, shard, func(v kv.View) error { return addPendingDeltas(v, r, &others) })
		// Deltas are still pending, so leave the correction to the next survey.
		if err != nil || others.Levels != nil {
			return err
		}
	}
	at := p.now()
	// The first survey finds data that predates the ledger, which counts from the ledger's start.
	if p.head.Surveyed == 0 {
		at = p.head.Began
	}
	err = p.commit(ctx, func(t *tx) error {
		for usageType, excess := range s.Levels {
			t.applyDelta(meter.Amount{Resource: r, Type: usageType, N: -excess, At: at})
		}
		return nil
	})
	if err == nil && p.head.Surveyed != 0 {
		p.Logger.Warn("metered bytes differed from stored bytes, which can happen after a restore; corrected the meter",
			"account", r.Account, "service", r.Service, "resource", r.ID, "excess", s.Levels)
	}
	return err
}

// subtractStock subtracts the actual stored amounts from s, leaving the ledger's excess. It counts the stock's rows
// only if the totals differ.
func (p *pass) subtractStock(ctx context.Context, r meter.Resource, stock *meter.Stock, s *state) (err error) {
	var next []byte
	found := map[string]int64{}
	count := func(v kv.View) (err error) {
		deadline := time.Now().AddDate(1, 0, 0)
		// The count spans several views, so concurrent changes may get the wrong usage type.
		if kv.DatabaseOf(p.Store) != nil {
			deadline = time.Now().Add(kv.ReadBudget)
		}
		next, err = stock.Count(ctx, v, next, deadline, found)
		return err
	}
	err = kv.Read(ctx, p.Store, stock.Shard, func(v kv.View) error {
		total, err := stock.Total(v)
		if err == nil && !s.addsUpTo(total) {
			err = addPendingDeltas(v, r, s)
		}
		if err != nil || s.addsUpTo(total) {
			clear(s.Levels)
			return err
		}
		s.addLevel(stock.Type, -total)
		if stock.Count == nil {
			return nil
		}
		return count(v)
	})
	for next != nil && err == nil {
		err = kv.Read(ctx, p.Store, stock.Shard, count)
	}
	// The whole total was subtracted from the default usage type. Move the counted parts to their own types.
	for usageType, n := range found {
		s.addLevel(usageType, -n)
		s.addLevel(stock.Type, n)
	}
	return err
}

// addsUpTo reports whether the levels are all non-negative and sum to total.
func (s *state) addsUpTo(total int64) bool {
	for _, n := range s.Levels {
		total -= n
		if n < 0 {
			return false
		}
	}
	return total == 0
}

// addPendingDeltas adds a resource's pending deltas in one shard to the state to.
func addPendingDeltas(v kv.View, r meter.Resource, to *state) error {
	add := func(deltas ...meter.Amount) {
		for _, a := range deltas {
			if a.Resource == r {
				to.addLevel(a.Type, a.N)
			}
		}
	}
	_, err := scan(v, below(meter.DeltaPrefix), func(it kv.Iterator) (bool, error) {
		a, err := meter.DecodeDelta(it.Key(), it.Value())
		add(a)
		return true, err
	})
	if err != nil {
		return err
	}
	_, err = scan(v, below(meter.InboxPrefix), func(it kv.Iterator) (bool, error) {
		var record meter.Record
		err := meter.Schema.Decode(it.Value(), &record)
		add(record.Deltas...)
		return true, err
	})
	return err
}
