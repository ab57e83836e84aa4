package xl

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/google/uuid"
	"github.com/tinylib/msgp/msgp"
)

// Limits on sizes read from a drive, which is untrusted.
const (
	maxJournal   = 16 << 20 // bytes of an xl.meta, without its inline data
	maxKeyMemory = 32 << 20 // bytes that the parsed versions of a key take
	maxParts     = 10_000
	maxSetSize   = 32
	maxBlock     = 10 << 20
	maxPartSize  = 6 << 40
	maxVersions  = 100_000
)

// smallJournal is the size up to which an xl.meta, MinIO's per-key version list, is read whole, including its inline
// data.
const smallJournal = 8 << 10

// Kinds of entries.
const (
	kindObject = 1
	kindMarker = 2
	kindLegacy = 3
)

const internal = "x-minio-internal-"

var errTooManyVersions = errors.New("the versions of the key take more than 32 MiB of memory")

// identity identifies one write of a version. Its fields are the same on every drive.
type identity struct {
	kind, time          int64
	id, dataDir         uuid.UUID
	data, parity, block int64 // data and parity shard counts, and the erasure block size
}

// entry is one drive's record of a version.
type entry struct {
	identity
	index  int64 // index of this drive's shard, from 1
	parts  []Part
	meta   map[string]string // headers and internal names, in lower case
	inline extent
}

// extent locates an inline shard within an xl.meta. Offset 0 means that the shard is stored in separate part files.
type extent struct {
	offset, length int64
	content        []byte // nil if the xl.meta is large
}

// memory estimates the memory that the entry uses.
func (e *entry) memory() int {
	n := 512 + 48*len(e.parts)
	for name, value := range e.meta {
		n += 64 + len(name) + len(value)
	}
	return n
}

// readJournal returns the entries of an xl.meta of the given size.
func readJournal(r io.ReaderAt, size int64) ([]entry, error) {
	const magic, binHeader, checksum = 8, 5, 5
	head := make([]byte, min(size, smallJournal))
	if _, err := r.ReadAt(head, 0); err != nil {
		return nil, err
	}
	if len(head) < magic || string(head[:4]) != "XL2 " {
		return nil, errors.New("not an xl.meta")
	}
	major, minor := binary.LittleEndian.Uint16(head[4:]), binary.LittleEndian.Uint16(head[6:])
	if string(head[4:magic]) == "1   " {
		major, minor = 1, 0
	}
	if major != 1 || minor > 3 {
		return nil, fmt.Errorf("unknown format %d.%d", major, minor)
	}
	// From format 1.1 on, the version list has a length prefix, so inline data need not be read. 1.2 adds a checksum,
	// and 1.3 a header for each version.
	need := size
	if minor > 0 {
		n, _, err := msgp.ReadBytesHeader(head[magic:])
		if err != nil {
			return nil, err
		}
		need = min(size, magic+binHeader+int64(n)+checksum)
	}
	if need > maxJournal {
		return nil, errors.New("the list of versions is larger than 16 MiB")
	}
	if need > int64(len(head)) {
		head = make([]byte, need)
		if _, err := r.ReadAt(head, 0); err != nil {
			return nil, err
		}
	}
	if minor == 0 {
		return parseEntries(head[magic:], false)
	}
	d := decoder{rest: head[magic:]}
	list := d.bytes()
	if minor > 1 && d.int() != int64(uint32(xxhash.Sum64(list))) {
		d.fail(errors.New("wrong checksum"))
	}
	if d.err != nil {
		return nil, d.err
	}
	entries, err := parseEntries(list, minor == 3)
	if err != nil {
		return nil, err
	}
	if size <= smallJournal {
		r = bytes.NewReader(head)
	}
	inline := findInline(r, int64(len(head)-len(d.rest)), size)
	for i := range entries {
		x := inline[entries[i].id]
		if x.offset > 0 && size <= smallJournal {
			x.content = head[x.offset : x.offset+x.length]
		}
		entries[i].inline = x
	}
	return entries, nil
}

// findInline returns the inline shards by version. It stops at damage, after which shards count as missing.
func findInline(r io.ReaderAt, offset, size int64) map[uuid.UUID]extent {
	found := map[uuid.UUID]extent{}
	var buf [64]byte // holds a version's ID and the header of its shard
	next := func(parse func(*decoder)) bool {
		n, _ := r.ReadAt(buf[:], offset)
		d := decoder{rest: buf[:n]}
		parse(&d)
		offset += int64(n - len(d.rest))
		return d.err == nil
	}
	var format int64
	var count, length uint32
	if !next(func(d *decoder) { format, count = d.int(), decode(d, msgp.ReadMapHeaderBytes) }) || format != 1 {
		return nil
	}
	for range min(count, maxVersions) {
		var name []byte
		if !next(func(d *decoder) { name, length = d.bytes(), decode(d, msgp.ReadBytesHeader) }) ||
			offset+int64(length) > size {
			break
		}
		// For "null", id stays uuid.Nil, the ID of the null version.
		if id, err := uuid.ParseBytes(name); err == nil || string(name) == "null" {
			found[id] = extent{offset: offset, length: int64(length)}
		}
		offset += int64(length)
	}
	return found
}

// parseEntries parses the list of versions. In an indexed list, a header precedes each version.
func parseEntries(list []byte, indexed bool) (entries []entry, err error) {
	d, memory := decoder{rest: list}, 0
	add := func(from *decoder) {
		e := parseEntry(from)
		d.fail(from.err)
		if memory += e.memory(); memory > maxKeyMemory {
			d.fail(errTooManyVersions)
		}
		// A free version only reminds MinIO to delete object data at a remote tier.
		if _, free := e.meta[internal+"free-version"]; !free {
			entries = append(entries, e)
		}
	}
	if indexed {
		if header, format := d.int(), d.int(); header > 3 || format > 3 {
			return nil, fmt.Errorf("unknown format %d.%d of versions", header, format)
		}
		for n := d.int(); n > 0 && d.err == nil; n-- {
			d.skip()
			add(&decoder{rest: d.bytes()})
		}
		return entries, d.err
	}
	for name := range d.fields() {
		if string(name) != "Versions" {
			d.skip()
			continue
		}
		for n := d.count(msgp.ReadArrayHeaderBytes, maxVersions); n > 0 && d.err == nil; n-- {
			add(&d)
		}
	}
	return entries, d.err
}

func parseEntry(d *decoder) entry {
	e := entry{meta: map[string]string{}}
	for name := range d.fields() {
		switch string(name) {
		case "Type":
			e.kind = d.int()
		case "V2Obj", "DelObj":
			if !d.null() {
				e.parseFields(d)
			}
		default:
			d.skip()
		}
	}
	switch {
	case e.kind == kindMarker, e.kind == kindLegacy:
	case e.kind != kindObject:
		d.fail(fmt.Errorf("unknown kind %d of version", e.kind))
	case e.data < 1 || e.data > maxSetSize || e.parity < 0 || e.parity > e.data || e.data+e.parity > maxSetSize ||
		e.index < 1 || e.index > e.data+e.parity || e.block < 1 || e.block > maxBlock:
		d.fail(fmt.Errorf("impossible shard %d of %d+%d with blocks of %d bytes", e.index, e.data, e.parity, e.block))
	}
	return e
}

func (e *entry) parseFields(d *decoder) {
	const maxMetadata = 4096
	var numbers, stored, sizes []int64
	for name := range d.fields() {
		switch string(name) {
		case "ID":
			e.id = d.uuid()
		case "DDir":
			e.dataDir = d.uuid()
		case "MTime":
			e.time = d.int()
		case "EcM":
			e.data = d.int()
		case "EcN":
			e.parity = d.int()
		case "EcBSize":
			e.block = d.int()
		case "EcIndex":
			e.index = d.int()
		case "PartNums":
			numbers = d.ints(maxParts)
		case "PartSizes":
			stored = d.ints(maxParts)
		case "PartASizes":
			sizes = d.ints(maxParts)
		case "MetaSys", "MetaUsr":
			for key := range d.fields() {
				e.meta[strings.ToLower(string(key))] = string(d.bytes())
			}
			if len(e.meta) > maxMetadata {
				d.fail(errors.New("too many metadata keys"))
			}
		default:
			d.skip()
		}
	}
	delete(e.meta, internal+"inline-data") // differs between drives, and may be wrong
	if len(sizes) == 0 {
		sizes = stored
	}
	if len(stored) != len(numbers) || len(sizes) != len(numbers) {
		d.fail(errors.New("the lists of parts differ in length"))
		return
	}
	e.parts = make([]Part, len(numbers))
	for i, n := range numbers {
		e.parts[i] = Part{Number: int(n), Size: sizes[i], stored: stored[i]}
	}
	d.fail(checkParts(e.parts))
}

func checkParts(parts []Part) error {
	last := 0
	for _, p := range parts {
		if p.Number <= last || p.Number > maxParts || p.stored < 0 || max(p.stored, p.Size) > maxPartSize {
			return fmt.Errorf("impossible part %d of %d bytes", p.Number, p.stored)
		}
		last = p.Number
	}
	return nil
}
