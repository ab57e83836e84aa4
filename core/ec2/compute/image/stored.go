package image

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A stored image is a gzip'd tar archive: image.json, then kernel and initrd if it has them, then N.qcow2 for each
// mapping with a snapshot, in their order.
const (
	storedHead    = "image.json"
	storedVersion = 1
	maxStoredHead = 64 << 10
)

// storedImage is the content of image.json.
type storedImage struct {
	Version                                                  int
	Name, Description, Architecture, BootMode, IMDS, Cmdline string
	ENA, SRIOV, Kernel, Initrd                               bool
	Disks                                                    []records.Mapping // the root device comes first
}

// dropForeignBootFiles removes from img the boot files inherited from another account's image. Launch permission lets
// an account boot those files, but not read them. The command line and the initrd go with the kernel.
func dropForeignBootFiles(v kv.View, img *records.Image) error {
	src := &img.Source
	for _, file := range src.BootFiles() {
		var origin records.Image
		_, err := records.Get(v, records.ImageRow(file.Image()), &origin)
		if errors.Is(err, kv.ErrNotFound) {
			_, err = records.Get(v, records.UnusedImageRow(file.Image()), &origin)
		}
		if err := records.IgnoreNotFound(err); err != nil {
			return err
		}
		if origin.Account != img.Account {
			*file = records.Blob{}
		}
	}
	if src.Kernel.Key == "" {
		src.Initrd, src.Cmdline = records.Blob{}, ""
	}
	return nil
}

// packImage writes a stored image to a file.
func (s *Service) packImage(
	ctx context.Context, img *records.Image, disks []*records.Snapshot, path string,
) (err error) {
	src := &img.Source
	head, err := json.Marshal(storedImage{
		Version: storedVersion, Name: img.Name, Description: img.Description, Architecture: img.Architecture,
		BootMode: img.BootMode, IMDS: img.IMDS,
		Cmdline: src.Cmdline, ENA: img.ENA, SRIOV: img.SRIOV, Kernel: src.Kernel.Key != "",
		Initrd: src.Initrd.Key != "", Disks: img.Mappings(),
	})
	if err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	z, _ := gzip.NewWriterLevel(f, gzip.BestSpeed) // the level is valid
	archive, disk := tar.NewWriter(z), path+".qcow2"
	defer func() { err = errors.Join(err, archive.Close(), z.Close(), f.Close(), diskfile.Remove(disk)) }()
	add := func(name string) func(io.Reader, int64) error {
		return func(body io.Reader, size int64) error {
			err := archive.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600,
				ModTime: records.Time(img.Created)})
			if err == nil {
				_, err = io.Copy(archive, diskfile.ContextReader(ctx, body))
			}
			return err
		}
	}
	err = add(storedHead)(bytes.NewReader(head), int64(len(head)))
	for name, b := range src.BootFiles() {
		if err == nil {
			err = s.withBlob(ctx, *b, add(name))
		}
	}
	for n := 0; n < len(disks) && err == nil; n++ {
		if err = s.packDisk(ctx, img, disks[n], disk, "qcow2"); err == nil {
			err = withFile(disk, add(fmt.Sprintf("%d.qcow2", n)))
		}
	}
	return err
}

// RestoreImage restores an image that was stored in S3. It is pending until the object has been read. An empty name
// means the original name.
func (s *Service) RestoreImage(
	ctx context.Context, who iam.Principal, from records.Location, name string, tagged tags.Set,
) (img *records.Image, err error) {
	if from.Size, err = s.readableSize(ctx, who, from.Bucket, from.Key); err != nil {
		return nil, err
	}
	body, _, err := s.objects.Open(ctx, who, from.Bucket, from.Key)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	head, err := readStoredHead(body)
	if err != nil {
		return nil, &errs.E{Kind: errs.Invalid, Reason: "InvalidParameter",
			Msg: "The object is not an image that a server of this kind has stored.", Err: err}
	}
	sp := Spec{
		Name: cmp.Or(name, head.Name), Description: head.Description, Architecture: head.Architecture,
		RootName: head.Disks[0].Device,
		BootMode: head.BootMode, IMDS: head.IMDS, ENA: head.ENA, SRIOV: head.SRIOV, Cmdline: head.Cmdline,
	}
	if err := sp.check(); err != nil {
		return nil, err
	}
	img = sp.image(who.AccountID, time.Now())
	if head.Kernel { // record them now, so that they are deleted with the image even if the restore fails
		img.Source.Kernel.Key = img.ID + "/kernel"
	}
	if head.Initrd {
		img.Source.Initrd.Key = img.ID + "/initrd"
	}
	return img, s.register(ctx, who, img, from, head.Disks, tagged)
}

func readStoredHead(body io.Reader) (head storedImage, err error) {
	z, err := gzip.NewReader(io.LimitReader(body, 2*maxStoredHead))
	if err != nil {
		return head, err
	}
	archive := tar.NewReader(io.LimitReader(z, maxStoredHead))
	if _, err := archive.Next(); err != nil {
		return head, err
	}
	if err := json.NewDecoder(archive).Decode(&head); err != nil {
		return head, err
	}
	if head.Version != storedVersion || len(head.Disks) == 0 || head.Disks[0].Snapshot == "" {
		return head, errors.New("another version, or no root disk")
	}
	_, err = compute.MergeDisks(head.Disks[0].Device, nil, compute.RequestsOf(head.Disks))
	return head, err
}
