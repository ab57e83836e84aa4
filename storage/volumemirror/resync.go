package volumemirror

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"math/bits"
	"net"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// extentSize is the most that one request compares.
const extentSize = 16 * blockSize

// Resync makes the connected mirror equal and durable, while changes continue. Only blocks that differ are sent. Call
// [Set.Trust] next.
func (s *Set) Resync(ctx context.Context) error {
	m := s.mirror.Load()
	if err := s.repairAll(ctx, m); err != nil {
		return err
	}
	return s.checkpoint(ctx, m)
}

// Trust succeeds if the mirror of the epoch has all flushed changes. The caller may then record it as in sync, on
// condition that it was not recorded as stale since before the call.
func (s *Set) Trust(ctx context.Context, epoch uint32) error {
	m := s.mirror.Load()
	s.flushing.Lock()
	defer s.flushing.Unlock()
	return s.whileConnected(ctx, m, func() error {
		if !m.equal.Load() || m.Epoch != epoch || s.local.completed <= m.was.begun {
			return errors.New("volumemirror: the mirror is not resynchronized")
		}
		s.trusted.Store(true)
		return nil
	})
}

// Copy makes the files at the other end of conn, which calls [Files.Serve], equal to these and durable. It closes conn.
// The files named in equal are not compared if the other end has them with the same size.
func Copy(ctx context.Context, files Files, conn net.Conn, equal []string) error {
	s := NewSet(files, nil)
	s.trusted.Store(false)
	defer s.Close()
	defer context.AfterFunc(ctx, s.Disconnect)()
	if err := s.Connect(ctx, conn, Placement{}); err != nil {
		return err
	}
	m := s.mirror.Load()
	for name, f := range s.local.openFiles() {
		f.unsynced.Store(false) // only the other end has to be durable
		if m.was.files[name] == f.size.Load() && slices.Contains(equal, name) {
			delete(m.todo, region{name, wholeFile})
		}
	}
	if err := s.repairAll(ctx, m); err != nil {
		return err
	}
	return m.call(message{op: opFlush})
}

func (s *Set) repairAll(ctx context.Context, m *mirror) error {
	if m.equal.Load() {
		return m.err()
	}
	c := &comparison{set: s, mirror: m, buffer: make([]byte, extentSize)}
	c.differs = c.repair
	for _, at := range slices.SortedFunc(maps.Keys(m.todo), func(a, b region) int {
		return cmp.Or(cmp.Compare(a.file, b.file), cmp.Compare(a.index, b.index))
	}) {
		var err error
		if at.index == wholeFile {
			err = c.compare(ctx, at.file, 0, maxFileSize)
		}
		// Compare each run of dirty blocks.
		for blocks := m.todo[at]; blocks != 0 && err == nil && !m.todo.whole(at.file); {
			first := bits.TrailingZeros64(blocks)
			count := bits.TrailingZeros64(^(blocks >> first))
			offset := (at.index*regionBlocks + int64(first)) * blockSize
			err = c.compare(ctx, at.file, offset, offset+int64(count)*blockSize)
			blocks &= allBlocks << (first + count)
		}
		if err != nil {
			return err
		}
	}
	m.equal.Store(true)
	return m.err()
}

// Scrub reads a file, or all files if name is empty, from both disks while changes continue, and returns the number of
// 64 KiB blocks that differ. It changes only blocks that the mirror cannot read. rate is in bytes per second, and 0
// means unlimited.
func (s *Set) Scrub(ctx context.Context, name string, rate int64) (corrupt int, _ error) {
	m := s.mirror.Load()
	if !m.inSync() {
		return 0, errors.New("volumemirror: the mirror is not in sync")
	}
	c := &comparison{set: s, mirror: m, buffer: make([]byte, extentSize), rate: rate}
	c.differs = func(ctx context.Context, name string, offset int64, unreadable bool) error {
		if unreadable {
			return c.repair(ctx, name, offset, true)
		}
		corrupt++
		return nil
	}
	for _, f := range s.local.openFiles() {
		if name != "" && f.name != name {
			continue
		}
		wait := func() ([]byte, error) { return nil, nil }
		if err := c.withFile(ctx, f.name, func(*openFile) error {
			wait = m.start(message{op: opDropCache, name: f.name})
			return nil
		}); err != nil {
			return corrupt, err
		}
		f.DropCache()
		if _, err := wait(); err != nil {
			return corrupt, err
		}
		if err := c.compare(ctx, f.name, 0, maxFileSize); err != nil {
			return corrupt, err
		}
	}
	return corrupt, s.Flush(ctx)
}

// comparison compares parts of the two copies. The local read and the request have the same place in the order of the
// changes, so a concurrent write causes no difference.
type comparison struct {
	set     *Set
	mirror  *mirror
	buffer  []byte
	rate    int64
	differs func(ctx context.Context, name string, offset int64, unreadable bool) error
}

// withFile calls use under the lock, unless the file was removed meanwhile.
func (c *comparison) withFile(ctx context.Context, name string, use func(*openFile) error) error {
	return c.set.whileConnected(ctx, c.mirror, func() error {
		if f := c.set.local.openFiles()[name]; f != nil {
			return use(f)
		}
		return nil
	})
}

// compare calls differs for each block of a range that differs. It skips the holes that both copies have.
func (c *comparison) compare(ctx context.Context, name string, offset, end int64) error {
	for offset < end {
		began, extent := time.Now(), c.buffer[:min(extentSize, end-offset)]
		var wait func() ([]byte, error)
		var next int64
		err := c.withFile(ctx, name, func(f *openFile) error {
			if end = min(end, (f.size.Load()+blockSize-1)/blockSize*blockSize); offset >= end {
				return nil
			}
			wait = c.mirror.start(message{op: opSums, name: name, offset: offset, length: int64(len(extent))})
			return c.set.onDisk(func() (err error) {
				if _, err = f.read(extent, offset); err != nil {
					c.set.markUnreadable(name, offset, len(extent))
					return err
				}
				next, err = f.NextData(offset + int64(len(extent)))
				return err
			})
		})
		if err != nil || wait == nil {
			return err
		}
		mine := sums(extent)
		response, err := wait()
		if err != nil {
			return err
		}
		in := peer.Decoder{Rest: response}
		next = min(next, int64(in.Uint()))
		theirs := in.Bytes()
		if len(theirs) != len(mine) && len(theirs) != 0 || next < offset+int64(len(extent)) {
			return peer.ErrMalformed
		}
		for at := 0; at < len(mine) && err == nil; at, offset = at+sha256.Size, offset+blockSize {
			if len(theirs) == 0 || !bytes.Equal(mine[at:][:sha256.Size], theirs[at:][:sha256.Size]) {
				err = c.differs(ctx, name, offset, len(theirs) == 0)
			}
		}
		if err != nil {
			return err
		}
		if c.rate > 0 {
			peer.Sleep(ctx, time.Duration(len(extent))*time.Second/time.Duration(c.rate)-time.Since(began))
		}
		offset = next - next%blockSize
	}
	return nil
}

// repair sends a block to the mirror. It reads the block again, because a write may have overtaken the comparison.
func (c *comparison) repair(ctx context.Context, name string, offset int64, _ bool) error {
	s, full := c.set, false
	err := c.withFile(ctx, name, func(f *openFile) error {
		if err := s.requireMirrorOrStale(ctx); err != nil {
			return err
		}
		var n int
		if err := s.onDisk(func() (err error) {
			n, err = f.read(c.buffer[:blockSize], offset)
			return err
		}); err != nil || n == 0 {
			return err
		}
		if block := c.buffer[:n]; !isZero(block) {
			c.mirror.send(message{op: opWrite, name: name, offset: offset, data: block})
		} else {
			c.mirror.send(message{op: opZero, name: name, offset: offset, length: int64(n)})
		}
		s.changes++
		s.unflushed += n
		full = s.unflushed >= maxUnflushed/4 // a guest's flush waits for these bytes too
		return nil
	})
	if err == nil && full {
		return s.Flush(ctx)
	}
	return err
}
