package chunk

import (
	"context"
	"iter"
)

// Reader reads a sealed map (a snapshot's immutable block list) as a disk. It is not safe for concurrent use.
type Reader struct {
	store  *Store
	id     string
	key    Key
	size   int64
	recent [8]Block // cache, direct-mapped by block index; small reads tend to be close together
}

// NewReader returns a Reader for a disk of size bytes.
func (s *Store) NewReader(id string, k Key, size int64) *Reader {
	return &Reader{store: s, id: id, key: k, size: size}
}

// Size returns the size of the disk in bytes.
func (r *Reader) Size() int64 { return r.size }

// Read fills p with the bytes at an offset.
func (r *Reader) Read(ctx context.Context, p []byte, offset int64) error {
	for len(p) > 0 {
		index := offset / Size
		b := &r.recent[index%int64(len(r.recent))]
		if b.Data == nil || b.Index != index {
			data, err := r.store.Read(ctx, r.id, r.key, index)
			if err != nil {
				return err
			}
			*b = Block{index, data}
		}
		n := copy(p, b.Data[offset%Size:])
		p, offset = p[n:], offset+int64(n)
	}
	return nil
}

// Blocks yields the indexes of the non-zero blocks, starting at an index. The sequence ends after an error.
func (r *Reader) Blocks(ctx context.Context, from int64) iter.Seq2[int64, error] {
	return r.store.nonZero(ctx, r.id, from)
}

// Extent returns the length, up to limit, of the run of data blocks or zero blocks that starts at offset. data reports
// which kind it is.
func (r *Reader) Extent(ctx context.Context, offset, limit int64) (length int64, data bool, err error) {
	length = limit
	next := offset / Size
	for index, err := range r.Blocks(ctx, next) {
		switch {
		case err != nil:
			return 0, false, err
		// A gap ends the run of data blocks.
		case index != next && data:
			return length, true, nil
		// offset is in a run of zeros, which ends at this block.
		case index != next:
			return min(index*Size-offset, limit), false, nil
		}
		next, data = next+1, true
		if length = min(next*Size-offset, limit); length == limit {
			break
		}
	}
	return length, data, nil
}
