package blob

import "golang.org/x/sys/cpu"

// updateThree updates each checksum with one of the three full blocks at the start of p.
//
// Package crc32 also interleaves three streams of CRC32 instructions, but over short neighboring pieces of one block.
// The CPU cannot prefetch for that, so it is half as fast if the data is not in the cache.
func updateThree(sums *[3]uint32, p []byte) {
	if !cpu.X86.HasSSE42 {
		updateEach(sums, p)
		return
	}
	updateThreeSSE42(sums, (*[3 * stride]byte)(p))
}

//go:noescape
func updateThreeSSE42(sums *[3]uint32, p *[3 * stride]byte)
