package blob

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// The format of a segment file. All numbers are little endian, and all checksums are CRC32C.
//
//	page 0      segment header
//	page 1...   regions, each beginning at the start of a page:
//	            header   60 bytes + back reference
//	            blocks   up to 64 KiB of body, followed by its checksum (4 bytes)
//	            trailer  48 bytes
//	            zeros up to the next page
//
// Because regions begin at the start of a page, a page that was synced is never written again. So a torn write of a
// later blob cannot damage a committed one, and no write has to wait for a page that the kernel is writing back. It
// also makes it fast to find the next header after a damaged one. Every header has the nonce of its segment. Clients do
// not know it, so the data of a blob cannot be mistaken for a header.
const (
	pageSize  = 4 << 10
	blockSize = 64 << 10
	crcSize   = 4

	segmentMagic  = 0x47535541 // "AUSG"
	regionMagic   = 0x42525541 // "AURB"
	trailerMagic  = 0x54525541 // "AURT"
	formatVersion = 1
	// cauchyVersion is the version in the header of a fragment. It identifies the matrix and the stripes of package
	// erasure; another matrix needs another version.
	cauchyVersion = 2

	segmentHeaderSize = 36
	headerSize        = 60
	trailerSize       = 48

	// maxBody is the maximum size of a blob. It equals the maximum segment size, so sums of sizes cannot overflow.
	maxBody = maxSegmentSize
)

// class distinguishes small blobs from large ones. They are stored in different segments.
type class uint8

const (
	small class = iota
	large
	classes
)

// kind is the kind of a region.
type kind uint8

const (
	kindBlob kind = 1 // a new blob
	kindCopy kind = 2 // a copy that a compaction has made; see tail.region
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errFormat is wrapped by all errors of the decoders below.
var errFormat = errors.New("blob: bad record")

func checksum(p []byte) uint32 { return crc32.Checksum(p, castagnoli) }

// blockSeed returns the seed for the checksums of the blocks. Each fragment of a blob has another seed.
func blockSeed(n name) uint32 {
	f := n.fragment
	return checksum(n.id[:]) ^ binary.LittleEndian.Uint32([]byte{f.Code.Data, f.Code.Parity, f.Index, f.Padding})
}

// blockStart returns the initial value of the checksum of block i. It depends on the blob and on i, so the checksum
// does not match the data of another blob or block.
func blockStart(seed uint32, i int64) uint32 { return seed ^ uint32(i)*0x9e3779b1 }

// blocksOf returns the number of blocks of a blob.
func blocksOf(size int64) int64 { return (size + blockSize - 1) / blockSize }

// blocksLen returns the length of all blocks of a blob with their checksums.
func blocksLen(size int64) int64 { return size + blocksOf(size)*crcSize }

// regionLen returns the length of a region before it is rounded up to whole pages.
func regionLen(ownerLen int, size int64) int64 {
	return headerSize + int64(ownerLen) + blocksLen(size) + trailerSize
}

func pageUp(n int64) int64 { return (n + pageSize - 1) &^ (pageSize - 1) }

// segmentHeader is the content of the first page of a segment file.
type segmentHeader struct {
	class   class
	device  blobref.DeviceID
	number  uint32
	nonce   uint64
	created int64 // Unix time in nanoseconds
}

func (h segmentHeader) encode(p []byte) {
	le := binary.LittleEndian
	le.PutUint32(p[0:], segmentMagic)
	p[4] = formatVersion
	p[5] = byte(h.class)
	le.PutUint16(p[6:], uint16(h.device))
	le.PutUint32(p[8:], h.number)
	le.PutUint64(p[12:], h.nonce)
	le.PutUint64(p[20:], uint64(h.created))
	le.PutUint32(p[28:], 0)
	le.PutUint32(p[32:], checksum(p[:32]))
}

func decodeSegmentHeader(p []byte) (segmentHeader, error) {
	var h segmentHeader
	if len(p) < segmentHeaderSize {
		return h, fmt.Errorf("%w: segment header of %d bytes", errFormat, len(p))
	}
	le := binary.LittleEndian
	if le.Uint32(p) != segmentMagic || le.Uint32(p[32:]) != checksum(p[:32]) {
		return h, fmt.Errorf("%w: segment header does not verify", errFormat)
	}
	if p[4] > formatVersion {
		return h, fmt.Errorf("%w: segment version %d, this binary supports %d", ErrNewerFormat, p[4], formatVersion)
	}
	h.class = class(p[5])
	if p[4] == 0 || h.class >= classes {
		return h, fmt.Errorf("%w: segment version %d, class %d", errFormat, p[4], p[5])
	}
	h.device = blobref.DeviceID(le.Uint16(p[6:]))
	h.number = le.Uint32(p[8:])
	h.nonce = le.Uint64(p[12:])
	h.created = int64(le.Uint64(p[20:]))
	return h, nil
}

// header is the beginning of a region.
type header struct {
	kind      kind
	nonce     uint64 // nonce of the segment
	id        blobref.ID
	partition blobref.Partition
	fragment  blobref.Fragment
	size      int64
	created   int64 // Unix time in nanoseconds
	owner     blobref.BackRef
}

func (h *header) len() int64       { return headerSize + int64(len(h.owner)) }
func (h *header) region() int64    { return pageUp(regionLen(len(h.owner), h.size)) }
func (h *header) name() name       { return name{h.partition, h.id, h.fragment} }
func (h *header) ref() blobref.Ref { return h.name().ref(h.size) }

// encode writes the header to p, which must have at least h.len() bytes.
func (h *header) encode(p []byte) {
	le := binary.LittleEndian
	le.PutUint32(p[0:], regionMagic)
	p[4] = formatVersion
	p[5] = byte(h.kind)
	le.PutUint16(p[6:], uint16(len(h.owner)))
	le.PutUint64(p[8:], h.nonce)
	copy(p[16:32], h.id[:])
	le.PutUint32(p[32:], uint32(h.partition))
	le.PutUint32(p[36:], 0)
	if !h.fragment.IsZero() {
		p[4] = cauchyVersion
		// This appends in place, and so fills p[36:40].
		h.fragment.Append(p[:36])
	}
	le.PutUint64(p[40:], uint64(h.size))
	le.PutUint64(p[48:], uint64(h.created))
	copy(p[headerSize:], h.owner)
	le.PutUint32(p[56:], crc32.Update(checksum(p[:56]), castagnoli, h.owner))
}

// decodeHeader decodes a header. p may be longer than the header. The result refers to the back reference in p.
func decodeHeader(p []byte) (header, error) {
	var h header
	if len(p) < headerSize {
		return h, fmt.Errorf("%w: header of %d bytes", errFormat, len(p))
	}
	le := binary.LittleEndian
	if le.Uint32(p) != regionMagic {
		return h, fmt.Errorf("%w: no region header", errFormat)
	}
	n := int(le.Uint16(p[6:]))
	if n > blobref.MaxOwnerLen || headerSize+n > len(p) {
		return h, fmt.Errorf("%w: owner of %d bytes", errFormat, n)
	}
	owner := p[headerSize : headerSize+n]
	if crc32.Update(checksum(p[:56]), castagnoli, owner) != le.Uint32(p[56:]) {
		return h, fmt.Errorf("%w: header does not verify", errFormat)
	}
	h.kind = kind(p[5])
	h.nonce = le.Uint64(p[8:])
	copy(h.id[:], p[16:32])
	h.partition = blobref.Partition(le.Uint32(p[32:]))
	h.size = int64(le.Uint64(p[40:]))
	h.created = int64(le.Uint64(p[48:]))
	if n > 0 {
		h.owner = blobref.BackRef(owner)
	}
	known := p[4] == formatVersion
	if p[4] == cauchyVersion {
		h.fragment, known = blobref.DecodeFragment(p[36:40])
	}
	if !known || (h.kind != kindBlob && h.kind != kindCopy) || h.size < 0 || h.size > maxBody {
		return h, fmt.Errorf("%w: header version %d, kind %d, size %d", errFormat, p[4], p[5], h.size)
	}
	return h, nil
}

// trailer is the end of a region. A region without it is not a committed blob.
type trailer struct {
	nonce uint64
	id    blobref.ID
	size  int64
	sum   uint32 // checksum of the block checksums
}

func (t trailer) encode(p []byte) {
	le := binary.LittleEndian
	le.PutUint32(p[0:], trailerMagic)
	le.PutUint32(p[4:], formatVersion)
	le.PutUint64(p[8:], t.nonce)
	copy(p[16:32], t.id[:])
	le.PutUint64(p[32:], uint64(t.size))
	le.PutUint32(p[40:], t.sum)
	le.PutUint32(p[44:], checksum(p[:44]))
}

func decodeTrailer(p []byte) (trailer, error) {
	var t trailer
	if len(p) < trailerSize {
		return t, fmt.Errorf("%w: trailer of %d bytes", errFormat, len(p))
	}
	le := binary.LittleEndian
	if le.Uint32(p) != trailerMagic || le.Uint32(p[44:]) != checksum(p[:44]) {
		return t, fmt.Errorf("%w: trailer does not verify", errFormat)
	}
	t.nonce = le.Uint64(p[8:])
	copy(t.id[:], p[16:32])
	t.size = int64(le.Uint64(p[32:]))
	t.sum = le.Uint32(p[40:])
	if v := le.Uint32(p[4:]); v != formatVersion || t.size < 0 || t.size > maxBody {
		return t, fmt.Errorf("%w: trailer version %d, size %d", errFormat, v, t.size)
	}
	return t, nil
}

// closes reports whether t is the trailer of the region of h. It does not compare the checksum.
func (t trailer) closes(h *header) bool {
	return t.nonce == h.nonce && t.id == h.id && t.size == h.size
}

func unixNano(n int64) time.Time { return time.Unix(0, n) }
