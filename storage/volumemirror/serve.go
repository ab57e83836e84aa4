package volumemirror

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// Serve applies the requests of a [Set] or of [Copy] to the files, until the connection ends or a request fails. It
// closes conn, and always returns an error.
func (f Files) Serve(conn net.Conn) error {
	defer conn.Close()
	r := newReplica(f)
	defer r.close()
	in, out := bufio.NewReaderSize(conn, bufferLen), bufio.NewWriter(conn)
	var m message
	for failed := r.loadBitmap(); ; {
		if err := m.read(in); err != nil {
			return err
		}
		response := message{op: opResponse}
		if failed == nil {
			response.data, failed = r.apply(&m)
		}
		if failed != nil {
			response = message{op: opError, data: []byte(failed.Error())}
		} else if m.op == opWrite || m.op == opZero {
			continue
		}
		_ = response.write(out) // Flush repeats an error
		if err := out.Flush(); failed != nil || err != nil {
			return cmp.Or(failed, err)
		}
	}
}

// apply executes a request at the mirror.
func (r *replica) apply(m *message) (response peer.Message, err error) {
	switch m.op {
	case opHello:
		all, err := r.list()
		return all.append(r.bitmap.append(response.Uint(r.flushes.begun, r.flushes.completed))), err
	case opPing:
		_, err := r.check()
		return nil, err
	case opFlush:
		if err := r.sync(); err != nil {
			return nil, err
		}
		return nil, r.countFlush(flushCount{uint64(m.offset), uint64(m.offset)})
	case opCheckpoint:
		in := peer.Decoder{Rest: m.data}
		b := readBitmap(&in)
		if in.Err == nil {
			r.recent = regions{}
			return nil, r.saveBitmap(b)
		}
		return nil, in.Err
	case opResize:
		return nil, r.resize(m.name, m.length)
	case opPut, opRemove:
		if err := r.markWhole(m.name); err != nil {
			return nil, err
		}
		return nil, r.putOrRemove(m)
	}
	f, err := r.file(m.name, 0)
	if err != nil {
		return nil, err
	}
	return r.applyToFile(f, m)
}

func (r *replica) applyToFile(f *openFile, m *message) (response peer.Message, err error) {
	switch {
	case m.op == opWrite:
		if err = r.markDirty(maps.Collect(regionsOf(m.name, m.offset, int64(len(m.data)))), false); err == nil {
			_, err = f.write(m.data, m.offset)
		}
	case m.op == opZero && m.length <= maxZero:
		if err = r.markDirty(maps.Collect(regionsOf(m.name, m.offset, m.length)), false); err == nil {
			err = f.zero(m.offset, m.length)
		}
	case m.op == opSums && m.length <= extentSize && m.length%blockSize == 0:
		next, err := f.NextData(m.offset + m.length)
		response, m.data = response.Uint(uint64(next)), slices.Grow(m.data[:0], int(m.length))[:m.length]
		if _, unreadable := f.read(m.data, m.offset); unreadable != nil { // writing a bad sector repairs it
			return response.Bytes(nil), err
		}
		return response.Bytes(sums(m.data)), err
	case m.op == opDropCache:
		f.DropCache()
	default:
		err = fmt.Errorf("volumemirror: invalid request of kind %d", m.op)
	}
	return nil, err
}

// markWhole durably notes that a file is about to be created, replaced or removed.
func (r *replica) markWhole(name string) error {
	if _, err := r.path(name); err != nil {
		return err
	}
	if len(r.dirty) >= 2*maxRegions {
		return errors.New("volumemirror: too many files have changed")
	}
	return r.markDirty(regions{{name, wholeFile}: allBlocks}, true)
}

func (r *replica) putOrRemove(m *message) error {
	if m.op == opPut {
		return r.put(m.name, m.data)
	}
	return r.remove(m.name)
}

func isZero(p []byte) bool { return bytes.Count(p, []byte{0}) == len(p) }

// sums returns the SHA-256 of each block. A block of zeros, which is common and cheap to recognize, gets a sum of
// zeros.
func sums(extent []byte) (all []byte) {
	for block := range slices.Chunk(extent, blockSize) {
		var sum [sha256.Size]byte
		if !isZero(block) {
			sum = sha256.Sum256(block)
		}
		all = append(all, sum[:]...)
	}
	return all
}
