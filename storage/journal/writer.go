package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// DefaultSliceBytes is the usual Writer.SliceBytes.
const DefaultSliceBytes = 32 << 20

const segmentsPerSlice = 8

// Writer is a storage node's part of the journal. Only Warnings may be called concurrently.
type Writer struct {
	Store   kv.Store
	Replica *local.Store // this node's replica of Store, with Config.ChangeLog unless Interval is 0
	Pool    *blobpool.Pool
	// MasterKeys returns the versions of the master key, oldest first, once they are durable outside the store.
	MasterKeys func(context.Context) ([][]byte, error)
	Interval   time.Duration // between rounds; 0 deletes the journal
	SliceBytes int           // how far a round advances a checkpoint at least
	Logger     *slog.Logger

	// The buffers of a round, which are kept while the store is busy.
	pending    peer.Message
	compressed []byte

	located  bool  // all segments were found since this node became the coordinator
	verified int64 // Sequence of the segment that was read last
	lag      atomic.Pointer[lag]
}

// lag describes the rounds since the last recovery point.
type lag struct {
	since  time.Time
	reason string
}

// Step does this node's periodic work, and returns when to call it again.
func (w *Writer) Step(ctx context.Context) (time.Duration, error) {
	began, pause := time.Now(), cmp.Or(w.Interval, time.Minute)
	h, err := readHead(ctx, w.Replica)
	if err = errors.Join(err, w.Replica.TrimChangeLog(ctx, h.Indexes)); err != nil {
		return pause, fmt.Errorf("journal: %w", err)
	}
	if !kv.Coordinates(ctx, w.Store) {
		w.located = false
		w.lag.Store(nil)
		return pause, nil
	}
	if w.Interval == 0 {
		return pause, w.deleteAll(ctx)
	}
	w.lag.CompareAndSwap(nil, &lag{began, "a write to the data disks is slow"})
	switch h, err = w.append(ctx); {
	case err != nil:
		w.lag.Store(&lag{w.lag.Load().since, err.Error()})
		return pause, fmt.Errorf("journal: %w", err)
	case h.Gap:
		w.lag.Store(&lag{w.lag.Load().since, "a full checkpoint is being written"})
	default:
		w.lag.Store(nil)
	}
	if h.Running.Sequence != 0 { // a checkpoint takes a quarter of the time
		pause = min(pause, 3*time.Since(began)+time.Millisecond)
	}
	return pause, errors.Join(w.deleteBefore(ctx, h.Complete.Sequence), w.verify(ctx, h))
}

// Warnings returns a message for the operator if the journal has been behind for a minute.
func (w *Writer) Warnings() []string {
	l := w.lag.Load()
	if l == nil || time.Since(l.since) < time.Minute {
		return nil
	}
	return []string{fmt.Sprintf("the metadata journal has been behind since %s, so aureole rebuild would lose newer "+
		"changes: %s", l.since.UTC().Format(time.RFC3339), l.reason)}
}

// append runs one round.
func (w *Writer) append(ctx context.Context) (_ head, err error) {
	r := &round{Writer: w, ctx: ctx, began: time.Now()}
	if r.masterKeys, err = w.MasterKeys(ctx); err != nil {
		return r.head, err
	}
	if r.head, err = readHead(ctx, w.Store); err != nil {
		return r.head, err
	}
	for _, s := range kv.IndexShards(w.Store) { // a read makes the replica catch up
		if err := kv.Read(ctx, w.Store, s, func(kv.View) error { return nil }); err != nil {
			return r.head, err
		}
	}
	if err = w.Replica.Snapshot(ctx, r.write); err == nil && len(r.segments) > 0 {
		err = r.head.commit(ctx, w.Store, r.segments)
	}
	w.pending = w.pending[:0]
	if r.rowBytes < cap(w.pending)/16 {
		w.pending, w.compressed = nil, nil
	}
	if err != nil && !errors.Is(err, kv.ErrUnknownOutcome) {
		_ = w.Pool.Delete(ctx, refsOf(r.segments)...) // the orphan scan finds what remains
	}
	return r.head, err
}

func refsOf(segments []segment) (refs []blobref.Ref) {
	for _, s := range segments {
		refs = append(refs, s.Ref)
	}
	return refs
}

// deleteBefore deletes the segments before a Sequence.
func (w *Writer) deleteBefore(ctx context.Context, sequence int64) error {
	for {
		page, err := listSegments(ctx, w.Store, 0, sequence, pageSize)
		if err != nil || len(page) == 0 {
			return err
		}
		err = w.Pool.Delete(ctx, refsOf(page)...)
		if _, down := errors.AsType[*blobpool.DeleteError](err); down {
			return nil // the next round tries again
		} else if err != nil {
			return fmt.Errorf("journal: delete old segments: %w", err)
		}
		b := new(kv.Batch)
		for _, s := range page {
			b.Delete(s.row())
		}
		if _, err := w.Store.Commit(ctx, kv.Control, b); err != nil {
			return fmt.Errorf("journal: delete old segments: %w", err)
		}
	}
}

func (w *Writer) deleteAll(ctx context.Context) error {
	h, err := readHead(ctx, w.Store)
	if err = cmp.Or(err, Restart(ctx, w.Store)); err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	return w.deleteBefore(ctx, h.Sequence+1)
}

// verify restarts the journal if a segment that it builds on is lost. The first call looks for all segments, because
// the store may be older than the devices. Each later call reads one segment.
func (w *Writer) verify(ctx context.Context, h head) error {
	first := h.Complete.Sequence
	if h.Gap {
		first = h.Running.Sequence
	}
	if !w.located {
		w.verified = 0
	}
	for {
		next, err := listSegments(ctx, w.Store, max(first, w.verified+1), h.Sequence+1, 1)
		if err != nil || len(next) == 0 {
			w.verified, w.located = 0, w.located || err == nil
			return err
		}
		w.verified = next[0].Header.Sequence
		if err := w.probe(ctx, next[0].Ref); err != nil && ctx.Err() == nil {
			w.Logger.Warn("a segment of the metadata journal is unreadable; writing a new checkpoint", "err", err)
			return Restart(ctx, w.Store)
		}
		if w.located {
			return nil
		}
	}
}

func (w *Writer) probe(ctx context.Context, ref blobref.Ref) error {
	r, err := w.Pool.Open(ctx, ref)
	if err != nil {
		return err
	}
	defer r.Close()
	if w.located {
		_, err = r.WriteRange(ctx, io.Discard, 0, ref.Size)
	}
	return err
}
