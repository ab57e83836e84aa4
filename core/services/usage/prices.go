package usage

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/services/usage/ledger"
	"github.com/aureole-cloud/aureole/core/services/usage/price"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// maxLists limits the stored price lists: current ones, future ones, and those for retained months.
const maxLists = 200

// Book holds the inputs that must be consistent across a report: the price lists, and the time up to which usage
// counts.
type Book struct {
	ledger.Head
	Lists []*price.List // the oldest first

	service  *Service
	revision kv.Index // revision of the ledger.Head row
}

// Open returns the current Book.
func (s *Service) Open(ctx context.Context) (*Book, error) {
	b := &Book{service: s, Lists: []*price.List{}}
	err := kv.Read(ctx, s.Ledger.Store, ledger.Shard, func(v kv.View) (err error) {
		b.Head, b.revision, err = ledger.ReadHead(v)
		it := v.Scan(kv.ScanOptions{Lower: []byte(pricesPrefix), Upper: keys.PrefixEnd([]byte(pricesPrefix))})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			l := new(price.List)
			b.Lists, err = append(b.Lists, l), json.Unmarshal(it.Value(), l)
		}
		return errors.Join(err, it.Close())
	})
	return b, controlstore.Failed("usage.Open", err)
}

// listAt returns the list in effect at the given time, or nil.
func (b *Book) listAt(at int64) *price.List {
	for _, l := range slices.Backward(b.Lists) {
		if l.Start() <= at {
			return l
		}
	}
	return nil
}

// Currency returns the currency of the month that contains at, or "" if the month has no prices.
func (b *Book) Currency(at int64) string {
	if l := b.listAt(ledger.MonthOf(at, 1) - 1); l != nil {
		return l.Currency
	}
	return ""
}

// PutPrices adds a list in the form of [price.Catalog.Parse], or replaces the list with the same date.
func (s *Service) PutPrices(ctx context.Context, text string) error {
	l, err := s.Catalog.Parse(text)
	if err != nil {
		return err
	}
	err = s.replaceList(ctx, l.From, l)
	if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.Conflict {
		return errs.New(errs.Conflict, "", "line %d: %s", l.FromLine, e.Msg)
	}
	return err
}

// DeletePrices deletes the list with a date.
func (s *Service) DeletePrices(ctx context.Context, from string) error {
	return s.replaceList(ctx, from, nil)
}

func (s *Service) replaceList(ctx context.Context, from string, next *price.List) error {
	for attempt := 1; ; attempt++ {
		book, err := s.Open(ctx)
		if err != nil {
			return err
		}
		var b kv.Batch
		if err := book.planList(&b, from, next); err != nil {
			return err
		}
		// Rewriting the ledger's head makes this commit conflict with a concurrent closing of a month.
		book.Rewrite(&b, book.revision)
		_, err = s.Ledger.Store.Commit(ctx, ledger.Shard, &b)
		if !errors.Is(err, kv.ErrConditionFailed) || attempt == controlstore.MaxAttempts {
			return controlstore.Failed("usage.PutPrices", err)
		}
	}
}

// planList adds, replaces or (if next is nil) deletes the price list dated from, and prunes lists that only expired
// months used. It rejects changes to closed months and mid-month currency changes.
func (b *Book) planList(batch *kv.Batch, from string, next *price.List) error {
	at, exists := slices.BinarySearchFunc(b.Lists, from, func(l *price.List, from string) int {
		return strings.Compare(l.From, from)
	})
	if !exists && next == nil {
		return errs.New(errs.NotFound, "", "no price list has the date %q", errs.Clip(from))
	}
	// Until a month with usage has closed, a list may have any date.
	if open := time.Unix(b.Closed, 0).UTC().Format(time.DateOnly); from < open && b.Began < b.Closed {
		return errs.New(errs.Conflict, "", "%s is in a closed month; prices can change from %s on", from, open)
	}
	if exists {
		b.Lists = slices.Delete(b.Lists, at, at+1)
	}
	if next == nil {
		batch.Delete([]byte(pricesPrefix + from))
	} else {
		value, _ := json.Marshal(next) // strings and decimals cannot fail
		batch.Put([]byte(pricesPrefix+from), value)
		b.Lists = slices.Insert(b.Lists, at, next)
	}
	for len(b.Lists) > 1 && b.Lists[1].Start() <= b.Expired && b.Lists[0] != next {
		batch.Delete([]byte(pricesPrefix + b.Lists[0].From))
		b.Lists = b.Lists[1:]
	}
	for i, l := range b.Lists {
		if i > 0 && l.Currency != b.Lists[i-1].Currency && l.Start() != ledger.MonthOf(l.Start(), 0) {
			return errs.New(errs.Conflict, "", "the currency would change from %s to %s on %s, but can change only "+
				"on the first day of a month", b.Lists[i-1].Currency, l.Currency, l.From)
		}
	}
	if len(b.Lists) > maxLists {
		return errs.New(errs.Conflict, "", "there are already %d price lists", maxLists)
	}
	return nil
}
