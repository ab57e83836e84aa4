package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// A backup's index records where the data of each blob is stored. It is a list of entries sorted by (partition, id). It
// is cut into chunks after IDs that end in certain bits, so that an unchanged chunk is stored as the same piece
// (content-addressed file) in the next backup:
//
//	chunk   magic | version | number of pieces | their hashes | entries to the end
//	entry   id | partition | size | length of the owner note | number of extents | extents
//	extent  number of the piece | offset | length
//
// Numbers are varints. Concatenated, the extents of an entry are the blob's back reference (the owner note) followed by
// its data.
const (
	indexMagic   = "AUBI"
	indexVersion = 1

	boundaryMask = 1<<13 - 1 // applied to the last bits of an ID, so a chunk has 8192 entries on average
	maxExtents   = 1 << 10
)

// location describes where a part of a blob is. The hash of the piece is known once the piece is complete.
type location struct {
	piece          *Hash
	offset, length int64
}

// Entry is a blob of a backup.
type Entry struct {
	Ref   blobref.Ref
	owner int // bytes of the back reference, before the blob data
	at    []location
}

// compare orders entries.
func compare(a, b blobref.Ref) int {
	if a.Partition != b.Partition {
		if a.Partition < b.Partition {
			return -1
		}
		return 1
	}
	return bytes.Compare(a.ID[:], b.ID[:])
}

// endsChunk reports whether a chunk ends after the blob.
func endsChunk(id blobref.ID) bool { return binary.BigEndian.Uint16(id[14:])&boundaryMask == 0 }

func encodeChunk(entries []Entry) []byte {
	var hashes, body []byte
	numbers := make(map[Hash]uint64)
	for i := range entries {
		e := &entries[i]
		body = append(body, e.Ref.ID[:]...)
		body = binary.AppendUvarint(body, uint64(e.Ref.Partition))
		body = binary.AppendUvarint(body, uint64(e.Ref.Size))
		body = binary.AppendUvarint(body, uint64(e.owner))
		body = binary.AppendUvarint(body, uint64(len(e.at)))
		for _, l := range e.at {
			n, ok := numbers[*l.piece]
			if !ok {
				n = uint64(len(numbers))
				numbers[*l.piece] = n
				hashes = append(hashes, l.piece[:]...)
			}
			body = binary.AppendUvarint(body, n)
			body = binary.AppendUvarint(body, uint64(l.offset))
			body = binary.AppendUvarint(body, uint64(l.length))
		}
	}
	out := binary.AppendUvarint(append([]byte(indexMagic), indexVersion), uint64(len(numbers)))
	return append(append(out, hashes...), body...)
}

var errIndex = errors.New("it is not a chunk of an index")

func decodeChunk(data []byte) ([]Entry, error) {
	if len(data) < len(indexMagic)+1 || string(data[:len(indexMagic)]) != indexMagic {
		return nil, errIndex
	}
	if v := data[len(indexMagic)]; v != indexVersion {
		return nil, fmt.Errorf("%w: version %d of the index", ErrNewerFormat, v)
	}
	d := decoder{rest: data[len(indexMagic)+1:]}
	hashes := make([]Hash, d.count(len(Hash{})))
	for i := range hashes {
		copy(hashes[i][:], d.bytes(len(hashes[i])))
	}
	var entries []Entry
	for len(d.rest) > 0 && !d.bad {
		var e Entry
		copy(e.Ref.ID[:], d.bytes(len(e.Ref.ID)))
		e.Ref.Partition = blobref.Partition(d.number(math.MaxUint32))
		e.Ref.Size = d.number(math.MaxInt64 / 2)
		e.owner = int(d.number(blobref.MaxOwnerLen))
		// An extent is three varints, so at least 3 bytes.
		e.at = make([]location, min(d.count(3), maxExtents))
		total := int64(0)
		for i := range e.at {
			n := d.number(math.MaxInt32)
			if n >= int64(len(hashes)) {
				return nil, errIndex
			}
			e.at[i] = location{piece: &hashes[n], offset: d.number(maxPiece), length: d.number(maxPiece)}
			total += e.at[i].length
		}
		if total != e.Ref.Size+int64(e.owner) {
			return nil, errIndex
		}
		entries = append(entries, e)
	}
	if d.bad {
		return nil, errIndex
	}
	return entries, nil
}

// decoder reads numbers; after a failure it returns zeros.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) number(most int64) int64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || v > uint64(most) {
		d.bad, d.rest = true, nil
		return 0
	}
	d.rest = d.rest[n:]
	return int64(v)
}

// count reads the number of following elements, each of which has at least size bytes.
func (d *decoder) count(size int) int { return int(d.number(int64(len(d.rest) / size))) }

func (d *decoder) bytes(n int) []byte {
	if len(d.rest) < n {
		d.bad, d.rest = true, nil
		return nil
	}
	p := d.rest[:n]
	d.rest = d.rest[n:]
	return p
}

// cursor iterates over the index of a backup.
type cursor struct {
	repo    *Repository
	chunks  []Hash
	entries []Entry
}

// next returns the next entry, nil at the end.
func (c *cursor) next(ctx context.Context) (*Entry, error) {
	for len(c.entries) == 0 {
		if len(c.chunks) == 0 {
			return nil, nil
		}
		var err error
		if c.entries, err = c.repo.chunk(ctx, c.chunks[0]); err != nil {
			return nil, err
		}
		c.chunks = c.chunks[1:]
	}
	e := &c.entries[0]
	c.entries = c.entries[1:]
	return e, nil
}

func (r *Repository) chunk(ctx context.Context, h Hash) ([]Entry, error) {
	data, err := r.piece(ctx, h)
	if err != nil {
		return nil, err
	}
	entries, err := decodeChunk(data)
	if errors.Is(err, ErrNewerFormat) {
		return nil, err
	}
	if err != nil {
		return nil, damaged(pieceName(h), "%v", err)
	}
	return entries, nil
}
