package image

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"path"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

var bundlePrefix = regexp.MustCompile(`^([ -~]*/)?[\w+=,.@ -]{1,128}$`)

// BundleInstance starts a task that writes the root volume of an instance to a bucket as a bundle, with the caller's
// permissions. A running guest is rebooted. While the task is active, the account has an image with the task's id as
// name.
func (s *Service) BundleInstance(
	ctx context.Context, who iam.Principal, instance, bucket, prefix string,
) (*records.Export, error) {
	if bucket == "" || len(bucket) > maxBucketName || strings.LastIndexByte(prefix, '/') > 700 ||
		!bundlePrefix.MatchString(prefix) {
		return nil, records.InvalidValuef("A bundle needs a bucket, and a prefix that ends with a plain file name.")
	}
	// As in Export, only a missing bucket fails here. Access denial is reported by the upload.
	if errs.ReasonOf(s.uploader.MayUpload(ctx, who, bucket, prefix+bundle.Suffix)) == "NoSuchBucket" {
		return nil, errs.New(errs.Invalid, "InvalidParameter", "The bucket %s does not exist.", bucket)
	}
	t := &records.Export{
		ID: ids.New(ids.BundleTask), Account: who.AccountID, Instance: instance, Format: "raw", Bucket: bucket,
		Prefix: prefix, Principal: s.iam.SerializePrincipal(&who), Status: records.ImportActive,
	}
	_, err := s.CreateImage(ctx, who, &CreateImageInput{
		Instance: instance, Name: t.ID, Description: "Temporary image of a bundle task", task: t,
	})
	return t, err
}

// addBundleTask adds a task to the commit that creates the task's image.
func addBundleTask(tx *records.Tx, t *records.Export, img *records.Image) error {
	if img.Disks[0].Encrypted {
		return errs.New(errs.Invalid, records.NotExportable, "An encrypted root volume cannot be bundled.")
	}
	t.Image, t.Created = img.ID, img.Created
	tx.Batch.Put(records.ExportRow(t.Account, t.ID), records.Schema.Encode(t))
	return nil
}

// dropBundleImage removes the image of a bundle task that has ended, unless the owner has protected the image.
func (s *Service) dropBundleImage(ctx context.Context, t *records.Export) error {
	_, err := s.DeregisterWithSnapshots(ctx, t.Account, t.Image, func(string) error { return nil })
	if k := errs.KindOf(err); k == errs.NotFound || errs.ReasonOf(err) == records.OperationNotPermitted {
		return nil
	}
	return err
}

// uploadBundle writes a raw disk to the bucket of a task.
func (s *Service) uploadBundle(
	ctx context.Context, who iam.Principal, t *records.Export, img *records.Image, disk io.Reader, size int64,
) error {
	key, err := s.bundleKey(ctx, t.Account)
	if err != nil {
		return err
	}
	dir, name := path.Split(t.Prefix)
	m := bundle.Manifest{
		Name: name, Account: t.Account, Type: bundle.Machine, Size: size, Architecture: img.Architecture,
		KernelID: img.Source.KernelID(), RAMDiskID: img.Source.RAMDiskID(),
	}
	err = bundle.Write(m, diskfile.ContextReader(ctx, disk), &key.PublicKey, func(name string, data []byte) error {
		to := records.Location{Bucket: t.Bucket, Key: dir + name, Size: int64(len(data))}
		return s.uploader.Upload(ctx, who, to, bytes.NewReader(data), nil)
	})
	return cmp.Or(ctx.Err(), badBundle(err))
}
