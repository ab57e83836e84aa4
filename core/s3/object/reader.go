package object

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// reader describes and opens versions, for downloads, copies and replicas.
type reader struct {
	catalog *catalog
	index   *index
	access  *authorizer
	keyring *keyring
	bodies  *dataStore
	dialect *compat.Dialect
}

// info returns the description of a version that callers see.
func (rd *reader) info(ctx context.Context, b *bucket, key string, f found) Info {
	return Info{
		Bucket:       b.Name,
		Key:          key,
		VersionID:    f.versionID(b.Versioning),
		IsLatest:     f.latest,
		DeleteMarker: f.Is(rows.FlagMarker),
		Size:         f.Size,
		ETag:         f.ETag(),
		LastModified: f.ModifiedTime(),
		Owner:        rd.access.ownerOf(ctx, b, f.Owner),
		StorageClass: storageclass.Name(f.Class),
		Headers:      f.Detail.Headers,
		Metadata:     metadataOf(&f.Detail),
		Tags:         tagging.FromPairs(f.Detail.Tags),
		Checksums:    toChecksums(f.Sums, f.Parts),
		PartsCount:   f.Parts,
		Replication:  ReplicationStatus(f.Detail.Replication),
		Multipart:    f.Is(rows.FlagMultipart),
		Encryption:   encryptionOf(&f.Detail, nil),
	}
}

// open determines the part of the object that the request asks for, and opens it if withBody is set.
func (rd *reader) open(
	ctx context.Context, who *iam.Principal, b *bucket, in *GetInput, f found, res *GetResult, withBody bool,
) error {
	var m *rows.Manifest
	if f.Is(rows.FlagManifest) && (withBody || in.PartNumber != 0 || in.Range.Kind != RangeNone) {
		var err error
		if m, err = rd.index.manifestOf(ctx, b, in.Key, f.ID); err != nil {
			return err
		}
	}
	if err := f.slice(rd.dialect, in, m, res); err != nil {
		return err
	}
	if !withBody {
		return nil
	}
	var data *kms.DataKey
	if f.Is(rows.FlagEncrypted) {
		k, err := rd.keyring.dataKey(ctx, who, objectName{b.Name, in.Key}, &f.Detail, in.Customer)
		if err != nil {
			return err
		}
		data = &k
	}
	var err error
	if in.forReplica || f.Is(rows.FlagInRecord|rows.FlagInline) {
		res.Body, err = rd.bodies.openBody(ctx, b, in.Key, f.record, m, data, res.Offset, res.Length)
	} else {
		res.Body, err = rd.openHealing(ctx, b, in.Key, f, m, data, res.Offset, res.Length)
	}
	return err
}

// absentPart chooses the error for a read without the right SSE-C key. It returns refusal, unless the requested part
// does not exist and the compatibility dialect reports that first.
func (rd *reader) absentPart(ctx context.Context, b *bucket, in *GetInput, f found, refusal error) error {
	if rd.dialect.AbsentPartInvalid && in.PartNumber != 0 {
		if err := rd.open(ctx, nil, b, in, f, &GetResult{}, false); errs.ReasonOf(err) == InvalidPart {
			return err
		}
	}
	return refusal
}

// openSource authorizes reading the source of a copy, checks its conditions and opens its body. The caller must close
// the body.
func (rd *reader) openSource(ctx context.Context, who *iam.Principal, in *CopyInput) (*copySource, error) {
	return rd.openOrProbeSource(ctx, who, in, false)
}

// openOrProbeSource implements openSource. If probe is set and the data is in blobs, it opens only the first byte. That
// proves that the principal can read the data, and takes a read lease on the blobs.
func (rd *reader) openOrProbeSource(
	ctx context.Context, who *iam.Principal, in *CopyInput, probe bool,
) (*copySource, error) {
	if in.ChecksumAlgorithm != checksum.None && !in.ChecksumAlgorithm.Valid() {
		return nil, invalidRequest("Checksum algorithm provided is unsupported.")
	}
	get := &GetInput{
		Bucket: in.SrcBucket, Key: in.SrcKey, VersionID: in.SrcVersionID, Range: in.SrcRange, Customer: in.SrcCustomer,
		forReplica: in.forReplica,
	}
	src := &copySource{}
	for moves := 0; ; moves++ {
		b, f, err := rd.authorizeCopySource(ctx, who, in)
		if errs.ReasonOf(err) == MethodNotAllowed {
			err = invalidRequest(
				"The source of a copy request may not specifically refer to a delete marker by version id.")
		}
		if err != nil {
			return nil, err
		}
		src.bucket, src.f = b, f
		if err := rd.keyring.admitReader(&src.f.Detail, in.SrcCustomer); err != nil {
			return nil, err
		}
		if err := in.SrcConditions.checkSource(onCopySource, src.f.record, time.Now()); err != nil {
			return nil, err
		}
		if storageclass.Archived(src.f.Class) && !in.forReplica && !restoreOf(&src.f.Detail, time.Now()).readable() {
			return nil, archivedState(src.f.Class, "Operation is not valid for the source object's storage class")
		}
		if !in.forReplica {
			if err := in.checkSourceRange(rd.dialect, src.f.Size); err != nil {
				return nil, err
			}
		}
		src.probed = probe && f.Size > 0 && !f.Is(rows.FlagInRecord|rows.FlagInline)
		get.Range = in.SrcRange
		if src.probed {
			// This is the range bytes=0-0.
			get.Range = Range{Kind: RangeFromTo}
		}
		res := &GetResult{Length: src.f.Size}
		err = rd.open(ctx, who, b, get, src.f, res, true)
		if err == nil {
			src.body, src.length = res.Body, res.Length
			break
		}
		// Retry only if the data is missing because the source was concurrently replaced or moved.
		if kind := kindOf(err); kind != errs.Corrupt && !isMoved(err) || moves == maxMoves ||
			!rd.index.moved(ctx, b, in.SrcKey, src.f) {
			return nil, err
		}
	}
	b := src.bucket
	// A CopyObject that keeps the source's tags needs permission to read them.
	if len(src.f.Detail.Tags) > 0 && !in.ReplaceTags && in.UploadID == "" && !in.forReplica {
		if err := rd.access.allowVersion(ctx, who,
			byVersion(in.SrcVersionID, actGetObjectTagging, actGetVersionTagging), b, in.SrcKey,
			in.SrcVersionID); err != nil {
			src.body.Close()
			return nil, err
		}
	}
	src.version = src.f.versionID(b.Versioning)
	return src, nil
}

// authorizeCopySource returns the source of a copy. For a replica, the caller has already authorized the read.
func (rd *reader) authorizeCopySource(ctx context.Context, who *iam.Principal, in *CopyInput) (*bucket, found, error) {
	if !in.forReplica {
		return rd.access.authorizeObject(ctx, who, in.SrcBucket, accessRequest{
			action: byVersion(in.SrcVersionID, actGetObject, actGetObjectVersion), key: in.SrcKey,
			version: in.SrcVersionID,
		}, nil)
	}
	b, err := rd.catalog.bucket(ctx, in.SrcBucket)
	if err != nil {
		return nil, found{}, err
	}
	f, err := rd.index.findObject(ctx, b, in.SrcKey, in.SrcVersionID)
	return b, f, err
}
