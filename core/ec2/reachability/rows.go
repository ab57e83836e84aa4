package reachability

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// schema precedes the JSON of a record. The names of the fields, also of those in a Hop, are thus stored.
const schema controlstore.Schema = 1

func row(account, id string) []byte { return []byte("reach.r" + account + id) }

// counterRow counts what a quota limits, or the analyses of a query.
func counterRow(account, of string) []byte { return []byte("reach.c" + account + of) }

// Table holds the records of one kind.
type Table[T any, P interface {
	*T
	resource() *Resource
}] struct {
	cfg   *ServiceConfig
	kind  ids.Kind
	quota quota.Name
}

func (t Table[T, P]) decode(v kv.View, account string, value []byte) (*T, error) {
	out := new(T)
	text, err := schema.Open(value)
	if err == nil {
		err = json.Unmarshal(text, out)
	}
	if r := P(out).resource(); err == nil {
		r.Tags, err = tags.Of(v, account, r.ID)
	}
	return out, err
}

func (t Table[T, P]) get(v kv.View, account, id string) (*T, error) {
	if err := ids.Require(t.kind, id); err != nil {
		return nil, err
	}
	value, err := v.Get(row(account, id))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, ids.NotFound(t.kind, id)
	} else if err != nil {
		return nil, err
	}
	return t.decode(v, account, value.Data)
}

// Get returns a record of an account, or an error of the kind errs.NotFound.
func (t Table[T, P]) Get(ctx context.Context, account, id string) (out *T, _ error) {
	err := controlstore.View(ctx, t.cfg.Store, "reachability.Get", func(v kv.View) (err error) {
		out, err = t.get(v, account, id)
		return err
	})
	return out, err
}

// Walk calls yield with the records of an account whose ids are greater than after, in order, until it returns false.
func (t Table[T, P]) Walk(ctx context.Context, account, after string, yield func(*T) bool) error {
	return controlstore.View(ctx, t.cfg.Store, "reachability.Walk", func(v kv.View) error {
		prefix := string(t.kind) + "-"
		it := v.Scan(kv.ScanOptions{Lower: row(account, prefix+strings.TrimPrefix(after, prefix)+"\x00"),
			Upper: keys.PrefixEnd(row(account, prefix))})
		for ok := it.First(); ok; ok = it.Next() {
			if r, err := t.decode(v, account, it.Value()); err != nil || !yield(r) {
				return errors.Join(err, it.Close())
			}
		}
		return it.Close()
	})
}

// create stores the result of build under a new id. For a repeated client token, it returns the earlier record.
func (t Table[T, P]) create(
	ctx context.Context, account string, tok idempotency.Token, build func(kv.View, *kv.Batch) (*T, error),
) (out *T, _ error) {
	counter, limit := counterRow(account, t.quota.String()), t.cfg.Quotas.Limit(account, t.quota)
	err := controlstore.UpdateView(ctx, t.cfg.Store, "reachability.Create", func(v kv.View, b *kv.Batch) error {
		made, repeated, err := tok.Lookup(v)
		if err != nil {
			return err
		} else if repeated {
			out, err = t.get(v, account, made[0])
			return err
		}
		if used, err := controlstore.Counter(v, counter); err != nil {
			return err
		} else if used >= limit {
			return t.cfg.Quotas.Exceeded(account, t.quota)
		}
		if out, err = build(v, b); err != nil {
			return err
		}
		r := P(out).resource()
		r.ID, r.Created = ids.New(t.kind), time.Now().UTC().Truncate(time.Millisecond)
		text, err := json.Marshal(out)
		b.Put(row(account, r.ID), append([]byte{byte(schema)}, text...))
		b.Add(counter, 1)
		b.IfCounterAtMost(counter, limit)
		tags.Put(b, account, r.ID, r.Tags)
		tok.Record(b, r.ID)
		return err
	})
	return out, err
}

func (t Table[T, P]) delete(ctx context.Context, account, id string, also func(kv.View, *kv.Batch, *T) error) error {
	return controlstore.UpdateView(ctx, t.cfg.Store, "reachability.Delete", func(v kv.View, b *kv.Batch) error {
		r, err := t.get(v, account, id)
		if err != nil {
			return err
		}
		b.IfExists(row(account, id))
		b.Delete(row(account, id))
		b.Add(counterRow(account, t.quota.String()), -1)
		tags.Delete(b, account, id)
		return also(v, b, r)
	})
}
