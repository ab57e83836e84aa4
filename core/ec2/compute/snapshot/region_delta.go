package snapshot

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
)

// Delta transfer for cross-region snapshot copies. A guest such as a database changes only a few pages in each of many
// blocks. So with its request for a block, the target sends checksums of the pages of the block's older version, and
// the source omits the pages that match. Each request has a random salt, so that a guest cannot prepare two pages with
// the same checksum.

const (
	pageSize      = 4 << 10
	pagesPerBlock = chunk.Size / pageSize
	pageSumSize   = 12
)

// pageMask has a bit for each page of a block that was left out. It precedes the packed block.
type pageMask [pagesPerBlock / 8]byte

// pageSums returns the checksums of the pages of a block.
func pageSums(salt [16]byte, block []byte) (sums []byte) {
	h := sha256.New()
	for page := range slices.Chunk(block, pageSize) {
		h.Reset()
		h.Write(salt[:])
		h.Write(page)
		// Append the hash, truncated to pageSumSize.
		sums = h.Sum(sums)[:len(sums)+pageSumSize]
	}
	return sums
}

// omitPages replaces the pages of a block that have the given checksums with zeros.
func omitPages(salt [16]byte, block, known []byte) (omitted pageMask) {
	if len(known) != pagesPerBlock*pageSumSize {
		return omitted
	}
	sums := pageSums(salt, block)
	for n := range pagesPerBlock {
		if at := n * pageSumSize; bytes.Equal(sums[at:at+pageSumSize], known[at:at+pageSumSize]) {
			omitted[n/8] |= 1 << (n % 8)
			clear(block[n*pageSize:][:pageSize])
		}
	}
	return omitted
}

// restore takes the omitted pages of a block from its older version.
func (omitted pageMask) restore(block, older []byte) {
	for n := range pagesPerBlock {
		if omitted[n/8]&(1<<(n%8)) != 0 {
			copy(block[n*pageSize:][:pageSize], older[n*pageSize:])
		}
	}
}

func isZeros(block []byte) bool { return bytes.Count(block, []byte{0}) == len(block) }
