package controller

import (
	"bytes"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// A Source adds keys to a controller until ctx is done. It is called in a goroutine of its own.
type Source[Key comparable] func(ctx context.Context, c *Controller[Key])

// A Lister calls add for every key that may need work.
type Lister[Key comparable] func(ctx context.Context, add func(Key)) error

// Resync returns a source that calls list at once and then after every period. Keys in backoff keep waiting.
func Resync[Key comparable](period time.Duration, list Lister[Key]) Source[Key] {
	return func(ctx context.Context, c *Controller[Key]) {
		resync := func() {
			if err := c.RecordListing(list(ctx, c.Add)); err != nil && ctx.Err() == nil {
				c.engine.log.Warn("listing the keys failed; retrying", "in", period, "err", err)
			}
		}
		resync()
		c.engine.repeat(ctx, period, resync)
	}
}

// Watch returns a source that follows the control shard of the metadata store. It calls list when the watch begins and
// whenever commits may have been missed, and changed for every commit. Its keys are reconciled even if they are in
// backoff.
func Watch[Key comparable](store kv.Store, list Lister[Key], changed func(commit kv.Event, add func(Key))) Source[Key] {
	return func(ctx context.Context, c *Controller[Key]) {
		sub := kv.Subscription{
			Store:  store,
			Logger: c.engine.log,
			List:   func(ctx context.Context) error { return c.RecordListing(list(ctx, c.AddNow)) },
			Apply: func(_ context.Context, commit kv.Event) error {
				changed(commit, c.AddNow)
				return nil
			},
		}
		sub.Run(ctx)
	}
}

// Rows returns a source that enqueues each control shard row with a prefix, at the start and whenever the row is
// written. The key is the part after the prefix, and must be text.
func Rows(store kv.Store, prefix string) Source[string] {
	list := func(ctx context.Context, add func(string)) error {
		return kv.Read(ctx, store, kv.Control, func(v kv.View) error {
			it := v.Scan(kv.ScanOptions{Lower: []byte(prefix), Upper: []byte(prefix + "\xff")})
			for ok := it.First(); ok; ok = it.Next() {
				add(string(it.Key()[len(prefix):]))
			}
			return it.Close()
		})
	}
	return Watch(store, list, Written(prefix))
}

// Written returns a changed function for [Watch] that enqueues each written row with the prefix, as [Rows] does.
func Written(prefix string) func(kv.Event, func(string)) {
	return func(commit kv.Event, add func(string)) {
		for _, put := range commit.Puts {
			if key, ok := bytes.CutPrefix(put.Key, []byte(prefix)); ok {
				add(string(key))
			}
		}
	}
}

// Singleton is the key of a job that finds all of its work by itself.
type Singleton struct{}

// Job adapts a function without key and result for use as Config.Reconcile.
func Job(run func(context.Context) error) func(context.Context, Singleton) (Result, error) {
	return func(ctx context.Context, _ Singleton) (Result, error) { return Result{}, run(ctx) }
}

// PacedJob is like Job, but sleeps after each run for nine times as long as the run took, within 0.2 to 10 seconds.
// Use it for a job that reads the rows of all accounts, if a tenant can start it at will.
func PacedJob(run func(context.Context) error) func(context.Context, Singleton) (Result, error) {
	return Job(func(ctx context.Context) error {
		began := time.Now()
		err := run(ctx)
		Sleep(ctx, min(max(9*time.Since(began), 200*time.Millisecond), 10*time.Second))
		return err
	})
}

func listSingleton(_ context.Context, add func(Singleton)) error {
	add(Singleton{})
	return nil
}

// Every returns a source that runs a job at once and then after every period.
func Every(period time.Duration) Source[Singleton] { return Resync(period, listSingleton) }

// OnPut returns a source that runs a job at once and then after every commit that writes a control shard row with one
// of the prefixes.
func OnPut(store kv.Store, prefixes ...string) Source[Singleton] {
	return Watch(store, listSingleton, func(commit kv.Event, add func(Singleton)) {
		for _, put := range commit.Puts {
			for _, prefix := range prefixes {
				if bytes.HasPrefix(put.Key, []byte(prefix)) {
					add(Singleton{})
					return
				}
			}
		}
	})
}

// TimedJob is [Job] for work that expires data or locks by wall-clock time. A fast clock would do that too early, so
// run gets a lower bound on the current time, and is not called while clock skew is suspected.
func TimedJob(
	store kv.Store, run func(context.Context, time.Time) error,
) func(context.Context, Singleton) (Result, error) {
	return func(ctx context.Context, _ Singleton) (Result, error) {
		now := kv.TimeOf(store)
		if now.Untrusted != nil {
			return Result{AgainAfter: ClockSkewRetry}, nil
		}
		return Result{}, run(ctx, now.Earliest)
	}
}

// ClockSkewRetry is the retry interval for work that is paused because of suspected clock skew.
const ClockSkewRetry = 10 * time.Second
