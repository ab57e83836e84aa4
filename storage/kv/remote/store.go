// Package remote implements the metadata store for a node that has no replica. It forwards each read and commit to a
// server: a node that has a replica and calls [Serve].
//
// # Guarantees
//
// The store has the guarantees of package kv. In particular:
//
//   - A commit is sent again only when it is known to have failed. If its server is lost meanwhile, the outcome is
//     unknown.
//   - Reads and watches fail over to another server when one is lost or has no majority. A view ends with its server.
//   - Concurrent Gets share calls. A Get may wait up to 250 ms for the call of another Get.
//   - Watchers share the events that they fetch. While commits follow each other closely, those of other nodes arrive
//     up to 50 ms late.
//   - Concurrent batches for the control shard, including those of several nodes, may share a commit and its index.
//
// # Dependencies
//
// The caller supplies the list of nodes with replicas through [Store.SetServers].
package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// retryPause is the time between the first attempts to reach a server. It grows, because thousands of nodes may try.
const retryPause = 50 * time.Millisecond

// Config configures a Store. The caller closes Node after the store.
type Config struct {
	Node    *peer.Node
	Shards  int           // number of shards of the servers
	Timeout time.Duration // how long a read or a commit looks for a server that has a majority

	Heartbeats string // see ServerConfig
}

// Store implements kv.Store.
type Store struct {
	cfg     Config
	servers servers
	feeds   []*feed     // by shard
	gets    []*getQueue // by shard

	share  atomic.Pointer[follower] // see FollowShare
	silent atomic.Pointer[silentNodes]

	viewing, getting slots

	commits, conflicts atomic.Uint64
	views, watchers    atomic.Int64

	lifetime context.Context
	end      context.CancelFunc
}

var _ kv.Store = (*Store)(nil)

// Open returns a store. It makes no call yet.
func Open(cfg Config) *Store {
	st := &Store{cfg: cfg, servers: servers{node: cfg.Node}}
	st.viewing, st.getting = make(slots, maxPaced), make(slots, maxPaced)
	st.silent.Store(new(silentNodes))
	st.lifetime, st.end = context.WithCancel(context.Background())
	for s := range kv.Shard(cfg.Shards) {
		st.feeds = append(st.feeds, newFeed(st, s))
		st.gets = append(st.gets, &getQueue{turn: make(chan struct{}, 1), waiting: map[*get]bool{}})
	}
	return st
}

// SetServers sets the IDs of the nodes that have replicas.
func (st *Store) SetServers(ids []string) { st.servers.set(ids) }

// Silent reports whether a node was unreachable for the server when the server last sent events.
func (st *Store) Silent(id string) bool {
	return slices.Contains(strings.Fields(string(st.silent.Load().ids)), id)
}

// readNews decodes the cluster status piggybacked on a response (see appendNews), and updates the preferred server and
// the list of unreachable nodes.
func (st *Store) readNews(d *peer.Decoder) {
	st.servers.prefer(string(d.Bytes()))
	if ids := d.Bytes(); string(ids) != sameNews {
		st.silent.Store(&silentNodes{ids: bytes.Clone(ids), sum: xxh3.Hash(ids)})
	}
}

// check returns an error if a call must not begin.
func (st *Store) check(ctx context.Context, s kv.Shard) error {
	switch {
	case st.lifetime.Err() != nil:
		return kv.ErrClosed
	case int(s) >= st.cfg.Shards:
		return fmt.Errorf("%w: %d of %d", kv.ErrNoShard, s, st.cfg.Shards)
	}
	return ctx.Err()
}

// retry calls f with one server after the other, until it returns anything but errTryAnother.
func (st *Store) retry(ctx context.Context, s kv.Shard, f func(ctx context.Context, server string) error) error {
	if err := st.check(ctx, s); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, st.cfg.Timeout)
	defer cancel()
	defer context.AfterFunc(st.lifetime, cancel)()
	for pause := retryPause; ; pause = max(retryPause, min(pause+pause/2, st.cfg.Timeout/20)) {
		server := st.servers.current()
		err := f(limited, server)
		again := errors.Is(err, errTryAnother)
		if errors.Is(err, errAbandoned) {
			continue
		}
		if (again || errors.Is(err, kv.ErrUnknownOutcome)) && !errors.Is(limited.Err(), context.Canceled) {
			st.servers.avoid(server)
		}
		if !again {
			return err
		}
		st.servers.wait(limited, pause/2+rand.N(pause))
		if limited.Err() != nil {
			if ended := st.check(ctx, s); ended != nil {
				return ended
			}
			return fmt.Errorf("%w: shard %d: %v", kv.ErrUnavailable, s, err)
		}
	}
}

// read makes a call that changes nothing, and returns a decoder for the response.
func (st *Store) read(ctx context.Context, s kv.Shard, request []byte) (d *peer.Decoder, err error) {
	err = st.retry(ctx, s, func(ctx context.Context, server string) error {
		d, err = decodeResponse(st.call(ctx, server, request))
		return err
	})
	return d, err
}

// Commit implements kv.Store.
func (st *Store) Commit(ctx context.Context, s kv.Shard, b *kv.Batch) (res kv.Result, err error) {
	if err := kv.CheckCommit(ctx, b); err != nil {
		return res, err
	}
	// A node with a share merges its control shard commits, except heartbeats.
	if f := st.follower(s); f != nil && !isHeartbeat(b, st.cfg.Heartbeats) && st.check(ctx, s) == nil {
		return f.commits.Commit(ctx, b)
	}
	return st.commit(ctx, s, b)
}

func (st *Store) commit(ctx context.Context, s kv.Shard, b *kv.Batch) (res kv.Result, err error) {
	m := replicated.AppendBatch(request(opCommit, s).Uint(uint64(kv.ReserveOf(ctx))), b)
	full := map[string]bool{}
	err = st.retry(ctx, s, func(ctx context.Context, server string) error {
		response, err := st.call(ctx, server, m)
		// Unless the call was rejected or never sent, the server may have applied the batch.
		if _, refused := errors.AsType[peer.RemoteError](err); err != nil && !refused &&
			!errors.Is(err, peer.ErrUnreachable) {
			return fmt.Errorf("%w: shard %d: %w", kv.ErrUnknownOutcome, s, err)
		}
		d, err := decodeResponse(response, err)
		if errors.Is(err, kv.ErrNoSpace) && !full[server] { // only this server's disk may be full, so try the others
			full[server] = true
			return fmt.Errorf("%w: %v", errTryAnother, err)
		} else if err != nil {
			return err
		}
		index, cond := kv.Index(d.Uint()), d.Uint()
		switch {
		case d.Err != nil || index == 0 && cond >= uint64(len(b.Conds)):
			return fmt.Errorf("%w: shard %d: %w", kv.ErrUnknownOutcome, s, peer.ErrMalformed)
		// Index 0 means that the condition at position cond failed.
		case index == 0:
			st.conflicts.Add(1)
			return &kv.ConditionError{Cond: int(cond), Kind: b.Conds[cond].Kind, Key: b.Conds[cond].Key}
		}
		res.Index = index
		st.commits.Add(1)
		st.feeds[s].expect(index)
		return nil
	})
	return res, err
}

// Index returns an index that includes every commit of a shard before the call. Watchers get the events up to it
// without delay.
func (st *Store) Index(ctx context.Context, s kv.Shard) (kv.Index, error) {
	if f := st.follower(s); f != nil {
		return f.Sync(ctx)
	}
	d, err := st.read(ctx, s, request(opIndex, s))
	if err != nil {
		return 0, err
	}
	index := kv.Index(d.Uint())
	st.feeds[s].expect(index)
	return index, d.Err
}

// Shards implements kv.Store.
func (st *Store) Shards() int { return st.cfg.Shards }

// Usage implements kv.Store. It counts the calls of this node.
func (st *Store) Usage() kv.Usage {
	if st.lifetime.Err() != nil {
		return kv.Usage{}
	}
	return kv.Usage{
		Commits: st.commits.Load(), Conflicts: st.conflicts.Load(), Views: int(st.views.Load()),
		Watchers: int(st.watchers.Load()),
	}
}

// Close implements kv.Store.
func (st *Store) Close() error {
	st.end()
	if f := st.share.Load(); f != nil {
		<-f.stopped
	}
	return nil
}
