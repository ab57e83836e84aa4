package remote

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Reads under kv.AllowStale come from the node's local copy of its control shard rows (see kv.Share). They never return
// older data than what this node has seen: each commit and each read from a server records how new the copy must be
// before it is read again.

// observe records that this node has seen the commit with the given index, so later stale reads must include it. An
// index of 0 stands for all commits so far, and forces a sync.
func (f *follower) observe(index kv.Index) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.floor = max(f.floor, index)
	if index == 0 {
		f.due = f.begun.Load() + 1
	}
}

// readable reports whether the copy includes all that this node has seen.
func (f *follower) readable() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.succeeded >= f.due && f.Index() >= f.floor
}

// maxEcho is how long a commit waits for the delta that has its changes.
const maxEcho = 250 * time.Millisecond

// commit commits a batch to the control shard.
func (f *follower) commit(b *kv.Batch, reserve kv.Reserve) (kv.Result, error) {
	echoes := slices.ContainsFunc(b.Ops, func(op kv.Op) bool { _, err := f.copy.Get(op.Key); return err == nil })
	result, err := f.st.commit(kv.WithReserve(f.st.lifetime, reserve), kv.Control, b)
	f.committed(result.Index, echoes)
	return result, err
}

// committed records a commit. If the commit has changed the share (echoes is true), committed waits for the delta that
// is bound to follow, which spares the next read a call.
func (f *follower) committed(commit kv.Index, echoes bool) {
	defer f.observe(commit)
	for late := time.After(maxEcho); echoes; {
		index, _, moved := f.copy.State()
		if index >= commit {
			break
		}
		f.fetchNow()
		select {
		case <-moved:
		case <-late:
			echoes = false
		}
	}
}

// Committed makes later reads include a commit to the control shard that a server has made for this node. The index 0
// means any commit so far. inShare indicates that the commit has changed a row of this node's share.
func (st *Store) Committed(index kv.Index, inShare bool) {
	if f := st.share.Load(); f != nil {
		f.committed(index, inShare)
	}
}

// get is Store.Get for the control shard.
func (f *follower) get(ctx context.Context, key []byte) (kv.Value, error) {
	if !f.Keeps(key) {
		return f.st.get(ctx, kv.Control, key)
	}
	if kv.StaleAllowed(ctx) {
		if _, err := f.Sync(ctx); err != nil {
			return kv.Value{}, err
		}
		// A miss is conclusive only under this node's own prefixes, whose rows are all in the copy.
		if v, err := f.copy.Get(key); err == nil || f.Own(f.Node(), key) != nil {
			return kv.Value{Data: bytes.Clone(v.Data), Revision: v.Revision}, err
		}
	}
	v, err := f.st.get(ctx, kv.Control, key)
	if err == nil || errors.Is(err, kv.ErrNotFound) {
		f.observe(v.Revision)
	}
	return v, err
}

// staleView is a snapshot of the copy. It opens a view on a server for the first read that the copy cannot serve.
type staleView struct {
	kv.View
	f   *follower
	ctx context.Context

	opening sync.Once
	remote  *view
}

func (v *staleView) server() *view {
	v.opening.Do(func() {
		var err error
		if v.remote, err = v.f.st.view(v.ctx, kv.Control); err != nil {
			v.remote = &view{err: err}
		}
	})
	return v.remote
}

func (v *staleView) Get(key []byte) (kv.Value, error) {
	if value, err := v.View.Get(key); err == nil || v.f.Own(v.f.Node(), key) != nil {
		return kv.Value{Data: bytes.Clone(value.Data), Revision: value.Revision}, err
	}
	return v.server().Get(key)
}

func (v *staleView) Scan(o kv.ScanOptions) kv.Iterator {
	own := v.f.Own(v.f.Node(), o.Lower)
	if own != nil && o.Upper != nil && bytes.Compare(o.Upper, keys.PrefixEnd(own)) <= 0 {
		return v.View.Scan(o)
	}
	return v.server().Scan(o)
}

func (v *staleView) Close() error {
	if v.remote == nil {
		return nil
	}
	return v.remote.Close()
}
