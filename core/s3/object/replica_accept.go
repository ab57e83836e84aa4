package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Accept implements replication.Objects. It applies an offer (a replication request for one version) to the destination
// bucket: it adds versions, merges changes and removes delete markers. It never deletes or replaces an object version.
func (s *replicaStore) Accept(
	ctx context.Context, a *replication.Acceptance, body io.Reader,
) (*replication.Receipt, error) {
	receipt, err := s.accept(ctx, a, body)
	return receipt, failed("object.AcceptReplica", a.Key, err)
}

func (s *replicaStore) accept(
	ctx context.Context, a *replication.Acceptance, body io.Reader,
) (*replication.Receipt, error) {
	if a.FromPeer {
		if err := checkOffer(a.Offer); err != nil {
			return nil, err
		}
	}
	b, err := s.catalog.sameBucket(ctx, a.To.Name, a.To.ID)
	if err != nil {
		return nil, err
	}
	if a.Step == replication.StepAnnotate {
		return &replication.Receipt{State: replication.Equal}, s.acceptAnnotation(ctx, b, a, body)
	}
	if a.Step == replication.StepRemoveMarker {
		return &replication.Receipt{State: replication.Equal}, s.removeMarker(ctx, b, a)
	}
	receipt, err := s.update(ctx, b, a)
	// Continue only if the version is missing and the step is StepPrepare or StepPut.
	if err != nil || receipt.State != replication.Missing ||
		a.Step == replication.StepCompare || a.Step == replication.StepUpdate {
		return receipt, err
	}
	w := importWriter{partsWriter: partsWriter{bodies: s.bodies, b: b, key: a.Key}}
	defer w.end()
	if w.env, err = s.prepare(ctx, b, a); err != nil || a.Step == replication.StepPrepare {
		return receipt, err
	}
	return &replication.Receipt{State: replication.Equal}, s.create(ctx, &w, a, body)
}

// update merges an offer into the local version with the same ID. If there is none, it checks that the version can be
// added.
func (s *replicaStore) update(ctx context.Context, b *bucket, a *replication.Acceptance) (*replication.Receipt, error) {
	var receipt replication.Receipt
	var m merge
	err := s.writer.change(ctx, b, a.Key, func(tx *keyTx) error {
		receipt, m = replication.Receipt{State: replication.Missing}, merge{}
		have, row, err := tx.versionByID(a.Record.ID)
		switch {
		case err != nil:
			return err
		case have == nil && a.Step == replication.StepUpdate:
			return errNoChange
		case have == nil:
			receipt.Conflict = tx.deletionConflict(&a.Record.Version)
			// Try the admission checks on a scratch record. errNoChange ends the transaction without a commit.
			return cmp.Or(tx.admitReplica(new(record), a), errNoChange)
		case !sameContent(&have.Version, &a.Record.Version):
			return otherVersion()
		}
		receipt = replication.Receipt{State: replication.Equal, Annotations: have.AnnotationSet().Count}
		receipt.Conflict = tx.deletionConflict(&a.Record.Version)
		if m = tx.merge(have, a); !m.changed {
			return errNoChange
		}
		if a.Step == replication.StepCompare {
			receipt.State = replication.Different
			return errNoChange
		}
		tx.batch.Put(row, have.Encode())
		return nil
	})
	return &receipt, cmp.Or(err, m.refusal)
}

// deletionConflict reports whether an offered delete marker would hide the current object, or whether the current
// delete marker hides an offered object. Markers from the bucket's own lifecycle rules are intended to differ.
func (tx *keyTx) deletionConflict(offered *rows.Version) bool {
	if tx.cur == nil || tx.cur.Detail.Expired || tx.cur.Is(rows.FlagMarker) == offered.Is(rows.FlagMarker) {
		return false
	}
	offeredIsNewer := bytes.Compare(offered.ID[:], tx.cur.ID[:]) > 0
	return offeredIsNewer == offered.Is(rows.FlagMarker)
}

// removeMarker removes the delete marker with the offered ID, if it exists. The offer is untrusted, so the stored
// record decides whether the ID belongs to a delete marker.
func (s *replicaStore) removeMarker(ctx context.Context, b *bucket, a *replication.Acceptance) error {
	return s.writer.change(ctx, b, a.Key, func(tx *keyTx) error {
		have, _, err := tx.versionByID(a.Record.ID)
		if have == nil {
			return cmp.Or(err, errNoChange)
		}
		if !have.Is(rows.FlagMarker) {
			return otherVersion()
		}
		if err := tx.b.checkMFADelete(&a.Writer); err != nil {
			return err
		}
		return tx.deleteVersion(new(DeleteResult), have.ID.String(), have.ID, WriteConditions{})
	})
}

// sameContent reports whether two versions with one ID have the same data. With SSE-KMS, the replicas of older releases
// have an ETag of their own.
func sameContent(have, offered *rows.Version) bool {
	return have.Is(rows.FlagMarker) == offered.Is(rows.FlagMarker) && have.Size == offered.Size &&
		(have.MD5 == offered.MD5 || len(have.Sums) > 0 && sameSums(have.Sums, offered.Sums))
}

func sameSums(a, b []checksum.Value) bool {
	return slices.EqualFunc(a, b, func(x, y checksum.Value) bool {
		return x.Algorithm == y.Algorithm && bytes.Equal(x.Sum, y.Sum)
	})
}

func otherVersion() error {
	return errs.New(errs.Exists, "", "The destination has another version with this ID.")
}

// admitReplica checks that an offered version can be added, and gives rec its tags, its ACL and its lock.
func (tx *keyTx) admitReplica(rec *record, a *replication.Acceptance) error {
	if tx.b.Versioning != VersioningEnabled {
		return invalidRequest("Destination bucket must have versioning enabled.")
	}
	offered := record{Version: a.Record.Version}
	if tx.cur != nil { // neither the internal nor the public version ID may collide with an existing version
		for _, id := range slices.Compact([]string{offered.ID.String(), offered.versionID(VersioningEnabled)}) {
			other, err := tx.writer.index.findOrNil(tx.ctx, tx.b, VersionName{tx.key, id})
			if other != nil && other.ID == offered.ID {
				return errs.New(errs.Conflict, OperationAborted, "Another request has just written the replica.")
			} else if other != nil || err != nil {
				return cmp.Or(err, otherVersion())
			}
		}
	}
	rec.Flags |= offered.Flags
	rec.Detail.Replication = uint8(ReplicationReplica)
	m := tx.merge(rec, a)
	if l := lockOf(&rec.Detail); l.Retention.Mode == LockNone && !rec.Is(rows.FlagMarker) {
		l.Retention = tx.b.Lock.retention(tx.now.Latest)
		setLock(&rec.Detail, l)
		return cmp.Or(m.refusal, tx.writer.quotas.checkRetention(tx.b, Retention{}, l.Retention))
	}
	return m.refusal
}

// prepare runs the checks that can fail before the data of a new replica is read, and returns the encryption of the
// object data.
func (s *replicaStore) prepare(ctx context.Context, b *bucket, a *replication.Acceptance) (*envelope, error) {
	if a.Record.Is(rows.FlagMarker) {
		return &plainEnvelope, nil
	}
	if a.Record.Is(rows.FlagMultipart) || a.Record.Size > int64(s.bodies.inlineLimit) {
		if err := s.checkNoManifest(ctx, b, a); err != nil {
			return nil, err
		}
		done, err := s.writer.quotas.reserve(ctx, b, new(kv.Batch), growth{bytes: a.Record.Size})
		if err != nil {
			return nil, err
		}
		// This was only an early quota check, so release the reservation.
		done(false)
	}
	// If the original is not encrypted, the default of the destination applies. Source: S3 User Guide, "How default
	// bucket encryption affects replication".
	requested := Encryption{Method: EncryptionMethod(a.Record.Detail.Enc)}
	if requested.Method.usesKMS() {
		requested.KeyID, requested.Context = a.KMSKey, a.Record.Detail.EncContext
	}
	env, err := s.keyring.newEnvelope(ctx, &a.Writer, b, a.Key, &requested)
	if err == nil && a.FromPeer && env.method.usesKMS() && kms.Foreign(b.Owner.AccountID, env.keyID) {
		return nil, errs.New(errs.Denied, AccessDenied,
			"A replica from the paired region cannot be encrypted with a KMS key of another account.")
	}
	return env, err
}

// checkNoManifest fails while the manifest of a deleted version with the offered ID awaits garbage collection, which
// would mistake a new manifest for that one and delete its blobs.
func (s *replicaStore) checkNoManifest(ctx context.Context, b *bucket, a *replication.Acceptance) error {
	_, err := s.kv.Get(ctx, b.shards.Of(a.Key), rows.ChunkKey(b.ID, a.Key, a.Record.ID, 0))
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return errs.New(errs.Conflict, OperationAborted, "The destination is still removing a deleted copy of the version.")
}

// create stores a new replica's data, and inserts it among the key's versions in version ID order.
func (s *replicaStore) create(ctx context.Context, w *importWriter, a *replication.Acceptance, body io.Reader) error {
	stored := record{Version: replication.RecordOf(&a.Record.Version).Version}
	stored.Detail = rows.Detail{Headers: stored.Detail.Headers, Meta: stored.Detail.Meta}
	if !stored.Is(rows.FlagMarker) {
		if err := w.writeReplica(ctx, &stored, a.Offer, body); err != nil {
			s.bodies.dropBlobs(ctx, w.pieces)
			return err
		}
	}
	err := s.writer.change(ctx, w.b, a.Key, func(tx *keyTx) error {
		rec := stored
		if err := cmp.Or(w.env.checkUnchanged(w.b.Encryption, tx.b.Encryption), tx.admitReplica(&rec, a)); err != nil {
			return err
		}
		if len(w.chunks) > 0 {
			tx.batch.IfAbsent(rows.ChunkKey(tx.b.ID, tx.key, rec.ID, 0)) // see checkNoManifest
		}
		tx.putBody(&rec, w.inline, w.chunks)
		return tx.insert(&rec, nil)
	})
	if err != nil {
		s.bodies.dropUnlessCommitted(ctx, err, w.pieces)
	}
	return err
}

// writeReplica stores object data with the original's part sizes, and verifies it. rec keeps the ETag and the checksums
// of the original, although it has a different data key.
func (w *importWriter) writeReplica(ctx context.Context, rec *record, o *replication.Offer, body io.Reader) error {
	// With SSE-KMS the original's ETag is not an MD5, so it cannot be verified.
	opaque := EncryptionMethod(o.Record.Detail.Enc).hidesMD5()
	mismatch := errs.New(errs.Invalid, BadDigest, "The body does not match the checksums of the original.")
	if w.env.method != EncryptNone {
		rec.Flags |= rows.FlagEncrypted
		w.env.saveTo(&rec.Detail)
	}
	if !rec.Is(rows.FlagMultipart) {
		in := ImportInput{Size: rec.Size}
		if len(rec.Sums) > 0 {
			in.Checksum = rec.Sums[0]
		}
		if err := w.writeWhole(ctx, rec, &in, body); err != nil {
			return err
		}
		if !opaque && rec.MD5 != o.Record.MD5 || !in.Checksum.IsZero() && !sameSums(rec.Sums, o.Record.Sums[:1]) {
			return mismatch
		}
		if opaque {
			rec.Detail.DataMAC = dataMAC(&w.env.key, rec.MD5[:])
		}
		rec.MD5, rec.Sums = o.Record.MD5, o.Record.Sums
		return nil
	}
	w.upload = rows.NewVersionID(time.Now(), rows.VersionID{})
	var md5s []byte
	for i, p := range o.Parts {
		if err := w.writePart(ctx, body, &rows.Part{Number: p.Number, Size: p.Size, Sums: p.Sums}); err != nil {
			return err
		}
		if !opaque && !bytes.Equal(w.lastMD5[:], p.MD5) {
			return mismatch
		}
		copy(w.parts[i].MD5[:], p.MD5)
		md5s = append(md5s, w.lastMD5[:]...)
	}
	if opaque {
		rec.Detail.DataMAC = dataMAC(&w.env.key, md5s)
	}
	rec.Flags |= rows.FlagManifest
	rec.Upload, w.chunks = w.upload, rows.EncodeManifest(w.parts)
	return new(storedBody).expectEnd(body)
}

// acceptAnnotation adds an annotation to a replica. An existing annotation is replaced only if the offer comes from the
// original, not from another replica.
func (s *replicaStore) acceptAnnotation(
	ctx context.Context, b *bucket, a *replication.Acceptance, payload io.Reader,
) error {
	id, offered := a.Record.ID.String(), a.Annotation
	f, err := s.index.findObject(ctx, b, a.Key, id)
	if err != nil {
		return err
	}
	have, err := s.index.readAnnotation(ctx, b, a.Key, f.record, offered.Name)
	if err != nil || have != nil && (a.FromReplica || sameSums(have.Sums, offered.Sums)) {
		return err
	}
	src := bodySource{body: &textReader{src: payload}, size: offered.Size}
	for _, sum := range offered.Sums {
		src.sums = append(src.sums, ChecksumSpec{Algorithm: sum.Algorithm, Value: sum.String()})
	}
	_, err = s.writer.annotate(ctx, b, f, &annotationWrite{
		who: &a.Writer, replica: true, src: &src, in: &AnnotationInput{Key: a.Key, VersionID: id, Name: offered.Name},
	})
	return err
}
