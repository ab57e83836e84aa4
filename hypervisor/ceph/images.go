package ceph

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// spec returns rbd's name for an image or a snapshot. A name with a slash already has its pool.
func (c *Client) spec(image string) string {
	if strings.Contains(image, "/") {
		return image
	}
	return c.Pool + "/" + image
}

// Image describes an RBD image or a snapshot of one.
type Image struct {
	ID         string
	Size       int64
	DataPrefix string `json:"block_name_prefix"`
	DataPool   string `json:"data_pool"` // empty if the data is in the image's own pool
	Parent     *struct {
		Pool, ID  string
		Namespace string `json:"pool_namespace"`
	}
}

// Info describes IMAGE or IMAGE@SNAPSHOT.
func (c *Client) Info(ctx context.Context, image string) (info Image, err error) {
	err = c.query(ctx, &info, "rbd", "info", c.spec(image))
	return info, err
}

// Use says how an image will be used.
type Use struct {
	Shared    bool // several clients write at the same time
	Encrypted bool
}

// Create creates an image of size bytes, as a clone of the snapshot parent unless that is empty. After an error, a
// part of the image may exist.
func (c *Client) Create(ctx context.Context, image, parent string, size int64, use Use) error {
	args := []string{"rbd", "create", fmt.Sprintf("--size=%dB", size)}
	if parent != "" { // with this format, the snapshot need not be protected
		args = []string{"rbd", "clone", "--rbd-default-clone-format=2", c.spec(parent)}
	}
	features := "--image-feature=layering,deep-flatten"
	if !use.Shared {
		features += ",exclusive-lock"
	}
	// With fast-diff, QEMU asks which blocks have data. For an encrypted image, Ceph 16 returns offsets that include
	// the header, so a block copy would drop data (findings/ceph-encrypted-block-status.sh).
	if !use.Shared && !use.Encrypted {
		features += ",object-map,fast-diff"
	}
	if err := c.do(ctx, append(args, c.spec(image), features, "--object-size=4M")...); err != nil {
		return err
	}
	if parent != "" {
		if err := c.Grow(ctx, image, size); err != nil {
			return err
		}
	}
	// The image's users may not blocklist. Without this setting they could not take the lock of a client that has died.
	return c.do(ctx, "rbd", "config", "image", "set", c.spec(image), "rbd_blocklist_on_break_lock", "false")
}

// Grow grows an image to size bytes, unless it is at least that large.
func (c *Client) Grow(ctx context.Context, image string, size int64) error {
	if info, err := c.Info(ctx, image); err != nil || info.Size >= size {
		return err
	}
	return c.do(ctx, "rbd", "resize", "--no-progress", fmt.Sprintf("--size=%dB", size), c.spec(image))
}

// Remove removes an image with its snapshots, or what an interrupted call has left of it.
func (c *Client) Remove(ctx context.Context, image string) error {
	for _, args := range [][]string{{"rbd", "snap", "purge"}, {"rbd", "rm"}} {
		err := c.run(ctx, command{args: append(args, "--no-progress", c.spec(image)), limit: longCall})
		if ignoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}

// Snapshots returns the names of an image's snapshots.
func (c *Client) Snapshots(ctx context.Context, image string) (names []string, _ error) {
	var all []struct{ Name string }
	err := c.query(ctx, &all, "rbd", "snap", "ls", c.spec(image))
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names, err
}

// CreateSnapshot creates a snapshot of an image.
func (c *Client) CreateSnapshot(ctx context.Context, image, name string) error {
	return c.do(ctx, "rbd", "snap", "create", "--no-progress", c.spec(image), "--snap="+name)
}

// RemoveSnapshot removes a snapshot of an image.
func (c *Client) RemoveSnapshot(ctx context.Context, image, name string) error {
	return c.do(ctx, "rbd", "snap", "rm", "--no-progress", c.spec(image), "--snap="+name)
}

// Diff calls found with the ranges that were written or discarded between the snapshots from and to. If from is empty,
// the ranges cover all data, including that of a clone's parent. An empty to means the current content.
func (c *Client) Diff(ctx context.Context, image, from, to string, found func(offset, length int64)) error {
	args := []string{"rbd", "diff", "--format=json", c.spec(image)}
	if to != "" {
		args = append(args, "--snap="+to)
	}
	if from != "" {
		args = append(args, "--from-snap="+from)
	}
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- errors.Join(c.run(ctx, command{args: args, limit: longCall, stdout: w}), w.Close()) }()
	list := json.NewDecoder(r)
	_, err := list.Token() // the opening bracket
	for err == nil && list.More() {
		var e struct{ Offset, Length int64 }
		if err = list.Decode(&e); err == nil {
			found(e.Offset, e.Length)
		}
	}
	_, drained := io.Copy(io.Discard, r)
	return cmp.Or(<-done, err, drained)
}

// Write calls write, which writes to an image from one goroutine. The data is durable once Write returns.
func (c *Client) Write(ctx context.Context, image string, write func(io.WriterAt) error) error {
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() {
		args := []string{"rbd", "import-diff", "--no-progress", "-", c.spec(image)}
		err := c.run(ctx, command{args: args, limit: longCall, stdin: r})
		r.CloseWithError(err)
		done <- err
	}()
	stream := diffStream{bufio.NewWriter(w)} // keeps the first error for Flush
	_, _ = stream.WriteString("rbd diff v1\n")
	err := write(stream)
	if err == nil {
		_ = stream.WriteByte('e')
		err = stream.Flush()
	}
	w.Close()
	return cmp.Or(err, <-done)
}

// diffStream writes the records of https://docs.ceph.com/en/latest/dev/rbd-diff/.
type diffStream struct{ *bufio.Writer }

// WriteAt implements io.WriterAt.
func (s diffStream) WriteAt(p []byte, offset int64) (int, error) {
	le := binary.LittleEndian
	_, _ = s.Write(le.AppendUint64(le.AppendUint64([]byte{'w'}, uint64(offset)), uint64(len(p))))
	return s.Write(p)
}
