package libvirt

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// maxScreenshot is the maximum size of a screenshot. A 4K display needs 25 MB as PPM.
const maxScreenshot = 64 << 20

// keyShift is Linux's code of the left shift key.
const keyShift = 42

// Screenshot returns a JPEG picture of the first display.
func (d *Driver) Screenshot(ctx context.Context, name string, wake bool) ([]byte, error) {
	err := d.withDomain(ctx, "screenshot", name, func(l *lv.Libvirt, dom lv.Domain) error {
		v, err := readViews(l, dom)
		switch {
		case err != nil:
			return err
		// v.now is the live domain XML, which exists only while the VM is on.
		case v.now == nil:
			return fmt.Errorf("%w: the VM is off", hypervisor.ErrState)
		}
		shows := false
		for _, video := range v.now.Devices.Videos {
			shows = shows || video.Model.Type != "none"
		}
		if !shows {
			return fmt.Errorf("%w: the VM has no display", hypervisor.ErrUnsupported)
		}
		if wake {
			return l.DomainSendKey(dom, uint32(lv.KeycodeSetLinux), 0, []uint32{keyShift}, 0)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	screen, err := d.dumpScreen(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("screenshot %s: %w", name, err)
	}
	var out bytes.Buffer
	err = jpeg.Encode(&out, screen, nil)
	return out.Bytes(), err
}

// dumpScreen has the emulator write its display to a file. The daemon would send it as a stream, whose end go-libvirt
// does not handle reliably.
func (d *Driver) dumpScreen(ctx context.Context, name string) (image.Image, error) {
	dir, err := d.emulatorDir(ctx, name)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "screen-"+rand.Text())
	defer os.Remove(path)
	if err := d.monitor(ctx, name, "screendump", object{"filename": path}, nil); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0) // the emulator is not trusted
	if err != nil {
		return nil, err
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { f.Close() })()
	var picture bytes.Buffer
	if _, err := picture.ReadFrom(io.LimitReader(f, maxScreenshot)); err != nil {
		return nil, err
	}
	return decodeScreen(&picture)
}

// decodeScreen decodes a PPM file.
func decodeScreen(b *bytes.Buffer) (image.Image, error) {
	var width, height uint16
	if _, err := fmt.Fscanf(b, "P6\n%d %d\n255\n", &width, &height); err != nil || b.Len() != 3*int(width)*int(height) {
		return nil, errors.New("the picture is too large or has an unknown format")
	}
	out := image.NewRGBA(image.Rect(0, 0, int(width), int(height)))
	for pixel := range slices.Chunk(out.Pix, 4) {
		copy(pixel, b.Next(3))
		pixel[3] = 0xff
	}
	return out, nil
}
