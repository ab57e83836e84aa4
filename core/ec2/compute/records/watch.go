package records

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// WatchRows returns a controller source for the task rows under prefix: ImportPrefix, ExportPrefix or CopyPrefix. The
// controller key is the row key without the prefix. The source adds the keys of the active tasks at first, and then the
// key of each row that is written or deleted. A write does not end the backoff of its key, because a task that records
// its progress before it fails would then never back off.
func (s *Store) WatchRows(prefix string) controller.Source[string] {
	list := func(ctx context.Context, add func(string)) error {
		return s.View(ctx, func(v kv.View) error {
			return s.index.Each(v, []string{activeTasks + prefix}, "", func(key string) (bool, error) {
				add(key)
				return true, nil
			})
		})
	}
	return func(ctx context.Context, c *controller.Controller[string]) {
		controller.Watch(s.kv, list, func(commit kv.Event, _ func(string)) {
			for _, put := range commit.Puts {
				if key, ok := bytes.CutPrefix(put.Key, []byte(prefix)); ok {
					c.Add(string(key))
				}
			}
			for _, row := range commit.Deletes {
				if key, ok := bytes.CutPrefix(row, []byte(prefix)); ok {
					c.Add(string(key))
				}
			}
		})(ctx, c)
	}
}

// OnPut returns a source that runs a job at once, and again whenever a row that begins with prefix is written.
func (s *Store) OnPut(prefix string) controller.Source[controller.Singleton] {
	return controller.OnPut(s.kv, prefix)
}

// WaitUntil reports whether done became true within the timeout. It calls done at once, after each commit that writes
// or deletes a row that begins with prefix, and a moment after done has returned an error.
func (s *Store) WaitUntil(ctx context.Context, prefix string, timeout time.Duration, done func() (bool, error)) bool {
	reached, err := done()
	if reached && err == nil { // most calls need no watch
		return true
	}
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	reached = false
	check := func(context.Context) error {
		if reached {
			return nil
		}
		ok, err := done()
		if reached = ok && err == nil; reached {
			stop()
		}
		return err
	}
	matches := func(row []byte) bool { return bytes.HasPrefix(row, []byte(prefix)) }
	sub := kv.Subscription{Store: s.kv, Logger: slog.New(slog.DiscardHandler), List: check}
	sub.Apply = func(ctx context.Context, commit kv.Event) error {
		written := slices.ContainsFunc(commit.Puts, func(put kv.KV) bool { return matches(put.Key) })
		if written || slices.ContainsFunc(commit.Deletes, matches) {
			return check(ctx)
		}
		return nil
	}
	sub.Run(ctx)
	return reached
}

// Subscribe runs a [kv.Subscription] with these functions until ctx is done.
func (s *Store) Subscribe(
	ctx context.Context, log *slog.Logger,
	list func(context.Context) error, apply func(context.Context, kv.Event) error,
) {
	(&kv.Subscription{Store: s.kv, Logger: log, List: list, Apply: apply}).Run(ctx)
}
