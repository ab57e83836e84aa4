package controlstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
)

// Memory is a copy of rows that a Follower keeps up to date. The Follower calls one function at a time.
type Memory struct {
	Prefix string // prefix of the rows; empty means all
	What   string // what the rows hold, for logs: "accounts"
	// Load replaces the copy with the rows of a snapshot, whose last commit is index. If Load fails, the copy must stay
	// unchanged. So Load must close the iterator before it replaces the copy, because only closing distinguishes an
	// error from the end of the rows.
	Load func(rows kv.Iterator, index kv.Index) error
	// If the copy is kept in Table, set LoadView instead of Load. The copy is reloaded if the Table fails.
	Table    *derived.Table
	LoadView func(context.Context, kv.View) error
	// Apply applies one commit. The commit may have changed only rows with other prefixes.
	Apply func(kv.Event)
	// Awaited indicates that whoever needs a current copy calls [Follower.Await]. Otherwise every request to a cluster
	// node waits for the copy.
	Awaited bool
}

// Follower applies the commits of the control shard to a Memory. It is safe for concurrent use.
type Follower struct {
	store  kv.Store
	mem    Memory
	listed kv.Index // last commit of the snapshot that was loaded

	cancel  context.CancelFunc
	stopped chan struct{} // closed when the subscription has ended

	mu struct {
		sync.Mutex
		applied kv.Index      // last commit that the copy includes
		moved   chan struct{} // closed and replaced when applied grows
	}
}

// LoadAndWatch loads the rows and then watches the metadata store, until Close is called or the metadata store is
// closed. ctx applies to the first loading only.
func LoadAndWatch(ctx context.Context, store kv.Store, log *slog.Logger, mem Memory) (*Follower, error) {
	f := &Follower{store: store, mem: mem, stopped: make(chan struct{})}
	f.mu.moved = make(chan struct{})
	sub := kv.Subscription{
		Store: store, Logger: log.With("rows", mem.What), List: f.list, Apply: f.apply, Cache: !mem.Awaited,
		Prefix: mem.Prefix,
	}
	err := sub.Start(ctx)
	if err != nil && mem.Table != nil && mem.Table.Err() != nil { // the table failed, but its source rows may be intact
		err = sub.Start(ctx)
	}
	if err != nil {
		return nil, err
	}
	run, cancel := context.WithCancel(context.WithoutCancel(ctx))
	f.cancel = cancel
	go func() {
		defer close(f.stopped)
		if mem.Table != nil {
			mem.Table.Subscribe(run, &sub)
		} else {
			sub.Run(run)
		}
	}()
	return f, nil
}

// Close stops watching the metadata store. The copy is left unchanged.
func (f *Follower) Close() {
	f.cancel()
	<-f.stopped
}

// list loads all rows from a snapshot.
func (f *Follower) list(ctx context.Context) error {
	v, err := f.view(ctx)
	if err == nil {
		f.listed = v.Index()
		err = errors.Join(f.load(ctx, v), v.Close())
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", f.mem.What, err)
	}
	f.advance(f.listed)
	return nil
}

func (f *Follower) load(ctx context.Context, v kv.View) error {
	if f.mem.LoadView != nil {
		return f.mem.LoadView(ctx, v)
	}
	it := v.Scan(kv.ScanOptions{Lower: []byte(f.mem.Prefix), Upper: keys.PrefixEnd([]byte(f.mem.Prefix))})
	return errors.Join(f.mem.Load(it, v.Index()), it.Close())
}

// view returns a snapshot of the rows, from the node's partial replica (its share) if that covers the prefix.
func (f *Follower) view(ctx context.Context) (kv.View, error) {
	if own := kv.ShareOf(f.store); own != nil && own.Covers(f.mem.Prefix) {
		return own.List(ctx, f.mem.Prefix)
	}
	return f.store.View(ctx, kv.Control)
}

// apply applies a commit, unless the snapshot included it.
func (f *Follower) apply(_ context.Context, ev kv.Event) error {
	if ev.Index > f.listed {
		f.mem.Apply(ev)
		f.advance(ev.Index)
	}
	return nil
}

// advance records that the copy includes all commits up to index.
func (f *Follower) advance(index kv.Index) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.applied = max(f.mu.applied, index)
	close(f.mu.moved)
	f.mu.moved = make(chan struct{})
}

// Await returns once the copy includes the commit index.
func (f *Follower) Await(ctx context.Context, index kv.Index) error {
	for {
		f.mu.Lock()
		done, moved := f.mu.applied >= index, f.mu.moved
		f.mu.Unlock()
		if done {
			return nil
		}
		// If this node has a partial replica (a share) that lacks the commit, make it catch up.
		if own := kv.ShareOf(f.store); own != nil && own.Index() < index {
			// After an error, the share catches up as soon as it reaches a server.
			_, _ = own.Sync(kv.AllowStale(ctx, false))
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		case <-f.stopped:
			return kv.ErrClosed
		}
	}
}

// CatchUp returns once the copy includes every commit that is durable at the time of the call.
func (f *Follower) CatchUp(ctx context.Context) error {
	if own := kv.ShareOf(f.store); own != nil {
		index, err := own.Sync(ctx)
		if err != nil {
			return err
		}
		return f.Await(ctx, index)
	}
	v, err := f.store.View(ctx, kv.Control)
	if err != nil {
		return err
	}
	index := v.Index()
	return errors.Join(v.Close(), f.Await(ctx, index))
}
