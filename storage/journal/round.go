package journal

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

const (
	// maxCheckpointAge limits how long deleted rows stay in the journal.
	maxCheckpointAge = 7 * 24 * time.Hour
	// blobOverhead is the least space that a segment takes on a device.
	blobOverhead = 4 << 10
)

// round writes the segments for one snapshot. It implements local.RowWriter.
type round struct {
	*Writer
	ctx        context.Context
	masterKeys [][]byte
	began      time.Time
	head       head

	rowBytes int // of the rows so far, except the shards' own records
	segments []segment
}

// write appends the changes of a snapshot and the next slice of a checkpoint, and updates r.head. If there are neither,
// it writes no segment.
func (r *round) write(snap local.Snapshot) error {
	h := &r.head
	// With the time in it, the chain of a store that was rolled back overtakes the abandoned chain.
	h.Sequence = max(h.Sequence, r.began.UnixMicro())
	now := checkpoint{Sequence: h.Sequence + 1, Began: r.began, MasterKeys: len(r.masterKeys)}
	for s := range kv.Shard(r.Replica.Shards()) {
		now.StoreBytes += r.Replica.Size(s, nil, nil)
	}
	due := h.Running.Sequence == 0 && r.checkpointDue(now)
	err := snap.Changes(h.Indexes, r)
	if gap := errors.Is(err, kv.ErrCompacted); gap || due && err == nil {
		h.Gap, h.Running, h.Cursor = gap, now, nil
	} else if err != nil {
		return err
	}
	if h.Running.Sequence == 0 && r.rowBytes == 0 {
		return nil
	}
	if h.Running.Sequence != 0 {
		// The checkpoint advances faster than the store can grow.
		if h.Cursor, err = snap.Rows(h.Cursor, max(r.SliceBytes, 2*r.rowBytes), r); err != nil {
			return err
		}
		if h.Cursor == nil {
			h.Gap, h.Complete, h.Running = false, h.Running, checkpoint{}
			defer func() { h.Appended = 0 }()
		}
	}
	h.Indexes = snap.Indexes()
	if h.Gap {
		return r.flush(0)
	}
	return r.flush(h.Complete.Sequence)
}

func (r *round) checkpointDue(now checkpoint) bool {
	last, size := r.head.Complete, now.StoreBytes+uint64(r.SliceBytes)
	return r.head.Appended > size || last.StoreBytes > 2*size || last.MasterKeys < now.MasterKeys ||
		now.Began.Sub(last.Began).Abs() > maxCheckpointAge
}

func (r *round) Put(key, value []byte) error  { return r.add(false, key, value) }
func (r *round) Delete(key, end []byte) error { return r.add(true, key, end) }

func (r *round) add(deleted bool, key, value []byte) error {
	if shard, row, ok := fsm.SplitKey(key); shard == kv.Control && bytes.HasPrefix(row, []byte(RowPrefix)) {
		return nil
	} else if ok {
		r.rowBytes += len(key) + len(value)
	}
	r.pending = appendChange(r.pending, deleted, key, value)
	if len(r.pending) < r.SliceBytes/segmentsPerSlice || r.rowBytes == 0 {
		return nil
	}
	return r.flush(0)
}

// flush writes the pending changes as a segment with the given header.Base.
func (r *round) flush(base int64) error {
	h := &r.head
	h.Sequence++
	//lint:ignore SA1019 the Raft log uses S2 too
	r.compressed = s2.Encode(r.compressed, r.pending)
	s, err := writeSegment(r.ctx, r.Pool, r.masterKeys[len(r.masterKeys)-1], header{
		Format: format, Shards: uint16(r.Replica.Shards()), Sequence: h.Sequence, Previous: h.Last, Base: base,
		Time: r.began.UnixMilli(),
	}, r.compressed)
	r.pending, r.segments = r.pending[:0], append(r.segments, s)
	h.Last, h.Appended = s.Ref.ID, h.Appended+uint64(s.Ref.Size)+blobOverhead
	return err
}
