package pebbledb

import (
	"encoding/binary"
	"math/bits"
)

// repairChunk repairs a single flipped bit in the WAL chunk at the beginning of b, which is the rest of a block. The
// checksum of a chunk shows which bit it was. left is the number of durable bytes of the log from here on.
func repairChunk(b []byte, number uint32, left int64) bool {
	// Exactly one header's worth of bytes can only be the log's EOF trailer.
	if left == recycleHeader && len(b) >= recycleHeader {
		copy(b, trailer(number))
		return true
	}
	if len(b) >= recycleHeader &&
		(repairLength(b, number) || repairContent(b, number, syncHeader) || repairContent(b, number, recycleHeader)) {
		return true
	}
	if len(b) < syncHeader {
		clear(b) // the padding at the end of a block
		return true
	}
	return false
}

// repairLength repairs a flipped bit in the length of a chunk. If that does not make the chunk valid, b is unchanged.
func repairLength(b []byte, number uint32) bool {
	// A chunk starts with a 4-byte checksum and a 2-byte length. The checksum covers everything after them.
	length := binary.LittleEndian.Uint16(b[4:])
	for bit := range 16 {
		binary.LittleEndian.PutUint16(b[4:], length^1<<bit)
		if part, _, _ := chunkAt(b, number); part != partNone {
			return true
		}
	}
	binary.LittleEndian.PutUint16(b[4:], length)
	return false
}

// repairContent repairs a flipped bit in the checksum of a chunk, or in the bytes that the checksum covers. header is
// the assumed size of the header, because the type may be damaged. If the chunk does not become valid, b is unchanged.
func repairContent(b []byte, number uint32, header int) bool {
	size := header + int(binary.LittleEndian.Uint16(b[4:]))
	if size > len(b) {
		return false
	}
	stored, computed := binary.LittleEndian.Uint32(b), chunkChecksum(b[6:size])
	if bits.OnesCount32(stored^computed) == 1 {
		binary.LittleEndian.PutUint32(b, computed)
		return true
	}
	at, bit := flippedBit(size-6, rawChecksum(stored)^rawChecksum(computed))
	if at < 0 {
		return false
	}
	b[6+at] ^= 1 << bit
	if part, _, _ := chunkAt(b, number); part == partNone {
		b[6+at] ^= 1 << bit
		return false
	}
	return true
}

// rawChecksum undoes the transformation that Pebble applies to a CRC before it stores it.
func rawChecksum(stored uint32) uint32 { return bits.RotateLeft32(stored-0xa282ead8, 15) }

// flippedBit returns the bit that changes the CRC of n bytes by diff if it is flipped. Because a CRC is linear, this
// does not depend on the content of the bytes.
func flippedBit(n int, diff uint32) (at int, bit int) {
	table := castagnoli()
	var effect [8]uint32 // how each bit of the current byte changes the CRC
	for i := range effect {
		effect[i] = table[1<<i]
	}
	for at = n - 1; at >= 0; at-- {
		for bit, e := range effect {
			if e == diff {
				return at, bit
			}
			effect[bit] = table[byte(e)] ^ e>>8
		}
	}
	return -1, 0
}
