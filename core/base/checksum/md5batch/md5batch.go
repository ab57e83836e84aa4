// Package md5batch computes the MD5 of several streams at once.
//
// Each step of MD5 needs the result of the step before, so one stream leaves most of a CPU core idle. With AVX2, eight
// streams take little more time than one. To find streams that can share the work without waiting for them, a stream
// only queues its data. The first one that needs its result hashes what the others have queued too.
package md5batch

import (
	"crypto/md5"
	"encoding"
	"encoding/binary"
	"hash"
	"runtime"
	"slices"
	"sync"
)

const (
	lanes     = 8        // streams in a batch
	minQueued = 8 << 10  // bytes; smaller writes are hashed immediately
	maxStep   = 64 << 10 // bytes of each stream in one call of blocks, which cannot be preempted
)

// Queue holds the data that streams have not hashed yet. The zero value is ready for use.
type Queue struct {
	mu      sync.Mutex
	waiting []*Digest
}

// Digest is the MD5 of one stream. It is not safe for concurrent use.
type Digest struct {
	md5     savedHash
	n       uint64 // bytes written or queued
	queue   *Queue // not nil from Start to Wait
	pending []byte
	done    chan struct{} // receives a value when another stream has hashed pending
	state   []byte        // scratch buffer for md5's marshaled state
}

type savedHash interface {
	hash.Hash
	encoding.BinaryAppender
	encoding.BinaryUnmarshaler
}

// New returns the digest of an empty stream.
func New() *Digest { return &Digest{md5: md5.New().(savedHash), done: make(chan struct{}, 1)} }

// Start adds p to the stream, like Write. The caller must not change p before it has called Wait, and should do its
// slow work, such as I/O, in between. Start, Write, Sum and Reset call Wait first.
func (d *Digest) Start(q *Queue, p []byte) {
	if len(p) < minQueued || !supported() {
		d.Write(p)
		return
	}
	head := -d.n % md5.BlockSize // completes a block
	d.Write(p[:head])
	d.queue, d.pending = q, p[head:]
	d.n += uint64(len(d.pending))
	q.mu.Lock()
	q.waiting = append(q.waiting, d)
	q.mu.Unlock()
}

// Wait returns when the data of Start is hashed.
func (d *Digest) Wait() {
	q := d.queue
	if q == nil {
		return
	}
	d.queue = nil
	if len(d.done) == 0 {
		runtime.Gosched() // let other runnable streams join the batch
	}
	batch := q.take(d, make([]*Digest, 0, lanes))
	// Another stream has taken d into its batch, and signals when it is hashed.
	if len(batch) == 0 {
		<-d.done
		return
	}
	hashPending(batch)
	for _, other := range batch[1:] {
		other.done <- struct{}{}
	}
}

// take moves d and the oldest other digests from the queue to batch. It returns nil if d is in another batch.
func (q *Queue) take(d *Digest, batch []*Digest) []*Digest {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.waiting, d)
	if i < 0 {
		return nil
	}
	q.waiting = slices.Delete(q.waiting, i, i+1)
	batch = append(batch, d)
	q.waiting = slices.DeleteFunc(q.waiting, func(other *Digest) bool {
		// a short stream does not wait for long ones
		fits := len(batch) < lanes && len(other.pending) <= 2*len(d.pending)
		if fits {
			batch = append(batch, other)
		}
		return fits
	})
	return batch
}

// hashPending hashes all pending data of a batch.
func hashPending(batch []*Digest) {
	for active := append(make([]*Digest, 0, lanes), batch...); ; {
		active = slices.DeleteFunc(active, func(d *Digest) bool { return len(d.pending) < md5.BlockSize })
		if len(active) < 2 {
			break
		}
		step(active)
	}
	// Hash the rest without SIMD: partial blocks, and the tail of the longest stream.
	for _, d := range batch {
		d.md5.Write(d.pending)
		d.pending = nil
	}
}

// step hashes the same number of blocks of each digest. It reads and writes the binary form of crypto/md5, which
// package hash promises to keep readable: a 4-byte magic, four words, a block and the length, all big endian.
func step(active []*Digest) {
	const wordsAt, lengthAt = 4, 4 + md5.Size + md5.BlockSize
	var words [4][lanes]uint32
	var data [lanes]*byte
	n, be := maxStep, binary.BigEndian
	for i := range data {
		data[i] = &active[i%len(active)].pending[0] // spare lanes repeat others
	}
	for i, d := range active {
		n = min(n, len(d.pending)&^(md5.BlockSize-1))
		d.state, _ = d.md5.AppendBinary(d.state[:0]) // never fails
		for w := range words {
			words[w][i] = be.Uint32(d.state[wordsAt+4*w:])
		}
	}
	blocks(&words, &data, n)
	for i, d := range active {
		d.pending = d.pending[n:]
		for w := range words {
			be.PutUint32(d.state[wordsAt+4*w:], words[w][i])
		}
		be.PutUint64(d.state[lengthAt:], be.Uint64(d.state[lengthAt:])+uint64(n))
		_ = d.md5.UnmarshalBinary(d.state) // it checks only the magic and the size
	}
}

// Write adds p to the stream. It never fails.
func (d *Digest) Write(p []byte) (int, error) {
	d.Wait()
	d.n += uint64(len(p))
	return d.md5.Write(p)
}

// Sum appends the MD5 of the stream to b.
func (d *Digest) Sum(b []byte) []byte {
	d.Wait()
	return d.md5.Sum(b)
}

// Reset makes the stream empty.
func (d *Digest) Reset() {
	d.Wait()
	d.n = 0
	d.md5.Reset()
}
