package replicated

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// digest is the hash of a replica at the log entry that requested the hash.
type digest struct {
	id   proposalID
	done chan struct{}
	sum  string // the hash, or the reason why there is none
}

// Compare makes the nodes hash their replicas of a shard at the same log entry. It returns the nodes grouped by hash,
// so more than one map entry means that replicas differ or cannot be read. Nodes that are unreachable or far behind are
// omitted.
func (st *Store) Compare(ctx context.Context, s kv.Shard) (map[string][]string, error) {
	g, err := st.group(ctx, s)
	if err != nil {
		return nil, err
	}
	id := proposalID{rand.Uint64(), rand.Uint64()}
	if _, err := g.commit(ctx, command{format: commandDigest, id: id, batch: new(kv.Batch)}); err != nil {
		return nil, err
	}
	bySum := make(map[string][]string)
	for _, server := range g.servers() {
		node, d := string(server.ID), new(peer.Decoder)
		if node == st.id {
			d.Rest, d.Err = g.serveDigest(ctx, id)
		} else {
			d = g.call(ctx, node, g.request(opDigest).Uint(id[:]...))
		}
		if d.Err == nil {
			bySum[string(d.Rest)] = append(bySum[string(d.Rest)], node)
		}
	}
	return bySum, ctx.Err()
}

// beginDigest hashes the state as it is now, in the background. It is called before the entry is applied.
func (g *group) beginDigest(id proposalID, position uint64) {
	v, err := g.st.cfg.State.View(g.st.lifetime, g.shard)
	if err != nil {
		return
	}
	if g.st.cfg.State.Position(g.shard) >= position { // the log is being replayed, or a snapshot was ahead
		_ = v.Close()
		return
	}
	d := &digest{id: id, done: make(chan struct{})}
	g.digest.Store(d)
	g.st.tasks.Go(func() {
		defer close(d.done)
		h, it := sha256.New(), v.Scan(kv.ScanOptions{})
		row, begun := peer.Message{}, time.Now()
		for ok := it.First(); ok && g.st.Err() == nil; ok = it.Next() {
			row = row[:0].Bytes(it.Key()).Uint(uint64(it.Revision())).Bytes(it.Value())
			h.Write(row)
			if took := time.Since(begun); took > retryPause { // leave half the time to requests
				peer.Sleep(g.st.lifetime, took)
				begun = time.Now()
			}
		}
		d.sum = fmt.Sprintf("%d:%x", v.Index(), h.Sum(nil))
		if err := errors.Join(it.Close(), v.Close()); err != nil {
			d.sum = err.Error()
		}
	})
}

func (g *group) serveDigest(ctx context.Context, id proposalID) ([]byte, error) {
	err := g.catchUp(ctx)
	d := g.digest.Load()
	if err != nil || d == nil || d.id != id {
		return nil, errors.New("this node has no such digest")
	}
	select {
	case <-d.done:
		return []byte(d.sum), g.st.Err()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
