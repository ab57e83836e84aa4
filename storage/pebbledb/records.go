package pebbledb

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// Pebble's logs and manifests consist of blocks of 32 KiB. These have chunks in the format of package record: checksum,
// length, type, and payload. In logs, the number of the log and the offset of the last sync come before the payload.
const (
	blockSize     = 32 << 10
	legacyHeader  = 7
	recycleHeader = legacyHeader + 4
	syncHeader    = recycleHeader + 8
)

// chunkPart is the part of a record that a chunk has.
type chunkPart uint8

const (
	partNone chunkPart = iota
	partFull
	partFirst
	partMiddle
	partLast
)

// chunkType decodes the type byte of a chunk.
func chunkType(b byte) (part chunkPart, header int) {
	if b == 0 || b > 12 {
		return partNone, 0
	}
	// Types come in three groups of four (full, first, middle, last), one group per header format.
	return chunkPart((b-1)%4) + partFull, []int{legacyHeader, recycleHeader, syncHeader}[(b-1)/4]
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) } // the library creates it only once

// chunkChecksum returns the checksum of a chunk as Pebble stores it.
func chunkChecksum(p []byte) uint32 {
	c := crc32.Checksum(p, castagnoli())
	return (c>>15 | c<<17) + 0xa282ead8
}

// scan reads the chunks of a file up to the first one with a wrong checksum. number is the log's file number, or 0 for
// a manifest.
type scan struct {
	r      io.Reader
	number uint32

	// record is called for each complete record. It is nil if only the end is needed. The scan stops if it returns an
	// error.
	record func(p []byte) error

	end     int64 // end of the last valid chunk and the padding after it
	records int   // complete records
	trailer bool  // the last chunk shows that the log was closed
	partial []byte
	within  bool // a record has begun, but not ended
}

// errStop stops a scan within a block.
var errStop = errors.New("no valid chunk")

func (s *scan) run() error {
	buf := make([]byte, 8*blockSize)
	for base := int64(0); ; base += int64(len(buf)) {
		n, err := io.ReadFull(s.r, buf)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
			return err
		}
		for off := 0; off < n; off += blockSize {
			if berr := s.block(buf[off:min(off+blockSize, n)], base+int64(off)); errors.Is(berr, errStop) {
				return nil
			} else if berr != nil {
				return berr
			}
		}
		if err != nil {
			return nil
		}
	}
}

// block reads the chunks of a block. base is its offset in the file.
func (s *scan) block(b []byte, base int64) error {
	for off := 0; ; {
		rest := b[off:]
		// The rest of the block is too short for a chunk, or is padding.
		if len(rest) < legacyHeader || len(b) == blockSize && len(rest) < syncHeader && allZero(rest) {
			if len(b) < blockSize {
				return errStop // the end of the file
			}
			s.end = base + blockSize
			return nil
		}
		part, header := chunkType(rest[6])
		if part == partNone || header > len(rest) {
			return errStop
		}
		if header > legacyHeader {
			switch binary.LittleEndian.Uint32(rest[7:]) {
			case s.number:
			// Pebble's EOF trailer carries the next log number.
			case s.number + 1:
				s.trailer = !s.within
				if s.trailer {
					s.end = base + int64(off+recycleHeader)
				}
				return errStop
			// The chunk is left over from the recycled file's earlier use.
			default:
				return errStop
			}
		}
		size := header + int(binary.LittleEndian.Uint16(rest[4:]))
		if size > len(rest) || chunkChecksum(rest[6:size]) != binary.LittleEndian.Uint32(rest) {
			return errStop
		}
		if err := s.chunk(part, rest[header:size]); err != nil {
			return err
		}
		off += size
		s.end = base + int64(off)
	}
}

func (s *scan) chunk(part chunkPart, p []byte) error {
	starts := part == partFull || part == partFirst
	if s.within == starts {
		return errStop // a part of a record without its beginning or end
	}
	s.within = part == partFirst || part == partMiddle
	if s.record != nil {
		if starts {
			s.partial = s.partial[:0]
		}
		s.partial = append(s.partial, p...)
	}
	if s.within {
		return nil
	}
	s.records++
	if s.record == nil {
		return nil
	}
	return s.record(s.partial)
}

func allZero(p []byte) bool {
	for _, b := range p {
		if b != 0 {
			return false
		}
	}
	return true
}

// validBehind reports whether there is a valid chunk in p, the rest of a manifest after the end of a scan. at is the
// offset of that end in its block. After an interrupted write there is none, because a manifest is synced after each
// record.
func validBehind(p []byte, at int) bool {
	for i := 1; i+legacyHeader < len(p); i++ {
		part, header := chunkType(p[i+6])
		if part == partNone || header != legacyHeader {
			continue
		}
		size := header + int(binary.LittleEndian.Uint16(p[i+4:]))
		if size == header || i+size > len(p) || (at+i)%blockSize+size > blockSize {
			continue
		}
		if chunkChecksum(p[i+6:i+size]) == binary.LittleEndian.Uint32(p[i:]) {
			return true
		}
	}
	return false
}
