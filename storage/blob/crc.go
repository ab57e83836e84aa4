package blob

import (
	"encoding/binary"
	"hash/crc32"
)

// intact returns how many blocks at the start of p match their checksums. p has whole blocks with their checksums, and
// only the last may be short. block is the number of the first block in p.
func intact(p []byte, seed uint32, block int64) int64 {
	// Verify three blocks at a time for speed. stride is the size of a block with its checksum.
	first := block
	for ; len(p) >= 3*stride; p = p[3*stride:] {
		sums := [3]uint32{blockStart(seed, block), blockStart(seed, block+1), blockStart(seed, block+2)}
		updateThree(&sums, p)
		for i, sum := range sums {
			if sum != binary.LittleEndian.Uint32(p[i*stride+blockSize:]) {
				return block - first
			}
			block++
		}
	}
	for ; len(p) > 0; block++ {
		n := min(blockSize, len(p)-crcSize)
		if crc32.Update(blockStart(seed, block), castagnoli, p[:n]) != binary.LittleEndian.Uint32(p[n:]) {
			break
		}
		p = p[n+crcSize:]
	}
	return block - first
}

// updateEach is the portable implementation of updateThree.
func updateEach(sums *[3]uint32, p []byte) {
	for i := range sums {
		sums[i] = crc32.Update(sums[i], castagnoli, p[i*stride:][:blockSize])
	}
}
