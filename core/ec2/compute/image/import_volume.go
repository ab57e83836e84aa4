package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// UploadTimeout is how long a task of ImportVolume waits for its manifest and its parts.
const UploadTimeout = 7 * 24 * time.Hour

// ImportVolume starts a task that creates a volume from a disk image which the client is yet to upload. The URL of the
// manifest is never fetched: its path names an object of this server, which is read with the caller's permissions.
func (s *Service) ImportVolume(
	ctx context.Context, who iam.Principal, description string, to records.VolumeImport,
) (*records.Import, error) {
	const maxURL = 2048
	to.URL, _, _ = strings.Cut(to.URL, "?") // the signature is a secret
	u, err := url.Parse(to.URL)
	switch {
	case err != nil || u.User != nil || len(to.URL) > maxURL:
		return nil, records.InvalidValuef("The URL of the import manifest is malformed.")
	case len(description) > records.MaxDescription:
		return nil, records.InvalidValuef("A description can have at most %d characters.", records.MaxDescription)
	case to.SizeGiB < 1 || to.SizeGiB > compute.MaxDiskGiB || to.Bytes < 1 || to.Bytes > bundle.MaxSize:
		return nil, records.InvalidValuef("A volume must have 1 to %d GiB, and its disk image at most 1 TiB.",
			compute.MaxDiskGiB)
	case s.store.Network().ZoneID(to.Zone) == "":
		return nil, errs.New(errs.Invalid, records.ZoneNotFound, "The zone '%.64s' does not exist.", to.Zone)
	}
	t := &records.Import{
		ID: ids.New(ids.ImportVolumeTask), Account: who.AccountID, Description: description, Volume: &to,
		Status: records.ImportActive, Created: records.Millis(time.Now()), Principal: s.iam.SerializePrincipal(&who),
	}
	_, location := compat.CutServicePath(u.Path)
	t.Bucket, t.Key, err = splitLocation(strings.TrimPrefix(location, "/"))
	err = cmp.Or(err, s.store.CheckHypervisor())
	if err != nil {
		return nil, err
	}
	return t, s.store.Update(ctx, "compute.ImportVolume", func(_ kv.View, b *kv.Batch) error {
		b.Put(records.ImportRow(t.Account, t.ID), records.Schema.Encode(t))
		return nil
	})
}

// uploadedParts returns the parts of a task's disk image. The error is of kind NotFound if an object is missing.
func (s *Service) uploadedParts(ctx context.Context, who iam.Principal, t *records.Import) ([]bundle.DiskPart, error) {
	body, _, err := s.objects.Open(ctx, who, t.Bucket, t.Key)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	parts, err := bundle.ParseImport(body)
	for n := len(parts) - 1; n >= 0 && err == nil; n-- { // the last part is uploaded last
		err = s.copyPart(ctx, who, t, &parts[n], nil)
	}
	return parts, badBundle(err)
}

// copyPart checks the size of a part, and copies the part to w unless w is nil.
func (s *Service) copyPart(
	ctx context.Context, who iam.Principal, t *records.Import, p *bundle.DiskPart, w io.Writer,
) error {
	body, size, err := s.objects.Open(ctx, who, t.Bucket, p.Key)
	if err != nil {
		return err
	}
	defer body.Close()
	if size != p.Size() {
		return bundle.Error(fmt.Sprintf("the part %.200q has %d bytes instead of %d", p.Key, size, p.Size()))
	}
	if w != nil {
		_, err = io.Copy(w, body)
	}
	return err
}

// uploadDelay returns when to poll again for the objects of a task, or 0 if the task can run or fail now. The delay
// grows with the age of the task and with the cost of polling, so that waiting tasks take little of the server's time.
func (s *Service) uploadDelay(ctx context.Context, t *records.Import) time.Duration {
	start := time.Now()
	ctx = iam.WithService(ctx, "", nil) // the audit log records the import's reads, but not its polling
	who, err := s.iam.DeserializePrincipal(ctx, t.Principal)
	age := start.Sub(records.Time(t.Created))
	if err != nil || s.store.Time().Passed(records.Time(t.Created).Add(UploadTimeout)) {
		return 0
	}
	if _, err := s.uploadedParts(ctx, who, t); errs.KindOf(err) != errs.NotFound {
		return 0
	}
	return min(max(200*time.Millisecond, age/10, 50*time.Since(start)), 5*time.Minute)
}

// fetchVolume creates the volume of a task from a temporary snapshot, which is deleted when the task ends. It sets the
// id of the volume in t, and returns the format of the disk image.
func (s *Service) fetchVolume(ctx context.Context, who iam.Principal, t *records.Import, u *unpacked) (string, error) {
	parts, err := s.uploadedParts(ctx, who, t)
	if err != nil {
		return "", err
	}
	r, w := io.Pipe()
	var copying sync.WaitGroup
	copying.Go(func() {
		var err error
		for n := 0; n < len(parts) && err == nil; n++ {
			err = s.copyPart(ctx, who, t, &parts[n], w)
		}
		w.CloseWithError(err)
	})
	err = errors.Join(s.unpackDisk(ctx, u, r), r.Close())
	copying.Wait()
	if err != nil {
		return "", badBundle(err)
	}
	id, err := s.snapshotFor(ctx, who, t, 0, false)
	if err != nil {
		return "", err
	}
	format, err := s.convertSnapshot(ctx, t, id, u.disks[0])
	if err != nil {
		return "", err
	}
	d, err := s.compute.CreateVolume(ctx, who, &compute.VolumeInput{
		Token: idempotency.Token{Account: t.Account, Action: "ImportVolume", Token: t.ID, Time: time.Now()},
		Zone:  t.Volume.Zone, Disk: compute.DiskRequest{Snapshot: id, SizeGiB: &t.Volume.SizeGiB},
	})
	if err == nil {
		t.Volume.ID = d.ID
	}
	return format, err
}
