package object

import (
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/checksum/md5batch"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// bodyPools keeps hashers and buffers for reuse by other requests.
type bodyPools struct {
	hashers    [16]sync.Pool // *checksum.MultiHasher of MD5 and one algorithm
	copies     sync.Pool     // *[copyLen]byte
	mediums    sync.Pool     // *[mediumLen]byte
	shorts     sync.Pool     // *[shortLen]byte
	largeInUse atomic.Int32  // buffers of copyLen or mediumLen in use
	uploads    atomic.Int64  // objects being ingested
	md5        md5batch.Queue
}

// Buffers between a body and its blobs. A client that sends slowly keeps its buffer for a long time, and there may be
// thousands of them. So only maxLargeBuffers buffers are large; the others have the size of a block of a blob.
const (
	copyLen         = 1 << 20 // also the size of the blobs of an object of unknown size
	mediumLen       = 256 << 10
	shortLen        = 64 << 10
	maxLargeBuffers = 64
	maxShort        = 1024 // small blobs after which an upload of unknown size fails unless it gets a large buffer
)

var errBusy = &errs.E{Kind: errs.Unavailable, Reason: "SlowDown", Msg: "Please reduce your request rate."}

// buffer returns a buffer for an object of a given size.
func (p *bodyPools) buffer(size int64) []byte {
	switch {
	case size <= shortLen:
	// The increment claims a large buffer for the cases below. If none is left, use a short one.
	case p.largeInUse.Add(1) > maxLargeBuffers:
		p.largeInUse.Add(-1)
	case size <= mediumLen:
		return reuse[[mediumLen]byte](&p.mediums)[:]
	default:
		return reuse[[copyLen]byte](&p.copies)[:]
	}
	return reuse[[shortLen]byte](&p.shorts)[:]
}

// reuse returns a value from a pool, or a new one.
func reuse[T any](p *sync.Pool) *T {
	if v, ok := p.Get().(*T); ok {
		return v
	}
	return new(T)
}

func (p *bodyPools) put(b []byte) {
	switch len(b) {
	case shortLen:
		p.shorts.Put((*[shortLen]byte)(b))
		return
	case mediumLen:
		p.mediums.Put((*[mediumLen]byte)(b))
	default:
		p.copies.Put((*[copyLen]byte)(b))
	}
	p.largeInUse.Add(-1)
}

func (p *bodyPools) hasher(algs []checksum.Algorithm) *checksum.MultiHasher {
	if len(algs) == 1 {
		if h, ok := p.hashers[algs[0]].Get().(*checksum.MultiHasher); ok {
			return h
		}
	}
	// true adds MD5, which the ETag needs.
	return checksum.NewMultiHasher(true, algs...)
}

func (p *bodyPools) release(h *checksum.MultiHasher, algs []checksum.Algorithm) {
	if len(algs) == 1 {
		h.Reset()
		p.hashers[algs[0]].Put(h)
	}
}
