package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Position is a cursor into a device's blobs in on-disk order. The zero value is the beginning.
type Position struct {
	Segment uint32 `json:"segment"`
	Offset  int64  `json:"offset"`
}

func (p place) key() []byte { return pageKey(keyRegion, p.segment, p.off) }

// putRegion adds a blob's two index entries to b: one keyed by name, and one by disk position.
func putRegion(b *pebble.Batch, r region) error {
	var buf [64]byte
	if err := b.Set(r.key(), r.place.append(buf[:0]), nil); err != nil {
		return err
	}
	return b.Set(r.place.key(), r.append(buf[:0]), nil)
}

// errStop ends a scan without an error.
var errStop = errors.New("blob: end of the scan")

// scan calls fn for the entries of from in [lower, upper). fn must not keep its arguments.
func (x *index) scan(from pebble.Reader, lower, upper []byte, fn func(key, value []byte) error) error {
	it, err := from.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return x.readError(err)
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			err = fn(it.Key(), value)
		}
	}
	if err = cmp.Or(it.Close(), err); err != nil && !errors.Is(err, errStop) {
		return x.readError(err)
	}
	return nil
}

// regions returns the first eachPage regions with keys in [lower, upper).
func (d *Device) regions(lower, upper []byte) (page []region, err error) {
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	err = indexOf(d).scan(indexOf(d).db, lower, upper, func(_, value []byte) error {
		if len(page) == eachPage {
			return errStop
		}
		r, err := decodeRegion(value)
		page = append(page, r)
		return err
	})
	return page, err
}

// eachRegion calls fn for the regions with keys in [lower, upper), which have the prefix of lower. It holds no locks or
// iterators while fn runs.
func (d *Device) eachRegion(ctx context.Context, lower, upper []byte, fn func(region) error) error {
	for {
		// await runs the function, but returns ErrHung if the disk stops responding.
		page, err := await(d, reading, func() ([]region, error) { return d.regions(lower, upper) }, nil)
		for i := 0; i < len(page) && err == nil; i++ {
			if err = ctx.Err(); err == nil {
				err = fn(page[i])
			}
		}
		if err != nil || len(page) < eachPage {
			return cmp.Or(err, ctx.Err())
		}
		last := page[eachPage-1].place
		// Appending a zero byte gives the smallest key after the last one.
		lower = append(pageKey(lower[0], last.segment, last.off), 0)
	}
}

// eachLive calls fn for the committed blobs of a segment, from front to back.
func (d *Device) eachLive(ctx context.Context, s *segment, fn func(region) error) error {
	return d.eachRegion(ctx, pageKey(keyRegion, s.number, 0), segmentUpper(keyRegion, s.number), fn)
}

// upgrade adds the disk-order entries to a version 1 index. After a crash it restarts.
func (x *index) upgrade(ctx context.Context) error {
	b := x.db.NewBatch()
	err := x.scan(x.db, []byte{keyBlob}, []byte{keyBlob + 1}, func(key, value []byte) error {
		n, badKey := decodeBlobKey(key)
		p, badValue := decodePlace(value)
		err := cmp.Or(badKey, badValue, b.Set(p.key(), region{n, p}.append(nil), nil))
		if err == nil && b.Len() >= 1<<20 {
			err = cmp.Or(x.apply(b, false), ctx.Err())
			b = x.db.NewBatch()
		}
		return err
	})
	if err = cmp.Or(err, b.Set([]byte{keyMeta}, []byte{indexVersion}, nil)); err != nil {
		return fmt.Errorf("upgrade index: %w", err)
	}
	return x.applySync(b)
}
