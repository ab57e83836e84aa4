package volumemirror

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// loadBitmap reads the bitmap's file. A copy whose file is missing or corrupt has never been in sync, as far as it
// knows.
func (r *replica) loadBitmap() error {
	if r.Bitmap == "" {
		return nil
	}
	f, err := r.Disk.Open(r.Bitmap, os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxData))
	if err == nil {
		err = f.SyncData() // a mirror does not sync its bits, and this copy may now be the primary
	}
	b, flushes, valid := parseBitmapFile(data)
	if err != nil || valid == 0 {
		return errors.Join(err, f.Close())
	}
	r.bitmap, r.flushes = b, flushes
	r.useBitmapFile(f, valid)
	return nil
}

// saveBitmap durably replaces the bitmap.
func (r *replica) saveBitmap(b bitmap) error {
	if r.Bitmap == "" {
		return errors.New("volumemirror: a plain copy has no checkpoints")
	}
	data := appendRecord(r.flushes.bytes(), b.append(nil))
	f, err := r.replace(r.Bitmap, data)
	if err == nil {
		r.bitmap = b
		r.useBitmapFile(f, len(data))
	}
	return err
}

func (r *replica) useBitmapFile(f File, end int) {
	if r.bitmapFile != nil {
		_ = r.bitmapFile.Close()
	}
	r.bitmapFile, r.bitmapEnd = f, int64(end)
}

// markDirty notes blocks that are about to change. With durable set, it waits for the disk if a region was clean.
func (r *replica) markDirty(changed regions, durable bool) error {
	added := regions{}
	for at := range changed {
		if r.dirty[at] == 0 && len(r.dirty)+len(added) >= maxRegions {
			at.index = wholeFile
		}
		if r.dirty[at] == 0 {
			added[at] = allBlocks
		}
	}
	if len(added) > 0 && r.bitmapFile != nil {
		n, err := r.bitmapFile.WriteAt(appendRecord(nil, added.append(nil)), r.bitmapEnd)
		if err == nil && durable {
			err = r.bitmapFile.SyncData()
		}
		if err != nil {
			return fmt.Errorf("volumemirror: write-intent bitmap: %w", err)
		}
		r.bitmapEnd += int64(n)
	}
	for at, blocks := range changed {
		if r.dirty[at] == 0 && added[at] == 0 {
			at.index = wholeFile
		}
		r.dirty[at] |= blocks
		r.recent[at] |= blocks
	}
	return nil
}

// countFlush stores the flush count, without a sync.
func (r *replica) countFlush(c flushCount) error {
	if r.bitmapFile != nil {
		if _, err := r.bitmapFile.WriteAt(c.bytes(), 0); err != nil {
			return err
		}
	}
	r.flushes = c
	return nil
}

// checkBitmap notices a directory that was replaced or restored while it was in use.
func (r *replica) checkBitmap() error {
	if r.bitmapFile == nil {
		return nil
	}
	stored := make([]byte, flushCountLen)
	f, err := r.Disk.Open(r.Bitmap, os.O_RDONLY)
	if err == nil {
		defer f.Close()
		_, err = f.ReadAt(stored, 0)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) || err == nil &&
		!bytes.Equal(stored, r.flushes.bytes()) {
		return fmt.Errorf("%w: %s was replaced", ErrOutdated, r.Bitmap)
	}
	return err
}
