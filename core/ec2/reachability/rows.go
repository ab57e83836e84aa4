package reachability

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Field names are part of the stored format, including those of Hop.
var (
	queries = table.Table[Query]{
		Prefix: rowPrefix, EC2Tags: func(q *Query) *tags.Set { return &q.Tags },
		Quota: quota.Define(quota.Spec{
			Name: "network-insights-paths", Default: 1000, Reason: "NetworkInsightsPath.LimitExceeded",
			Counter: counterPrefix + "*network-insights-paths",
		}),
		NoAuthority: true,
	}
	analyses = table.Table[Analysis]{
		Prefix: rowPrefix, EC2Tags: func(a *Analysis) *tags.Set { return &a.Tags },
		Quota: quota.Define(quota.Spec{
			Name: "network-insights-analyses", Default: 1000, Reason: "NetworkInsightsAnalysis.LimitExceeded",
			Counter: counterPrefix + "*network-insights-analyses",
		}),
		NoAuthority: true,
	}
)

const (
	rowPrefix     = "reach.r" // shared by queries and analyses, whose id prefixes differ
	counterPrefix = "reach.c"
)

// Declaration declares the rows of this package.
func Declaration() table.Declaration {
	return table.Join(queries.Declaration(), analyses.Declaration())
}

// counterRow counts the analyses of a query.
func counterRow(account, query string) []byte { return []byte(counterPrefix + account + query) }

// Records reads the records of one kind.
type Records[T any] struct {
	store table.Store
	table *table.Table[T]
	kind  ids.Kind
}

func (r Records[T]) get(v kv.View, account, id string) (*T, error) {
	if err := ids.Require(r.kind, id); err != nil {
		return nil, err
	}
	record, err := r.table.Get(v, account, id)
	if record == nil && err == nil {
		return nil, ids.NotFound(r.kind, id)
	}
	return record, err
}

// Get returns a record of an account, or an error of kind errs.NotFound.
func (r Records[T]) Get(ctx context.Context, account, id string) (out *T, _ error) {
	err := r.store.View(ctx, func(v kv.View) (err error) {
		out, err = r.get(v, account, id)
		return err
	})
	return out, err
}

// Walk calls yield with the records of an account whose ids are greater than after, in order, until it returns false.
func (r Records[T]) Walk(ctx context.Context, account, after string, yield func(*T) bool) error {
	return r.store.View(ctx, func(v kv.View) error {
		for row, err := range r.table.List(v, account, table.Range{Prefix: string(r.kind) + "-", After: after}) {
			if err != nil || !yield(row.Record) {
				return err
			}
		}
		return nil
	})
}

// create assigns a new record an ID, calls build, and stores the record. For a repeated client token, it returns the
// earlier record.
func (r Records[T]) create(
	ctx context.Context, account string, tok idempotency.Token, record *T, common *Resource, build func(table.Tx) error,
) (out *T, _ error) {
	common.ID, common.Created = ids.New(r.kind), time.Now().UTC().Truncate(time.Millisecond)
	err := r.store.Update(ctx, account, func(tx table.Tx) error {
		id, made, err := r.table.Create(tx, tok, func() (string, *T, error) { return common.ID, record, build(tx) })
		out = made
		if made == nil && err == nil {
			return ids.NotFound(r.kind, id)
		}
		return err
	})
	return out, err
}
