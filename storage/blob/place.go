package blob

import (
	"encoding/binary"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The keys of the index, by their first byte:
//
//	b partition(4) id(16)  -> place of a committed blob; the key of a fragment has the encoded blobref.Fragment at its end
//	h segment(4) page(4)   -> length of a hole, which is dead space that was returned to the file system
//	p segment(4) page(4)   -> region of a committed blob: the entries of "b" in the order of the disk
//	q segment(4) page(4)   -> region of a quarantined replica
//	s segment(4)           -> segmentRecord
//	t segment(4) page(4)   -> tomb, without a value: a region after the watermark that was deleted, so that a scan treats it as dead
//	w task                 -> Progress, as JSON
//	m                      -> indexVersion; exists if the index is complete
const (
	keyBlob        = 'b'
	keyHole        = 'h'
	keyProgress    = 'w'
	keyMeta        = 'm'
	keyRegion      = 'p'
	keyQuarantined = 'q'
	keySegment     = 's'
	keyTombstone   = 't'

	blobKeyLen    = 1 + 4 + 16
	recordVersion = 1
	indexVersion  = 2 // version 1 has no keys with keyRegion
)

// name identifies a replica or a fragment on a device.
type name struct {
	part     blobref.Partition
	id       blobref.ID
	fragment blobref.Fragment
}

func nameOf(r blobref.Ref) name { return name{r.Partition, r.ID, r.Fragment} }

func (n name) ref(size int64) blobref.Ref {
	return blobref.Ref{ID: n.id, Partition: n.part, Fragment: n.fragment, Size: size}
}

func (n name) key() []byte {
	k := binary.BigEndian.AppendUint32(append(make([]byte, 0, blobKeyLen+4), keyBlob), uint32(n.part))
	return n.fragment.Append(append(k, n.id[:]...))
}

func decodeBlobKey(k []byte) (name, error) {
	fragment, ok := blobref.DecodeFragment(k[min(blobKeyLen, len(k)):])
	if !ok || len(k) < blobKeyLen || k[0] != keyBlob {
		return name{}, fmt.Errorf("%w: index key of %d bytes", errFormat, len(k))
	}
	return name{blobref.Partition(binary.BigEndian.Uint32(k[1:])), blobref.ID(k[5:]), fragment}, nil
}

func segmentKey(n uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{keySegment}, n)
}

// pageKey returns the key for a region at an offset.
func pageKey(prefix byte, segment uint32, off int64) []byte {
	k := binary.BigEndian.AppendUint32([]byte{prefix}, segment)
	return binary.BigEndian.AppendUint32(k, uint32(off/pageSize))
}

func decodePageKey(prefix byte, k []byte) (segment uint32, off int64, err error) {
	if len(k) != 9 || k[0] != prefix {
		return 0, 0, fmt.Errorf("%w: index key of %d bytes", errFormat, len(k))
	}
	return binary.BigEndian.Uint32(k[1:]), int64(binary.BigEndian.Uint32(k[5:])) * pageSize, nil
}

// place describes where the region of a blob is in the segments.
type place struct {
	segment  uint32
	off      int64 // a multiple of pageSize
	size     int64
	ownerLen int
	created  int64
}

const placeLen = 27

func (p place) region() int64 { return pageUp(regionLen(p.ownerLen, p.size)) }
func (p place) body() int64   { return p.off + headerSize + int64(p.ownerLen) }

// same reports whether p and q are the same region.
func (p place) same(q place) bool { return p.segment == q.segment && p.off == q.off }

func (p place) info(n name) Info {
	return Info{
		Ref:     n.ref(p.size),
		Created: unixNano(p.created), Segment: p.segment, Offset: p.off, Length: p.region(), place: p,
	}
}

func (p place) append(b []byte) []byte {
	le := binary.LittleEndian
	b = append(b, recordVersion)
	b = le.AppendUint16(b, uint16(p.ownerLen))
	b = le.AppendUint32(b, p.segment)
	b = le.AppendUint32(b, uint32(p.off/pageSize))
	b = le.AppendUint64(b, uint64(p.size))
	return le.AppendUint64(b, uint64(p.created))
}

func decodePlace(b []byte) (place, error) {
	var p place
	if len(b) != placeLen || b[0] != recordVersion {
		return p, fmt.Errorf("%w: index value of %d bytes", errFormat, len(b))
	}
	le := binary.LittleEndian
	p.ownerLen = int(le.Uint16(b[1:]))
	p.segment = le.Uint32(b[3:])
	p.off = int64(le.Uint32(b[7:])) * pageSize
	p.size = int64(le.Uint64(b[11:]))
	p.created = int64(le.Uint64(b[19:]))
	if p.ownerLen > blobref.MaxOwnerLen || p.size < 0 || p.size > maxBody || p.off < pageSize {
		return p, fmt.Errorf("%w: index value: owner %d, size %d, offset %d", errFormat, p.ownerLen, p.size, p.off)
	}
	return p, nil
}

// region is a replica or a fragment with its location.
type region struct {
	name
	place place
}

func (q region) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(q.part))
	b = append(b, q.id[:]...)
	return q.fragment.Append(q.place.append(b))
}

func decodeRegion(b []byte) (region, error) {
	var q region
	// The partition and the ID take 20 bytes.
	const fixed = 20 + placeLen
	var ok bool
	if q.fragment, ok = blobref.DecodeFragment(b[min(fixed, len(b)):]); !ok || len(b) < fixed {
		return q, fmt.Errorf("%w: region record of %d bytes", errFormat, len(b))
	}
	q.part = blobref.Partition(binary.BigEndian.Uint32(b))
	copy(q.id[:], b[4:20])
	var err error
	q.place, err = decodePlace(b[20:fixed])
	return q, err
}

// state is the state of a segment.
type state uint8

const (
	stateOpen    state = iota // more regions may be added
	stateSealed               // complete
	stateDropped              // the file is being removed
	states
)

// segmentRecord is the record of a segment in the index. It is written in the same batch as the entries of its blobs,
// so it always matches them.
type segmentRecord struct {
	state     state
	class     class
	nonce     uint64
	watermark int64 // every region before it is in the index or dead
	end       int64 // end of the last region when the record was written
	live      int64 // bytes of the regions that are in the index
	blobs     int64
	holes     int64 // bytes freed by hole punching; not encoded if 0
}

const segmentRecordLen = 43

func (r segmentRecord) append(b []byte) []byte {
	le := binary.LittleEndian
	b = append(b, recordVersion, byte(r.state), byte(r.class))
	b = le.AppendUint64(b, r.nonce)
	b = le.AppendUint64(b, uint64(r.watermark))
	b = le.AppendUint64(b, uint64(r.end))
	b = le.AppendUint64(b, uint64(r.live))
	b = le.AppendUint64(b, uint64(r.blobs))
	if r.holes > 0 {
		b = le.AppendUint64(b, uint64(r.holes))
	}
	return b
}

func decodeSegmentRecord(b []byte) (segmentRecord, error) {
	var r segmentRecord
	if len(b) == segmentRecordLen+8 {
		if r.holes = int64(binary.LittleEndian.Uint64(b[segmentRecordLen:])); r.holes > 0 {
			b = b[:segmentRecordLen]
		}
	}
	if len(b) != segmentRecordLen || b[0] != recordVersion {
		return r, fmt.Errorf("%w: segment record of %d bytes", errFormat, len(b))
	}
	le := binary.LittleEndian
	r.state, r.class = state(b[1]), class(b[2])
	r.nonce = le.Uint64(b[3:])
	r.watermark = int64(le.Uint64(b[11:]))
	r.end = int64(le.Uint64(b[19:]))
	r.live = int64(le.Uint64(b[27:]))
	r.blobs = int64(le.Uint64(b[35:]))
	if r.state >= states || r.class >= classes || r.watermark < pageSize || r.watermark > r.end ||
		r.watermark%pageSize != 0 ||
		r.end%pageSize != 0 || r.end > maxSegmentSize+pageSize || r.live < 0 || r.live > r.end || r.blobs < 0 {
		return r, fmt.Errorf("%w: segment record %+v", errFormat, r)
	}
	return r, nil
}
