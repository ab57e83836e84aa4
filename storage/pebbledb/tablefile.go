package pebbledb

import (
	"bufio"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is the size of the writes to a table.
const tableBuffer = 256 << 10

// tableFile buffers the writes to a new sstable or blob file. Pebble writes each block separately, and large
// writes cost the kernel much less per byte.
type tableFile struct {
	vfs.File
	w *bufio.Writer
}

func newTableFile(f vfs.File) *tableFile { return &tableFile{f, bufio.NewWriterSize(f, tableBuffer)} }

func (t *tableFile) Write(p []byte) (int, error) { return t.w.Write(p) }
func (t *tableFile) Sync() error                 { return errors.Join(t.w.Flush(), t.File.Sync()) }
func (t *tableFile) SyncData() error             { return errors.Join(t.w.Flush(), t.File.SyncData()) }
func (t *tableFile) Close() error                { return errors.Join(t.w.Flush(), t.File.Close()) }

// SyncTo never reports a full sync, because the buffer may hold data.
func (t *tableFile) SyncTo(length int64) (bool, error) {
	_, err := t.File.SyncTo(length)
	return false, err
}
