package libvirt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"image/png"
	"slices"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// maxScreenshot is the maximum size of a screenshot. A 4K display needs 25 MB as PPM.
const maxScreenshot = 64 << 20

// keyShift is Linux's code of the left shift key.
const keyShift = 42

// Screenshot returns a JPEG picture of the first display.
func (d *Driver) Screenshot(ctx context.Context, name string, wake bool) ([]byte, error) {
	if d.test {
		return nil, fmt.Errorf("screenshot %s: %w: test instances have no display", name, hypervisor.ErrUnsupported)
	}
	var picture limited
	err := d.on(ctx, "screenshot", name, func(l *lv.Libvirt, dom lv.Domain) error {
		v, err := d.views(l, dom)
		switch {
		case err != nil:
			return err
		case v.now == nil:
			return fmt.Errorf("%w: the machine is off", hypervisor.ErrState)
		}
		shows := false
		for _, video := range v.now.Devices.Videos {
			shows = shows || video.Model.Type != "none"
		}
		if !shows {
			return fmt.Errorf("%w: the machine has no display", hypervisor.ErrUnsupported)
		}
		if wake {
			if err := l.DomainSendKey(dom, uint32(lv.KeycodeSetLinux), 0, []uint32{keyShift}, 0); err != nil {
				return err
			}
		}
		// go-libvirt fails after every picture: it decodes the end of the stream as the answer. decodeScreen finds a picture
		// that is not complete.
		for range 5 { // now and then the stream is empty
			if _, err = l.DomainScreenshot(dom, &picture, 0, 0); picture.b.Len() > 0 {
				return nil
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	screen, err := decodeScreen(&picture.b)
	if err != nil {
		return nil, fmt.Errorf("screenshot %s: %w", name, err)
	}
	var out bytes.Buffer
	err = jpeg.Encode(&out, screen, nil)
	return out.Bytes(), err
}

// limited is a buffer with a maximum size.
type limited struct{ b bytes.Buffer }

func (w *limited) Write(p []byte) (int, error) {
	if w.b.Len()+len(p) > maxScreenshot {
		return 0, errors.New("the picture is too large")
	}
	return w.b.Write(p)
}

// decodeScreen decodes a PNG file, or the PPM file that older daemons send.
func decodeScreen(b *bytes.Buffer) (image.Image, error) {
	if c, err := png.DecodeConfig(bytes.NewReader(b.Bytes())); err == nil && 3*c.Width*c.Height <= maxScreenshot {
		return png.Decode(b)
	}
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
