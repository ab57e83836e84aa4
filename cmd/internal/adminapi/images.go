package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/distribution"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// NewImage describes a machine image to create.
type NewImage struct {
	Name         string `json:"name"`
	Description  string `json:"description,omitempty"`
	Architecture string `json:"architecture,omitempty"`
	BootMode     string `json:"bootMode,omitempty"`
	Cmdline      string `json:"cmdline,omitempty"` // command line for an uploaded kernel
	Public       bool   `json:"public,omitempty"`
	Alias        string `json:"alias,omitempty"`    // owner alias, such as amazon
	Location     string `json:"location,omitempty"` // BUCKET/KEY, if nothing is uploaded
	Existing     bool   `json:"existing,omitempty"` // return an existing image of that name instead of an error

	Owner    string            `json:"owner,omitempty"` // account id to show as the owner
	RootName string            `json:"rootName,omitempty"`
	SizeGiB  int               `json:"sizeGiB,omitempty"` // size of the root volume; 0 means the size of the disk
	Tags     map[string]string `json:"tags,omitempty"`
}

// Image is a machine image.
type Image struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	State   string `json:"state"`
	SizeGiB int    `json:"sizeGiB"`
	Owner   string `json:"owner"`

	Tags map[string]string `json:"tags,omitempty"` // only in a list
}

// addImage handles a multipart body: first the description, then the parts of the image. Images are large, so the
// limits for the size and the time of other bodies do not apply.
func (h *handler) addImage(w http.ResponseWriter, r *http.Request) {
	if err := http.NewResponseController(w).SetReadDeadline(time.Time{}); err != nil {
		h.Logger.Debug("cannot remove the read deadline for an image upload", "err", err)
	}
	img, err := h.readImage(r)
	if err != nil {
		h.fail(w, r, err)
		return
	}
	writeJSON(w, http.StatusOK, img)
}

func (h *handler) readImage(r *http.Request) (Image, error) {
	parts, err := r.MultipartReader()
	if err != nil {
		return Image{}, errs.New(errs.Invalid, "", "an image must be sent as multipart/form-data: %v", err)
	}
	first, err := parts.NextPart()
	if err != nil || first.FormName() != "image" {
		return Image{}, errs.New(errs.Invalid, "", "the first part must be the image's description")
	}
	var n NewImage
	d := json.NewDecoder(io.LimitReader(first, maxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&n); err != nil {
		return Image{}, errs.New(errs.Invalid, "", "the description is not the expected JSON: %v", err)
	}
	// Record the description in the audit log.
	callOf(r).input = n
	return h.createImage(r.Context(), n, func() (string, io.Reader, error) {
		p, err := parts.NextPart()
		if err != nil {
			return "", nil, err
		}
		return p.FormName(), p, nil
	})
}

// createImage creates an image of the root account. next returns the uploaded parts sequentially, then io.EOF.
func (h *handler) createImage(ctx context.Context, n NewImage, next func() (string, io.Reader, error)) (Image, error) {
	_, root := h.IAM.Root()
	who := root.Principal
	if n.Existing {
		img, err := h.Images.ImageNamed(ctx, who.AccountID, n.Name)
		if err != nil || img != nil {
			return shownImage(img), err
		}
	}
	var list []tags.Tag
	for key, value := range n.Tags {
		list = append(list, tags.Tag{Key: key, Value: value})
	}
	tagged, err := tags.New(list)
	if err != nil {
		return Image{}, err
	}
	spec := image.Spec{
		Name: n.Name, Description: n.Description, Architecture: n.Architecture, BootMode: n.BootMode,
		Cmdline: n.Cmdline, Public: n.Public, Alias: n.Alias, ENA: true,
		Owner: n.Owner, RootName: n.RootName, SizeGiB: n.SizeGiB, Tags: tagged,
	}
	if n.Location != "" {
		img, err := h.Images.Register(ctx, who, spec, n.Location)
		return shownImage(img), err
	}
	img, err := h.Images.AddImage(ctx, who.AccountID, spec, func() (image.Part, error) {
		name, body, err := next()
		return image.Part{Name: name, Body: body}, err
	})
	return shownImage(img), err
}

// listImages returns the images of the root account.
func (h *handler) listImages(r *http.Request) (any, error) {
	_, root := h.IAM.Root()
	account, all := root.Principal.AccountID, []Image{}
	err := h.Images.Each(r.Context(), records.Selection{Account: account, Owners: []string{account}},
		func(img *records.Image, tagged tags.Set) bool {
			shown := shownImage(img)
			shown.Tags = map[string]string{}
			for _, t := range tagged {
				shown.Tags[t.Key] = t.Value
			}
			all = append(all, shown)
			return true
		})
	return all, err
}

// Images returns the machine images of the root account.
func (c *Client) Images(ctx context.Context) (all []Image, err error) {
	return all, c.call(ctx, http.MethodGet, "images", nil, &all)
}

// checkNoPublisher rejects a new account id that belongs to an image publisher. Otherwise the account's images would
// pass for the publisher's in searches by owner.
func (h *handler) checkNoPublisher(ctx context.Context, id string) error {
	if id == "" {
		// The ID will be generated.
		return nil
	}
	used, err := h.Images.IsOwner(ctx, id)
	if used || distribution.IsPublisher(id) {
		return errs.New(errs.Exists, "", "The id %s is reserved for an image publisher; no account can use it.", id)
	}
	return err
}

// warmAndWait enables fast launch and waits until the image is warm.
func (h *handler) warmAndWait(ctx context.Context, id, instanceType string) error {
	_, root := h.IAM.Root()
	account := root.Principal.AccountID
	img, err := h.Images.EnableFastLaunch(ctx, account, id, instanceType)
	for ; err == nil; img, err = h.Images.Image(ctx, account, id) {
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

func shownImage(img *records.Image) Image {
	if img == nil {
		return Image{}
	}
	return Image{ID: img.ID, Name: img.Name, State: img.State, SizeGiB: img.SizeGiB, Owner: img.OwnerID()}
}

// ImagePart is a file of an image.
type ImagePart struct {
	Name string // disk, kernel or initrd
	Body io.Reader
}

// AddImage creates a machine image from the given parts.
func (c *Client) AddImage(ctx context.Context, n NewImage, parts ...ImagePart) (img Image, err error) {
	pr, pw := io.Pipe()
	form := multipart.NewWriter(pw)
	go func() { pw.CloseWithError(writeImage(form, n, parts)) }()
	defer pr.Close()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+"images", pr)
	if err != nil {
		return img, err
	}
	req.Header.Set("Content-Type", form.FormDataContentType())
	return img, c.do(req, &img)
}

func writeImage(form *multipart.Writer, n NewImage, parts []ImagePart) error {
	w, err := form.CreatePart(textproto.MIMEHeader{
		"Content-Disposition": {`form-data; name="image"`}, "Content-Type": {"application/json"},
	})
	if err == nil {
		err = json.NewEncoder(w).Encode(n)
	}
	for _, p := range parts {
		if err != nil {
			return err
		}
		if w, err = form.CreateFormFile(p.Name, p.Name); err != nil {
			return err
		}
		if _, err = io.Copy(w, p.Body); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	return errors.Join(err, form.Close())
}

func (h *handler) warmImage(r *http.Request) (any, error) {
	return nil, h.warmAndWait(r.Context(), r.PathValue("id"), r.URL.Query().Get("type"))
}

// WarmImage enables fast launch and waits until the image is warm.
func (c *Client) WarmImage(ctx context.Context, id, instanceType string) error {
	return c.call(ctx, http.MethodPut, "images/"+url.PathEscape(id)+"/warm?type="+url.QueryEscape(instanceType), nil,
		nil)
}
