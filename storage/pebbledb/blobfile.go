package pebbledb

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble keeps large values in blob files, which have nothing to do with the blobs of a device. Such a file consists of
// blocks of values, an index block and a footer. A block ends with its checksum, and the footer begins with its own.
//
// The blob file code of Pebble v2.1.7 can crash the process, and its errors name no file. So the guard verifies every
// read first, and returns a *DamageError, which Pebble takes for an I/O error.

const (
	tableSuffix = ".sst"
	blobSuffix  = ".blob"

	blobFooterLen = 38
	checksumLen   = 4
)

// Immutable reports whether name is that of a table or a blob file. Those files never change, and their names are not
// used again within a database.
func Immutable(name string) bool {
	return strings.HasSuffix(name, tableSuffix) || strings.HasSuffix(name, blobSuffix)
}

// blobReader is a blob file that is open for reading. Pebble reads exactly one block with each call of ReadAt, or the
// footer.
type blobReader struct {
	vfs.File
	path   string
	size   int64
	report func(*DamageError)
}

// openBlobFile opens a blob file. If the file is missing or damaged, report gets the error before the caller does.
func openBlobFile(fsys vfs.FS, path string, report func(*DamageError), o ...vfs.OpenOption) (vfs.File, error) {
	r := &blobReader{path: path, report: report}
	var err error
	if r.File, err = fsys.Open(path, o...); oserror.IsNotExist(err) {
		return nil, r.damage(-1, "it is missing")
	} else if err != nil {
		return nil, err
	}
	info, err := r.Stat()
	if err == nil {
		if r.size = info.Size(); r.size < blobFooterLen {
			err = r.damage(r.size, "it is truncated")
		}
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *blobReader) damage(offset int64, reason string) error {
	d := &DamageError{Path: r.path, Offset: offset, Reason: reason}
	r.report(d)
	return d
}

func (r *blobReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := r.File.ReadAt(p, off)
	switch {
	case n < len(p) && errors.Is(err, io.EOF):
		return 0, r.damage(off+int64(n), "it is truncated")
	case n < len(p):
		return 0, err
	case off == r.size-blobFooterLen:
		if binary.LittleEndian.Uint32(p) != chunkChecksum(p[checksumLen:]) {
			return 0, r.damage(off, "its footer does not verify")
		}
	case binary.LittleEndian.Uint32(p[n-checksumLen:]) != chunkChecksum(p[:n-checksumLen]):
		return 0, r.damage(off, "a block does not verify")
	}
	return n, nil
}

// checkBlobFile verifies every byte of a blob file.
func checkBlobFile(ctx context.Context, fsys vfs.FS, path string, report func(*DamageError)) (err error) {
	f, err := openBlobFile(fsys, path, report)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	defer func() { err = errors.Join(err, readable.Close()) }()
	r, err := blob.NewFileReader(ctx, readable, blob.FileReaderOptions{})
	if err != nil {
		return err
	}
	index, err := r.ReadIndexBlock(ctx, block.NoReadEnv, nil)
	if err != nil {
		return err
	}
	defer index.Release()
	// After a header of four bytes, the second column of the index has the offsets of the blocks and of their end.
	var d colblk.BlockDecoder
	d.Init(index.BlockData(), 4)
	offsets := colblk.DecodeColumn(&d, 1, d.Rows()+1, colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	var p []byte
	for i := range d.Rows() {
		if err := ctx.Err(); err != nil {
			return err
		}
		n := int(offsets.At(i+1) - offsets.At(i))
		p = slices.Grow(p[:0], n)[:n]
		if _, err := f.ReadAt(p, int64(offsets.At(i))); err != nil {
			return err
		}
	}
	return nil
}

// blobWriter is a new blob file of a flush or compaction. It defers its errors: Pebble closes the table that refers to
// the file afterwards, and handles them reliably there; see tableWriter.
type blobWriter struct {
	vfs.File
	g      *Guard
	failed bool
}

func (w *blobWriter) try(call func() error) error {
	if !w.failed {
		if err := call(); err != nil {
			w.failed = true
			w.g.blobFailure.Store(&err)
		}
	}
	return nil
}

func (w *blobWriter) Write(p []byte) (int, error) {
	return len(p), w.try(func() error { _, err := w.File.Write(p); return err })
}

func (w *blobWriter) Sync() error     { return w.try(w.File.Sync) }
func (w *blobWriter) SyncData() error { return w.try(w.File.SyncData) }

func (w *blobWriter) SyncTo(length int64) (bool, error) {
	return false, w.try(func() error { _, err := w.File.SyncTo(length); return err })
}

func (w *blobWriter) Close() error {
	err := w.File.Close()
	return w.try(func() error { return err })
}

// tableWriter is a new table, which fails if any blob file has failed while it was open. Pebble then removes both
// files. The table may be that of another compaction, which is only repeated.
type tableWriter struct {
	vfs.File
	g      *Guard
	before *error // Guard.blobFailure when the table was created
}

func (w *tableWriter) Close() error {
	err := w.File.Close()
	if failure := w.g.blobFailure.Load(); failure != w.before {
		return errors.Join(err, *failure)
	}
	return err
}

// WithMissing returns a file system that lists the damaged files even if they are missing. A repair needs it to open a
// database that has lost a blob file, so that the guard can report the loss.
func WithMissing(fsys vfs.FS, damaged []*DamageError) vfs.FS { return listingFS{fsys, damaged} }

type listingFS struct {
	vfs.FS
	damaged []*DamageError
}

func (f listingFS) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	for _, d := range f.damaged {
		name := f.PathBase(d.Path)
		if strings.HasSuffix(name, blobSuffix) && f.PathJoin(dir, name) == d.Path && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, err
}

func blobFileName(number uint64) string { return fmt.Sprintf("%06d%s", number, blobSuffix) }
