package image

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

var errCutOff = fmt.Errorf("%w: the image is damaged or cut off", ErrFormat)

// Verify is like Inspect, and also refuses an image that is cut off. qemu 7.2 reads what lies after the end of a file as
// zeros, and converts such an image without an error.
func Verify(ctx context.Context, path string) (Info, error) {
	info, err := Inspect(path)
	if err != nil {
		return Info{}, err
	}
	err = verify(ctx, path, info)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 { // qemu-img cannot read it
		err = fmt.Errorf("%w (%s)", errCutOff, err.Error())
	}
	if err != nil {
		return Info{}, fmt.Errorf("verify %s: %w", path, err)
	}
	return info, nil
}

func verify(ctx context.Context, path string, info Info) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || info.Format == Raw {
		return err
	}
	format, file := string(info.Format), fileName(path)
	switch info.Format {
	case VHD:
		return verifyFooter(f, size)
	case QCOW2:
		if err := verifyTables(f, uint64(size)); err != nil {
			return err
		}
	}
	end, compressed := int64(0), false
	err = eachExtent(ctx, tool(ctx, "", "qemu-img", "map", "--output=json", "-f", format, file), func(e extent) {
		if e.Data && e.Offset > 0 {
			end = max(end, e.Offset+e.Length)
		}
		compressed = compressed || e.Data && e.Offset == 0
	})
	switch {
	case err != nil:
		return err
	case end > size:
		return errCutOff
	case compressed && info.Format == VMDK: // reading compares its checksums
		return qemuImg(ctx, "convert", "-n", "--target-is-zero", "-f", format, "--target-image-opts", file, fmt.Sprint("driver=null-co,size=", info.VirtualSize))
	}
	return nil
}

// verifyFooter checks that a VHD ends with its footer, which has 512 bytes or, in old files, 511.
func verifyFooter(r io.ReaderAt, size int64) error {
	foot, err := readUpTo(r, size-512, 9, size)
	if err == nil && !bytes.Contains(foot, []byte("conectix")) {
		return errCutOff
	}
	return err
}

// verifyTables checks that a qcow2 file has its L1 and L2 tables, and reaches into the last sector of each compressed cluster.
// qemu-img map shows neither, and qemu-img check allows a cluster to be missing in part. The header must be valid.
func verifyTables(r io.ReaderAt, size uint64) error {
	const offsetBits, compressed, extendedL2 = 1<<56 - 512, 1 << 62, 16
	be, left := binary.BigEndian, size // tables do not overlap
	read := func(offset, n uint64) ([]byte, error) {
		if n > left || offset > size-n {
			return nil, errCutOff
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
			e, shift := be.Uint64(entry), 62-(clusterBits-8)
			offset, moreSectors := e&(1<<shift-1), e&(compressed-1)>>shift
			if e&compressed != 0 && max(offset, offset&^511+512*moreSectors) >= size {
				return errCutOff
			}
		}
	}
	return nil
}
