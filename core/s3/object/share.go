package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A copy shares the blobs of its source in two commits, each of which leaves a valid state. The first makes the source
// the only holder of a reference-counted rows.SharedBody, and is needed only for the first copy. The second writes the
// copy as one more holder. Each version has its own list of the blobs, so only garbage collection knows that blobs are
// shared.

var errNotShared = errors.New("object: the copy needs a body of its own")

// prepareCopy opens the source of a copy and chooses the encryption. The caller must close the body of the source.
func (s *Service) prepareCopy(
	ctx context.Context, who *iam.Principal, b *bucket, in *CopyInput,
) (*copySource, *envelope, error) {
	// A copy onto itself that changes nothing else asks for a new data key.
	other := *in
	other.Encryption, other.SrcCustomer = Encryption{}, nil
	src, err := s.reader.openOrProbeSource(ctx, who, in, in.SrcBucket == in.Bucket && !other.isInvalidSelfCopy())
	if err != nil {
		return nil, nil, err
	}
	env, err := s.keyring.newEnvelope(ctx, who, b, in.Key, &in.Encryption)
	// probed means that the data is in blobs that might be shared, so only its first byte was opened.
	if err == nil && src.probed {
		err = s.share(ctx, who, b, in, src, env)
	}
	if err != nil {
		src.body.Close()
	}
	// Fall back to copying the bytes.
	if errors.Is(err, errNotShared) || isMoved(err) {
		src, err = s.reader.openSource(ctx, who, in)
	}
	return src, env, err
}

// share marks src's object data as shared, and sets its data key in env. After an error env is unchanged.
func (s *Service) share(
	ctx context.Context, who *iam.Principal, b *bucket, in *CopyInput, src *copySource, env *envelope,
) error {
	f := src.f
	// Blobs are shared only within a bucket, and not if the data is in a remote tier.
	if src.bucket.ID != b.ID || !f.Cold.IsZero() || !in.keepsChecksums(f.Sums) || !in.keepsEncryption(&f.Detail, env) {
		return errNotShared
	}
	blobs := f.Detail.Blobs
	if f.Is(rows.FlagManifest) {
		var err error
		if src.manifest, blobs, err = s.index.copyManifest(ctx, b, in.SrcKey, f.ID); err != nil {
			return err
		}
	}
	if src.shared = f.Shared; src.shared == "" {
		err := s.writer.change(ctx, b, in.SrcKey, func(tx *keyTx) (err error) {
			src.shared, err = tx.shareBody(f.record, blobs)
			return err
		})
		if err != nil {
			return err
		}
	}
	if env.method == EncryptNone {
		return nil
	}
	key, err := s.keyring.dataKey(ctx, who, objectName{b.Name, in.SrcKey}, &f.Detail, in.SrcCustomer)
	if err == nil {
		env.key, env.sealed = key, f.Detail.EncKey
	}
	return err
}

// keepsChecksums reports whether the request asks for no other checksum than the source has.
func (in *CopyInput) keepsChecksums(sums []checksum.Value) bool {
	return in.ChecksumAlgorithm == checksum.None ||
		len(sums) == 1 && sums[0].Algorithm == in.ChecksumAlgorithm && sums[0].Type != checksum.Composite
}

// keepsEncryption reports whether the copy is encrypted like its source, and by the same version of the same key. So a
// copy after a rotation gets a data key that the previous version never sealed.
func (in *CopyInput) keepsEncryption(source *rows.Detail, env *envelope) bool {
	switch {
	case EncryptionMethod(source.Enc) != env.method:
		return false
	case env.method == EncryptNone:
		return true
	case env.method == EncryptCustomer:
		return *in.SrcCustomer == *in.Encryption.Customer
	}
	return source.EncID == env.keyID && source.EncContext == env.context && kms.SameVersion(source.EncKey, env.sealed)
}

// copyManifest returns the chunks of the manifest of a version, and the encoded references of its blobs.
func (ix *index) copyManifest(
	ctx context.Context, b *bucket, key string, id rows.VersionID,
) (chunks [][]byte, blobs []byte, err error) {
	m, err := ix.manifestOf(ctx, b, key, id)
	if err != nil {
		return nil, nil, err
	}
	var parts []rows.Part
	var refs []blobref.Ref
	err = m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
		parts, refs = append(parts, *p), append(refs, p.Pieces...)
		return true
	})
	return rows.EncodeManifest(parts), rows.EncodeRefs(refs), err
}

// shareBody converts a version's blobs to reference-counted shared data, with that version as the first holder. The
// error is errNoChange if another request has done that, and errNotShared if the version is gone.
func (tx *keyTx) shareBody(source *record, blobs []byte) (rows.SharedBody, error) {
	r, row := tx.cur, tx.row
	if r == nil || r.ID != source.ID {
		row = rows.VersionKey(tx.b.ID, tx.key, source.ID)
		noncurrent, _, rev, err := tx.writer.index.readVersion(tx.ctx, tx.b, tx.key, row)
		if r = noncurrent; r == nil || err != nil {
			return "", cmp.Or(err, errNotShared)
		}
		tx.batch.IfRevision(row, rev)
	}
	// A replica that was deleted and written again has its former ID, but other blobs.
	if r.Upload != source.Upload || !bytes.Equal(r.Detail.Blobs, source.Detail.Blobs) || !r.Cold.IsZero() {
		return "", errNotShared
	} else if r.Shared != "" {
		return r.Shared, errNoChange
	}
	if r.Is(rows.FlagManifest) { // data recalled from a remote tier has new blobs
		if _, now, err := tx.writer.index.copyManifest(tx.ctx, tx.b, tx.key, r.ID); !bytes.Equal(now, blobs) {
			return "", cmp.Or(err, errNotShared)
		}
	}
	r.Shared = rows.NewSharedBody(tx.b.ID, r.OriginalKey(tx.key), cmp.Or(r.Upload, r.ID))
	// An existing row with the same blobs suggests a concurrent copy, so retry. With other blobs, the ID is taken.
	switch v, err := tx.writer.kv.Get(tx.ctx, tx.shard(), r.Shared.BlobsKey()); {
	case err == nil && bytes.Equal(v.Data, blobs):
		return "", errAgain
	case !errors.Is(err, kv.ErrNotFound):
		return "", cmp.Or(err, errNotShared)
	}
	tx.batch.IfAbsent(r.Shared.BlobsKey())
	tx.batch.Put(r.Shared.BlobsKey(), blobs)
	r.Shared.AddHolder(&tx.batch)
	tx.batch.Put(row, r.Encode())
	return r.Shared, nil
}

// storeShared is like writer.store, for a copy that shares the data of src. The copy has the ETag, the parts and the
// checksums of its source.
func (wr *writer) storeShared(
	ctx context.Context, b *bucket, key string, rec *record, src *copySource, env *envelope, cond WriteConditions,
) (*PutResult, error) {
	f := src.f
	rec.Flags |= f.Flags & (rows.FlagManifest | rows.FlagMultipart | rows.FlagEncrypted)
	rec.Size, rec.MD5, rec.Sums, rec.Parts = f.Size, f.MD5, f.Sums, f.Parts
	rec.Shared, rec.Detail.Blobs, rec.Detail.DataMAC = src.shared, f.Detail.Blobs, f.Detail.DataMAC
	if f.Import != nil && f.Import.ETag != "" {
		rec.Import = &rows.Import{ETag: f.Import.ETag}
	}
	env.saveTo(&rec.Detail)
	id, attempts := rows.NewVersionID(kv.TimeOf(wr.kv).Latest, rows.VersionID{}), 0
	return wr.commitVersion(ctx, b, key, rec, id, env, cond, func(tx *keyTx) error {
		// The read lease on src keeps the reference count above zero, unless the lease came too late or has expired.
		if attempts++; attempts > queueAfter {
			v, err := wr.kv.Get(ctx, tx.shard(), src.shared.HoldersKey())
			if errors.Is(err, kv.ErrNotFound) || err == nil && bytes.Equal(v.Data, kv.EncodeCounter(0)) {
				return errs.New(errs.Conflict, OperationAborted,
					"The source was deleted while it was copied. Please try again.")
			}
		}
		src.shared.AddHolder(&tx.batch)
		src.shared.IfHoldersRemain(&tx.batch, 2) // the copy plus at least one existing holder
		tx.putBody(rec, nil, src.manifest)
		return nil
	})
}
