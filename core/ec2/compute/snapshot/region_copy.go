package snapshot

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Remote indicates that the source of a copy is in the paired region.
type Remote struct {
	Region string
	Author iam.Author // the caller, whom that region authorizes too
}

// Offered is a snapshot that the paired region has agreed to send.
type Offered struct {
	region string
	claim  Claim
	Offer
}

// PeerOf returns the region from which an account can copy, or "" if there is none.
func (s *Service) PeerOf(ctx context.Context, account string) (string, error) {
	return s.regions.PeerOf(ctx, account)
}

// MalformedError returns the error for an invalid response from the source region.
func MalformedError() error {
	return records.InvalidValuef("The source region has sent invalid data.")
}

// SourceError returns the user-facing error for a failed call to the source region. The error is of kind errs.Invalid
// unless another attempt may help.
func SourceError(err error) error {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Msg != "" {
		switch e.Kind {
		case errs.Invalid, errs.NotFound, errs.Denied, errs.Conflict, errs.Corrupt:
			return errs.New(errs.Invalid, e.Reason, "In the source region: %.400s", e.Msg)
		}
	}
	if errors.Is(err, context.Canceled) {
		return err
	}
	return &errs.E{Kind: errs.Unavailable, Reason: records.Unavailable, Msg: "The source region is unavailable.",
		Err: err}
}

// Valid reports whether f is zero, or has a plausible size and a well-formed SHA-256.
func (f File) Valid() bool {
	return f == File{} || f.Size >= 0 && f.Size <= maxFileSize && len(f.SHA256) == 2*sha256.Size &&
		strings.Trim(f.SHA256, "0123456789abcdef") == ""
}

func (o *Offer) valid() bool {
	return o.SizeGiB >= 1 && o.SizeGiB <= maxSnapshotGiB && o.Bytes >= 0 && o.Bytes <= int64(o.SizeGiB)<<30 &&
		o.Bytes%chunk.Size == 0 && (o.Disk == nil || o.Disk.Valid()) &&
		(ids.Check(ids.Volume, o.Lineage) == nil || ids.Check(ids.Snapshot, o.Lineage) == nil)
}

// RequestOffer asks the paired region to authorize the copy of a snapshot and to describe it. image is the source
// image's ID if the snapshot is copied as part of an image.
func (s *Service) RequestOffer(ctx context.Context, from *Remote, id, image string) (*Offered, error) {
	// First marks the one call that the source audits. For an image, that was the image's own offer request.
	claim := Claim{Author: from.Author, Snapshot: id, Image: image, First: image == ""}
	offer, err := offerCall.Call(ctx, s.regions, from.Author.Principal.AccountID, &claim, nil)
	if err != nil {
		return nil, SourceError(err)
	}
	if !offer.valid() {
		return nil, MalformedError()
	}
	claim.First = false
	return &Offered{from.Region, claim, *offer}, nil
}

// addRemoteCopy is AddCopy for a source in the paired region. The whole size is charged at once.
func (s *Service) addRemoteCopy(
	ctx context.Context, tx *records.Tx, who iam.Principal, in *CopyInput, image string,
) (*records.Snapshot, error) {
	from := in.Offered
	claim, err := json.Marshal(from.claim)
	if err != nil {
		return nil, fmt.Errorf("encode the claim of a copy: %w", err)
	}
	p := &records.Snapshot{
		ID: ids.New(ids.Snapshot), Image: image, Description: in.Description, SizeGiB: from.SizeGiB, Bytes: from.Bytes,
		Ancestor: from.Lineage,
		Remote: &records.RemoteSource{
			Region: from.region, Claim: string(claim), LockDays: managementOf(ctx).LockDays,
		},
	}
	if from.Disk != nil {
		p.Remote.Disk = records.Blob{Size: from.Disk.Size, SHA256: from.Disk.SHA256}
	}
	encryption := in.Encryption
	encryption.On = encryption.On || from.Encrypted
	if p.Key, err = s.keys.NewKey(ctx, tx.View, who, p.ID, encryption, &records.Content{}); err != nil {
		return nil, err
	}
	// The copies of one volume under one KMS key have one data key, so that they can share their chunks.
	earlier, err := s.newestRelative(tx.View, tx.Account, p, func(other *records.Snapshot) bool {
		return other.State != records.SnapshotError && other.Key.ID == p.Key.ID
	})
	if err != nil {
		return nil, err
	}
	if earlier != nil {
		p.Key = earlier.Key
	}
	tx.Batch.Put(records.CopyRow(p.ID), records.Schema.Encode(&records.Assignment{Account: tx.Account}))
	return p, tx.AddSnapshot(p, ManagedTags(ctx, in.Tags))
}

// newestRelative returns the newest copy from the paired region that descends from the same volume or snapshot as p and
// satisfies fits, or nil.
func (s *Service) newestRelative(
	v kv.View, account string, p *records.Snapshot, fits func(*records.Snapshot) bool,
) (newest *records.Snapshot, _ error) {
	all, err := s.store.RemoteCopies(v, account, p.Lineage())
	for _, other := range all {
		if fits(other) && (newest == nil || other.Started > newest.Started) {
			newest = other
		}
	}
	return newest, err
}

// lockCopy applies the policy's snapshot lock to a copy that is completing, unless it has a longer one.
func lockCopy(p *records.Snapshot, now kv.Time) {
	if p.Remote == nil || p.Remote.LockDays == 0 {
		return
	}
	start, days := records.Millis(now.Latest), p.Remote.LockDays
	lock := records.Lock{Mode: records.GovernanceMode, Created: start, Start: start, Days: days,
		Expires: records.Millis(now.Latest.UTC().AddDate(0, 0, days))}
	if p.Lock.ExtendOnly(now) {
		lock.Mode = records.ComplianceMode
	} else if p.Lock.Mode == records.ComplianceMode && p.Lock.Protects(now) { // it continues cooling off
		lock = records.Lock{Mode: records.ComplianceMode, Created: p.Lock.Created, Start: p.Lock.Start,
			CoolOff: p.Lock.CoolOff, Expires: lock.Expires}
	}
	if lock.Expires > p.Lock.Expires {
		p.Lock = lock
	}
}
