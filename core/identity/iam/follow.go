package iam

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// open loads the initial rows, and watches the metadata store until close is called.
func (c *cache) open(ctx context.Context) (err error) {
	c.rows, err = controlstore.LoadAndWatch(ctx, c.store, c.log, controlstore.Memory{
		Prefix: rowPrefix, What: "accounts", Load: c.load, Apply: c.apply,
	})
	// Lookups need the index only if some accounts are not in memory.
	if err == nil && !c.ifComplete(func(*directory) {}) {
		if _, err = c.openIndex(ctx); err != nil {
			c.close()
		}
	}
	return err
}

func (c *cache) close() {
	c.rows.Close()
	c.index.Lock()
	defer c.index.Unlock()
	if c.index.Index != nil && !c.index.closed {
		c.index.Close()
	}
	c.index.closed = true
}

// load replaces the directory with the rows of a snapshot. If the rows would fill more than a quarter of the cache, the
// new directory has only the root's account.
func (c *cache) load(it kv.Iterator, _ kv.Index) (err error) {
	d, size := c.newDirectory(), 0
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if size += rowSize(it.Key(), it.Value()); c.limit > 0 && size > c.limit/4 {
			d, err = c.readRoot()
			break
		}
		err = d.add(it.Key(), it.Value(), it.Revision())
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return err
	}
	d.compile()
	c.Lock()
	defer c.Unlock()
	c.generation.Add(1)
	c.dir = d
	return nil
}

// readRoot returns a directory with only the root's account and the global rows.
func (c *cache) readRoot() (*directory, error) {
	d := c.newDirectory()
	d.partial = true
	return d, c.view(func(_ context.Context, v kv.View) error {
		d.since = v.Index()
		err := errors.Join(d.readRow(v, rowRoot), d.readRow(v, rowVersion), d.readRows(v, rowAWSPolicy))
		if err != nil {
			return err
		} else if d.root.Account == "" { // the first commit of this package writes the row
			return errors.New("the row of the root is missing")
		}
		return d.readAccount(v, d.root.Account)
	})
}

// apply applies one commit to the directory.
func (c *cache) apply(ev kv.Event) {
	if !slices.ContainsFunc(ev.Puts, func(p kv.KV) bool { return isOwnRow(p.Key) }) &&
		!slices.ContainsFunc(ev.Deletes, isOwnRow) {
		return
	}
	c.Lock()
	defer c.Unlock()
	c.generation.Add(1)
	d := c.dir
	if err := d.apply(ev); err != nil {
		c.log.Error("account row is unreadable", "err", err)
	}
	d.compile()
	d.residents.Applied(ev)
}

// update calls plan with the cache locked and commits the batch, unless the batch is empty. The directory has the
// root's account and the given account, which may be "". The checks run before plan and without the lock, and may look
// at other accounts.
//
// All changes conflict with each other, so plan and the checks may rely on all that they read. Changes on this node are
// serialized; after a change by another node, the checks and plan are called again. Only one change of each account
// waits for the writer at a time, so an account with many changes cannot starve the others. When update returns,
// the directory includes the change.
func (s *Service) update(
	ctx context.Context, account, op string, plan func(*kv.Batch) error, checks ...func() error,
) error {
	done, err := s.writers.take(ctx, account)
	if err != nil {
		return controlstore.Failed(op, err)
	}
	defer done()
	c := s.cache
	// Preload before taking the writer lock, so that other accounts do not wait.
	if err := c.read(account, func(*directory) {}); err != nil {
		return err
	}
	select {
	case s.writer <- struct{}{}:
		defer func() { <-s.writer }()
	case <-ctx.Done():
		return controlstore.Failed(op, ctx.Err())
	}
	return controlstore.Update(ctx, s.store, op, func(b *kv.Batch) error {
		c.RLock()
		version := c.dir.version // read first, so that the commit condition also covers the unlocked checks
		c.RUnlock()
		for _, check := range checks {
			if err := check(); err != nil {
				return err
			}
		}
		if _, err := c.lock(account); err != nil {
			return err
		}
		defer c.RUnlock()
		if err := c.dir.checkNotReplaced(ctx); err != nil {
			return err
		}
		if err := plan(b); err != nil || len(b.Ops) == 0 {
			return err
		}
		if op != opImport && s.sharing(account).Exposed {
			if err := c.dir.planRevocations(b, account); err != nil {
				return err
			}
		}
		b.IfRevision([]byte(rowVersion), version)
		b.Put([]byte(rowVersion), nil)
		return nil
	}, c.rows)
}

type authorizedKey struct{}

// WithAuthorized records that a request was authorized against e, to close a time-of-check to time-of-use race. The
// request's changes fail if e has since been replaced by an entity of the same name, whose path or tags may differ.
func WithAuthorized(ctx context.Context, e Entity) context.Context {
	return context.WithValue(ctx, authorizedKey{}, e)
}

func (d *directory) checkNotReplaced(ctx context.Context) error {
	e, _ := ctx.Value(authorizedKey{}).(Entity)
	if now := d.lookup(e.Holder()); now != nil && now.common().ID != e.ID {
		return e.Kind.NotFound(e.Name)
	}
	return nil
}
