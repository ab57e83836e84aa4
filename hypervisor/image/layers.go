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
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// The functions of this file work on disks of several layers. They name every file and its format to the tools, so the
// names of backing files in headers decide nothing.

// source returns the name by which the tools open a disk.
func source(d *hypervisor.Disk) string { return sourceWriting(d, d.Path) }

// sourceWriting is like source, and names the files that may be written. Only those are opened by d.Through, because the tools
// refuse an export below a header that names a backing file.
func sourceWriting(d *hypervisor.Disk, written ...string) string {
	node := func(path string, format hypervisor.Format, below map[string]any) map[string]any {
		n := map[string]any{"driver": format, "file": map[string]any{"driver": "file", "filename": path}}
		if format == hypervisor.QCOW2 {
			n["backing"] = below
		}
		return n
	}
	export := func(socket, name string) map[string]any {
		return map[string]any{"driver": "nbd", "export": name, "server": map[string]any{"type": "unix", "path": socket}}
	}
	var top map[string]any
	if b := d.Backing; b != nil {
		top = node(b.Path, b.Format, nil)
		if b.Export != "" {
			top["file"] = export(b.Path, b.Export)
		}
	}
	for _, path := range slices.Backward(append([]string{d.Path}, d.Layers...)) {
		top = node(path, d.Format, top)
		if d.Through != "" && slices.Contains(written, path) {
			top["file"] = export(d.Through, path)
		}
		if d.Key != "" && d.Format == hypervisor.Raw {
			top["driver"], top["key-secret"] = "luks", "key"
		} else if d.Key != "" {
			top["encrypt"] = map[string]any{"format": "luks", "key-secret": "key"}
		}
	}
	text, _ := json.Marshal(top) // maps of strings always encode
	return "json:" + string(text)
}

// CreateLayer makes the empty file d.Path of size bytes, on top of the other files of d. It replaces a file of that
// name and does not sync: the caller gives a temporary name.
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
	// With subclusters of 4 KiB, a small write after a snapshot copies nothing from below. A disk that is being filled goes
	// without: filling works on whole clusters.
	if len(d.Layers) > 0 && (d.Backing == nil || d.Backing.Export == "") {
		args = append(args, "-o", "extended_l2=on,cluster_size=128k")
	}
	if d.Key != "" { // the key is random, so a slow derivation would add nothing
		args = append(args, "-o", "encrypt.format=luks,encrypt.key-secret=key,encrypt.iter-time=10")
	}
	return create(ctx, d, size, args...)
}

// create runs qemu-img create. For a LUKS header the tool times its key derivation, and QEMU 7.2.22 gives up if the first round
// fits between two ticks of the kernel (crypto/pbkdf.c). On a fast processor that is common, so create tries again.
func create(ctx context.Context, d *hypervisor.Disk, size int64, options ...string) error {
	const attempts = 100
	for n := 1; ; n++ {
		args := slices.Concat([]string{"create", "-q"}, options, []string{d.Path, strconv.FormatInt(size, 10)})
		err := run(ctx, tool(ctx, d.Key, "qemu-img", args...))
		if err == nil || n == attempts || !strings.Contains(err.Error(), "Unable to get accurate CPU usage") {
			return err
		}
		if err := os.WriteFile(d.Path, nil, 0o600); err != nil { // the tool has removed it, and would make one that all can read
			return err
		}
	}
}

// createRaw makes a raw disk of zeros. With a key they have to be written: a hole of the file would read as noise.
func createRaw(ctx context.Context, d *hypervisor.Disk, size int64) error {
	if d.Key == "" {
		return os.Truncate(d.Path, size)
	}
	if err := create(ctx, d, size, "-f", "luks", "-o", "key-secret=key,iter-time=10"); err != nil {
		return err
	}
	bytes := strconv.FormatInt(size, 10)
	return run(ctx, tool(ctx, d.Key, "qemu-img", "convert", "-n", `json:{"driver":"null-co","read-zeroes":true,"size":`+bytes+`}`, "-O", "luks", source(d)))
}

// LayerSize returns the size of the disk in a file that CreateLayer made, in bytes.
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
	return int64(binary.BigEndian.Uint64(head[24:])), nil
}

// GrowLayer grows a disk that no machine uses to size bytes. It refuses to shrink it.
func GrowLayer(ctx context.Context, d *hypervisor.Disk, size int64) error {
	if err := run(ctx, tool(ctx, d.Key, "qemu-img", "resize", "-q", source(d), strconv.FormatInt(size, 10))); err != nil {
		return err
	}
	return syncFile(d.Path)
}

// MergeLayer copies the second lowest of d.Layers into the lowest; the caller may then remove it. No machine may use the
// disk. If MergeLayer is interrupted, the disk reads as before.
func MergeLayer(ctx context.Context, d *hypervisor.Disk) error {
	files := append([]string{d.Path}, d.Layers...)
	n := len(files)
	if n < 3 {
		return fmt.Errorf("merge a layer of %s: it has only %d", d.Path, n)
	}
	above, bottom := files[n-3], files[n-1]
	part := *d
	part.Path, part.Layers = files[n-2], files[n-1:]
	if d.Through != "" {
		alone := part
		alone.Layers, alone.Backing = nil, nil
		if err := run(ctx, tool(ctx, d.Key, "qemu-img", "rebase", "-u", "-b", "", source(&alone))); err != nil {
			return err
		}
	}
	if err := run(ctx, tool(ctx, d.Key, "qemu-img", "commit", "-q", "-d", sourceWriting(&part, part.Path, bottom))); err != nil {
		return err
	}
	if err := syncFile(bottom); err != nil {
		return err
	}
	// The header is kept true for operators who open the files by hand.
	part.Path, part.Layers, part.Backing = above, nil, nil
	return run(ctx, tool(ctx, d.Key, "qemu-img", "rebase", "-u", "-F", string(QCOW2), "-b", bottom, source(&part)))
}

// extent is a range of a disk, as qemu-img map prints it.
type extent struct {
	Start, Length int64
	Depth         int // of the file that decides its content; 0 is the top
	Zero, Data    bool
	Offset        int64 // in that file; 0 for compressed data
}

// eachExtent runs qemu-img map and calls f with what it prints.
func eachExtent(ctx context.Context, cmd *exec.Cmd, f func(extent)) error {
	r, w := io.Pipe()
	defer r.Close()
	cmd.Stdout = w
	done := make(chan error, 1)
	go func() { done <- errors.Join(run(ctx, cmd), w.Close()) }()

	list := json.NewDecoder(r)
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

// Blocks returns the numbers of a disk's blocks of blockSize bytes in ascending order, and for each whether it may hold
// other bytes than zeros. If layers is 0, these are the blocks with data. Otherwise they are the blocks that the top
// layers, as many as given, have changed.
func Blocks(ctx context.Context, d *hypervisor.Disk, blockSize int64, layers int) (iter.Seq2[int64, bool], error) {
	var data, wanted bitset
	err := eachExtent(ctx, tool(ctx, d.Key, "qemu-img", "map", "--output=json", source(d)), func(e extent) {
		if d.Backing != nil && d.Backing.Export != "" && !e.Data { // see package nbd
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
