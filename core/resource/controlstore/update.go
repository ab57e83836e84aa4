package controlstore

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// MaxAttempts is how often [Update] plans and commits a change before it gives up.
const MaxAttempts = 64

// attemptsWithoutBackoff is the number of attempts that follow each other at once. Most conflicts are between two
// requests, and the second attempt succeeds.
const attemptsWithoutBackoff = 8

// TooManyConflicts is the error reason that [Update] returns after [MaxAttempts] conflicts. Its kind is
// errs.Unavailable, so that the SDKs back off and retry.
const TooManyConflicts errs.Reason = "RequestLimitExceeded"

// Cache is a copy of rows in memory that a plan reads. [Follower] implements Cache.
type Cache interface {
	// CatchUp returns once the cache includes every commit that was acknowledged before the call.
	CatchUp(context.Context) error
	// Await returns once the cache includes the commit with the given index.
	Await(context.Context, kv.Index) error
}

// Update changes the control shard by an optimistic transaction. It calls plan with an empty batch, and commits the
// batch unless plan fails or writes nothing. The batch must have a condition for every row that plan relied on. If a
// condition fails, Update calls plan again, so plan must have no other effect than filling the batch and its results.
//
// caches are the copies in memory that plan reads. They are brought up to date after a conflict, and they include the
// commit when Update returns, so that the caller reads its own writes.
//
// Errors have a kind of package errs, and op as their operation unless plan has named one (see [Failed]). After
// [MaxAttempts] conflicts, the reason is [TooManyConflicts].
func Update(ctx context.Context, store kv.Store, op string, plan func(*kv.Batch) error, caches ...Cache) error {
	for attempt := 1; ; attempt++ {
		var b kv.Batch
		if err := plan(&b); err != nil || len(b.Ops) == 0 {
			return Failed(op, err)
		}
		AddCondition(ctx, &b)
		res, err := store.Commit(ctx, kv.Control, &b)
		if !errors.Is(err, kv.ErrConditionFailed) {
			for i := 0; err == nil && i < len(caches); i++ {
				err = caches[i].Await(ctx, res.Index)
			}
			return Failed(op, err)
		}
		if attempt == MaxAttempts {
			return &errs.E{
				Op: op, Kind: errs.Unavailable, Reason: TooManyConflicts, Msg: "Request limit exceeded.", Err: err,
			}
		}
		err = backOff(ctx, attempt)
		for i := 0; err == nil && i < len(caches); i++ {
			err = caches[i].CatchUp(ctx)
		}
		if err != nil {
			return Failed(op, err)
		}
	}
}

// UpdateView is like [Update], and gives plan a new snapshot of the control shard for each attempt.
func UpdateView(
	ctx context.Context, store kv.Store, op string, plan func(kv.View, *kv.Batch) error, caches ...Cache,
) error {
	return Update(ctx, store, op, func(b *kv.Batch) error {
		return View(ctx, store, op, func(v kv.View) error { return plan(v, b) })
	}, caches...)
}

// View calls read with a snapshot of the control shard. Errors have a kind of package errs (see [Failed]).
func View(ctx context.Context, store kv.Store, op string, read func(kv.View) error) (err error) {
	v, err := store.View(ctx, kv.Control)
	if err != nil {
		return Failed(op, err)
	}
	defer func() {
		closeErr := v.Close()
		if err == nil {
			err = Failed(op, closeErr)
		}
	}()
	return Failed(op, read(v))
}

// Counter returns the value of a counter, which is zero if the row does not exist. A plan that has the condition
// IfCounterAtMost checks the counter first, so that a full quota is reported and not retried as a conflict.
func Counter(v kv.View, row []byte) (int64, error) {
	value, err := v.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return kv.DecodeCounter(value.Data)
}

// backOff waits for a random time that grows with the attempt, so that requests which keep conflicting spread out.
func backOff(ctx context.Context, attempt int) error {
	if attempt < attemptsWithoutBackoff {
		return ctx.Err()
	}
	select {
	case <-time.After(rand.N(time.Duration(attempt) * time.Millisecond)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

type conditionKey struct{}

// WithCondition returns a context under which [Update] commits only while row holds the given value. This fences a
// controller that calls other services: it can change nothing once its successor has taken over.
func WithCondition(ctx context.Context, row, value []byte) context.Context {
	return context.WithValue(ctx, conditionKey{}, kv.KV{Key: row, Value: value})
}

// AddCondition adds the condition of [WithCondition] to a batch that is committed without [Update].
func AddCondition(ctx context.Context, b *kv.Batch) {
	if c, ok := ctx.Value(conditionKey{}).(kv.KV); ok {
		b.IfValue(c.Key, c.Value)
	}
}
