package blob

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Stat describes a blob, including its back reference. It does not compare ref.Size.
func (d *Device) Stat(ctx context.Context, ref blobref.Ref) (Info, error) {
	if err := ctx.Err(); err != nil {
		return Info{}, err
	}
	// await runs the function, but returns ErrHung if the disk stops responding.
	return await(d, reading, func() (Info, error) { return d.inspect(ctx, ref, false, nil) }, nil)
}

// inspect implements Stat and, if deep is set, Verify.
func (d *Device) inspect(
	ctx context.Context, ref blobref.Ref, deep bool, limit func(context.Context, int) error,
) (Info, error) {
	r, err := d.find(ref)
	if err != nil {
		return Info{}, err
	}
	defer r.Close()
	// fl describes corruption, and is nil if none was found.
	owner, fl, err := r.inspect(ctx, deep, limit)
	if fl != nil {
		return Info{}, d.damage(r.ref, fl.off, fl.reason, fl.err)
	}
	info := r.Info()
	info.Owner = owner
	return info, err
}

// inspect reads the header and, if deep is set, the rest of the region. The reads are sequential.
func (r *Reader) inspect(
	ctx context.Context, deep bool, limit func(context.Context, int) error,
) (blobref.BackRef, *regionDamage, error) {
	wait := func(n int) error {
		if limit != nil {
			return limit(ctx, n)
		}
		return ctx.Err()
	}
	if err := wait(pageSize); err != nil {
		return nil, nil, err
	}
	h, fl := r.header()
	if fl != nil || !deep {
		return h.owner, fl, nil
	}
	buf := r.d.bufs.get(r.place.region())
	defer r.d.bufs.put(buf)
	fl, err := check(r.h.file, r.place.off, &h, buf.p, true, wait)
	return h.owner, fl, err
}

// header reads the header of the blob and compares it with the index.
func (r *Reader) header() (header, *regionDamage) {
	h, fl := readHeader(r.h.file, r.place.off, make([]byte, headerSize+r.place.ownerLen))
	if fl != nil {
		return h, fl
	}
	if h.ref() != r.ref || len(h.owner) != r.place.ownerLen || h.created != r.place.created {
		return h, &regionDamage{0, "header of another blob", nil}
	}
	return h, nil
}

// eachPage is the number of entries that Each reads at once.
const eachPage = 512

// Each calls fn for the committed blobs of the partitions from <= p < to, sorted by partition and ID. If to is 0, there
// is no upper bound. It holds no locks or iterators while fn runs, so it may or may not see blobs that are written or
// deleted at the same time. Owner is nil; use Stat to read it.
func (d *Device) Each(ctx context.Context, from, to blobref.Partition, fn func(Info) error) error {
	next, upper := name{part: from}.key(), []byte{keyBlob + 1}
	if to != 0 {
		upper = name{part: to}.key()
	}
	return d.eachBetween(ctx, next, upper, fn)
}

// Slice is one of Count equal ranges of the IDs of a partition. IDs are random, so the slices have about equally many
// blobs. All replicas and fragments of a blob are in the same slice.
type Slice struct {
	Partition    blobref.Partition
	Index, Count uint32 // Index is below Count
}

// start returns the first key of the slice with the given index.
func (s Slice) start(index uint32) []byte {
	if index >= s.Count {
		return name{part: s.Partition + 1}.key()
	}
	n := name{part: s.Partition}
	binary.BigEndian.PutUint32(n.id[:], uint32(uint64(index)<<32/uint64(s.Count)))
	return n.key()
}

// EachOf is like Each, for a slice of one partition.
func (d *Device) EachOf(ctx context.Context, s Slice, fn func(Info) error) error {
	return d.eachBetween(ctx, s.start(s.Index), s.start(s.Index+1), fn)
}

func (d *Device) eachBetween(ctx context.Context, next, upper []byte, fn func(Info) error) error {
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		page, err := await(d, reading, func() ([]Info, error) { return d.page(next, upper) }, nil)
		if err != nil {
			return err
		}
		for _, i := range page {
			if err := fn(i); err != nil {
				return err
			}
		}
		if len(page) < eachPage {
			return nil
		}
		// Appending a zero byte gives the smallest key after the last one.
		next = append(nameOf(page[len(page)-1].Ref).key(), 0)
	}
}

// Find returns the replica and all fragments that the device has of a blob, and nothing if there are none. Find reads
// only the index, and uses only the partition and the ID of ref. Owner is nil.
func (d *Device) Find(ctx context.Context, ref blobref.Ref) ([]Info, error) {
	return await(d, reading, func() ([]Info, error) { return d.findAll(ctx, ref) }, nil)
}

func (d *Device) findAll(ctx context.Context, refs ...blobref.Ref) (found []Info, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	it, err := indexOf(d).db.NewIter(nil)
	if err != nil {
		return nil, indexOf(d).readError(err)
	}
	for _, ref := range refs {
		k := name{part: ref.Partition, id: ref.ID}.key()
		// The key of a fragment is the replica's key plus a suffix.
		it.SetBounds(k, append(k, 0xFF))
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			var in Info
			in, err = decodeEntry(it)
			found = append(found, in)
		}
		err = cmp.Or(err, it.Error())
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, indexOf(d).readError(err)
	}
	return found, nil
}

// page returns the first eachPage entries of [lower, upper).
func (d *Device) page(lower, upper []byte) (page []Info, _ error) {
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	it, err := indexOf(d).db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, indexOf(d).readError(err)
	}
	for ok := it.First(); ok && len(page) < eachPage; ok = it.Next() {
		i, err := decodeEntry(it)
		if err != nil {
			_ = it.Close()
			return nil, indexOf(d).readError(err)
		}
		page = append(page, i)
	}
	if err := it.Close(); err != nil {
		return nil, indexOf(d).readError(err)
	}
	return page, nil
}

func decodeEntry(it *pebble.Iterator) (Info, error) {
	n, err := decodeBlobKey(it.Key())
	if err != nil {
		return Info{}, err
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return Info{}, err
	}
	p, err := decodePlace(v)
	return p.info(n), err
}

// Verify reads all data of a blob and compares the checksums. Unless limit is nil, it is called before n bytes are
// read, and may block to limit the rate.
func (d *Device) Verify(ctx context.Context, ref blobref.Ref, limit func(ctx context.Context, n int) error) error {
	_, err := await(d, reading, func() (Info, error) { return d.inspect(ctx, ref, true, limit) }, nil)
	return err
}

// Delete deletes the replicas and all fragments of blobs. The deletion is durable when it returns. It is not an error
// if a blob does not exist, and ref.Size is not compared. If the index is lost and rebuilt before the space is
// reclaimed, a deleted blob may exist again; it is then an orphan.
func (d *Device) Delete(ctx context.Context, refs ...blobref.Ref) error {
	refs = slices.Clone(refs) // delete may outlast the call
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // cancel a delete stuck on a hung disk: the replicas may be needed again when it resumes
	return d.run(changing, func() error { return d.delete(ctx, refs) }, nil)
}

func (d *Device) delete(ctx context.Context, refs []blobref.Ref) error {
	found, err := d.findAll(ctx, refs...)
	if err != nil {
		return err
	}
	rs := make([]removal, len(found))
	for i, in := range found {
		rs[i].name = nameOf(in.Ref)
	}
	_, err = d.remove(ctx, rs)
	return err
}

// removeBatch is the maximum number of blobs that are removed in one batch, to keep other writers from waiting long.
const removeBatch = 1000

func (d *Device) remove(ctx context.Context, rs []removal) (n int, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if err := d.enter(); err != nil {
		return 0, err
	}
	defer d.leave()
	for more := true; more; more = len(rs) > 0 { // an empty batch waits for the deletions of other callers
		if err := cmp.Or(d.failed(), ctx.Err()); err != nil {
			return n, err
		}
		k := min(len(rs), removeBatch)
		d.removals.RLock()
		m, err := indexOf(d).remove(d.segment, rs[:k])
		d.removals.RUnlock()
		n += m
		if err != nil {
			return n, err
		}
		rs = rs[k:]
	}
	return n, nil
}

// Quarantine removes a corrupt replica from the index. The change is durable when it returns. The replica can no longer
// be read or listed, and the blob can be written again. The data is kept until its space is reclaimed. If the
// blob does not exist, the error is ErrNotFound.
func (d *Device) Quarantine(ctx context.Context, ref blobref.Ref) error {
	rs := []removal{{name: nameOf(ref), quarantine: true}}
	n, err := await(d, changing, func() (int, error) { return d.remove(ctx, rs) }, nil)
	if err == nil && n == 0 {
		err = fmt.Errorf("%w: %s", ErrNotFound, ref.ID)
	}
	return err
}

// Quarantined returns the quarantined replicas that are still on disk, with their back references if they can be read.
func (d *Device) Quarantined(ctx context.Context) (infos []Info, err error) {
	buf := make([]byte, pageSize)
	err = d.eachRegion(ctx, []byte{keyQuarantined}, []byte{keyQuarantined + 1}, func(q region) error {
		in, err := await(d, reading, func() (Info, error) {
			in := q.place.info(q.name)
			if h, err := d.handles.acquire(in.Segment); err == nil {
				if head, fl := readHeader(h.file, in.Offset, buf); fl == nil && head.ref() == in.Ref {
					in.Owner = cloneOwner(head.owner)
				}
				d.handles.put(h)
			}
			return in, nil
		}, nil)
		if err == nil {
			infos = append(infos, in)
		}
		return err
	})
	return infos, err
}

// segmentUpper returns the upper bound of the page keys of a segment.
func segmentUpper(prefix byte, n uint32) []byte {
	if n == 1<<32-1 {
		return []byte{prefix + 1}
	}
	return binary.BigEndian.AppendUint32([]byte{prefix}, n+1)
}
