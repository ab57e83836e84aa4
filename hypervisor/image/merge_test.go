//go:build system

package image_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
	"github.com/aureole-cloud/aureole/hypervisor/nbd"
)

// fileExport exports a file that can grow.
type fileExport struct{ *os.File }

func (fileExport) Size() int64                              { return 1 << 30 }
func (fileExport) Trim(context.Context, int64, int64) error { return nil }
func (f fileExport) Flush(context.Context) error            { return f.Sync() }

func (f fileExport) Read(_ context.Context, p []byte, offset int64) error {
	n, _ := f.ReadAt(p, offset)
	clear(p[n:])
	return nil
}

func (f fileExport) Write(_ context.Context, offsets []int64, buffers [][]byte) (err error) {
	for n, p := range buffers {
		err = errors.Join(err, errorOf(f.WriteAt(p, offsets[n])))
	}
	return err
}

func (fileExport) Extent(_ context.Context, _, limit int64) (int64, bool, error) {
	return limit, true, nil
}

// serveFiles returns the socket of a server whose exports are named by their paths.
func serveFiles(t *testing.T) string {
	l, err := net.Listen("unix", t.TempDir()+"/s")
	noErrors(t, err)
	serve := func(conn net.Conn) {
		defer conn.Close()
		name, _ := nbd.Negotiate(conn)
		if f, err := os.OpenFile(name, os.O_RDWR, 0); err == nil {
			defer f.Close()
			nbd.Transmit(t.Context(), conn, fileExport{f})
		}
	}
	var server sync.WaitGroup
	server.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			server.Go(func() { serve(conn) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		server.Wait()
	})
	return l.Addr().String()
}

func TestMergedLayersReadAsBefore(t *testing.T) {
	for name, through := range map[string]string{"files": "", "exports": serveFiles(t)} {
		t.Run(name, func(t *testing.T) {
			ctx, dir, want := t.Context(), t.TempDir(), make([]byte, 4*block)
			base := write(t, dir+"/base", bytes.Repeat([]byte("b"), len(want)))
			copy(want, bytes.Repeat([]byte("b"), len(want)))
			d := &hypervisor.Disk{
				Format: hypervisor.QCOW2, Backing: &hypervisor.Backing{Path: base, Format: hypervisor.Raw},
			}
			for n, layer := range []string{"0", "1", "2"} {
				if n > 0 {
					d.Layers = append([]string{d.Path}, d.Layers...)
				}
				d.Path = dir + "/" + layer
				noErrors(t, image.CreateLayer(ctx, d, int64(len(want))))
				dev, err := image.Open(ctx, d)
				noErrors(t, err)
				copy(want[n*block:], layer)
				noErrors(t, errorOf(dev.WriteAt([]byte(layer), int64(n*block))), dev.Close())
			}
			d.Through = through
			noErrors(t, image.MergeLayer(ctx, d), os.Remove(d.Layers[0]))
			d.Layers, d.Through, d.ReadOnly = d.Layers[1:], "", true
			dev, err := image.Open(ctx, d)
			noErrors(t, err)
			got := make([]byte, len(want))
			noErrors(t, errorOf(dev.ReadAt(got, 0)), dev.Close())
			if !bytes.Equal(got, want) {
				t.Error("after the merge the disk reads differently than before")
			}
		})
	}
}

func TestPackedDisksHaveTheSameContent(t *testing.T) {
	dir := t.TempDir()
	raw, _ := source(t, dir)
	for _, format := range []image.Format{image.Raw, image.QCOW2, image.VMDK, image.VHD} {
		packed := dir + "/" + string(format)
		noErrors(t, image.Pack(t.Context(), raw, image.Raw, packed, format))
		qemuImg(t, "compare", "-f", "raw", "-F", string(format), raw, packed)
	}
}
