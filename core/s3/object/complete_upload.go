package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// CompleteUpload creates an object from uploaded parts. It writes only metadata: the blobs of the parts become those of
// the object. It is idempotent: a client that did not receive the response may repeat the request and gets the same
// response.
func (s *UploadService) CompleteUpload(ctx context.Context, who iam.Principal, in *CompleteInput) (*PutResult, error) {
	res, err := s.completeUpload(ctx, &who, in)
	if err != nil {
		return nil, failed("object.CompleteUpload", in.Key, err)
	}
	return res, nil
}

func (s *UploadService) completeUpload(ctx context.Context, who *iam.Principal, in *CompleteInput) (*PutResult, error) {
	b, _, err := s.authorizeUpload(ctx, who, in.Bucket, in.Key, in.UploadID)
	if err != nil {
		return nil, err
	}
	if err := s.access.mayCompare(ctx, who, b, in.Key, "", in.Conditions); err != nil {
		return nil, err
	}
	if s.dialect.PartsInAnyOrder {
		in.Parts = inOrder(in.Parts)
	}
	if err := in.validate(); err != nil {
		return nil, err
	}
	id := rows.NewVersionID(kv.TimeOf(s.kv).Latest, rows.VersionID{})
	var rec *record
	var state Versioning
	var again *PutResult
	err = s.writer.change(ctx, b, in.Key, func(tx *keyTx) error {
		u, err := s.access.uploadFor(ctx, who, actPutObject, tx.b, in.Key, in.UploadID)
		if err != nil {
			if errs.ReasonOf(err) == NoSuchUpload {
				if again, _ = s.completedBefore(ctx, tx.b, in); again != nil {
					return errNoChange
				}
			}
			return err
		}
		if len(in.Parts) == 0 {
			return invalidRequest("You must specify at least one part")
		}
		// The customer's key is needed only to compute a checksum of the whole object, unless the dialect always
		// requires it.
		// u.Requested means that CreateMultipartUpload specified a checksum algorithm.
		if in.Customer != nil || u.Requested || s.dialect.CompletionNeedsCustomerKey {
			if err := u.admitCustomer(in.Customer); err != nil {
				return err
			}
		}
		if err := in.Conditions.checkWrite(in.Key, tx.cur); err != nil {
			return err
		}
		stored, epoch, err := s.index.uploadParts(ctx, tx.b, in.Key, u.id, 0, MaxParts)
		if err != nil {
			return err
		}
		// Every UploadPart rewrites the epoch row, so a concurrent part makes this commit retry.
		tx.batch.IfRevision(rows.EpochKey(tx.b.ID, in.Key, u.id), epoch)
		rec, state = &record{cause: eventCause{bucketconfig.EventComplete, who}}, tx.b.Versioning
		return tx.complete(in, u, stored, rec, id)
	})
	if err != nil {
		return nil, err
	}
	if again != nil {
		return again, nil
	}
	res := rec.result(state)
	res.Expires = b.settings.lifecycle.Expiry(rec.toVersion(in.Key))
	if s.dialect.CompletionNeedsCustomerKey {
		res.Encryption = encryptionOf(&rec.Detail, in.Customer)
	}
	return res, nil
}

// inOrder sorts a list of parts by number. If a number occurs several times, the last one counts.
func inOrder(parts []CompletePart) []CompletePart {
	sorted := slices.Clone(parts)
	slices.SortStableFunc(sorted, func(a, b CompletePart) int { return cmp.Compare(a.Number, b.Number) })
	kept := sorted[:0]
	for i, p := range sorted {
		if i+1 == len(sorted) || sorted[i+1].Number != p.Number {
			kept = append(kept, p)
		}
	}
	return kept
}

// validate checks the parameters that do not depend on the upload.
func (in *CompleteInput) validate() error {
	if err := in.Conditions.validate(); err != nil {
		return err
	}
	if len(in.Parts) > MaxParts {
		return invalidArgument("The number of parts must be between 1 and %d, inclusive", MaxParts)
	}
	for i, p := range in.Parts {
		if err := checkPartNumber(p.Number); err != nil {
			return err
		}
		if i > 0 && p.Number <= in.Parts[i-1].Number {
			e := errs.New(errs.Invalid, InvalidPartOrder,
				"The list of parts was not in ascending order. Parts must be ordered by part number.")
			e.Detail = map[string]string{"UploadId": in.UploadID}
			return e
		}
	}
	return nil
}

// complete adds the changes to the batch that turn an upload into the object rec.
func (tx *keyTx) complete(
	in *CompleteInput, u *upload, stored []rows.UploadedPart, rec *record, id rows.VersionID,
) error {
	if err := in.checkMode(u); err != nil {
		return err
	}
	d := tx.writer.dialect
	chosen, left, err := selectParts(d, in, u, stored)
	if err != nil {
		return err
	}
	if err := checkSizes(in, chosen, tx.writer.minPartSize); err != nil {
		return err
	}
	if !d.WriteConditionsByETag {
		if err := in.Conditions.checkSince(tx.key, tx.cur, u); err != nil {
			return err
		}
	}
	rec.Flags = rows.FlagMultipart | rows.FlagManifest
	if u.Detail.Enc != 0 {
		rec.Flags |= rows.FlagEncrypted
	}
	rec.Class, rec.Owner, rec.Detail, rec.requestedLock = u.Class, u.Owner, u.Detail, lockOf(&u.Detail)
	rec.Parts, rec.Upload = len(chosen), u.id
	total := md5.New()
	for i := range chosen {
		total.Write(chosen[i].MD5[:])
		rec.Size += chosen[i].Size
	}
	total.Sum(rec.MD5[:0])
	if rec.Sums, err = in.objectSums(d, u, chosen); err != nil {
		return err
	}

	var bytes int64
	for i := range stored {
		bytes += stored[i].Size
	}
	tx.assignVersionID(rec, id)
	// The parts already count against the quota, so the new object must not count as growth.
	tx.released = bytes
	tx.writer.endUpload(&tx.batch, tx.now, tx.b, tx.key, u, bytes)
	enqueueGC(&tx.batch, tx.writer.kv, tx.writer.grace, left)
	tx.putBody(rec, nil, rows.EncodeManifest(chosen))
	// completedBefore uses this row to recognize a repeated request.
	tx.batch.Put(rows.DoneKey(tx.b.ID, tx.key, u.id),
		rows.Encode(&rows.CompletedUpload{ID: rec.ID[:], Parts: in.digest(), Conditions: u.Conditions}))
	return tx.write(rec)
}

// selectParts returns the stored parts that the client lists, and the blobs of all other parts in left.
func selectParts(
	d *compat.Dialect, in *CompleteInput, u *upload, stored []rows.UploadedPart,
) (chosen []rows.Part, left []blobref.Ref, err error) {
	chosen = make([]rows.Part, 0, len(in.Parts))
	i := 0
	for _, requested := range in.Parts {
		for i < len(stored) && stored[i].Number < requested.Number {
			left = append(left, stored[i].Pieces...)
			i++
		}
		if i == len(stored) || stored[i].Number != requested.Number ||
			!strings.EqualFold(bareETag(requested.ETag), hex.EncodeToString(stored[i].MD5[:])) {
			return nil, nil, in.invalidPart(requested)
		}
		p := &stored[i].Part
		for _, c := range requested.Checksums {
			if err := in.checkSum(u, p, requested, c); err != nil {
				return nil, nil, err
			}
		}
		if len(requested.Checksums) == 0 && u.Requested && u.typ() == checksum.Composite && !d.PartChecksumsOptional {
			return nil, nil, invalidRequest("The upload was created using a %s checksum. "+
				"The complete request must include the checksum for each part. "+
				"It was missing for part %d in the request.", strings.ToLower(u.algorithm().String()), requested.Number)
		}
		chosen = append(chosen, *p)
		i++
	}
	for ; i < len(stored); i++ {
		left = append(left, stored[i].Pieces...)
	}
	return chosen, left, nil
}

// checkSum compares a checksum that the client lists for a part with that of the stored part.
func (in *CompleteInput) checkSum(u *upload, p *rows.Part, requested CompletePart, c Checksum) error {
	if u.Requested && c.Algorithm != u.algorithm() {
		return errs.New(errs.Invalid, BadDigest, "The %s you specified for part %d did not match what we received.",
			strings.ToLower(c.Algorithm.String()), requested.Number)
	}
	for _, s := range p.Sums {
		if s.Algorithm == c.Algorithm && checksum.Encode(s.Sum) == c.Value {
			return nil
		}
	}
	return in.invalidPart(requested)
}

func (in *CompleteInput) invalidPart(requested CompletePart) error {
	e := errs.New(errs.Invalid, InvalidPart, "One or more of the specified parts could not be found.  "+
		"The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.")
	e.Detail = map[string]string{
		"PartNumber": itoa(requested.Number), "ETag": bareETag(requested.ETag), "UploadId": in.UploadID,
	}
	return e
}

// checkSizes checks the sizes of the parts and of the object.
func checkSizes(in *CompleteInput, chosen []rows.Part, least int64) error {
	var size int64
	for i := range chosen {
		p := &chosen[i]
		if i < len(chosen)-1 && p.Size < least {
			e := errs.New(errs.Invalid, EntityTooSmall, "Your proposed upload is smaller than the minimum allowed size")
			e.Detail = map[string]string{"ProposedSize": itoa(p.Size), "MinSizeAllowed": itoa(least),
				"PartNumber": itoa(p.Number), "ETag": hex.EncodeToString(p.MD5[:])}
			return e
		}
		size += p.Size
	}
	switch {
	case size > MaxObjectSize:
		return tooLarge(MaxObjectSize)
	case in.ObjectSize != nil && *in.ObjectSize != size:
		return invalidRequest("The provided 'x-amz-mp-object-size' header value %d does not match what was "+
			"computed: %d", *in.ObjectSize, size)
	}
	return nil
}

// objectSums computes the checksum of the object from those of its parts, and compares it with the client's. It returns
// none for an upload with SSE-C that did not ask for a checksum: such an upload is completed without the customer's
// key.
func (in *CompleteInput) objectSums(d *compat.Dialect, u *upload, chosen []rows.Part) ([]checksum.Value, error) {
	if EncryptionMethod(u.Detail.Enc) == EncryptCustomer && !u.Requested {
		return nil, nil
	}
	parts := make([]checksum.Part, len(chosen))
	for i := range chosen {
		for _, s := range chosen[i].Sums {
			if s.Algorithm == u.algorithm() {
				parts[i] = checksum.Part{Sum: s.Sum, Size: chosen[i].Size}
			}
		}
	}
	v, err := checksum.OfParts(u.algorithm(), u.typ(), parts)
	if err != nil {
		return nil, fmt.Errorf("checksum of the parts: %w", err)
	}
	if c := in.Checksum; c != nil && c.Value != "" && !u.matchesChecksum(d, c, v) {
		return nil, errs.New(errs.Invalid, BadDigest, "The %s you specified did not match the calculated checksum.",
			strings.ToLower(v.Algorithm.String()))
	}
	return []checksum.Value{v}, nil
}

// checkMode returns an error if the request names another checksum type than the upload has. For an upload that was
// created without an algorithm Amazon accepts no type.
func (in *CompleteInput) checkMode(u *upload) error {
	if in.Checksum == nil || in.Checksum.Type == checksum.NoType || u.Requested && in.Checksum.Type == u.typ() {
		return nil
	}
	mode := "null"
	if u.Requested {
		mode = u.typ().String()
	}
	return invalidRequest("The upload was created using the %s checksum mode. "+
		"The complete request must use the same checksum mode.", mode)
}

// matchesChecksum reports whether a checksum from the client matches v, that of the object. It follows recorded
// responses of Amazon (LocalStack's test_multipart_parts_checksum_exceptions_full_object and …_checksum_default): a
// full-object checksum counts only if its type is named, too, and if the upload asked for no algorithm, checksums of
// other algorithms are ignored. The number of parts may be missing in a composite value.
func (u *upload) matchesChecksum(d *compat.Dialect, c *Checksum, v checksum.Value) bool {
	switch {
	case c.Algorithm != v.Algorithm:
		return !u.Requested
	case u.Requested && v.Type == checksum.FullObject && c.Type == checksum.NoType && !d.ChecksumTypeImplied:
		return false
	}
	return c.Value == v.String() || c.Value == checksum.Encode(v.Sum)
}

// digest returns a hash of the list of parts. It identifies repeated requests.
func (in *CompleteInput) digest() []byte {
	h := sha256.New()
	for _, p := range in.Parts {
		fmt.Fprintf(h, "%d %s\n", p.Number, strings.ToLower(bareETag(p.ETag)))
	}
	return h.Sum(nil)
}

// completedBefore returns the response to an earlier, identical request if the version that it created still exists,
// else nil.
func (s *UploadService) completedBefore(ctx context.Context, b *bucket, in *CompleteInput) (*PutResult, error) {
	done, ok, err := s.index.completedUpload(ctx, b, in.Key, in.UploadID)
	if !ok || !bytes.Equal(done.Parts, in.digest()) {
		return nil, err
	}
	var versionID rows.VersionID
	copy(versionID[:], done.ID)
	f, err := s.index.find(ctx, b, in.Key, versionID.String())
	if err != nil {
		return nil, err
	}
	return f.result(b.Versioning), nil
}
