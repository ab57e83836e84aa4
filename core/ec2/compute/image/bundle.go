package image

import (
	"cmp"
	"context"
	"crypto/rsa"
	"errors"
	"io"
	"path"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Declaration declares the secrets that this package encrypts in the rows of package records.
func Declaration() table.Declaration {
	return table.Declaration{Sealed: []table.SealedRows{{
		Prefix: records.BundleKeyPrefix,
		Rewrite: func(row, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var k records.BundleKey
			if err := records.Schema.Decode(value, &k); err != nil {
				return nil, err
			}
			visit(string(row), &k.Sealed)
			return records.Schema.Encode(&k), nil
		},
	}}}
}

// BundleCertificate returns the certificate, in PEM, for which an account encrypts its bundles. The first call creates
// the certificate. Each account has its own, because whoever can register a bundle can read the bundle's content.
func (s *Service) BundleCertificate(ctx context.Context, account string) (string, error) {
	k, err := s.bundleKeyRecord(ctx, account)
	return k.Certificate, err
}

func (s *Service) bundleKeyRecord(ctx context.Context, account string) (k records.BundleKey, err error) {
	row := []byte(records.BundleKeyPrefix + account)
	if _, err := records.Get(s.store.Latest(ctx), row, &k); !errors.Is(err, kv.ErrNotFound) {
		return k, controlstore.Failed("compute.BundleKey", err)
	}
	certificate, key, err := bundle.NewCertificate("Bundles of " + account)
	if err != nil {
		return k, err
	}
	err = s.store.Update(ctx, "compute.BundleKey", func(v kv.View, b *kv.Batch) error {
		if _, err := records.Get(v, row, &k); !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		k = records.BundleKey{Certificate: certificate, Sealed: s.iam.Sealer().Seal(string(row), iam.NewSecret(key))}
		b.IfAbsent(row)
		b.Put(row, records.Schema.Encode(&k))
		return nil
	})
	return k, err
}

func (s *Service) bundleKey(ctx context.Context, account string) (*rsa.PrivateKey, error) {
	k, err := s.bundleKeyRecord(ctx, account)
	if err != nil {
		return nil, err
	}
	key, err := s.iam.Sealer().Open(records.BundleKeyPrefix+account, k.Sealed)
	if err != nil {
		return nil, err
	}
	return bundle.ParseKey([]byte(key.Reveal()))
}

// badBundle converts a fault of a bundle to EC2's error. It returns other errors, and nil, unchanged.
func badBundle(err error) error {
	if fault, ok := errors.AsType[bundle.Error](err); ok {
		return errs.New(errs.Invalid, "InvalidManifest", "The manifest cannot be used: %s.", fault)
	}
	return err
}

func (s *Service) readManifest(ctx context.Context, who iam.Principal, bucket, key string) (*bundle.Manifest, error) {
	body, _, err := s.objects.Open(ctx, who, bucket, key)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	m, err := bundle.Parse(body)
	return m, badBundle(err)
}

// SourceTag is the key of the tag that holds the id which a migrated resource had in its previous cloud.
const SourceTag = "aureole:source-id"

// IsEucalyptusID reports whether a string begins like Eucalyptus's id of a machine image, a kernel or a RAM disk.
func IsEucalyptusID(id string) bool {
	return strings.HasPrefix(id, "emi-") || strings.HasPrefix(id, "eki-") || strings.HasPrefix(id, "eri-")
}

// Aliases maps Eucalyptus's ids, in lower case, to the images that were migrated from them.
type Aliases map[string]string

// Aliases returns the aliases that an account has given to its own images by the [SourceTag].
func (s *Service) Aliases(ctx context.Context, account string) (Aliases, error) {
	all := Aliases{}
	own := records.Selection{Account: account, Owners: []string{account}}
	return all, s.Each(ctx, own, func(img *records.Image, tagged tags.Set) bool {
		for _, t := range tagged {
			if t.Key == SourceTag && img.State != records.ImageFailed {
				all[strings.ToLower(t.Value)] = img.ID
			}
		}
		return true
	})
}

// Resolve returns the id of the image that has an alias, or else the id with EC2's prefix instead of Eucalyptus's.
func (a Aliases) Resolve(id string) string {
	if !IsEucalyptusID(id) {
		return id
	}
	id = strings.ToLower(id)
	return cmp.Or(a[id], "a"+id[1:])
}

// registerBundle adds a pending machine image, kernel or RAM disk. The request overrides the manifest.
func (s *Service) registerBundle(
	ctx context.Context, who iam.Principal, sp Spec, from records.Location,
) (*records.Image, error) {
	m, err := s.readManifest(ctx, who, from.Bucket, from.Key)
	if err != nil {
		return nil, err
	}
	aliases, err := s.Aliases(ctx, who.AccountID)
	sp.Architecture = bundle.RunsOn(cmp.Or(sp.Architecture, m.Architecture))
	if err := cmp.Or(err, sp.check(), s.checkOwner(ctx, who.AccountID, &sp)); err != nil {
		return nil, err
	}
	img := sp.image(who.AccountID, time.Now())
	img.Location = from.Bucket + "/" + from.Key
	kernel, ramDisk := cmp.Or(sp.Kernel, aliases.Resolve(m.KernelID)), cmp.Or(sp.RAMDisk, aliases.Resolve(m.RAMDiskID))
	switch {
	case m.Type != bundle.Machine && kernel+ramDisk != "":
		return nil, records.InvalidCombinationf("Only a machine image can specify a kernel or a RAM disk.")
	case m.Type == bundle.Kernel:
		img.ID = ids.New(ids.Kernel)
	case m.Type == bundle.RAMDisk:
		img.ID = ids.New(ids.RAMDisk)
	case sp.Paravirtual && kernel == "":
		return nil, records.InvalidCombinationf("A paravirtual image needs a kernel. Register a whole disk as hvm.")
	}
	task := s.registerTask(who, img, from)
	task.Bundle = true
	source := img.Source
	return img, s.store.Update(ctx, "compute.Register", func(v kv.View, b *kv.Batch) error {
		img.Source = source // reset on each retry, so that setKernel adds its commit conditions again
		if err := s.setKernel(s.store.Begin(v, b, who.AccountID), img, kernel, ramDisk); err != nil {
			return err
		}
		b.Put(records.ImportRow(task.Account, task.ID), records.Schema.Encode(task))
		tags.Put(b, who.AccountID, img.ID, sp.Tags)
		return addImage(v, b, img)
	})
}

// Await returns when an image is no longer pending, cannot be read, or ctx is done.
func (s *Service) Await(ctx context.Context, account, id string) {
	for {
		if img, err := s.Image(ctx, account, id); err != nil || img.State != records.ImagePending {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// fetchBundle stores the content of a bundle as the disk, the kernel or the initrd of img, and returns the format of a
// disk. The content is interpreted only after its digest was verified.
func (s *Service) fetchBundle(
	ctx context.Context, who iam.Principal, t *records.Import, u *unpacked, img *records.Image,
) (format string, err error) {
	m, err := s.readManifest(ctx, who, t.Bucket, t.Key)
	if err != nil {
		return "", err
	}
	if m.Type != img.Type() {
		return "", badBundle(bundle.Error("its type has changed since the image was registered"))
	}
	key, err := s.bundleKey(ctx, t.Account)
	if err != nil {
		return "", err
	}
	dir, _ := path.Split(t.Key)
	content := m.Open(m.CloudSecret(key), func(name string) (io.ReadCloser, error) {
		body, _, err := s.objects.Open(ctx, who, t.Bucket, dir+name)
		return body, unreadable(err, t.Bucket, dir+name)
	})
	defer content.Close()
	switch m.Type {
	case bundle.Kernel:
		img.Source.Cmdline = bundle.Cmdline
		img.Source.Kernel, err = s.storeFile(ctx, u, Part{"kernel", content})
	case bundle.RAMDisk:
		img.Source.Initrd, err = s.storeFile(ctx, u, Part{"initrd", content})
	default:
		if err = s.unpackDisk(ctx, u, bundle.AsDisk(content, m.Size)); err == nil {
			format, err = s.convertDisk(ctx, img, u.disks[0], s.storeDisk(ctx, u, img))
		}
	}
	return format, badBundle(err)
}
