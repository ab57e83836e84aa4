package image

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Spec describes what image to make.
type Spec struct {
	Name         string
	Description  string
	Architecture string // empty means x86_64
	RootName     string // empty means /dev/sda1
	BootMode     string
	IMDS         string
	ENA, SRIOV   bool
	SizeGiB      int // size of the root disk; 0 means the size of the disk image
	Public       bool
	Alias        string // alias of the owner; with amazon, DescribeImages lists it among Amazon's images
	Owner        string // the account id to show as the owner; only the operator may set this field or Alias
	Cmdline      string // kernel command line, if there is a kernel
	Tags         tags.Set

	Kernel, RAMDisk string // image IDs, when registering snapshots or a bundle
	Paravirtual     bool   // the disk of a bundle has no boot loader
}

const (
	maxCmdline  = 2048 // the limit that hosts accept
	maxRootName = 255
)

// isPlainText reports whether s consists of at most n printable ASCII characters.
func isPlainText(s string, n int) bool {
	return len(s) <= n && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// check validates the fields and fills in defaults. Every way in which an image is made calls it.
func (sp *Spec) check() error {
	if err := checkImageName(sp.Name); err != nil {
		return err
	}
	switch sp.Architecture {
	case "":
		sp.Architecture = "x86_64"
	case "x86_64", "arm64":
	default:
		return records.InvalidValuef("Value (%s) for parameter architecture is invalid. It must be x86_64 or arm64.",
			sp.Architecture)
	}
	if sp.RootName == "" {
		sp.RootName = "/dev/sda1"
	}
	if !isPlainText(sp.RootName, maxRootName) {
		return records.InvalidValuef("The name of the root device can have at most %d printable ASCII characters.",
			maxRootName)
	}
	if !isPlainText(sp.Cmdline, maxCmdline) {
		return records.InvalidValuef("A kernel command line can have at most %d printable ASCII characters.",
			maxCmdline)
	}
	switch sp.BootMode {
	case "", "legacy-bios", "uefi", "uefi-preferred":
	default:
		return records.InvalidValuef("Value (%s) for parameter bootMode is invalid.", sp.BootMode)
	}
	if sp.IMDS != "" && sp.IMDS != "v2.0" {
		return records.InvalidValuef("Value (%s) for parameter imdsSupport is invalid. The only value is v2.0.",
			sp.IMDS)
	}
	if len(sp.Description) > records.MaxDescription {
		return records.InvalidValuef("A description can have at most %d characters.", records.MaxDescription)
	}
	if sp.SizeGiB < 0 || sp.SizeGiB > compute.MaxDiskGiB {
		return errs.New(errs.Invalid, records.InvalidDeviceMapping,
			"Volume of %dGB is outside of 1 to %dGB", sp.SizeGiB, compute.MaxDiskGiB)
	}
	return nil
}

func (sp *Spec) image(account string, now time.Time) *records.Image {
	return &records.Image{
		ID: ids.New(ids.Image), Account: account, Name: sp.Name, Description: sp.Description,
		Architecture: sp.Architecture,
		State:        records.ImagePending, Created: records.Millis(now), RootName: sp.RootName,
		Snapshot: ids.New(ids.Snapshot), SizeGiB: sp.SizeGiB,
		BootMode: sp.BootMode, IMDS: sp.IMDS, ENA: sp.ENA, SRIOV: sp.SRIOV, Public: sp.Public, Alias: sp.Alias,
		Owner: sp.Owner, Source: records.Source{Cmdline: sp.Cmdline, UEFI: sp.BootMode == "uefi"},
	}
}

// Part is one file of an image: its disk, its kernel or its initrd.
type Part struct {
	Name string // disk, kernel or initrd
	Body io.Reader
}

// AddImage creates an image from the parts that next returns, until next returns io.EOF. If there is a kernel, with or
// without an initrd, VMs boot it directly. If there is no disk, instances get an empty root volume. The image is
// available when AddImage returns.
func (s *Service) AddImage(
	ctx context.Context, account string, sp Spec, next func() (Part, error),
) (*records.Image, error) {
	if err := cmp.Or(sp.check(), s.checkOwner(ctx, account, &sp)); err != nil {
		return nil, err
	}
	img := sp.image(account, time.Now())
	// An early check, before the upload is read; the commit checks again.
	if err := s.nameIsFree(ctx, account, sp.Name); err != nil {
		return nil, err
	}
	err := s.scratch.Use(ctx, account, func(ctx context.Context, files *diskfile.Workspace) error {
		return s.storeParts(ctx, &unpacked{files: files, image: img.ID, most: 1}, img, next)
	})
	if err == nil {
		img.State, img.SizeGiB = records.ImageAvailable, max(img.SizeGiB, 1)
		err = s.store.Update(ctx, "compute.AddImage", func(v kv.View, b *kv.Batch) error {
			tags.Put(b, account, img.ID, sp.Tags)
			// The owner's id may have been given to an account during the upload.
			if err := s.checkOwner(ctx, account, &sp); err != nil {
				return err
			}
			return addImage(v, b, img)
		})
	}
	if err == nil {
		return img, nil
	}
	// The image may have been committed, so its objects must stay.
	if errors.Is(err, kv.ErrUnknownOutcome) {
		return nil, err
	}
	// Clean up even if ctx was cancelled because the client disconnected.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	for _, blob := range []records.Blob{img.Source.Disk, img.Source.Kernel, img.Source.Initrd} {
		if blob.Key != "" {
			err = errors.Join(err, s.objects.Delete(ctx, blob.Key))
		}
	}
	return nil, err
}

func (s *Service) storeParts(ctx context.Context, u *unpacked, img *records.Image, next func() (Part, error)) error {
	src := &img.Source
	for {
		part, err := next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		to := partOf(src, part.Name)
		switch {
		case to == nil || to.Key != "":
			return records.InvalidValuef(
				"An image has one disk, one kernel and one initrd; '%s' is not one of them or is repeated.", part.Name)
		case part.Name == "disk":
			if err = s.unpack(ctx, u, part.Body); err == nil {
				_, err = s.convertDisk(ctx, img, u.disks[0], s.storeDisk(ctx, u, img))
			}
		default:
			*to, err = s.storeFile(ctx, u, part)
		}
		if err != nil {
			return err
		}
	}
	if src.Disk.Key == "" && src.Kernel.Key == "" {
		return errs.New(errs.Invalid, records.MissingParameter, "An image needs a disk or a kernel.")
	}
	return nil
}

func (s *Service) storeFile(ctx context.Context, u *unpacked, part Part) (b records.Blob, err error) {
	path, err := u.files.WriteTemp(ctx, part.Name, part.Body)
	defer func() { err = errors.Join(err, diskfile.Remove(path)) }()
	if err != nil {
		return b, err
	}
	return s.storeObject(ctx, u, part.Name, path)
}

// ImageNamed returns the image of an account with that name, or nil if there is none.
func (s *Service) ImageNamed(ctx context.Context, account, name string) (img *records.Image, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		img = nil
		held, err := v.Get(records.ImageNameRow(account, name))
		if err != nil {
			return records.IgnoreNotFound(err)
		}
		img, _, err = records.GetImage(v, string(held.Data))
		return err
	})
	return img, controlstore.Failed("compute.ImageNamed", err)
}

func (s *Service) nameIsFree(ctx context.Context, account, name string) error {
	return s.store.View(ctx, func(v kv.View) error {
		var b kv.Batch
		// Dry run with a placeholder image: the batch is discarded.
		return addImage(v, &b, &records.Image{ID: "ami-", Account: account, Name: name})
	})
}

// maxRaw is the size up to which a raw disk is stored as it was uploaded. Larger ones are converted to qcow2, which
// omits zeros: most of a large disk is zeros.
const maxRaw = 256 << 20

// convertDisk converts the file of a disk image of any known format to a format that VMs can run from, and calls store
// with that file. It sets the size and the format of img. It returns the original format.
func (s *Service) convertDisk(
	ctx context.Context, img *records.Image, path string, store func(path string) error,
) (original string, err error) {
	if s.inspector == nil {
		return "", &errs.E{Kind: errs.Unavailable, Reason: records.Unavailable,
			Msg: "This server cannot inspect disk images."}
	}
	original, virtual, err := s.inspector.Inspect(ctx, path)
	if err != nil {
		return "", diskfile.BadDiskError("used", err)
	}
	const gib = 1 << 30
	need := int((virtual + gib - 1) / gib)
	if need > compute.MaxDiskGiB {
		return "", diskfile.BadDiskError("used",
			&diskfile.DiskError{Text: fmt.Sprintf("its disk has %d GiB, but the maximum is %d", need,
				compute.MaxDiskGiB), Err: errors.New("too large")})
	}
	if img.SizeGiB != 0 && img.SizeGiB < need {
		return "", errs.New(errs.Invalid, records.InvalidDeviceMapping,
			"Volume of size %dGB is smaller than the disk image, expect size >= %dGB", img.SizeGiB, need)
	}
	format := original
	if format != "qcow2" && (format != "raw" || virtual > maxRaw) {
		converted := path + ".qcow2"
		defer func() { err = errors.Join(err, diskfile.Remove(converted)) }()
		if format, err = s.inspector.Convert(ctx, path, converted); err != nil {
			return "", diskfile.BadDiskError("converted", err)
		}
		path = converted
	}
	if img.SizeGiB == 0 {
		img.SizeGiB = max(need, 1)
	}
	img.Source.Format = format
	return original, store(path)
}

// storeDisk returns a function that stores a file as the disk of img.
func (s *Service) storeDisk(ctx context.Context, u *unpacked, img *records.Image) func(path string) error {
	return func(path string) (err error) {
		img.Source.Disk, err = s.storeObject(ctx, u, "disk", path)
		return err
	}
}

// storeObject stores a local file in the system's bucket, as the disk, the kernel or the initrd of an image.
func (s *Service) storeObject(ctx context.Context, u *unpacked, part, path string) (b records.Blob, err error) {
	f, err := os.Open(path)
	if err != nil {
		return b, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return b, err
	}
	b = records.Blob{Key: u.image + "/" + part, Size: info.Size()}
	if u.pending {
		if err := s.announceObject(ctx, u.image, part, b); err != nil {
			return b, err
		}
	}
	h := sha256.New()
	if _, err = io.Copy(h, diskfile.ContextReader(ctx, f)); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err == nil {
		err = s.objects.Put(ctx, b.Key, f, b.Size)
	}
	b.SHA256 = hex.EncodeToString(h.Sum(nil))
	return b, err
}

// announceObject adds an object to a pending image's record before the object is uploaded. That charges its size to the
// account, and ensures that it is deleted with the image even if the import fails.
func (s *Service) announceObject(ctx context.Context, id, part string, object records.Blob) error {
	return s.store.Update(ctx, "compute.announceObject", func(v kv.View, b *kv.Batch) error {
		img, rev, err := records.GetImage(v, id)
		if err != nil || img.State != records.ImagePending {
			return cmp.Or(records.IgnoreNotFound(err), records.InvalidValuef("The task was cancelled."))
		}
		*partOf(&img.Source, part) = object
		b.IfRevision(records.ImageRow(id), rev)
		b.Put(records.ImageRow(id), records.Schema.Encode(img))
		return nil
	})
}

// partOf returns the object that holds a part of an image, or nil if no part has that name.
func partOf(src *records.Source, name string) *records.Blob {
	return map[string]*records.Blob{"disk": &src.Disk, "kernel": &src.Kernel, "initrd": &src.Initrd}[name]
}

// splitLocation parses BUCKET/KEY or s3://BUCKET/KEY.
func splitLocation(s string) (bucket, key string, err error) {
	bucket, key, ok := strings.Cut(strings.TrimPrefix(s, "s3://"), "/")
	if !ok || bucket == "" || key == "" || strings.HasSuffix(bucket, ":") {
		s, _, _ = strings.Cut(s, "?") // the query of a URL may have a signature
		return "", "", records.InvalidValuef("The location '%s' is not an S3 object: it must be BUCKET/KEY.", s)
	}
	return bucket, key, nil
}
