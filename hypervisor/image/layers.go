package image

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// CreateLayer creates d.Path as an empty disk of size bytes, layered as an overlay on d's other files. It replaces a
// file of that name and does not sync: the caller gives a temporary name.
func CreateLayer(ctx context.Context, d *hypervisor.Disk, size int64) error {
	if size <= 0 || size > MaxVirtualSize {
		return fmt.Errorf("create %s: %w: a disk of %d bytes", d.Path, ErrTooLarge, size)
	}
	if err := os.WriteFile(d.Path, nil, 0o600); err != nil {
		return err
	}
	if d.Format == hypervisor.Raw {
		return createRaw(ctx, d, size)
	}
	args := []string{"-f", string(QCOW2)}
	switch {
	case len(d.Layers) > 0:
		args = append(args, "-u", "-F", string(QCOW2), "-b", d.Layers[0])
	case d.Backing != nil && d.Backing.Export == "":
		args = append(args, "-u", "-F", string(d.Backing.Format), "-b", d.Backing.Path)
	}
	// With subclusters of 4 KiB, a small write after a snapshot copies nothing from lower layers. A disk that is being
	// filled from an NBD export (see Fill) gets no subclusters, because filling works on whole clusters.
	if len(d.Layers) > 0 && (d.Backing == nil || d.Backing.Export == "") {
		args = append(args, "-o", "extended_l2=on,cluster_size=128k")
	}
	if d.Key != "" { // the key is random, so a slow derivation would add nothing
		args = append(args, "-o", "encrypt.format=luks,encrypt.key-secret=key,encrypt.iter-time=10")
	}
	return create(ctx, d, size, args...)
}

// create runs qemu-img create. For a LUKS header the tool times its key derivation, and QEMU 7.2.22 gives up if the
// first round fits between two kernel clock ticks (crypto/pbkdf.c). On a fast CPU that is common, so create retries.
func create(ctx context.Context, d *hypervisor.Disk, size int64, options ...string) error {
	const attempts = 100
	for n := 1; ; n++ {
		t := newTool(d.Key)
		target := []string{t.command.Output(d.Path), strconv.FormatInt(size, 10)}
		err := t.qemuImg(ctx, slices.Concat([]string{"create", "-q"}, options, target)...)
		if err == nil || n == attempts || !strings.Contains(err.Error(), "Unable to get accurate CPU usage") {
			return err
		}
	}
}

// createRaw creates a raw disk of zeros. On an encrypted disk the zeros must be written, because a hole in the file
// would decrypt to noise.
func createRaw(ctx context.Context, d *hypervisor.Disk, size int64) error {
	if d.Key == "" {
		return os.Truncate(d.Path, size)
	}
	if err := create(ctx, d, size, "-f", "luks", "-o", "key-secret=key,iter-time=10"); err != nil {
		return err
	}
	t, zeros := newTool(d.Key), node{"driver": "null-co", "read-zeroes": true, "size": size}
	return t.qemuImg(ctx, "convert", "-n", zeros.name(), "-O", "luks", t.disk(d, d.Path))
}

// LayerSize returns the virtual size of a qcow2 file that CreateLayer made, in bytes.
func LayerSize(path string) (int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var head [32]byte
	if _, err := io.ReadFull(f, head[:]); err != nil {
		return 0, fmt.Errorf("header of %s: %w", path, err)
	}
	// The virtual size is at offset 24 of the qcow2 header.
	return int64(binary.BigEndian.Uint64(head[24:])), nil
}

// GrowLayer grows a disk that no VM uses to size bytes. It refuses to shrink it.
func GrowLayer(ctx context.Context, d *hypervisor.Disk, size int64) error {
	t := newTool(d.Key)
	if err := t.qemuImg(ctx, "resize", "-q", t.disk(d, d.Path), strconv.FormatInt(size, 10)); err != nil {
		return err
	}
	return syncFile(d.Path)
}

// MergeLayer copies the second lowest of d.Layers into the lowest; the caller may then remove the second lowest. No VM
// may use the disk. If MergeLayer is interrupted, the disk's content is unchanged.
func MergeLayer(ctx context.Context, d *hypervisor.Disk) error {
	files := append([]string{d.Path}, d.Layers...)
	n := len(files)
	if n < 3 {
		return fmt.Errorf("merge a layer of %s: it has only %d", d.Path, n)
	}
	above, bottom := files[n-3], files[n-1]
	part := *d
	part.Path, part.Layers = files[n-2], files[n-1:]
	// The files are written through NBD. The tools refuse an export below a header that names a backing file, so clear
	// that name.
	if d.Through != "" {
		alone := part
		alone.Layers, alone.Backing = nil, nil
		t := newTool(d.Key)
		if err := t.qemuImg(ctx, "rebase", "-u", "-b", "", t.disk(&alone, alone.Path)); err != nil {
			return err
		}
	}
	t := newTool(d.Key)
	if err := t.qemuImg(ctx, "commit", "-q", "-d", t.disk(&part, part.Path, bottom)); err != nil {
		return err
	}
	if err := syncFile(bottom); err != nil {
		return err
	}
	// The header is kept correct for operators who open the files manually.
	part.Path, part.Layers, part.Backing = above, nil, nil
	t = newTool(d.Key)
	return t.qemuImg(ctx, "rebase", "-u", "-F", string(QCOW2), "-b", bottom, t.disk(&part, part.Path))
}

// extent is a range of a disk, as qemu-img map prints it.
type extent struct {
	Start, Length int64
	Depth         int // position in the backing chain of the file that provides the range; 0 is the top
	Zero, Data    bool
	Offset        int64 // in that file; 0 for compressed data
}

// eachExtent runs qemu-img map on a disk and calls f for each extent.
func (t *tool) eachExtent(ctx context.Context, disk string, f func(extent)) error {
	r, w := io.Pipe()
	defer r.Close()
	t.command.Stdout = w
	done := make(chan error, 1)
	go func() { done <- errors.Join(t.qemuImg(ctx, "map", "--output=json", disk), w.Close()) }()

	list := json.NewDecoder(r)
	// Consume the array's opening bracket.
	_, err := list.Token()
	for err == nil && list.More() {
		var e extent
		if err = list.Decode(&e); err == nil {
			f(e)
		}
	}
	_, drained := io.Copy(io.Discard, r)
	return cmp.Or(<-done, err, drained)
}

// Blocks yields block numbers of a disk in ascending order, each with whether the block may hold non-zero bytes. If
// layers is 0, it yields the blocks that have data. Otherwise it yields the blocks changed in that many overlays from
// the top.
func Blocks(ctx context.Context, d *hypervisor.Disk, blockSize int64, layers int) (iter.Seq2[int64, bool], error) {
	var data, wanted bitset
	t := newTool(d.Key)
	err := t.eachExtent(ctx, t.readOnlyDisk(d), func(e extent) {
		// Treat ranges that an NBD backing export reports as holes as zeros (see package nbd).
		if d.Backing != nil && d.Backing.Export != "" && !e.Data {
			e.Zero = true
		}
		first, end := e.Start/blockSize, (e.Start+e.Length+blockSize-1)/blockSize
		if !e.Zero {
			data.add(first, end)
		}
		if e.Depth < layers || layers == 0 && !e.Zero {
			wanted.add(first, end)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("blocks of %s: %w", d.Path, err)
	}
	return func(yield func(int64, bool) bool) {
		for n := range int64(len(wanted)) * 64 {
			if wanted.has(n) && !yield(n, data.has(n)) {
				return
			}
		}
	}, nil
}

type bitset []uint64

func (s *bitset) add(first, end int64) {
	for int64(len(*s))*64 < end {
		*s = append(*s, 0)
	}
	for n := first; n < end; n++ {
		(*s)[n/64] |= 1 << (n % 64)
	}
}

func (s *bitset) has(n int64) bool { return n/64 < int64(len(*s)) && (*s)[n/64]>>(n%64)&1 != 0 }
