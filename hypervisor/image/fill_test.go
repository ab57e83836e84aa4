//go:build system

package image_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/hypervisor/nbd"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const block = 512 << 10

// blocks is an export whose blocks are each filled with one byte. 0 is a hole, and ! cannot be read.
type blocks string

func (b blocks) Size() int64 { return int64(len(b)) * block }

func (b blocks) Read(_ context.Context, p []byte, offset int64) error {
	for n := range p {
		if p[n] = b[(offset+int64(n))/block]; p[n] == '!' {
			return errors.New("damaged")
		}
	}
	return nil
}

func (b blocks) Extent(_ context.Context, offset, limit int64) (int64, bool, error) {
	return min(block-offset%block, limit), b[offset/block] != 0, nil
}

func noErrors(t *testing.T, all ...error) {
	t.Helper()
	testutil.Must(t, errors.Join(all...))
}

func errorOf(_ int, err error) error { return err }

// serve returns the socket of a server with one export.
func serve(t *testing.T, export nbd.Export) string {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "nbd"))
	noErrors(t, err)
	var server sync.WaitGroup
	server.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, err := nbd.Negotiate(conn)
			if err = errors.Join(err, nbd.Transmit(t.Context(), conn, export)); err != nil {
				t.Log(err)
			}
		}
	})
	t.Cleanup(func() {
		l.Close()
		server.Wait()
	})
	return l.Addr().String()
}

// A layer on top of an export reads the export's bytes or fails. After an interrupted and resumed Fill, the layer has
// those bytes and its own earlier writes.
func TestFillResumesAndKeepsEarlierWrites(t *testing.T) {
	ctx := t.Context()
	d := &hypervisor.Disk{Path: filepath.Join(t.TempDir(), "disk"), Format: hypervisor.QCOW2,
		Backing: &hypervisor.Backing{Path: serve(t, blocks("a\x00b!")), Format: hypervisor.Raw, Export: "snapshot"}}
	want, got := make([]byte, 5*block), make([]byte, 5*block)
	noErrors(t, image.CreateLayer(ctx, d, 5*block), blocks("a\x00bc\x00").Read(ctx, want, 0))
	original := bytes.Clone(want)
	clear(want[1000:200_000])
	dev, err := image.Open(ctx, d)
	noErrors(t, err)
	if _, err := dev.ReadAt(got, 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("reading a damaged block: %v", err)
	}
	noErrors(t, errorOf(dev.WriteAt(want[1000:200_000], 1000)), errorOf(dev.ReadAt(got[:3*block], 0)), dev.Close())
	if !bytes.Equal(got[:3*block], want[:3*block]) {
		t.Error("the disk's content differs from that of its export")
	}
	list, err := image.Blocks(ctx, d, block, 0)
	noErrors(t, err)
	var reads []int64
	fill := func() error {
		return image.Fill(ctx, d, block, func(yield func(int64, error) bool) {
			list(func(n int64, _ bool) bool { return yield(n, nil) })
		}, func(n int64) ([]byte, error) {
			if reads = append(reads, n); len(reads) == 2 {
				return nil, context.Canceled
			}
			return original[n*block:], nil
		})
	}
	if first, second := fill(), fill(); first == nil || second != nil || !slices.Equal(reads, []int64{0, 2, 2, 3}) {
		t.Fatalf("read %v: %v, then %v", reads, first, second)
	}
	d.Backing = nil
	dev, err = image.Open(ctx, d)
	noErrors(t, err)
	noErrors(t, errorOf(dev.ReadAt(got, 0)), dev.Close())
	if !bytes.Equal(got, want) {
		t.Error("the disk's content changed during Fill")
	}
}

// A snapshot is restored onto zeros, so a new encrypted raw disk must read as zeros.
func TestEncryptedRawDiskStartsAsZeros(t *testing.T) {
	d := &hypervisor.Disk{
		Path: filepath.Join(t.TempDir(), "disk"), Format: hypervisor.Raw, Key: "secret", Shareable: true,
	}
	err := image.CreateLayer(t.Context(), d, block)
	// as the agent does: qemu-img gives up if it cannot time the derivation of the key
	for try := 0; err != nil && try < 10; try++ {
		err = image.CreateLayer(t.Context(), d, block)
	}
	noErrors(t, err, image.GrowLayer(t.Context(), d, 2*block))
	dev, err := image.Open(t.Context(), d)
	noErrors(t, err)
	got := make([]byte, 2*block)
	noErrors(t, errorOf(dev.ReadAt(got, 0)), dev.Close())
	if !bytes.Equal(got[:block], make([]byte, block)) {
		t.Error("the disk's content differs from the expected bytes")
	}
}
