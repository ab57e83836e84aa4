package volumemirror_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/volumemirror"
)

const (
	regionSize = 4 << 20
	coldOffset = 1 << 20 // a page in the first region, which the guest never writes
	writers    = 3
)

// stamp returns a version of the page at an offset. Version 0 is a hole.
func stamp(offset int64, version uint64) []byte {
	be := binary.BigEndian
	return bytes.Repeat(be.AppendUint64(be.AppendUint64(nil, version), uint64(offset)*version), pageSize/16)
}

// model is a guest that knows what a disk with a write cache may return.
type model struct {
	t       *testing.T
	idle    atomic.Bool
	flushes atomic.Int64
	end     atomic.Int64 // pages that were appended

	mu      sync.Mutex
	version uint64
	legal   map[int64][]uint64 // by offset: the last flushed version, and all that were written after it
	boot    *boot
}

// boot is one run of the guest.
type boot struct {
	*model
	set          *volumemirror.Set
	successorSaw map[int64]uint64 // what the next boot has read; nil until then
}

func newModel(t *testing.T) *model { return &model{t: t, legal: map[int64][]uint64{}} }

func (m *model) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// run verifies all pages, and then writes until the set is closed.
func (m *model) run(ctx context.Context, set *volumemirror.Set) {
	b, saw := &boot{model: m, set: set}, map[int64]uint64{}
	var offsets []int64
	m.locked(func() { offsets = slices.Collect(maps.Keys(m.legal)) })
	for _, offset := range offsets {
		version, ok := b.read(offset)
		if !ok {
			set.Close()
			return
		}
		saw[offset] = version
	}
	if set.Closed() {
		return
	}
	m.locked(func() {
		for offset, version := range saw {
			if !slices.Contains(m.legal[offset], version) {
				m.t.Errorf("lost a flushed write: offset %d has version %d, want one of %v", offset, version,
					m.legal[offset])
				break
			}
		}
		if m.boot != nil {
			m.boot.successorSaw = saw
		}
		m.boot = b
	})
	var all sync.WaitGroup
	for n := range int64(writers) {
		unflushed := map[int64]uint64{}
		all.Go(func() { b.repeat(ctx, time.Second, func() { b.step(ctx, n, unflushed) }) })
	}
	b.repeat(ctx, 4*time.Second, func() { b.changeLayer(ctx) })
	all.Wait()
}

func (b *boot) repeat(ctx context.Context, pause time.Duration, f func()) {
	for testutil.Sleep(ctx, rand.N(pause)) && !b.set.Closed() {
		if !b.idle.Load() {
			f()
		}
	}
}

func (b *boot) read(offset int64) (version uint64, ok bool) {
	p := make([]byte, pageSize)
	if b.set.Read(dataName, p, offset) != nil {
		return 0, false
	}
	if version = binary.BigEndian.Uint64(p); !bytes.Equal(p, stamp(offset, version)) {
		b.t.Errorf("offset %d has data that was never written", offset)
	}
	return version, true
}

// step writes some of a writer's own pages, and sometimes flushes.
func (b *boot) step(ctx context.Context, writer int64, unflushed map[int64]uint64) {
	batch := map[int64]uint64{}
	b.locked(func() {
		for range 1 + rand.N(2) {
			// The higher regions are written rarely, so that they become clean in between.
			offset := (1+min(int64(rand.ExpFloat64()), 5))*regionSize + (rand.Int64N(12)*writers+writer)*pageSize
			if rand.N(20) == 0 { // the file grows, as after a resize
				offset = 7*regionSize + b.end.Add(1)*pageSize
			}
			b.version++
			batch[offset] = b.version
			if b.legal[offset] == nil {
				b.legal[offset] = []uint64{0}
			}
			if b.successorSaw == nil {
				b.legal[offset] = append(b.legal[offset], b.version)
			}
		}
	})
	var offsets []int64
	var buffers [][]byte
	for offset, version := range batch {
		offsets, buffers = append(offsets, offset), append(buffers, stamp(offset, version))
	}
	if b.set.Write(ctx, dataName, offsets, buffers) != nil {
		return
	}
	if version, ok := b.read(offsets[0]); ok && version != batch[offsets[0]] {
		b.t.Errorf("read version %d after writing version %d", version, batch[offsets[0]])
	}
	maps.Copy(unflushed, batch)
	if rand.N(3) == 0 && b.set.Flush(ctx) == nil {
		b.locked(func() { b.flushed(unflushed) })
		clear(unflushed)
	}
}

func (b *boot) flushed(versions map[int64]uint64) {
	b.flushes.Add(1)
	for offset, version := range versions {
		if b.successorSaw != nil && b.successorSaw[offset] < version {
			b.t.Errorf("two writers: version %d was flushed after another guest had started without it", version)
		}
		b.legal[offset] = slices.DeleteFunc(b.legal[offset], func(v uint64) bool { return v < version })
	}
}

// changeLayer does what snapshots and merges do. Only the comparison of the two disks checks the result.
func (b *boot) changeLayer(ctx context.Context) {
	name, offset := fmt.Sprint("v.", rand.N(2)), rand.Int64N(200_000)
	data := bytes.Repeat(stamp(1, rand.Uint64()), 3)[rand.N(pageSize):]
	switch rand.N(6) {
	case 0:
		b.set.Put(ctx, name, data)
	case 1:
		b.set.Remove(ctx, name)
	case 2:
		b.set.Zero(ctx, name, offset, 1+rand.Int64N(100_000))
	default:
		b.set.Write(ctx, name, []int64{offset}, [][]byte{data})
	}
}
