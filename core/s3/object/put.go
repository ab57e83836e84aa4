package object

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// maxInlineBlobRefs is the maximum number of blob references in a record. An object with more blobs has a manifest.
const maxInlineBlobRefs = 4

// inRecordLimit is the maximum size of an object in the record itself. Reading such an object needs no second lookup,
// and the limit keeps the rows small that listings read.
const inRecordLimit = 128

// defaultChecksum is the algorithm that is used if the client names none, as in S3.
const defaultChecksum = checksum.CRC64NVME

// Put stores an object. After it returns nil, the object is durable and visible to all later reads and listings. After
// an error nothing is visible, except if the error is of kind Canceled or Unavailable: then the object may have been
// stored or not.
func (s *Service) Put(ctx context.Context, who iam.Principal, in *PutInput) (*PutResult, error) {
	res, err := s.put(ctx, &who, in)
	if err != nil {
		return nil, failed("object.Put", in.Key, err)
	}
	return res, nil
}

// MayPut returns the error that Put would return for a principal without permission. Front ends call it before they
// have a body.
func (s *Service) MayPut(ctx context.Context, who iam.Principal, bucket, key string) error {
	_, err := s.access.authorizeBucket(ctx, &who, actPutObject, bucket, key)
	return failed("object.Put", key, err)
}

func (s *Service) put(ctx context.Context, who *iam.Principal, in *PutInput) (*PutResult, error) {
	b, err := s.access.authorizeBucket(ctx, who, actPutObject, in.Bucket, in.Key)
	if err != nil {
		return nil, err
	}
	if len(in.Tags) > 0 {
		if err := s.access.allowNew(ctx, who, actPutObjectTagging, b, in.Key); err != nil {
			return nil, err
		}
	}
	class, err := s.writer.checkNewObject(in.Key, in.Metadata, in.Tags, in.StorageClass)
	if err != nil {
		return nil, err
	}
	if in.Size > MaxPutSize {
		return nil, tooLarge(MaxPutSize)
	}
	if err := s.writer.checkNewLock(ctx, who, b, in.Key, in.Lock); err != nil {
		return nil, err
	}
	if err := s.access.mayCompare(ctx, who, b, in.Key, "", in.Conditions); err != nil {
		return nil, err
	}
	ownership, err := s.access.resolveOwnerAndACL(ctx, who, b, in.Key, &in.ACL)
	if err != nil {
		return nil, err
	}
	// Fail early, before the body is read. The commit repeats these checks.
	if err := s.writer.checkEarly(ctx, b, in.Key, in.Conditions); err != nil {
		return nil, err
	}

	env, err := s.keyring.newEnvelope(ctx, who, b, in.Key, &in.Encryption)
	if err != nil {
		return nil, err
	}
	rec := &record{
		Version: rows.Version{Class: class, Owner: ownership.owner}, defaultClass: in.StorageClass == "",
		requestedLock: in.Lock, cause: eventCause{bucketconfig.EventPut, who},
	}
	if in.Form {
		rec.cause.event = bucketconfig.EventPost
	}
	setMetadata(&rec.Detail, in.Headers, in.Metadata, in.Tags)
	rec.Detail.ACL = ownership.acl
	if err := s.access.markReplica(ctx, who, b, in.Key, in.Replica, &rec.Detail); err != nil {
		return nil, err
	}
	src := bodySource{
		body: in.Body, size: in.Size, maxSize: in.MaxSize, md5: in.ContentMD5, sums: in.Checksums,
		inline: s.bodies.inlineLimit,
	}
	if len(in.Checksums) == 0 {
		src.compute = defaultChecksums
	}
	return s.writer.store(ctx, b, in.Key, rec, &src, env, in.Conditions)
}

var defaultChecksums = []checksum.Algorithm{defaultChecksum}

// setBody stores in the record where its data is. It returns the chunks of the manifest if the object data needs one.
func (r *record) setBody(in *storedBody) (chunks [][]byte) {
	r.Flags &^= rows.FlagInRecord | rows.FlagInline | rows.FlagManifest
	r.Detail.Blobs, r.Detail.Body = nil, nil
	switch {
	case len(in.inline) > 0 && len(in.inline) <= inRecordLimit:
		r.Flags |= rows.FlagInRecord
		r.Detail.Body = in.inline
	case len(in.inline) > 0:
		r.Flags |= rows.FlagInline
	// A manifest holds the blob list in separate rows, called chunks.
	case len(in.pieces) > maxInlineBlobRefs:
		r.Flags |= rows.FlagManifest
		return rows.EncodeManifest([]rows.Part{
			{Number: 1, Size: in.size, MD5: in.md5, Pieces: in.pieces, Layers: encryptionLayers(&r.Detail)},
		})
	case len(in.pieces) > 0:
		r.Detail.Blobs = rows.EncodeRefs(in.pieces)
	}
	return nil
}

// putBody adds the rows of r's data to the batch, if the object data is not in the record.
func (tx *keyTx) putBody(r *record, inline []byte, chunks [][]byte) {
	if r.Is(rows.FlagInline) {
		tx.batch.Put(rows.BodyKey(tx.b.ID, tx.key, r.ID), inline)
	}
	for i, c := range chunks {
		tx.batch.Put(rows.ChunkKey(tx.b.ID, tx.key, r.ID, uint32(i)), c)
	}
}

// result returns the result of a write.
func (r *record) result(state Versioning) *PutResult {
	res := &PutResult{ETag: r.ETag(), Size: r.Size, LastModified: r.ModifiedTime(),
		Checksums:  toChecksums(r.Sums, r.Parts),
		Encryption: encryptionOf(&r.Detail, nil)}
	if state != VersioningOff {
		res.VersionID = r.versionID(state)
	}
	return res
}

// validate returns an error if the conditions are not valid for a write.
func (c WriteConditions) validate() error {
	switch {
	case c.IfMatch != "" && c.IfNoneMatch != "":
		return invalidRequest("If-Match and If-None-Match must not be given together.")
	case c.IfMatchSize != nil || !c.IfMatchLastModified.IsZero():
		return invalidRequest("Size and time conditions are for deletes only.")
	case strings.ContainsAny(c.IfMatch+c.IfNoneMatch, ","):
		return invalidRequest("A conditional write must specify exactly one ETag.")
	}
	return nil
}
