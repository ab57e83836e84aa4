package s3api

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"sync/atomic"
)

// ids generates request IDs: 16 upper-case hex digits like Amazon's. They are unique within a process, and unlikely to
// repeat in another one. They are not secret.
type ids struct {
	seed   uint64
	count  atomic.Uint64
	hostID string // x-amz-id-2, which identifies this process
	host   []byte // hostID as bytes
}

func newIDs() *ids {
	var b [8 + 48]byte
	_, _ = rand.Read(b[:]) // never returns an error
	host := base64.StdEncoding.AppendEncode(nil, b[8:])
	return &ids{seed: binary.LittleEndian.Uint64(b[:8]), hostID: string(host), host: host}
}

func (s *ids) next() string {
	// This is the finalizer of splitmix64. It is a bijection, so different counts result in different IDs.
	x := s.seed + s.count.Add(1)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	x ^= x >> 31
	const digits = "0123456789ABCDEF"
	var b [16]byte
	for i := range b {
		b[i] = digits[x>>60]
		x <<= 4
	}
	return string(b[:])
}
