package object

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// UploadPart stores a part. It replaces an existing part with the same number.
func (s *UploadService) UploadPart(ctx context.Context, who iam.Principal, in *PartInput) (*PutResult, error) {
	res, err := s.uploadPart(ctx, &who, in)
	if err != nil {
		return nil, failed("object.UploadPart", in.Key, err)
	}
	return res, nil
}

func (s *UploadService) uploadPart(ctx context.Context, who *iam.Principal, in *PartInput) (*PutResult, error) {
	b, u, err := s.authorizeUpload(ctx, who, in.Bucket, in.Key, in.UploadID)
	if err != nil {
		return nil, err
	}
	if err := checkPartNumber(in.PartNumber); err != nil {
		return nil, err
	}
	if in.Size > MaxPutSize {
		return nil, tooLarge(MaxPutSize)
	}
	if u == nil {
		return nil, cmp.Or(s.catalog.checkBucketExists(ctx, b), error(noSuchUpload(in.Key, in.UploadID)))
	}
	// Requested means that CreateMultipartUpload specified a checksum algorithm, which every part must use.
	if u.Requested {
		for _, spec := range in.Checksums {
			if spec.Algorithm != u.algorithm() {
				return nil, invalidRequest("Checksum Type mismatch occurred, expected checksum Type: "+
					"%s, actual checksum Type: %s",
					strings.ToLower(u.algorithm().String()), strings.ToLower(spec.Algorithm.String()))
			}
		}
	}
	key, err := s.keyring.uploadKey(ctx, who, objectName{b.Name, in.Key}, u, in.Customer)
	if err != nil {
		return nil, err
	}
	// -1 disables inline storage: parts are always stored in blobs.
	src := bodySource{body: in.Body, size: in.Size, md5: in.ContentMD5, sums: in.Checksums, inline: -1}
	res, err := s.storePart(ctx, b, in.Key, u, in.PartNumber, &src, key)
	if err != nil {
		return nil, err
	}
	if in.Customer != nil {
		res.Encryption.CustomerMD5 = in.Customer.MD5()
	}
	if !u.Requested { // the default checksum is stored, but the response has it only if the client asked for one
		res.Checksums = slices.DeleteFunc(res.Checksums, func(c Checksum) bool {
			return !slices.ContainsFunc(in.Checksums, func(spec ChecksumSpec) bool {
				return spec.Algorithm == c.Algorithm
			})
		})
	}
	return res, nil
}

// uploadKey decrypts the data key of an upload; nil if the upload is not encrypted.
func (kr *keyring) uploadKey(
	ctx context.Context, who *iam.Principal, of objectName, u *upload, customer *CustomerKey,
) (*kms.DataKey, error) {
	if err := u.admitCustomer(customer); err != nil {
		return nil, err
	}
	if u.Detail.Enc == 0 {
		return nil, nil
	}
	k, err := kr.dataKey(ctx, who, of, &u.Detail, customer)
	return &k, err
}

// admitCustomer returns an error if the customer's key in a request is not the one that the upload was created with.
func (u *upload) admitCustomer(customer *CustomerKey) error {
	switch {
	case EncryptionMethod(u.Detail.Enc) != EncryptCustomer:
		switch {
		case customer == nil:
			return nil
		case u.Detail.Enc == uint8(EncryptNone):
			return invalidRequest("The multipart upload initiate did not request encryption. " +
				"Please resend the request without sending encryption parameters.")
		}
		return invalidRequest("The multipart upload initiate requested encryption. " +
			"Subsequent part requests must include the appropriate encryption parameters.")
	case customer == nil:
		return invalidRequest("The multipart upload initiate requested encryption. " +
			"Subsequent part requests must include the appropriate encryption parameters.")
	default:
		if _, err := openCustomer(&u.Detail, customer); err != nil {
			return invalidRequest("The provided encryption parameters did not match the ones used originally.")
		}
	}
	return nil
}

func checkPartNumber(n int) error {
	if n < 1 || n > MaxParts {
		return invalidArgument("Part number must be an integer between 1 and %d, inclusive", MaxParts)
	}
	return nil
}

// storePart stores a body as a part, and encrypts it if sealKey is not nil. Its commit is conditioned on the upload,
// and rewrites the upload's epoch row. A concurrent CompleteUpload is conditioned on the epoch, and so notices the new
// part.
func (s *UploadService) storePart(
	ctx context.Context, b *bucket, key string, u *upload, number int, src *bodySource, sealKey *kms.DataKey,
) (*PutResult, error) {
	p := rows.UploadedPart{WriteID: rows.NewVersionID(time.Now(), rows.VersionID{})}
	if sealKey != nil {
		src.cipher = newBodyCipher(sealKey, p.WriteID, encryptionLayers(&u.Detail))
	}
	backRef := rows.BackRef{Bucket: b.ID, Key: key, WriteID: p.WriteID, Upload: u.id, Number: number}
	backRef.Content = contentOf(&u.Detail, src.size)
	pl := blobPlacer{bucket: b.ID, key: key, id: p.WriteID, owner: backRef.Encode()}
	// The lease protects the new blobs from garbage collection until the commit.
	s.leases.AcquireWrite(p.WriteID)
	defer s.leases.ReleaseWrite(p.WriteID)
	src.compute = []checksum.Algorithm{u.algorithm()}
	in, err := s.bodies.ingest(ctx, src, &pl)
	if err != nil {
		return nil, err
	}
	p.Part = rows.Part{Number: number, Size: in.size, MD5: in.md5, Sums: in.sums, Pieces: in.pieces}
	if sealKey != nil {
		maskETag(EncryptionMethod(u.Detail.Enc), sealKey, &p.MD5)
		p.Layers, p.Salt = encryptionLayers(&u.Detail), p.WriteID
	}
	p.Modified = time.Now().UnixMilli()
	data := p.Encode()
	row := rows.PartKey(b.ID, key, u.id, number)
	// done settles the latest attempt's quota reservation: true keeps it, false releases it.
	done := quota.NothingReserved
	err = s.catalog.commitToBucket(ctx, b, b.shards.Of(key), func(b *bucket, batch *kv.Batch) error {
		done(false) // release the failed previous attempt's quota reservation
		done = quota.NothingReserved
		if _, err := s.index.findUpload(ctx, b, key, u.id.String()); err != nil {
			return err
		}
		grown := p.Size
		v, err := s.kv.Get(ctx, b.shards.Of(key), row)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		if err == nil {
			var old rows.UploadedPart
			if err := old.Decode(v.Data); err != nil {
				return err
			}
			grown -= old.Size
			s.writer.enqueuePartGC(batch, &old)
		}
		batch.IfExists(rows.UploadKey(b.ID, key, u.id))
		batch.IfRevision(row, v.Revision)
		batch.Put(row, data)
		batch.Put(rows.EpochKey(b.ID, key, u.id), p.WriteID[:])
		b.addPartBytes(batch, kv.TimeOf(s.kv), grown)
		reserved, err := s.quotas.reserve(ctx, b, batch, growth{parts: grown})
		if err == nil {
			done = reserved
		}
		return err
	})
	// Keep the reservation if the commit succeeded or may have.
	done(err == nil || !outcomeKnown(err))
	if err != nil {
		s.bodies.dropUnlessCommitted(ctx, err, in.pieces)
		return nil, err
	}
	out := toPart(&p)
	return &PutResult{ETag: out.ETag, Size: p.Size, LastModified: out.LastModified, Checksums: out.Checksums,
		Encryption: encryptionOf(&u.Detail, nil)}, nil
}

// AbortUpload aborts an upload and deletes its parts.
func (s *UploadService) AbortUpload(ctx context.Context, who iam.Principal, bucket, key, uploadID string) error {
	return s.AbortUploadOf(ctx, who, bucket, key, uploadID, time.Time{})
}

// AbortUploadOf is like AbortUpload. But unless initiated is zero, the upload must have been created in that second.
func (s *UploadService) AbortUploadOf(
	ctx context.Context, who iam.Principal, bucket, key, uploadID string, initiated time.Time,
) error {
	return failed("object.AbortUpload", key, s.abortUpload(ctx, &who, bucket, key, uploadID, initiated))
}

func (s *UploadService) abortUpload(
	ctx context.Context, who *iam.Principal, bucketName, key, uploadID string, initiated time.Time,
) error {
	b, err := s.access.authorizeBucket(ctx, who, actAbortUpload, bucketName, key)
	if err != nil {
		return err
	}
	if err := checkKey(key); err != nil {
		return err
	}
	if _, err := s.access.uploadFor(ctx, who, actAbortUpload, b, key, uploadID); err != nil {
		return err
	}
	return s.writer.dropUpload(ctx, b, key, uploadID, initiated)
}
