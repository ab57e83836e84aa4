package volumemirror

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// flushEvery is how many bytes Sync sends before it flushes them, so that no flush takes long.
const flushEvery = 16 << 20

var errDisconnected = errors.New("volumemirror: the mirror was disconnected")

// Recorder records that the mirror has every change. diverged indicates that the copies differ nevertheless, because
// one of them is corrupt.
type Recorder func(ctx context.Context, diverged bool) error

// Sync makes the mirror at the other end of c, which calls [Files.Serve], equal to the files and durable, while changes
// continue. Only blocks that differ are sent. Then Sync calls inSync to record the result. The set keeps c, and closes
// it. The content of the files named in equal is not compared if the mirror has them with the same size.
func (s *Set) Sync(ctx context.Context, c *peer.Conn, equal []string, inSync Recorder) error {
	if err := s.connect(ctx, c); err != nil {
		c.Close()
		return err
	}
	// Each step takes the lock separately, so that changes continue in between.
	step := func(f func() error) error {
		return s.locked(ctx, func() error {
			if s.link != c {
				return errDisconnected
			}
			return f()
		})
	}
	var sizes, had map[string]int64
	err := step(func() (err error) {
		sizes, had, err = s.repairSizes(ctx)
		return err
	})
	data := make([]byte, extentSize)
	for name, size := range sizes {
		if had[name] == size && slices.Contains(equal, name) {
			continue
		}
		for at := int64(0); at < size && err == nil; {
			err = step(func() (err error) {
				at, err = s.repairRange(ctx, name, data, at, size)
				return err
			})
		}
	}
	if err == nil {
		err = step(func() error { return s.markInSync(ctx, inSync) })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.link == c {
		s.disconnect()
	}
	return err
}

func (s *Set) connect(ctx context.Context, c *peer.Conn) error {
	done := c.Expect(responseTimeout)
	// The mirror accepts the connection with an empty frame.
	_, err := c.Receive(nil)
	done()
	if err != nil {
		return err
	}
	return s.locked(ctx, func() error {
		s.disconnect()
		s.link, s.diverged = c, false
		return nil
	})
}

// repair applies r to the mirror only, after recording the mirror as stale. It flushes every flushEvery bytes.
func (s *Set) repair(ctx context.Context, r request) error {
	if err := s.markStale(ctx); err != nil {
		return err
	}
	_, err := s.call(r)
	if s.unsynced += len(r.data); err == nil && s.unsynced >= flushEvery {
		_, err = s.call(request{op: opFlush, name: r.name})
	}
	s.unsynced %= flushEvery
	return err
}

// repairSizes gives the mirror the same file names and sizes. It returns the local sizes, and the sizes that the mirror
// had before.
func (s *Set) repairSizes(ctx context.Context) (mine, theirs map[string]int64, err error) {
	if mine, err = s.localSizes(); err != nil {
		return nil, nil, err
	}
	list, err := s.call(request{op: opList})
	theirs = map[string]int64{}
	for d := (peer.Decoder{Rest: list}); len(d.Rest) > 0; err = d.Err {
		name := string(d.Bytes())
		theirs[name] = int64(d.Uint())
	}
	if err != nil {
		return nil, nil, err
	}
	for name := range theirs {
		switch _, ok := mine[name]; {
		case ok:
		// The write-intent log does not explain the extra file, so one copy is corrupt. Keep both.
		case !s.log.replaced(name):
			s.diverged = true
		default:
			if err := s.repair(ctx, request{op: opRemove, name: name}); err != nil {
				return nil, nil, err
			}
		}
	}
	for name, size := range mine {
		resize := request{op: opResize, name: name, length: size}
		switch have, ok := theirs[name]; {
		case !ok || s.log.truncated(name, have): // the mirror is the bad copy, so all of the file is sent
			if err := s.log.record(resize); err != nil {
				return nil, nil, s.checkLocal(err)
			}
		case have == size:
			continue
		case have > size && !s.log.written(name, have-1):
			s.diverged = true
			continue
		}
		if err := s.repair(ctx, resize); err != nil {
			return nil, nil, err
		}
	}
	return mine, theirs, nil
}

// repairRange sends the blocks of a stretch that differ, and returns the offset of the next stretch in which either
// side has data.
func (s *Set) repairRange(ctx context.Context, name string, data []byte, offset, size int64) (int64, error) {
	n, next, err := readExtent(filepath.Join(s.files.Dir, name), data, offset)
	if errors.Is(err, fs.ErrNotExist) { // removed meanwhile
		return size, nil
	} else if err != nil {
		return 0, s.checkLocal(err)
	}
	response, err := s.call(request{op: opSums, name: name, offset: offset})
	if err != nil {
		return 0, err
	}
	d := peer.Decoder{Rest: response}
	next = min(next, int64(d.Uint()))
	mine, theirs := sums(data), d.Bytes()
	if len(theirs) != len(mine) || next < offset+extentSize {
		return 0, peer.ErrMalformed
	}
	for at := 0; at < n && err == nil; at += blockSize {
		block, sum := data[at:min(at+blockSize, n)], at/blockSize*sha256.Size
		switch {
		case bytes.Equal(mine[sum:][:sha256.Size], theirs[sum:][:sha256.Size]):
		// No logged write explains the difference, so either copy may be the corrupt one.
		case !s.log.written(name, offset+int64(at)):
			s.diverged = true
		case bytes.Count(block, []byte{0}) == len(block):
			err = s.repair(ctx, request{op: opZero, name: name, offset: offset + int64(at), length: int64(len(block))})
		default:
			err = s.repair(ctx, request{op: opWrite, name: name, offset: offset + int64(at), data: block})
		}
	}
	return next - next%blockSize, err
}

// markInSync flushes a mirror that is equal, and records it as in sync.
func (s *Set) markInSync(ctx context.Context, inSync Recorder) error {
	if err := s.flushMirror(); err != nil {
		return err
	}
	if err := s.checkpoint(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recordLimit)
	defer cancel()
	s.equal, s.trusted = true, true // also after an error: the record may have changed
	return inSync(ctx, s.diverged)
}

func (s *Set) flushMirror() error {
	sizes, err := s.localSizes()
	if err != nil {
		return err
	}
	sizes[""] = 0 // the directory
	for name := range sizes {
		if _, err := s.call(request{op: opFlush, name: name}); err != nil {
			return err
		}
	}
	return nil
}
