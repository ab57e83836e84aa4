package journal

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// RowPrefix begins the journal's own rows in the control shard. They are not written to the journal.
const RowPrefix = "journal."

const headRow, segmentPrefix = RowPrefix + "head", RowPrefix + "segment."

// head is the state after the last round.
type head struct {
	Sequence int64      `json:"sequence"` // of the last segment
	Last     blobref.ID `json:"last"`
	// Indexes is the last commit of each shard. It is nil if the next round must start a new chain.
	Indexes []kv.Index `json:"indexes"`
	// Gap means that changes since Complete are missing, so no round is a recovery point until Running is complete.
	Gap bool `json:"gap,omitempty"`

	Complete checkpoint `json:"complete,omitzero"`
	Appended uint64     `json:"appended"` // bytes since Complete ended
	Running  checkpoint `json:"running,omitzero"`
	Cursor   []byte     `json:"cursor,omitempty"` // the next stored key of Running

	revision kv.Index
}

// checkpoint describes the start of a checkpoint. The zero value means none.
type checkpoint struct {
	Sequence   int64     `json:"sequence"`
	Began      time.Time `json:"began"`
	StoreBytes uint64    `json:"storeBytes"`
	MasterKeys int       `json:"masterKeys"` // number of versions
}

func readHead(ctx context.Context, store kv.Store) (h head, _ error) {
	v, err := store.Get(ctx, kv.Control, []byte(headRow))
	if errors.Is(err, kv.ErrNotFound) {
		return h, nil
	} else if err != nil {
		return h, err
	}
	h.revision = v.Revision
	err = json.Unmarshal(v.Data, &h)
	return h, err
}

// commit stores h and adds segments, unless the head was changed since h was read.
func (h *head) commit(ctx context.Context, store kv.Store, added []segment) error {
	b := new(kv.Batch)
	data, err := json.Marshal(h)
	b.IfRevision([]byte(headRow), h.revision)
	b.Put([]byte(headRow), data)
	for i := 0; i < len(added) && err == nil; i++ {
		data, err = binary.Append(nil, binary.BigEndian, added[i])
		b.Put(added[i].row(), data)
	}
	if err != nil {
		return err
	}
	res, err := store.Commit(kv.WithReserve(ctx, kv.ReserveHalf), kv.Control, b)
	h.revision = res.Index
	return err
}

func sequenceKey(sequence int64) []byte {
	return keys.AppendUint64([]byte(segmentPrefix), uint64(sequence))
}

func (s segment) row() []byte { return append(sequenceKey(s.Header.Sequence), s.Ref.ID[:]...) }

// pageSize is the number of segments that are listed or deleted at a time.
const pageSize = 1000

// listSegments returns the first limit segments whose Sequence is in [from, to).
func listSegments(ctx context.Context, store kv.Store, from, to int64, limit int) (page []segment, _ error) {
	if from >= to {
		return nil, nil
	}
	err := kv.Read(ctx, store, kv.Control, func(v kv.View) (err error) {
		it := v.Scan(kv.ScanOptions{Lower: sequenceKey(from), Upper: sequenceKey(to)})
		for ok := it.First(); ok && err == nil && len(page) < limit; ok = it.Next() {
			var s segment
			_, err = binary.Decode(it.Value(), binary.BigEndian, &s)
			page = append(page, s)
		}
		return cmp.Or(err, it.Close())
	})
	return page, err
}

// Restart makes the next round begin a checkpoint. Call it after rows were changed or lost without a commit.
func Restart(ctx context.Context, store kv.Store) error {
	h, err := readHead(ctx, store)
	if err != nil || h.Indexes == nil {
		return err
	}
	// The new Sequence makes orphans of the segments of failed rounds, even if no round follows.
	h.Indexes, h.Sequence = nil, max(h.Sequence, time.Now().UnixMicro())
	return h.commit(ctx, store, nil)
}

// Liveness implements repair.Liveness for the journal's blobs, and asks Objects about all others.
type Liveness struct {
	Store   kv.Store
	Objects repair.Liveness
}

// Live implements repair.Liveness.
func (l Liveness) Live(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error) {
	if !ref.ID.IsJournal() {
		return l.Objects.Live(ctx, owner, ref)
	}
	return l.Referenced(ctx, owner, ref)
}

// Referenced implements repair.Liveness.
func (l Liveness) Referenced(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error) {
	if !ref.ID.IsJournal() {
		return l.Objects.Referenced(ctx, owner, ref)
	}
	header, err := decodeHeader(owner)
	if err != nil {
		return true, err
	}
	// A round can commit only as long as the head is behind its segments.
	if h, err := readHead(ctx, l.Store); err != nil || header.Sequence > h.Sequence {
		return true, err
	}
	if _, err = l.Store.Get(ctx, kv.Control, segment{ref, header}.row()); errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	return true, err
}
