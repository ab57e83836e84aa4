package pebbledb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Loss describes the data that a damaged log has lost.
type Loss struct {
	Path   string
	Reason string
	Keys   [][]byte // keys that were changed, in Pebble's form, as far as they can be read
}

// Report is the result of Repair.
type Report struct {
	Repaired []string // files that were repaired, and how
	Lost     []Loss
	Damaged  []*DamageError // tables and blob files that are missing or truncated
	Version  *Version       // nil if the manifest could not be decoded
}

// Repair repairs what can be repaired without loss: markers, the manifest, and single flipped bits in logs. If a log
// has lost data, it reports what is lost. Only if accept is set, it rewrites the log without that data. Damaged files
// are kept as "damaged.NAME". The caller must hold the lock of the directory.
func Repair(fsys vfs.FS, dir string, accept bool, log *slog.Logger) (*Report, error) {
	c := checker{fs: fsys, dir: fsys.PathDir(fsys.PathJoin(dir, "x")), log: log}
	m, err := c.check()
	// Continue only if the damage is in logs or tables.
	if err != nil && len(c.logs)+len(c.tables) == 0 {
		return nil, err
	}
	r := &Report{Damaged: c.tables, Version: c.version}
	for _, l := range c.logs {
		if err := c.repairLog(l, accept, r); err != nil {
			return nil, err
		}
		if accept {
			m.Logs = slices.DeleteFunc(m.Logs, func(f fileMark) bool { return f.Number == l.Number })
		}
	}
	if accept && len(c.logs) > 0 {
		k, err := openMark(fsys, c.dir, m)
		if err != nil {
			return nil, err
		}
		k.synced(0, 0) // clear the current log's recorded size, which predates the rewrite
		return r, errors.Join(k.file.Sync(), k.file.Close())
	}
	return r, nil
}

// repairLog tries to fix a damaged log by correcting up to 64 flipped bits. If that fails, it salvages the readable
// records. The outcome is added to r.
func (c *checker) repairLog(l fileMark, accept bool, r *Report) error {
	name := fmt.Sprintf("%06d.log", l.Number)
	p, err := c.read(name)
	if oserror.IsNotExist(err) {
		r.Lost = append(r.Lost, Loss{
			Path:   c.path(name),
			Reason: fmt.Sprintf("the log is missing: the last changes, %d bytes of them, are lost", l.Size),
		})
		return nil
	} else if err != nil {
		return err
	}
	number := uint32(l.Number)
	bits := 0
	for ; ; bits++ {
		s := scan{r: bytes.NewReader(p), number: number}
		if err := s.run(); err != nil {
			return err
		}
		if s.end >= l.Size {
			break
		}
		if bits == 64 || s.end >= int64(len(p)) ||
			!repairChunk(p[s.end:min(int64(len(p)), s.end/blockSize*blockSize+blockSize)], number, l.Size-s.end) {
			return c.salvage(name, p, l, s.end, accept, r)
		}
	}
	r.Repaired = append(r.Repaired, fmt.Sprintf("%s: %d flipped bits, found by its checksums", c.path(name), bits))
	return c.replace(name, p)
}

// replace writes new content to a file and keeps a copy of the damaged file. The file exists at all times.
func (c *checker) replace(name string, p []byte) error {
	tmp := c.path("restored." + name)
	if err := writeFile(c.fs, tmp, p); err != nil {
		return err
	}
	if err := vfs.Copy(c.fs, c.path(name), c.path("damaged."+name)); err != nil {
		return err
	}
	if err := c.fs.Rename(tmp, c.path(name)); err != nil {
		return err
	}
	return SyncDir(c.fs, c.dir)
}

// salvage reads the records of a log before and after its damage.
func (c *checker) salvage(name string, p []byte, l fileMark, at int64, accept bool, r *Report) error {
	records := records(p, uint32(l.Number))
	var missing uint64
	next := uint64(0)
	for _, rec := range records {
		// Each batch starts with its sequence number and its count. Gaps in the sequence are lost changes.
		seq, count := binary.LittleEndian.Uint64(rec), uint64(binary.LittleEndian.Uint32(rec[8:]))
		if next > 0 && seq > next {
			missing += seq - next
		}
		next = seq + count
	}
	reason := fmt.Sprintf("damaged at byte %d of %d: %d changes between others are lost", at, l.Size, missing)
	if missing == 0 {
		reason = fmt.Sprintf("damaged at byte %d of %d: the last changes are lost", at, l.Size)
	}
	r.Lost = append(r.Lost, Loss{Path: c.path(name), Reason: reason, Keys: keysAt(p, at)})
	if !accept {
		return nil
	}
	return c.replace(name, encodeLog(records, uint32(l.Number)))
}

// records returns the complete batches of a log, including those after a damage.
func records(p []byte, number uint32) (all [][]byte) {
	var partial []byte
	within := false
	for at := 0; at+recycleHeader <= len(p); {
		b := p[at:min(len(p), at/blockSize*blockSize+blockSize)]
		part, payload, size := chunkAt(b, number)
		if part == partNone {
			within = within && len(b) < syncHeader // there may be padding between two parts of a record, but no damage
			at++
			continue
		}
		at += size
		switch {
		case part == partFull || part == partFirst:
			partial, within = slices.Clone(payload), true
		case within:
			partial = append(partial, payload...)
		}
		if part == partFull || part == partLast {
			// A batch has a 12-byte header.
			if within && len(partial) >= 12 {
				all = append(all, partial)
			}
			partial, within = nil, false
		}
	}
	return all
}

// chunkAt returns the chunk of a log at the beginning of b. Its part is partNone if the checksum is wrong.
//
// A log may have either of two headers, whatever the format of the database is. Pebble creates the first log of a new
// database before it raises the format, so that log has no sync offsets. Neither has a log from encodeLog.
func chunkAt(b []byte, number uint32) (part chunkPart, payload []byte, size int) {
	if len(b) < recycleHeader || binary.LittleEndian.Uint32(b[7:]) != number {
		return partNone, nil, 0
	}
	part, header := chunkType(b[6])
	size = header + int(binary.LittleEndian.Uint16(b[4:]))
	if header < recycleHeader || size > len(b) || chunkChecksum(b[6:size]) != binary.LittleEndian.Uint32(b) {
		return partNone, nil, 0
	}
	return part, b[header:size], size
}

// encodeLog encodes records as a closed log, in the format without sync offsets.
func encodeLog(records [][]byte, number uint32) (p []byte) {
	leftInBlock := func() int { return blockSize - len(p)%blockSize }
	chunk := func(kind byte, payload []byte) {
		at := len(p)
		p = append(p, make([]byte, recycleHeader)...)
		p = append(p, payload...)
		binary.LittleEndian.PutUint16(p[at+4:], uint16(len(payload)))
		p[at+6] = kind
		binary.LittleEndian.PutUint32(p[at+7:], number)
		binary.LittleEndian.PutUint32(p[at:], chunkChecksum(p[at+6:]))
	}
	for _, rec := range records {
		for first := true; first || len(rec) > 0; first = false {
			if leftInBlock() < syncHeader {
				p = append(p, make([]byte, leftInBlock())...)
			}
			n := min(len(rec), leftInBlock()-recycleHeader)
			kind := byte(7) // recyclable chunk types: 5 full, 6 first, 7 middle, 8 last
			switch last := n == len(rec); {
			case first && last:
				kind = 5
			case first:
				kind = 6
			case last:
				kind = 8
			}
			chunk(kind, rec[:n])
			rec = rec[n:]
		}
	}
	if leftInBlock() < syncHeader {
		p = append(p, make([]byte, leftInBlock())...)
	}
	return append(p, trailer(number)...)
}

// trailer returns the end of a closed log.
func trailer(number uint32) []byte {
	t := make([]byte, recycleHeader)
	t[6] = 5
	binary.LittleEndian.PutUint32(t[7:], number+1)
	return t
}

// keysAt returns the keys of the batch in the damaged chunk at an offset, as far as they can be decoded.
func keysAt(p []byte, at int64) (found [][]byte) {
	p = p[min(int64(len(p)), at):]
	header := syncHeader
	if len(p) >= recycleHeader {
		if _, h := chunkType(p[6]); h == recycleHeader {
			header = h
		}
	}
	p = p[min(len(p), header+12):] // the batch begins with its sequence number and its count
	for len(p) > 2 {
		kind := p[0]
		key, rest := lengthPrefixed(p[1:])
		// Stop at the first implausible entry, since the bytes are damaged.
		if kind > 24 || len(key) < 4 || len(key) > 2048 {
			return found
		}
		found = append(found, key)
		p = rest
		// SET (1) and RANGEDEL (15) are followed by a value or an end key.
		if kind == 1 || kind == 15 {
			if _, p = lengthPrefixed(p); p == nil {
				return found
			}
		}
	}
	return found
}

func lengthPrefixed(p []byte) (s, rest []byte) {
	n, w := binary.Uvarint(p)
	if w <= 0 || n > uint64(len(p)-w) {
		return nil, nil
	}
	return p[w : w+int(n)], p[w+int(n):]
}
