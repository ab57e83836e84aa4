package image

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

var errTruncated = fmt.Errorf("%w: the image is damaged or truncated", ErrFormat)

// Verify is like Inspect, and also refuses a truncated image. qemu 7.2 reads data beyond the end of a file as zeros,
// and converts such an image without an error.
func Verify(ctx context.Context, path string) (Info, error) {
	info, err := Inspect(path)
	if err != nil {
		return Info{}, err
	}
	if err := verify(ctx, path, info); err != nil {
		return Info{}, fmt.Errorf("verify %s: %w", path, err)
	}
	return info, nil
}

func verify(ctx context.Context, path string, info Info) error {
	if err := refuseReferences(ctx, path, info.Format); err != nil {
		return err
	}
	return asFormatError(verifyComplete(ctx, path, info))
}

// asFormatError turns the error of a qemu-img that could not read an image into an ErrFormat.
func asFormatError(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		return fmt.Errorf("%w (%s)", errTruncated, err.Error())
	}
	return err
}

// refuseReferences asks QEMU whether an image refers to another file, because QEMU may read a header differently than
// Inspect does. A confined tool could not open that file, but the image would be imported with parts missing.
func refuseReferences(ctx context.Context, path string, format Format) error {
	if format == Raw {
		return nil
	}
	var out bytes.Buffer
	t := newTool("")
	t.command.Stdout = &limitedWriter{&out, maxInfoSize}
	self := t.command.Input(path)
	// Pass the plain file: qemu-img info opens no backing file, and would not report one for a name from standalone,
	// which disables it.
	if err := t.qemuImg(ctx, "info", "--output=json", "-f", string(format), self); err != nil {
		return asFormatError(err)
	}
	var info struct {
		Backing  string `json:"backing-filename"`
		Specific struct {
			Data struct {
				DataFile string `json:"data-file"`
				Extents  []struct{ Filename string }
			}
		} `json:"format-specific"`
	}
	if err := json.Unmarshal(out.Bytes(), &info); err != nil {
		return fmt.Errorf("%w: qemu-img cannot describe the image", ErrFormat)
	}
	refers := info.Backing != "" || info.Specific.Data.DataFile != ""
	for _, e := range info.Specific.Data.Extents {
		refers = refers || e.Filename != self
	}
	if refers {
		return fmt.Errorf("%w: it has a backing file, a data file or a separate extent", ErrReference)
	}
	return nil
}

// maxInfoSize limits the output of qemu-img info, which lists the snapshots of an image.
const maxInfoSize = 32 << 20

// limitedWriter keeps the first limit bytes and silently discards the rest.
type limitedWriter struct {
	buffer *bytes.Buffer
	limit  int
}

func (w *limitedWriter) Write(p []byte) (int, error) {
	w.buffer.Write(p[:min(len(p), w.limit-w.buffer.Len())])
	return len(p), nil
}

// verifyComplete checks that an image is not truncated.
func verifyComplete(ctx context.Context, path string, info Info) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || info.Format == Raw {
		return err
	}
	switch info.Format {
	case VHD:
		return verifyFooter(f, size)
	case QCOW2:
		if err := verifyTables(f, uint64(size)); err != nil {
			return err
		}
	}
	// Find the end of the data in the file. qemu-img map gives no offset for compressed extents.
	end, compressed := int64(0), false
	t := newTool("")
	err = t.eachExtent(ctx, t.standalone(path, info.Format), func(e extent) {
		if e.Data && e.Offset > 0 {
			end = max(end, e.Offset+e.Length)
		}
		compressed = compressed || e.Data && e.Offset == 0
	})
	switch {
	case err != nil:
		return err
	case end > size:
		return errTruncated
	case compressed && info.Format == VMDK: // reading the whole image verifies its checksums
		t, discard := newTool(""), fmt.Sprint("driver=null-co,size=", info.VirtualSize)
		return t.qemuImg(ctx, "convert", "-n", "--target-is-zero", "--target-image-opts", t.standalone(path, VMDK),
			discard)
	}
	return nil
}

// verifyFooter checks that a VHD ends with its footer, which has 512 bytes or, in old files, 511.
func verifyFooter(r io.ReaderAt, size int64) error {
	foot, err := readUpTo(r, size-512, 9, size)
	if err == nil && !bytes.Contains(foot, []byte("conectix")) {
		return errTruncated
	}
	return err
}

// verifyTables checks that a qcow2 file has its L1 and L2 tables, and reaches into the last sector of each compressed
// cluster. qemu-img map shows neither, and qemu-img check allows a cluster to be missing in part. The header must be
// valid.
func verifyTables(r io.ReaderAt, size uint64) error {
	const offsetBits, compressed, extendedL2 = 1<<56 - 512, 1 << 62, 16
	be, left := binary.BigEndian, size // tables do not overlap, so together they cannot exceed the file size
	read := func(offset, n uint64) ([]byte, error) {
		if n > left || offset > size-n {
			return nil, errTruncated
		}
		left -= n
		return readUpTo(r, int64(offset), int64(n), int64(size))
	}
	head, err := read(0, 80)
	if err != nil {
		return err
	}
	clusterBits, entrySize := be.Uint32(head[20:]), 8
	if be.Uint32(head[4:]) == 3 && be.Uint64(head[72:])&extendedL2 != 0 {
		entrySize = 16
	}
	// The header has the L1 table's offset at byte 40 and its entry count at byte 36.
	l1, err := read(be.Uint64(head[40:]), 8*uint64(be.Uint32(head[36:])))
	if err != nil {
		return err
	}
	for entry := range slices.Chunk(l1, 8) {
		table := be.Uint64(entry) & offsetBits
		if table == 0 {
			continue
		}
		l2, err := read(table, 1<<clusterBits)
		if err != nil {
			return err
		}
		for entry := range slices.Chunk(l2, entrySize) {
			// A compressed entry holds the file offset in its low shift bits, and the number of additional sectors
			// above them.
			e, shift := be.Uint64(entry), 62-(clusterBits-8)
			offset, moreSectors := e&(1<<shift-1), e&(compressed-1)>>shift
			if e&compressed != 0 && max(offset, offset&^511+512*moreSectors) >= size {
				return errTruncated
			}
		}
	}
	return nil
}
