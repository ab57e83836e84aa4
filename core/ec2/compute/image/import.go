package image

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Progress of an import, in percent: once the image has been read, and once it has been converted.
const (
	ImportFetched   = 40
	ImportConverted = 70
)

// Register creates an image of an object in S3, which is a disk image or the manifest of a bundle. The image is pending
// until its content has been copied.
func (s *Service) Register(ctx context.Context, who iam.Principal, sp Spec, location string) (*records.Image, error) {
	isBundle := strings.HasSuffix(location, bundle.Suffix)
	if !isBundle { // the manifest of a bundle has defaults for sp
		if err := cmp.Or(sp.check(), s.checkOwner(ctx, who.AccountID, &sp)); err != nil {
			return nil, err
		}
	}
	bucket, key, err := splitLocation(location)
	if err != nil {
		return nil, err
	}
	size, err := s.readableSize(ctx, who, bucket, key)
	if err != nil {
		return nil, err
	}
	from := records.Location{Bucket: bucket, Key: key, Size: size}
	if isBundle {
		return s.registerBundle(ctx, who, sp, from)
	}
	img := sp.image(who.AccountID, time.Now())
	img.Location = bucket + "/" + key
	return img, s.register(ctx, who, img, from, nil, sp.Tags)
}

// register adds a pending image, and a hidden import task that fetches its data.
func (s *Service) register(
	ctx context.Context, who iam.Principal, img *records.Image, from records.Location, stored []records.Mapping,
	tagged tags.Set,
) error {
	task := s.registerTask(who, img, from)
	task.Stored = stored
	return s.store.Update(ctx, "compute.Register", func(v kv.View, b *kv.Batch) error {
		b.Put(records.ImportRow(task.Account, task.ID), records.Schema.Encode(task))
		tags.Put(b, who.AccountID, img.ID, tagged)
		return addImage(v, b, img)
	})
}

func (s *Service) registerTask(who iam.Principal, img *records.Image, from records.Location) *records.Import {
	return &records.Import{
		ID: ids.New(ids.ImportImageTask), Account: who.AccountID, Image: img.ID, Bucket: from.Bucket, Key: from.Key,
		Size:     from.Size,
		Register: true, Status: records.ImportActive, Created: img.Created, Principal: s.iam.SerializePrincipal(&who),
	}
}

// ImportInput holds the parameters of ImportImage.
type ImportInput struct {
	Token          idempotency.Token
	Description    string
	Architecture   string
	Platform       string
	BootMode       string
	Location       string   // BUCKET/KEY
	OtherLocations []string // the locations of further disks
	Tags           tags.Set
	Encryption     volumekey.Encryption
}

// Import creates an image of an object in S3. It returns the task that shows the progress.
func (s *Service) Import(ctx context.Context, who iam.Principal, in ImportInput) (*records.Import, error) {
	task := &records.Import{
		ID: ids.New(ids.ImportImageTask), Account: who.AccountID, Description: in.Description, Platform: in.Platform,
		Status: records.ImportActive, Created: records.Millis(time.Now()), Principal: s.iam.SerializePrincipal(&who),
	}
	sp := Spec{Name: task.ID, Description: in.Description, Architecture: in.Architecture, BootMode: in.BootMode}
	if err := sp.check(); err != nil {
		return nil, err
	}
	var err error
	if task.Bucket, task.Key, err = splitLocation(in.Location); err != nil {
		return nil, err
	}
	if task.Size, err = s.readableSize(ctx, who, task.Bucket, task.Key); err != nil {
		return nil, err
	}
	if len(in.OtherLocations) >= compute.MaxDisks {
		return nil, records.InvalidValuef("An image can have at most %d disks.", compute.MaxDisks)
	}
	for _, location := range in.OtherLocations {
		var l records.Location
		if l.Bucket, l.Key, err = splitLocation(location); err == nil {
			l.Size, err = s.readableSize(ctx, who, l.Bucket, l.Key)
		}
		if err != nil {
			return nil, err
		}
		task.OtherLocations = append(task.OtherLocations, l)
	}
	img := sp.image(who.AccountID, time.Now())
	task.Architecture, task.Image = sp.Architecture, img.ID
	err = s.store.Update(ctx, "compute.Import", func(v kv.View, b *kv.Batch) error {
		createdIDs, repeated, err := in.Token.Lookup(v)
		if err != nil {
			return err
		}
		if repeated && len(createdIDs) == 1 {
			val, err := v.Get(records.ImportRow(who.AccountID, createdIDs[0]))
			if err != nil {
				return err
			}
			return records.Schema.Decode(val.Data, task)
		}
		if in.Encryption != (volumekey.Encryption{}) { // each disk gets its own data key later
			key, err := s.keys.NewKey(ctx, v, who, img.ID, in.Encryption, &records.Content{})
			if err != nil {
				return err
			}
			task.KeyARN = key.ARN
		}
		in.Token.Record(b, task.ID)
		b.Put(records.ImportRow(task.Account, task.ID), records.Schema.Encode(task))
		tags.Put(b, who.AccountID, task.ID, in.Tags)
		return addImage(v, b, img)
	})
	return task, err
}

// Imports returns the import tasks of one kind of an account and their tags.
func (s *Service) Imports(
	ctx context.Context, account string, kind ids.Kind,
) ([]*records.Import, map[string]tags.Set, error) {
	var all []*records.Import
	var tagged map[string]tags.Set
	err := s.store.View(ctx, func(v kv.View) error {
		all = nil
		err := records.Scan(v, records.ImportPrefix+account+string(kind), func(_ []byte, t *records.Import) error {
			// The internal tasks of RegisterImage are hidden.
			if !t.Register {
				all = append(all, t)
			}
			return nil
		})
		if err != nil {
			return err
		}
		tagged, err = tags.All(v, account, string(kind)+"-")
		return err
	})
	return all, tagged, controlstore.Failed("compute.Imports", err)
}

// CancelImport cancels a task that has not completed. It returns the status of the task before and after. Only the
// beginning of a long reason is kept, because an account may cancel tasks even if its records exceed their quota.
func (s *Service) CancelImport(ctx context.Context, account, id, why string) (before, after string, err error) {
	err = s.store.Update(ctx, "compute.CancelImport", func(v kv.View, b *kv.Batch) error {
		val, err := v.Get(records.ImportRow(account, id))
		if errors.Is(err, kv.ErrNotFound) {
			return ids.NotFound(ids.ImportImageTask, id)
		}
		t := new(records.Import)
		if err := errors.Join(err, records.Schema.Decode(val.Data, t)); err != nil {
			return err
		}
		before = t.Status
		if t.Status != records.ImportActive {
			after = t.Status
			return nil
		}
		clipped := strings.ToValidUTF8(why[:min(len(why), records.MaxDescription)], "")
		t.End(records.ImportDeleted, cmp.Or(clipped, "The task was cancelled."), time.Now())
		after = t.Status
		b.IfRevision(records.ImportRow(account, id), val.Revision)
		b.Put(records.ImportRow(account, id), records.Schema.Encode(t))
		return s.dropPending(v, b, t)
	})
	return before, after, err
}

// dropPending removes the image of a task that failed or was cancelled.
func (s *Service) dropPending(v kv.View, b *kv.Batch, t *records.Import) error {
	// Snapshot and volume imports have no image.
	if err := s.dropImported(v, b, t); err != nil || t.Image == "" {
		return err
	}
	img, rev, err := records.GetImage(v, t.Image)
	if err != nil {
		return records.IgnoreNotFound(err)
	}
	b.IfRevision(records.ImageRow(img.ID), rev)
	b.Delete(records.ImageRow(img.ID))
	b.Delete(records.ImageNameRow(img.Account, img.Name))
	img.Source.Disk.Key = img.ID + "/disk" // the disk may have been stored in part
	b.Put(records.UnusedImageRow(img.ID), records.Schema.Encode(img))
	tags.Delete(b, img.Account, img.ID)
	return nil
}
