package volumemirror

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// Files are the files of a directory whose names begin with Prefix, except incomplete ones.
type Files struct{ Dir, Prefix string }

// incomplete is the suffix of files that the owner of the directory removes after a crash.
const incomplete = ".new"

// Files are compared in blocks. Each request compares one stretch of consecutive blocks.
const (
	blockSize  = 64 << 10
	extentSize = 16 * blockSize
)

// The request kinds. The numbers are part of the protocol.
const (
	opPing   = 1 // fails if a file that this connection made durable has disappeared
	opList   = 2 // returns names and sizes
	opSums   = 3 // returns the offset of the next data after a stretch, and the SHA-256 of each of its blocks
	opWrite  = 4
	opZero   = 5
	opFlush  = 6 // syncs a file, or the directory if the name is empty
	opResize = 7 // creates the file if it is missing
	opPut    = 8 // writes a whole file, atomically and durably
	opRemove = 9 // removes a file durably
)

// request is an operation that both nodes apply to their files.
type request struct {
	op             uint64
	name           string
	offset, length int64
	data           []byte
}

func (r request) append(m peer.Message) peer.Message {
	return m.Uint(r.op, uint64(r.offset), uint64(r.length)).Bytes([]byte(r.name)).Bytes(r.data)
}

// Serve applies the requests of the [Set] at the other end to the files, until the connection ends or a request fails.
func (f Files) Serve(c *peer.Conn) (err error) {
	var frame, response []byte
	// kept holds the files that this connection has made durable, which opPing checks.
	kept := map[string]bool{}
	for {
		if err := c.Send(response); err != nil { // the first response accepts the connection
			return err
		}
		if frame, err = c.Receive(frame); err != nil {
			return err
		}
		d := peer.Decoder{Rest: frame}
		r := request{
			op: d.Uint(), offset: int64(d.Uint()), length: int64(d.Uint()), name: string(d.Bytes()), data: d.Bytes(),
		}
		if d.Err != nil {
			return d.Err
		}
		if response, err = f.do(r); err != nil {
			return err
		}
		switch r.op {
		case opFlush, opPut:
			kept[r.name] = true
		case opRemove:
			delete(kept, r.name)
		case opPing:
			for name := range kept {
				if _, err := os.Stat(filepath.Join(f.Dir, name)); err != nil {
					return err
				}
			}
		}
	}
}

func (f Files) has(name string) bool {
	return strings.HasPrefix(name, f.Prefix) && !strings.Contains(name, "/") && !strings.HasSuffix(name, incomplete)
}

func (f Files) do(r request) (response peer.Message, err error) {
	path := filepath.Join(f.Dir, r.name)
	switch {
	case r.op == opPing:
		return nil, nil
	case r.op == opList:
		sizes, err := f.sizes()
		for name, size := range sizes {
			response = response.Bytes([]byte(name)).Uint(uint64(size))
		}
		return response, err
	case r.op == opFlush && r.name == "":
		return nil, flush(f.Dir)
	case !f.has(r.name):
		return nil, fmt.Errorf("volumemirror: %.64q is not a file of %s", r.name, f.Prefix)
	}
	switch r.op {
	case opSums:
		data := make([]byte, extentSize)
		_, next, err := readExtent(path, data, r.offset)
		return response.Uint(uint64(next)).Bytes(sums(data)), err
	case opWrite:
		return nil, withFile(path, os.O_WRONLY, func(file *os.File) error {
			_, err := file.WriteAt(r.data, r.offset)
			return err
		})
	case opZero:
		return nil, withFile(path, os.O_WRONLY, func(file *os.File) error {
			return platform.PunchHole(file, r.offset, r.length)
		})
	case opFlush:
		return nil, withFile(path, os.O_WRONLY, flushData)
	case opResize:
		return nil, withFile(path, os.O_WRONLY|os.O_CREATE, func(file *os.File) error {
			return file.Truncate(r.length)
		})
	case opPut:
		return nil, put(path, r.data)
	case opRemove:
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		return nil, flush(f.Dir)
	}
	return nil, fmt.Errorf("volumemirror: unknown request %d", r.op)
}

func (f Files) sizes() (map[string]int64, error) {
	entries, err := os.ReadDir(f.Dir)
	all := map[string]int64{}
	for _, e := range entries {
		if !f.has(e.Name()) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return nil, err
		}
		all[e.Name()] = info.Size()
	}
	return all, err
}

func withFile(path string, flag int, use func(*os.File) error) error {
	file, err := os.OpenFile(path, flag, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(use(file), file.Close())
}

var errFlush = errors.New("volumemirror: flush")

func flushData(file *os.File) error {
	if err := platform.SyncData(file); err != nil {
		// Linux keeps the pages that it could not write, and marks them clean. The next comparison must not read them.
		platform.DropCache(file)
		return fmt.Errorf("%w %s: %w", errFlush, file.Name(), err)
	}
	return nil
}

func flush(path string) error { return withFile(path, os.O_RDONLY, (*os.File).Sync) }

func put(path string, data []byte) error {
	part := path + ".put" + incomplete
	if err := errors.Join(os.WriteFile(part, data, 0o600), flush(part)); err != nil {
		return errors.Join(err, os.Remove(part))
	}
	return errors.Join(os.Rename(part, path), flush(filepath.Dir(path)))
}

// readExtent reads the file at offset into p, and fills p with zeros beyond the n bytes read. next is the offset of
// the first data after p.
func readExtent(path string, p []byte, offset int64) (n int, next int64, err error) {
	err = withFile(path, os.O_RDONLY, func(file *os.File) (err error) {
		if n, err = file.ReadAt(p, offset); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		clear(p[n:])
		// ENXIO means that no data follows.
		if next, err = file.Seek(offset+int64(len(p)), unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
			next, err = math.MaxInt64, nil
		}
		return err
	})
	return n, next, err
}

func sums(stretch []byte) (all []byte) {
	for at := 0; at < len(stretch); at += blockSize {
		sum := sha256.Sum256(stretch[at:][:blockSize])
		all = append(all, sum[:]...)
	}
	return all
}
