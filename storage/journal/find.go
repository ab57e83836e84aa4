package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// ErrNotFound means that the devices hold no complete checkpoint.
var ErrNotFound = errors.New("the data disks hold no complete metadata journal")

// RecoveryPoint is a state of the metadata store that the journal can restore.
type RecoveryPoint struct {
	Time time.Time // the state has all commits before this time
	// Skipped is the reason why a later recovery point cannot be used, or nil if there is none.
	Skipped error

	pool       *blobpool.Pool
	masterKeys [][]byte
	chain, all []segment
}

// Find returns the newest recovery point on the attached devices of a pool, whatever its ring. It reads the whole
// journal. The error may be ErrNotFound.
func Find(ctx context.Context, pool *blobpool.Pool, masterKeys [][]byte) (*RecoveryPoint, error) {
	byID, err := scanDevices(ctx, pool)
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	p := &RecoveryPoint{pool: pool, masterKeys: masterKeys}
	p.all = slices.SortedFunc(maps.Values(byID), func(a, b segment) int {
		return cmp.Compare(a.Header.Sequence, b.Header.Sequence)
	})
	// For each readable segment, the Sequence from which its chain is readable without a gap.
	readableFrom := make(map[blobref.ID]int64)
	var last segment
	for _, s := range p.all {
		if _, err = s.read(ctx, pool, masterKeys); err == nil {
			readableFrom[s.Ref.ID] = cmp.Or(readableFrom[s.Header.Previous], s.Header.Sequence)
		}
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case s.Header.Base == 0:
		case err == nil && readableFrom[s.Ref.ID] <= s.Header.Base:
			last, p.Skipped = s, nil
		default:
			p.Skipped = fmt.Errorf("the state of %s cannot be read: %w", timeOf(s).Format(time.RFC3339),
				cmp.Or(err, errors.New("an earlier segment is missing or corrupt")))
		}
	}
	if last.Header.Base == 0 {
		return nil, errors.Join(ErrNotFound, p.Skipped)
	}
	for s := last; readableFrom[s.Ref.ID] != 0 && s.Header.Sequence >= last.Header.Base; s = byID[s.Header.Previous] {
		p.chain = append(p.chain, s)
	}
	slices.Reverse(p.chain)
	p.Time = timeOf(last)
	return p, nil
}

func timeOf(s segment) time.Time { return time.UnixMilli(s.Header.Time).UTC() }

// scanDevices returns the segments of which any device has a readable header.
func scanDevices(ctx context.Context, pool *blobpool.Pool) (map[blobref.ID]segment, error) {
	found := make(map[blobref.ID]segment)
	for _, id := range pool.Attached() {
		dev, release, ok := pool.Acquire(id)
		if !ok {
			continue
		}
		err := dev.Each(ctx, 0, 0, func(in blob.Info) error {
			if _, known := found[in.Ref.ID]; known || !in.Ref.ID.IsJournal() {
				return nil
			}
			stat, _ := dev.Stat(ctx, in.Ref) // another device may have an intact header
			if h, err := decodeHeader(stat.Owner); err == nil {
				found[in.Ref.ID] = segment{in.Ref.Blob(), h}
			}
			return ctx.Err()
		})
		release()
		if err != nil {
			return nil, fmt.Errorf("list device %d: %w", id, err)
		}
	}
	return found, nil
}

// Restore creates a store in the empty directory c.Dir, and returns it open. The journal on the devices stays intact
// until that store has written a checkpoint of its own.
func (p *RecoveryPoint) Restore(ctx context.Context, c local.Config) (*local.Store, error) {
	c.Shards = int(p.chain[0].Header.Shards)
	if err := local.Load(ctx, c, func(to local.RowWriter) error { return p.replay(ctx, to) }); err != nil {
		return nil, fmt.Errorf("journal: replay: %w", err)
	}
	store, err := local.Open(c)
	if err != nil {
		return nil, err
	}
	if err := p.adopt(ctx, store); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

func (p *RecoveryPoint) replay(ctx context.Context, to local.RowWriter) error {
	for _, s := range p.chain {
		changes, err := s.read(ctx, p.pool, p.masterKeys)
		if err == nil {
			err = applyChanges(changes, to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// adopt lists all segments in a restored store, which then deletes them in due course.
func (p *RecoveryPoint) adopt(ctx context.Context, store kv.Store) error {
	h := head{Sequence: p.all[len(p.all)-1].Header.Sequence}
	for page := range slices.Chunk(p.all, pageSize) {
		if err := h.commit(ctx, store, page); err != nil {
			return fmt.Errorf("journal: %w", err)
		}
	}
	return nil
}
