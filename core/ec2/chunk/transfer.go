package chunk

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
)

// This file fills an open map (a snapshot's writable block list) with blocks from another Store. Each block is set
// once, to its final content. So the map itself records the progress of an interrupted transfer, and concurrent writers
// cannot conflict.

// byPage groups ascending block indexes by page number.
func byPage(indexes []int64) iter.Seq2[int64, []int64] {
	return func(yield func(int64, []int64) bool) {
		for rest := indexes; len(rest) > 0; {
			number, n := rest[0]/pageBlocks, 1
			for n < len(rest) && rest[n]/pageBlocks == number {
				n++
			}
			if !yield(number, rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Inherit makes an open map reference the given blocks of a sealed map with the same key, without moving data. It omits
// the blocks that are known to be damaged. The indexes must ascend.
func (s *Store) Inherit(ctx context.Context, id, from string, indexes []int64) error {
	damaged, err := s.knownDamage(ctx)
	if err != nil {
		return err
	}
	for number, some := range byPage(indexes) {
		err := s.update(ctx, func(t *tx) {
			t.require(id, open)
			t.require(from, sealed)
			row, shared := mapRow(id, number), t.get(mapRow(from, number))
			own, source := t.page(t.get(row)), t.page(shared)
			for _, index := range some {
				if at := index % pageBlocks; own[at] == (Hash{}) && !damaged[source[at]] {
					own[at] = source[at]
				}
			}
			// If the whole page is inherited, share it instead of storing a copy.
			if shared != "" && t.get(row) == "" && *own == *source {
				t.set(row, shared)
				t.count(rowPageRefs+shared, 1)
			} else {
				t.countChunks(-1, t.replacePage(row, own)...)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Unwritten filters a sorted list of block indexes down to those that are still zero in an open map.
func (s *Store) Unwritten(ctx context.Context, id string, indexes []int64) (missing []int64, err error) {
	err = s.view(ctx, func(t *tx) {
		t.require(id, open)
		for number, some := range byPage(indexes) {
			p := t.page(t.get(mapRow(id, number)))
			for _, index := range some {
				if p[index%pageBlocks] == (Hash{}) {
					missing = append(missing, index)
				}
			}
		}
	})
	return missing, err
}

// MaxPacked is the maximum size of a result of Pack.
const MaxPacked = Size + 1024

// ErrMalformed means that Unpack has read something that Pack cannot have returned.
var ErrMalformed = errors.New("chunk: malformed block")

const lengthSize = 4

// Pack encodes a block for transfer, as a length followed by a zstd frame.
func (s *Store) Pack(block []byte) []byte {
	packed := s.encoder.EncodeAll(block, make([]byte, lengthSize, MaxPacked))
	binary.BigEndian.PutUint32(packed, uint32(len(packed)-lengthSize))
	return packed
}

// Unpack reads one result of Pack from an untrusted source, and returns the block.
func (s *Store) Unpack(r io.Reader) ([]byte, error) {
	var length uint32
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	if length > MaxPacked-lengthSize {
		return nil, ErrMalformed
	}
	frame := make([]byte, length)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	block, err := s.decoder.DecodeAll(frame, make([]byte, 0, Size))
	if err != nil || len(block) != Size {
		return nil, ErrMalformed
	}
	return block, nil
}
