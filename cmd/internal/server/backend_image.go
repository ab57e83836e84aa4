package server

import (
	"context"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/core/compute/image"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
)

// AddImage implements adminapi.Backend. The images belong to the root account.
func (b *backend) AddImage(ctx context.Context, n adminapi.NewImage, next func() (string, io.Reader, error)) (adminapi.Image, error) {
	_, root := b.iam.Root()
	who := root.Principal
	if n.Existing {
		img, err := b.compute.Images.ImageNamed(ctx, who.AccountID, n.Name)
		if err != nil || img != nil {
			return shownImage(img), err
		}
	}
	spec := image.ImageSpec{
		Name: n.Name, Description: n.Description, Architecture: n.Architecture, BootMode: n.BootMode, Cmdline: n.Cmdline, Public: n.Public,
		Alias: n.Alias, ENA: true,
	}
	if n.Location != "" {
		img, err := b.compute.Images.Register(ctx, who, spec, n.Location)
		return shownImage(img), err
	}
	img, err := b.compute.Images.AddImage(ctx, who.AccountID, spec, func() (image.Part, error) {
		name, body, err := next()
		return image.Part{Name: name, Body: body}, err
	})
	return shownImage(img), err
}

// WarmImage implements adminapi.Backend.
func (b *backend) WarmImage(ctx context.Context, id, instanceType string) error {
	_, root := b.iam.Root()
	account := root.Principal.AccountID
	img, err := b.compute.Images.EnableFastLaunch(ctx, account, id, instanceType)
	for ; err == nil; img, err = b.compute.Images.Image(ctx, account, id) {
		switch f := img.FastLaunch; {
		case f == nil:
			return errs.New(errs.Conflict, "", "fast launch was disabled meanwhile")
		case f.State == records.FastFailed:
			return errs.New(errs.Invalid, "", "%s", f.Problem)
		case f.State == records.FastEnabled:
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
	return err
}

func shownImage(img *records.Image) adminapi.Image {
	if img == nil {
		return adminapi.Image{}
	}
	return adminapi.Image{ID: img.ID, Name: img.Name, State: img.State, SizeGiB: img.SizeGiB}
}
