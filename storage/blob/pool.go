package blob

import (
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// There are three sizes of buffers: one block, four blocks, and a run of blocks. Small blobs have at most four blocks,
// and larger ones are written through a buffer of that size. Runs are for reading large blobs.
const (
	oneBlock   = (headerSize + blobref.MaxOwnerLen + blockSize + crcSize + trailerSize + pageSize - 1) &^ (pageSize - 1)
	fourBlocks = (headerSize + blobref.MaxOwnerLen + 4*(blockSize+crcSize) + trailerSize +
		pageSize - 1) &^ (pageSize - 1)
	wholeRun = maxRun * stride
)

// maxRuns is the maximum number of run buffers in use. A reader keeps its buffer until the client has received the
// data, and there may be many slow clients. Further readers get buffers of four blocks.
const maxRuns = 64

// maxWriters is the number of writers beyond which writers of large blobs get a buffer of only one block.
const maxWriters = 64

type buffer struct {
	p      []byte
	wake   chan bool      // for group commit
	blocks [maxRun][]byte // for readers: the data in p
}

// buffers holds the buffers of a device, for reuse.
type buffers struct {
	one, four, run sync.Pool
	runs           atomic.Int32 // run buffers in use
}

// get returns a buffer of at least n bytes, or of four blocks if n is larger than that. Its content is arbitrary.
func (b *buffers) get(n int64) *buffer {
	p, size := b.class(n)
	return take(p, size)
}

// getRun is get for reads: if n is larger than four blocks, it returns a run buffer if one is available.
func (b *buffers) getRun(n int64) *buffer {
	if n > fourBlocks {
		if b.runs.Add(1) <= maxRuns {
			return take(&b.run, wholeRun)
		}
		b.runs.Add(-1)
	}
	return b.get(n)
}

func take(p *sync.Pool, size int) *buffer {
	if v, ok := p.Get().(*buffer); ok {
		return v
	}
	return &buffer{p: make([]byte, size), wake: make(chan bool, 1)}
}

func (b *buffers) put(v *buffer) {
	if len(v.p) == wholeRun {
		b.run.Put(v)
		b.runs.Add(-1)
		return
	}
	p, _ := b.class(int64(len(v.p)))
	p.Put(v)
}

// class returns the pool with the smallest buffers of at least n bytes, and their size.
func (b *buffers) class(n int64) (*sync.Pool, int) {
	if n <= oneBlock {
		return &b.one, oneBlock
	}
	return &b.four, fourBlocks
}
