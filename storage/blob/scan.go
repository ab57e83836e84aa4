package blob

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// scanner finds the regions of a segment file.
type scanner struct {
	file  vfs.File
	nonce uint64
	buf   []byte // at least one page

	end     int64 // end of the last region
	skipped int64 // number of bytes without a header
}

// each calls fn for every region after off. fn must not keep the header. It skips pages without a header, so it also
// finds the regions after a damaged one.
func (s *scanner) each(ctx context.Context, off int64, fn func(off int64, h *header) error) error {
	s.end = off
	window := int64(pageSize)
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := s.file.ReadAt(s.buf[:window], off)
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read at %d: %w", off, err)
		}
		if n < headerSize {
			return nil
		}
		h, at := s.find(s.buf[:n])
		s.skipped += at
		off += at
		if h == nil {
			window = int64(len(s.buf)) &^ (pageSize - 1) // search for the next header in larger steps
			continue
		}
		window = pageSize
		if err := fn(off, h); err != nil {
			return err
		}
		off += h.region()
		s.end = off
	}
}

// find returns the first header in p and its offset. If there is none, it returns nil and the number of bytes that were
// searched.
func (s *scanner) find(p []byte) (*header, int64) {
	var at int64
	for ; at < int64(len(p)); at += pageSize {
		page := p[at:min(at+pageSize, int64(len(p)))]
		if len(page) < 4 || binary.LittleEndian.Uint32(page) != regionMagic {
			continue
		}
		// Clients do not know the nonce, so blob data cannot pass for a header.
		if h, err := decodeHeader(page); err == nil && h.nonce == s.nonce {
			return &h, at
		}
	}
	return nil, at
}

// regionDamage describes the damage of a region.
type regionDamage struct {
	off    int64 // offset in the blob data; the blob's size if the trailer is damaged
	reason string
	err    error
}

// shortReason returns the reason for a short read.
func shortReason(err error) string {
	if err == nil || errors.Is(err, io.EOF) {
		return "cut off"
	}
	return "cannot be read"
}

// check verifies the trailer of the region of h at off and, if deep is set, all blocks. It returns nil if there is no
// damage.
func check(f vfs.File, off int64, h *header, buf []byte, deep bool, limit func(n int) error) (*regionDamage, error) {
	const stride = blockSize + crcSize
	body := off + h.len()
	seed := blockSeed(h.name())
	var sum uint32
	blocks := blocksOf(h.size)
	for block := int64(0); deep && block < blocks; {
		count := min(int64(len(buf)/stride), blocks-block)
		length := min(count*stride, blocksLen(h.size)-block*stride)
		if limit != nil {
			if err := limit(int(length)); err != nil {
				return nil, err
			}
		}
		n, rerr := f.ReadAt(buf[:length], body+block*stride)
		p := buf[:n]
		for range count {
			start := block * blockSize
			b := min(blockSize, h.size-start)
			if int64(len(p)) < b+crcSize {
				return &regionDamage{start, shortReason(rerr), rerr}, nil
			}
			stored := p[b : b+crcSize]
			if crc32.Update(blockStart(seed, block), castagnoli, p[:b]) != binary.LittleEndian.Uint32(stored) {
				return &regionDamage{start, "block does not verify", nil}, nil
			}
			sum = crc32.Update(sum, castagnoli, stored)
			p = p[b+crcSize:]
			block++
		}
	}
	at := body + blocksLen(h.size)
	n, rerr := f.ReadAt(buf[:off+h.region()-at], at) // with the padding, so that the next region needs no seek
	if n < trailerSize {
		return &regionDamage{h.size, "trailer " + shortReason(rerr), rerr}, nil
	}
	t, err := decodeTrailer(buf[:n])
	switch {
	case err != nil:
		return &regionDamage{h.size, "trailer does not verify", err}, nil
	case !t.closes(h):
		return &regionDamage{h.size, "trailer of another region", nil}, nil
	case deep && t.sum != sum:
		return &regionDamage{h.size, "checksums differ from the trailer's", nil}, nil
	}
	return nil, nil
}

// readHeader reads the header of a region. The result refers to the back reference in buf.
func readHeader(f vfs.File, off int64, buf []byte) (header, *regionDamage) {
	n, rerr := f.ReadAt(buf, off)
	if n < headerSize {
		return header{}, &regionDamage{0, "header " + shortReason(rerr), rerr}
	}
	h, err := decodeHeader(buf[:n])
	if err != nil {
		return header{}, &regionDamage{0, "header does not verify", err}
	}
	return h, nil
}
