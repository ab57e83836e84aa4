package quota

import (
	"bytes"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Charge adds delta, which may be negative, to an account's usage. b is a batch of the control shard, planned on v. If
// the usage grows beyond the limit, Charge returns [Service.Exceeded]. It also gives b the condition that the limit
// holds, so that concurrent commits cannot exceed the limit together.
//
// The limit of a quota from [Common] is enforced only after its first [Service.Recount].
func (s *Service) Charge(v kv.View, b *kv.Batch, account string, name Name, delta int64) error {
	// An empty Counter marks a quota from Common, which a nil Service does not count.
	if delta == 0 || s == nil && name.spec.Counter == "" {
		return nil
	}
	limit, err := s.limit(account, name)
	// Releasing usage must succeed even if the limit cannot be read.
	if err != nil && delta > 0 {
		return err
	}
	row := counterRow(account, name)
	b.Add(row, delta)
	if delta < 0 || limit == Unlimited {
		return nil
	}
	used, valid, err := readCounter(v, account, name)
	if !valid || err != nil {
		return err
	}
	for _, op := range b.Ops {
		if op.Kind == kv.OpAdd && bytes.Equal(op.Key, row) {
			delta = op.Delta // with the earlier charges of this batch
		}
	}
	switch {
	case delta <= 0:
	case delta > limit-max(used, 0):
		return s.Exceeded(account, name)
	default:
		b.IfCounterAtMost(row, limit)
	}
	return nil
}

// readCounter returns an account's usage counter. valid is false for a quota from [Common] that has never been
// recounted.
func readCounter(v kv.View, account string, name Name) (used int64, valid bool, err error) {
	if name.spec.Counter == "" {
		if _, err := v.Get(recountRow(name)); errors.Is(err, kv.ErrNotFound) {
			return 0, false, nil
		} else if err != nil {
			return 0, false, err
		}
	}
	used, err = controlstore.Counter(v, counterRow(account, name))
	return used, true, err
}

// Recounted reports whether [Service.Recount] has ever completed for all of the quotas.
func (s *Service) Recounted(ctx context.Context, names []Name) (bool, error) {
	if s == nil {
		return true, nil
	}
	for _, name := range names {
		if _, err := s.store.Get(ctx, kv.Control, recountRow(name)); errors.Is(err, kv.ErrNotFound) {
			return false, nil
		} else if err != nil {
			return false, controlstore.Failed("quota.Recounted", err)
		}
	}
	return true, nil
}

// maxCorrections is how many counters one commit of Recount changes.
const maxCorrections = 4096

// Recount makes the counters of some quotas agree with the rows, for all accounts. count calls add for every resource
// in the view, with the amounts that were passed to [Service.Charge]. Requests continue meanwhile: the corrections are
// additions, which commute with the charges of later commits.
func (s *Service) Recount(
	ctx context.Context, names []Name, count func(v kv.View, add func(account string, name Name, n int64)) error,
) (done bool, err error) {
	if s == nil {
		return true, nil
	}
	for !done && err == nil {
		err = controlstore.UpdateView(ctx, s.store, "quota.Recount", func(v kv.View, b *kv.Batch) error {
			missing := map[string]int64{} // keyed by the row of the counter
			err := count(v, func(account string, name Name, n int64) { missing[countersOf(name)+account] += n })
			if err == nil {
				done, err = planCorrections(v, b, names, missing)
			}
			return err
		})
	}
	return done && err == nil, err
}

// planCorrections adds to b the differences between the counters and the totals in want, and reports whether b corrects
// all of them.
func planCorrections(v kv.View, b *kv.Batch, names []Name, want map[string]int64) (complete bool, err error) {
	for _, name := range names {
		prefix := []byte(countersOf(name))
		it := v.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			var have int64
			have, err = kv.DecodeCounter(it.Value())
			want[string(it.Key())] -= have
		}
		if err := errors.Join(err, it.Close()); err != nil {
			return false, err
		}
	}
	complete = true
	for row, missing := range want {
		if missing != 0 && len(b.Ops) == maxCorrections {
			complete = false
			break
		}
		// Adding 0 adds no operation to the batch.
		b.Add([]byte(row), missing)
	}
	corrects := len(b.Ops) > 0
	for _, name := range names { // if two recounts see the same error, only one may correct it
		last, err := v.Get(recountRow(name))
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return false, err
		}
		b.IfRevision(recountRow(name), last.Revision)
		// The first recount always writes the row, because its existence turns enforcement on.
		if corrects || last.Revision == 0 {
			b.Put(recountRow(name), nil)
		}
	}
	return complete, nil
}
