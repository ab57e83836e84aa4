package pebbledb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Table is a table in a manifest.
type Table struct {
	Number uint64 // number of its file
	Level  int
	// Size is -1 for a virtual table.
	Size              int64
	Smallest, Largest []byte // user keys
}

// Version is the state that a manifest describes.
type Version struct {
	MinLog uint64           // logs from this number on have data that is not in tables yet
	Tables map[uint64]Table // keyed by table number, which for a virtual table differs from its file number
	// BlobFiles has the sizes of the blob files, by file number.
	BlobFiles map[uint64]int64
}

func newVersion() *Version {
	return &Version{Tables: make(map[uint64]Table), BlobFiles: make(map[uint64]int64)}
}

// Files returns the sizes of the tables and blob files, by name. A size is -1 if it is unknown.
func (v *Version) Files() map[string]int64 {
	files := make(map[string]int64)
	for _, t := range v.Tables {
		files[fmt.Sprintf("%06d%s", t.Number, tableSuffix)] = t.Size
	}
	for number, size := range v.BlobFiles {
		files[blobFileName(number)] = size
	}
	return files
}

// The tags of the fields in a version edit of Pebble.
const (
	tagComparer     = 1
	tagMinLog       = 2
	tagNextFile     = 3
	tagLastSequence = 4
	tagDeletedTable = 6
	tagNewTable2    = 100
	tagNewTable4    = 103
	tagNewTable5    = 104 // with range keys
	tagNewBacking   = 105
	tagOldBacking   = 106
	tagNewBlobFile  = 107
	tagOldBlobFile  = 108
)

// errEdit means that a version edit has a field that the stores of this binary never have.
var errEdit = errors.New("version edit not understood")

// apply decodes a version edit and applies it.
func (v *Version) apply(p []byte) error {
	r := editReader{bytes.NewReader(p), nil}
	for r.err == nil {
		tag, err := binary.ReadUvarint(r.r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: %w", errEdit, err)
		}
		switch tag {
		case tagComparer:
			r.bytes()
		case tagMinLog:
			v.MinLog = r.uint()
		case tagNextFile, tagLastSequence, tagOldBacking:
			r.uint()
		case tagNewBacking:
			r.skip(2)
		case tagNewBlobFile:
			r.uint() // the ID by which tables refer to the file; a rewrite keeps it, and changes the number
			number := r.uint()
			v.BlobFiles[number] = int64(r.uint())
			r.skip(2) // the size of the values, and the time
		case tagOldBlobFile:
			r.uint()
			delete(v.BlobFiles, r.uint())
		case tagDeletedTable:
			// Skip the level.
			r.uint()
			delete(v.Tables, r.uint())
		case tagNewTable2, tagNewTable4, tagNewTable5:
			number, t := r.table(tag)
			v.Tables[number] = t
		default:
			return fmt.Errorf("%w: field %d", errEdit, tag)
		}
	}
	return r.err
}

// editReader decodes fields. It keeps the first error.
type editReader struct {
	r   *bytes.Reader
	err error
}

func (r *editReader) uint() uint64 {
	n, err := binary.ReadUvarint(r.r)
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("%w: %w", errEdit, err)
	}
	return n
}

func (r *editReader) skip(n int) {
	for range n {
		r.uint()
	}
}

func (r *editReader) bytes() []byte {
	n := r.uint()
	if r.err != nil || n > uint64(r.r.Len()) {
		r.err = errors.Join(r.err, errEdit)
		return nil
	}
	p := make([]byte, n)
	_, _ = io.ReadFull(r.r, p) // r.r has enough bytes
	return p
}

// userKey decodes a key and returns it without its sequence number and kind.
func (r *editReader) userKey() []byte {
	p := r.bytes()
	return p[:max(0, len(p)-8)]
}

func (r *editReader) table(tag uint64) (number uint64, t Table) {
	t = Table{Level: int(r.uint()), Number: r.uint(), Size: int64(r.uint())}
	number = t.Number
	// A table with range keys has a flag byte that says whether it has point keys too.
	points := true
	if tag == tagNewTable5 {
		b, err := r.r.ReadByte()
		if err != nil {
			r.err = errEdit
		}
		points = b&1 != 0
	}
	if points {
		t.Smallest, t.Largest = r.userKey(), r.userKey()
	}
	if tag == tagNewTable5 {
		// Skip the range key bounds.
		r.bytes()
		r.bytes()
	}
	r.skip(2) // the sequence numbers
	if tag != tagNewTable2 {
		r.custom(&t)
	}
	return number, t
}

// custom decodes the optional fields of a table.
func (r *editReader) custom(t *Table) {
	for r.err == nil {
		switch tag := r.uint(); tag {
		// Tag 1 ends the list.
		case 1:
			return
		case 66: // a virtual table, whose data is in the file of another one
			t.Number, t.Size = r.uint(), -1
		case 69: // values in other files
			r.uint()
			r.skip(2 * int(min(r.uint(), uint64(r.r.Len()))))
		default:
			r.bytes()
		}
	}
}
