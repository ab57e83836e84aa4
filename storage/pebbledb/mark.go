package pebbledb

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// MarkFile is the name of the mark, a file in the database directory that records how much of each log and manifest has
// been synced. Pebble ignores it.
const MarkFile = "DURABLE"

// The file has three pages. The first two are written alternately, so that one of them is intact after an interrupted
// write. The third has the size of the current log.
const (
	pageLen  = 8 << 10
	markLen  = 3 * pageLen
	mostLogs = 128 // maximum number of logs in a page
)

// fileMark describes the durable part of a file.
type fileMark struct {
	Number   uint64 `json:"number"`
	Size     int64  `json:"size"`
	Checksum uint32 `json:"checksum,omitempty"` // checksum of the first Size bytes; only for a manifest
}

// mark is the content of a page.
type mark struct {
	Sequence  uint64     `json:"sequence"`
	Complete  bool       `json:"complete"`         // Pebble has opened the directory at least once
	Format    string     `json:"format,omitempty"` // Pebble's format version, as in the marker
	Manifests []fileMark `json:"manifests,omitempty"`
	Logs      []fileMark `json:"logs,omitempty"`
}

func findMark(all []fileMark, number uint64) *fileMark {
	for i := range all {
		if all[i].Number == number {
			return &all[i]
		}
	}
	return nil
}

// markFile is the open mark.
type markFile struct {
	mu   sync.Mutex
	file vfs.File
	m    mark

	// The page for the current log. Only the goroutine in which Pebble writes the log uses it.
	current [20]byte
}

// readMark reads the mark. It returns nil if there is none or it cannot be read; damaged is true in the second case.
func readMark(fsys vfs.FS, name string) (m *mark, damaged bool, err error) {
	f, err := fsys.Open(name)
	if oserror.IsNotExist(err) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	p := make([]byte, markLen)
	n, err := f.ReadAt(p, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, false, fmt.Errorf("read %s: %w", name, err)
	}
	if n < markLen {
		return nil, n > 0, nil // a crash has interrupted its creation
	}
	for page := range 2 {
		if have := decodePage(p[page*pageLen:][:pageLen]); have != nil && (m == nil || have.Sequence > m.Sequence) {
			m = have
		}
	}
	if m == nil {
		return nil, true, nil
	}
	if log, ok := decodeCurrent(p[2*pageLen:]); ok {
		if known := findMark(m.Logs, log.Number); known == nil {
			m.Logs = append(m.Logs, log)
		} else {
			known.Size = max(known.Size, log.Size)
		}
	}
	return m, false, nil
}

// decodePage parses a checksum (4 bytes), a length (4) and JSON. It returns nil if the page is invalid.
func decodePage(p []byte) *mark {
	n := int(binary.LittleEndian.Uint32(p[4:]))
	if n > len(p)-8 || crc32.Checksum(p[4:8+n], castagnoli()) != binary.LittleEndian.Uint32(p) {
		return nil
	}
	m := new(mark)
	if json.Unmarshal(p[8:8+n], m) != nil {
		return nil
	}
	return m
}

// decodeCurrent parses the third page: a checksum (4 bytes), a log number (8) and its synced size (8).
func decodeCurrent(p []byte) (fileMark, bool) {
	m := fileMark{Number: binary.LittleEndian.Uint64(p[4:]), Size: int64(binary.LittleEndian.Uint64(p[12:]))}
	return m, m.Number > 0 && crc32.Checksum(p[4:20], castagnoli()) == binary.LittleEndian.Uint32(p)
}

// openMark opens the mark for writing and writes m to it.
func openMark(fsys vfs.FS, dir string, m mark) (*markFile, error) {
	f, err := fsys.OpenReadWrite(fsys.PathJoin(dir, MarkFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	k := &markFile{file: f, m: m}
	if st, err := f.Stat(); err != nil || st.Size() < markLen {
		// Write the whole file, so that later writes do not change its size or allocate blocks.
		if _, err := f.WriteAt(make([]byte, markLen), 0); err != nil {
			_ = f.Close()
			return nil, err
		}
	}
	if err := errors.Join(k.write(true), SyncDir(fsys, dir)); err != nil {
		_ = f.Close()
		return nil, err
	}
	return k, nil
}

// change changes the mark and writes it.
func (k *markFile) change(sync bool, f func(*mark)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	f(&k.m)
	return k.write(sync)
}

func (k *markFile) write(sync bool) error {
	k.m.Sequence++
	if n := len(k.m.Logs) - mostLogs; n > 0 {
		k.m.Logs = k.m.Logs[n:]
	}
	if n := len(k.m.Manifests) - 4; n > 0 {
		k.m.Manifests = k.m.Manifests[n:]
	}
	text, err := json.Marshal(k.m)
	if err != nil {
		return err
	}
	p := make([]byte, 8, 8+len(text))
	binary.LittleEndian.PutUint32(p[4:], uint32(len(text)))
	p = append(p, text...)
	binary.LittleEndian.PutUint32(p, crc32.Checksum(p[4:], castagnoli()))
	if _, err := k.file.WriteAt(p, int64(k.m.Sequence%2)*pageLen); err != nil {
		return fmt.Errorf("write %s: %w", MarkFile, err)
	}
	if !sync {
		return nil
	}
	if err := k.file.SyncData(); err != nil {
		return fmt.Errorf("sync %s: %w", MarkFile, err)
	}
	return nil
}

// synced records that size bytes of a log are durable. If this fails, the mark has an older size, which is still a
// valid lower bound.
func (k *markFile) synced(number uint64, size int64) {
	p := k.current[:]
	binary.LittleEndian.PutUint64(p[4:], number)
	binary.LittleEndian.PutUint64(p[12:], uint64(size))
	binary.LittleEndian.PutUint32(p, crc32.Checksum(p[4:], castagnoli()))
	_, _ = k.file.WriteAt(p, 2*pageLen)
}
