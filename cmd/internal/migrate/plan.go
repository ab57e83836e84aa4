package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

const (
	keysPerLookup = 200
	senders       = 4        // batches that the target stores at once
	maxWaiting    = 32 << 20 // bytes of the keys between the listing and the workers
	// orderStep is the gap, in nanoseconds, between the sort positions of versions with equal timestamps. A later run
	// can insert versions into the gap.
	orderStep = 1000
)

// task pairs a source version with its current state in the target.
type task struct {
	name    object.VersionName
	version Version
	have    object.ImportState
	order   int64
}

// copyVersions runs the stages: the listing, the lookup in the target, the workers that read the source, and the
// senders of small versions. The channels between the stages bound the memory.
func (c *bucketCopy) copyVersions(parent context.Context) error {
	keys, tasks := make(chan Key, keysPerLookup), make(chan *task, c.Workers)
	small := make(chan *change, c.Workers)
	stages, ctx := errgroup.WithContext(parent)
	waiting := semaphore.NewWeighted(maxWaiting)
	// A listing error does not cancel the other stages, so the keys listed so far are still copied.
	var listing error
	stages.Go(func() error {
		defer close(keys)
		listing = c.from.List(ctx, c.bucket, func(k Key) error {
			if err := waiting.Acquire(ctx, k.memory()); err != nil {
				return err
			}
			return push(ctx, keys, k)
		})
		return nil
	})
	stages.Go(func() error {
		defer close(tasks)
		for batch := range batches(keys, keysPerLookup, func(k Key) int { return max(1, len(k.Versions)) }) {
			if err := c.plan(ctx, batch, tasks); err != nil {
				return err
			}
			for _, k := range batch {
				waiting.Release(k.memory())
			}
		}
		return nil
	})
	stages.Go(func() error {
		defer close(small)
		return each(ctx, c.Workers, tasks, func(ctx context.Context, t *task) error { return c.copy(ctx, t, small) })
	})
	full := make(chan []*change)
	stages.Go(func() error {
		defer close(full)
		for batch := range batches(small, batchWeight, (*change).weight) {
			if err := push(ctx, full, batch); err != nil {
				return err
			}
		}
		return nil
	})
	stages.Go(func() error { return each(ctx, senders, full, c.store) })
	switch err := stages.Wait(); {
	case err != nil:
		return err
	case listing != nil:
		return fmt.Errorf("the listing is not complete: %w", listing)
	case c.existed && !c.KeepDeleted:
		return c.prune(parent)
	}
	return nil
}

// memory estimates the memory that a key uses, up to maxWaiting.
func (k Key) memory() int64 {
	n := len(k.Name)
	for _, v := range k.Versions {
		n += 512 + len(k.Name) + len(v.ID)
	}
	return int64(min(n, maxWaiting))
}

func push[T any](ctx context.Context, to chan<- T, v T) error {
	select {
	case to <- v:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// each calls f in n goroutines for the values of a channel, until the channel is closed or f fails.
func each[T any](ctx context.Context, n int, from <-chan T, f func(context.Context, T) error) error {
	workers, ctx := errgroup.WithContext(ctx)
	for range n {
		workers.Go(func() error {
			for {
				select {
				case <-ctx.Done():
					return context.Cause(ctx)
				case v, ok := <-from:
					if !ok {
						return nil
					}
					if err := f(ctx, v); err != nil {
						return err
					}
				}
			}
		})
	}
	return workers.Wait()
}

// batches groups the values of a channel. A batch ends when its weight reaches limit, or after a tenth of a second.
func batches[T any](from <-chan T, limit int, weight func(T) int) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		for first := range from {
			batch, timeout := []T{first}, time.After(time.Second/10)
			for sum, open := weight(first), true; open && sum < limit; {
				var v T
				select {
				case v, open = <-from:
					if open {
						batch, sum = append(batch, v), sum+weight(v)
					}
				case <-timeout:
					open = false
				}
			}
			if !yield(batch) {
				return
			}
		}
	}
}

// entry returns the key in bucketCopy.listed for a version, or for a whole key if the ID is empty.
func entry(n object.VersionName) string { return n.ID + " " + n.Key }

// label names a version in the report.
func (c *bucketCopy) label(n object.VersionName) string {
	if n.ID == rows.NullVersion || n.ID == "" {
		return c.bucket.Name + "/" + n.Key
	}
	return c.bucket.Name + "/" + n.Key + "?versionId=" + n.ID
}

// plan looks up the versions of some keys in the target, and passes the versions on.
func (c *bucketCopy) plan(ctx context.Context, keys []Key, to chan<- *task) error {
	byKey := make([][]*task, len(keys))
	for i, k := range keys {
		whole := (object.VersionName{Key: k.Name})
		if k.Err != nil {
			// Mark the whole key as listed, so that prune keeps all its versions.
			c.listed.Add(entry(whole))
			c.run.Skip("object", c.label(whole), k.Err.Error())
		}
		for _, v := range k.Versions {
			name := object.VersionName{Key: k.Name, ID: cmp.Or(v.ID, rows.NullVersion)}
			if err := name.Validate(); err != nil {
				c.run.Skip("object", c.label(name), reasonOf(err))
			} else if c.listed.Add(entry(name)) {
				byKey[i] = append(byKey[i], &task{name: name, version: v})
			}
		}
	}
	if err := c.lookup(ctx, slices.Concat(byKey...)); err != nil {
		return err
	}
	for _, versions := range byKey {
		setOrder(versions)
		for _, t := range versions {
			if err := push(ctx, to, t); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *bucketCopy) lookup(ctx context.Context, all []*task) error {
	if !c.existed {
		return nil
	}
	for tasks := range slices.Chunk(all, object.MaxListKeys) {
		names := make([]object.VersionName, len(tasks))
		for i, t := range tasks {
			names[i] = t.name
		}
		states, err := callTarget(ctx, func() ([]object.ImportState, error) {
			return c.to.Admin.FindImported(ctx, c.bucket.Name, names)
		})
		if err != nil {
			return err
		}
		for i, state := range states {
			tasks[i].have = state
		}
	}
	return nil
}

// setOrder assigns decreasing sort positions, derived from modification times, to a key's versions, which are given
// newest first. A version with an ID keeps its existing position in the target. The null version may have been
// overwritten, so it can move.
func setOrder(versions []*task) {
	fixed := func(t *task) bool { return t.have.Order != 0 && t.name.ID != rows.NullVersion }
	// Go from oldest to newest, placing each version above the previous one. An Order of 0 means not in the target.
	below, now := int64(0), time.Now().UnixMilli()
	for _, t := range slices.Backward(versions) {
		t.order = max(below+orderStep, min(max(t.version.Modified.UnixMilli(), 0), now)*1e6)
		// Keep an existing position that is still in order and at most a millisecond too low.
		if t.have.Order > below && t.have.Order >= t.order-1e6 || fixed(t) {
			t.order = t.have.Order
		}
		below = t.order
	}
	// A fixed position may be lower than an older version's. Move the older version below it.
	for i := 1; i < len(versions); i++ {
		if t := versions[i]; !fixed(t) {
			t.order = min(t.order, versions[i-1].order-1)
		}
	}
}

// prune deletes the versions that came from the source, and that the source no longer has.
func (c *bucketCopy) prune(ctx context.Context) error {
	for from, more := []byte(nil), true; more; more = from != nil {
		page, err := callTarget(ctx, func() (object.ImportedPage, error) {
			return c.to.Admin.ListImported(ctx, c.bucket.Name, c.run.source, from)
		})
		if err != nil {
			return err
		}
		var deleted []*change
		for _, name := range page.Versions {
			if c.listed.Has(entry(name)) || c.listed.Has(entry(object.VersionName{Key: name.Key})) {
				continue
			}
			if err := c.confirmDeleted(ctx, name); err == nil {
				deleted = append(deleted, &change{ImportInput: object.ImportInput{
					VersionName: name, Action: object.ImportDelete, Stamp: rows.Stamp{Source: c.run.source},
					Account: c.to.Account,
				}})
			} else if err := c.report(ctx, "object", c.label(name), err); err != nil {
				return err
			}
		}
		for batch := range slices.Chunk(deleted, adminapi.MaxImportVersions) {
			if err := c.store(ctx, batch); err != nil {
				return err
			}
		}
		from = page.Next
	}
	return nil
}

func (c *bucketCopy) confirmDeleted(ctx context.Context, n object.VersionName) error {
	prober, ok := c.from.(Prober)
	if !ok {
		return nil
	}
	exists, err := Retry(ctx, func() (bool, error) { return prober.Exists(ctx, c.bucket, n.Key, n.ID) })
	if exists {
		return errors.New("the source has the version but has not listed it; the target keeps the earlier copy")
	}
	return err
}
