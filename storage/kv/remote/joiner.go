package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// heartbeatDelay is how long a heartbeat waits to be merged with others. commitDelay is the same for all other
	// batches.
	heartbeatDelay, commitDelay = 25 * time.Millisecond, 2 * time.Millisecond
	// heartbeatsLen limits the size of a merged heartbeat batch, so that a full store still accepts it. jointLen is the
	// limit for other merged batches.
	heartbeatsLen, jointLen = 16 << 10, 256 << 10
)

func isHeartbeat(b *kv.Batch, prefix string) bool {
	return prefix != "" && len(b.Conds) == 0 && !slices.ContainsFunc(b.Ops, func(op kv.Op) bool {
		return op.Kind != kv.OpPut && op.Kind != kv.OpDelete || !bytes.HasPrefix(op.Key, []byte(prefix))
	})
}

// joiner implements group commit: it merges concurrent batches into one. It joins only batches whose order does not
// matter, so the joint commit has the same effect as committing them one by one. No caller gets its result before that
// commit is durable. The batches that arrive during one round form the next, so the slower the store is, the fewer
// commits it gets.
type joiner struct {
	commit func(*kv.Batch, kv.Reserve) (kv.Result, error)
	delay  time.Duration // before each round
	maxLen int           // bytes of a joint batch

	mu      sync.Mutex
	waiting []*member
	running bool
}

// member is one caller's batch in a group commit.
type member struct {
	*kv.Batch
	reserve kv.Reserve
	done    chan struct{}
	result  kv.Result
	err     error
}

func (m *member) finish(result kv.Result, err error) {
	m.result, m.err = result, err
	close(m.done)
}

// Commit is like kv.Store.Commit, for a valid batch.
func (j *joiner) Commit(ctx context.Context, b *kv.Batch) (kv.Result, error) {
	m := &member{Batch: b, reserve: kv.ReserveOf(ctx), done: make(chan struct{})}
	j.mu.Lock()
	j.waiting = append(j.waiting, m)
	if !j.running {
		j.running = true
		go j.run()
	}
	j.mu.Unlock()
	select {
	case <-m.done:
		return m.result, m.err
	case <-ctx.Done():
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if at := slices.Index(j.waiting, m); at >= 0 {
		j.waiting = slices.Delete(j.waiting, at, at+1)
		return kv.Result{}, ctx.Err()
	}
	return kv.Result{}, fmt.Errorf("%w: %w", kv.ErrUnknownOutcome, ctx.Err())
}

func (j *joiner) run() {
	for more := true; more; {
		time.Sleep(j.delay)
		j.mu.Lock()
		round := j.waiting
		j.waiting = nil
		j.mu.Unlock()
		var others sync.WaitGroup
		for len(round) > 0 {
			group := round[:j.joinable(round)]
			if round = round[len(group):]; len(round) == 0 {
				j.commitGroup(group)
			} else {
				others.Go(func() { j.commitGroup(group) })
			}
		}
		others.Wait()
		j.mu.Lock()
		j.running = len(j.waiting) > 0
		more = j.running
		j.mu.Unlock()
	}
}

// joinable returns how many of the first members can share a commit. Two members may have a key in common only if both
// just test the key, both delete it, or both add to it.
func (j *joiner) joinable(all []*member) int {
	type use struct {
		member int // -1 for several
		kind   kv.OpKind
	}
	const tested kv.OpKind = 0
	uses, size, ok := map[string]use{}, 0, len(all) > 1
	note := func(key []byte, now use) {
		// A key that one member uses twice is treated as a put, which no other member may share.
		if before, used := uses[string(key)]; used && before.member == now.member {
			now.kind = kv.OpPut
		} else if used {
			ok, now.member = ok && before.kind == now.kind && now.kind != kv.OpPut, -1
		}
		uses[string(key)], ok = now, ok && now.kind != kv.OpDeleteRange
	}
	for n, m := range all {
		size += m.Len()
		ok = ok && size <= j.maxLen
		for k := 0; ok && k < len(m.Conds); k++ {
			note(m.Conds[k].Key, use{n, tested})
		}
		for k := 0; ok && k < len(m.Ops); k++ {
			note(m.Ops[k].Key, use{n, m.Ops[k].Kind})
		}
		if !ok {
			return max(n, 1)
		}
	}
	return len(all)
}

// join returns the joint batch of members that joinable has accepted.
func join(group []*member) *kv.Batch {
	if len(group) == 1 {
		return group[0].Batch
	}
	var joint kv.Batch
	joint.Grow(len(group) * len(group[0].Ops))
	positions := map[string]int{}
	for _, m := range group {
		joint.Conds = append(joint.Conds, m.Conds...)
		for _, op := range m.Ops {
			at, twice := positions[string(op.Key)]
			// After an overflow the key stays in the batch twice, which the store refuses.
			if twice && (joint.Ops[at].Delta+op.Delta < joint.Ops[at].Delta) == (op.Delta < 0) {
				joint.Ops[at].Delta += op.Delta
				continue
			} else if op.Kind != kv.OpPut {
				positions[string(op.Key)] = len(joint.Ops)
			}
			joint.Ops = append(joint.Ops, op)
		}
	}
	return new(kv.BatchOf(joint.Conds, joint.Ops))
}

// commitGroup commits the members as one batch and delivers their results. If one of them makes the joint commit fail,
// each is committed by itself.
func (j *joiner) commitGroup(group []*member) {
	reserve := kv.ReserveAll
	for _, m := range group {
		reserve = min(reserve, m.reserve)
	}
	result, err := j.commit(join(group), reserve)
	// common means that the outcome applies to all members, so separate commits would be useless or unsafe.
	common := err == nil || len(group) == 1 || errors.Is(err, kv.ErrUnknownOutcome) ||
		errors.Is(markRetryable(err), errTryAnother)
	var single sync.WaitGroup
	for _, m := range group {
		if common {
			m.finish(result, err)
		} else {
			single.Go(func() { m.finish(j.commit(m.Batch, m.reserve)) })
		}
	}
	single.Wait()
}
