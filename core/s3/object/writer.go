package object

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// writer commits changes to the versions and uploads of a key, together with their counters, garbage collection entries
// and outbox entries. Its callers have authorized the request. It checks only the permissions that depend on the
// request's lock or on the version that a commit replaces.
type writer struct {
	kv          kv.Store
	catalog     *catalog
	index       *index
	access      *authorizer
	keyring     *keyring
	bodies      *dataStore
	quotas      *QuotaService
	leases      *bloblease.Table
	outbox      *outbox.Outbox
	dialect     *compat.Dialect
	grace       time.Duration
	minPartSize int64
	keyLocks    stripes // for writers of one key, used after conflicts
	// batches limits the batches of changeAll that are in progress, with fair queuing by bucket. Batches of one bucket
	// are applied one at a time anyway. More of them at once would only make other requests wait for the CPUs and for
	// the shard.
	batches *controller.FairSemaphore
	// replacing records whether this node's last write to a bucket overwrote a key; see changeOptimistically. It is
	// indexed by the low byte of the bucket ID.
	replacing [256]atomic.Bool
}

// change calls fn and commits its batch. After a conflict it does so again, so fn may run several times, each time with
// the current state.
func (wr *writer) change(ctx context.Context, b *bucket, key string, fn func(tx *keyTx) error) error {
	for conflicts := 0; ; conflicts++ {
		// The key is contended. Serialize this node's writers for all remaining attempts.
		if conflicts == queueAfter {
			mu := wr.keyLocks.of(b.ID, key)
			mu.Lock()
			defer mu.Unlock()
		}
		var tx keyTx
		tx.begin(ctx, wr, b, key)
		if err := tx.readCurrent(); err != nil {
			return err
		}
		err := fn(&tx)
		if err != nil && !errors.Is(err, errAgain) {
			// There will be no commit to find out whether the decision was based on an outdated state of the bucket, so
			// check it here.
			if stale, serr := wr.catalog.isStale(ctx, b); serr != nil {
				return serr
			} else if stale {
				if b, err = wr.catalog.refresh(ctx, b); err != nil {
					return err
				}
				continue
			}
			// fn returns errNoChange to succeed without a commit, and errAgain to be retried.
			if errors.Is(err, errNoChange) {
				return nil
			}
			return err
		}
		if err == nil {
			err = tx.commit()
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, kv.ErrConditionFailed), errors.Is(err, errAgain):
			if conflicts >= maxConflicts {
				return errs.New(errs.Conflict, ConditionalConflict,
					"The conditional request cannot succeed due to a conflicting operation against this resource.").
					On(key)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if b, err = wr.catalog.refresh(ctx, b); err != nil {
				return err
			}
		case errors.Is(err, kv.ErrUnknownOutcome) && ctx.Err() == nil && tx.committed():
			return nil
		default:
			return err
		}
	}
}

// changeOptimistically is like change, but its first attempt guesses the current version. The commit's conditions
// verify the guess. Nothing else may rest on it, so after a refusal of any kind change decides again.
//
// The embedded store guesses from this node's replica, which saves a follower the round trip to the leader. With an
// external database, a read costs as much as a commit. So while a bucket's writes keep creating keys, the guess is that
// the key is absent.
func (wr *writer) changeOptimistically(ctx context.Context, b *bucket, key string, fn func(tx *keyTx) error) error {
	var tx keyTx
	tx.begin(ctx, wr, b, key)
	replacing := &wr.replacing[byte(b.ID)]
	guessed := !replacing.Load()
	if kv.DatabaseOf(wr.kv) == nil {
		guessed = tx.guessCurrent() == nil
	}
	if guessed && fn(&tx) == nil {
		switch err := tx.commit(); {
		case err == nil, errors.Is(err, kv.ErrUnknownOutcome) && ctx.Err() == nil && tx.committed():
			return nil
		case !outcomeKnown(err), errors.Is(err, kv.ErrUnavailable):
			return err
		}
	}
	return wr.change(ctx, b, key, func(tx *keyTx) error {
		replacing.Store(tx.cur != nil)
		return fn(tx)
	})
}

// store stores object data, encrypted as env says, and makes rec the current version of key. It sets the fields of rec
// that depend on the object data.
func (wr *writer) store(
	ctx context.Context, b *bucket, key string, rec *record, src *bodySource, env *envelope, cond WriteConditions,
) (*PutResult, error) {
	if src.cipher = env.newCipher(rows.VersionID{}); src.cipher != nil {
		rec.Flags |= rows.FlagEncrypted
		env.saveTo(&rec.Detail)
		// An encrypted inline object must fit in one encrypted block.
		src.inline = min(src.inline, src.cipher.payload())
	}
	id := rows.NewVersionID(kv.TimeOf(wr.kv).Latest, rows.VersionID{})
	pl := blobPlacer{bucket: b.ID, key: key, id: id}
	// The data may go to blobs, which need a lease against garbage collection until the commit. A negative size is
	// unknown.
	if src.size < 0 || src.size > int64(src.inline) {
		pl.owner = (&rows.BackRef{Bucket: b.ID, Key: key, WriteID: id, Content: env.content(src.size)}).Encode()
		wr.leases.AcquireWrite(id)
		defer wr.leases.ReleaseWrite(id)
	}
	in, err := wr.bodies.ingest(ctx, src, &pl)
	if err != nil {
		return nil, err
	}
	maskETag(env.method, &env.key, &in.md5)
	rec.Size, rec.MD5, rec.Sums = in.size, in.md5, in.sums
	chunks := rec.setBody(in)

	res, err := wr.commitVersion(ctx, b, key, rec, id, env, cond, func(tx *keyTx) error {
		tx.putBody(rec, in.inline, chunks)
		return nil
	})
	if err != nil {
		wr.bodies.dropUnlessCommitted(ctx, err, in.pieces)
	}
	return res, err
}

// commitVersion makes rec the current version of key, if possible with the given ID. putBody adds the rows of the
// object data to each attempt.
func (wr *writer) commitVersion(
	ctx context.Context, b *bucket, key string, rec *record, id rows.VersionID, env *envelope, cond WriteConditions,
	putBody func(*keyTx) error,
) (*PutResult, error) {
	var state Versioning
	err := wr.changeOptimistically(ctx, b, key, func(tx *keyTx) error {
		if err := env.checkUnchanged(b.Encryption, tx.b.Encryption); err != nil {
			return err
		}
		if err := cond.checkWrite(key, tx.cur); err != nil {
			return err
		}
		tx.assignVersionID(rec, id)
		if err := putBody(tx); err != nil {
			return err
		}
		state = tx.b.Versioning
		return tx.write(rec)
	})
	if err != nil {
		return nil, err
	}
	res := rec.result(state)
	res.Expires = b.settings.lifecycle.Expiry(rec.toVersion(key))
	res.Encryption = env.info()
	return res, nil
}

// updateMetadata changes the metadata of a version without creating a new one. Version ID, data and time stay the same.
// change must modify f.Detail. After a conflict it is called again with the current state.
func (wr *writer) updateMetadata(
	ctx context.Context, who *iam.Principal, b *bucket, key, version string, change func(tx *keyTx, f found) error,
) error {
	return wr.change(ctx, b, key, func(tx *keyTx) error {
		f, err := wr.index.findObject(ctx, tx.b, key, version)
		if err != nil {
			return wr.access.hideNotFound(ctx, who, tx.b, key, err)
		}
		row := tx.row
		if tx.cur == nil || f.ID != tx.cur.ID {
			row = rows.VersionKey(tx.b.ID, key, f.ID)
			r, _, rev, err := wr.index.readVersion(ctx, tx.b, key, row)
			if err != nil {
				return err
			}
			if r == nil {
				// The version was deleted, or has become the current one. In the second case the commit fails, because
				// the current version has changed.
				_, err := wr.index.findObject(ctx, tx.b, key, version)
				return wr.access.hideNotFound(ctx, who, tx.b, key, err)
			}
			tx.batch.IfRevision(row, rev)
			f.record = r
		} else {
			f.record = tx.cur
		}
		if err := change(tx, f); err != nil {
			return err
		}
		tx.batch.Put(row, f.Encode())
		return nil
	})
}

// checkEarly checks the conditions against the current version before the body is read. The commit checks them again.
func (wr *writer) checkEarly(ctx context.Context, b *bucket, key string, cond WriteConditions) error {
	if !cond.any() {
		return nil
	}
	if err := cond.validate(); err != nil {
		return err
	}
	tx := keyTx{writer: wr, ctx: ctx, b: b, key: key}
	if tx.guessCurrent() == nil && cond.checkWrite(key, tx.cur) == nil {
		return nil // only a refusal is final, and needs a linearizable read
	}
	if err := tx.readCurrent(); err != nil {
		return err
	}
	err := cond.checkWrite(key, tx.cur)
	if err != nil {
		if gone := wr.catalog.checkBucketExists(ctx, b); gone != nil {
			return gone
		}
	}
	return err
}

// checkNewObject checks the key, metadata, tags and storage class of a new object. It returns the number of the class.
func (wr *writer) checkNewObject(key string, meta []Meta, tags []tagging.Tag, class string) (uint8, error) {
	if err := checkKey(key); err != nil {
		return 0, err
	}
	if err := checkMetadata(meta); err != nil {
		return 0, err
	}
	if err := checkTags(wr.dialect, tags, tagging.MaxOfObject); err != nil {
		return 0, err
	}
	return storageclass.Parse(class)
}

// dropUpload aborts an upload and enqueues the blobs of its parts for garbage collection. Unless initiated is zero, the
// upload must have been created in that second.
func (wr *writer) dropUpload(ctx context.Context, b *bucket, key, uploadID string, initiated time.Time) error {
	return wr.catalog.commitToBucket(ctx, b, b.shards.Of(key), func(b *bucket, batch *kv.Batch) error {
		u, err := wr.index.findUpload(ctx, b, key, uploadID)
		if err != nil {
			return err
		}
		if !initiated.IsZero() && initiated.Unix() != u.id.Time().Unix() {
			return preconditionFailed("x-amz-if-match-initiated-time")
		}
		parts, epoch, err := wr.index.uploadParts(ctx, b, key, u.id, 0, MaxParts)
		if err != nil {
			return err
		}
		var refs []blobref.Ref
		var bytes int64
		for i := range parts {
			refs = append(refs, parts[i].Pieces...)
			bytes += parts[i].Size
		}
		// Every UploadPart rewrites the epoch row, so a concurrent part makes this commit retry.
		batch.IfRevision(rows.EpochKey(b.ID, key, u.id), epoch)
		wr.endUpload(batch, kv.TimeOf(wr.kv), b, key, u, bytes)
		enqueueGC(batch, wr.kv, wr.grace, refs)
		return nil
	})
}

// endUpload deletes the rows of an upload. bytes is the total size of its parts.
func (wr *writer) endUpload(batch *kv.Batch, now kv.Time, b *bucket, key string, u *upload, bytes int64) {
	batch.IfRevision(rows.UploadKey(b.ID, key, u.id), u.revision)
	batch.Delete(rows.UploadKey(b.ID, key, u.id))
	batch.Delete(rows.EpochKey(b.ID, key, u.id))
	batch.DeleteRange(rows.PartKey(b.ID, key, u.id, 0), partsEnd(b.ID, key, u.id))
	batch.Add(rows.CounterKey(b.ID, rows.CntUploads), -1)
	b.addPartBytes(batch, now, -bytes)
}

// enqueuePartGC enqueues the blobs of a part for garbage collection.
func (wr *writer) enqueuePartGC(batch *kv.Batch, p *rows.UploadedPart) {
	if len(p.Pieces) > 0 {
		g := rows.Garbage{Kind: rows.GarbageRefs, Refs: p.Pieces}
		batch.Put(rows.GarbageKey(kv.TimeOf(wr.kv).Steady.Add(wr.grace), p.WriteID), g.Encode())
	}
}

// enqueueGC enqueues blobs for garbage collection, in entries of limited size.
func enqueueGC(b *kv.Batch, store kv.Store, grace time.Duration, refs []blobref.Ref) {
	now := kv.TimeOf(store).Steady
	const perEntry = 4096
	for len(refs) > 0 {
		n := min(len(refs), perEntry)
		g := rows.Garbage{Kind: rows.GarbageRefs, Refs: refs[:n]}
		b.Put(rows.GarbageKey(now.Add(grace), rows.NewVersionID(now, rows.VersionID{})), g.Encode())
		refs = refs[n:]
	}
}

// stripes is a fixed set of locks. The hash of a name selects one of them.
type stripes [64]lock.Mutex

func (l *stripes) of(bucket rows.BucketID, key string) *lock.Mutex {
	// This is FNV-1a, seeded with the bucket ID.
	h := uint64(bucket) ^ 0xcbf29ce484222325
	for i := range len(key) {
		h = (h ^ uint64(key[i])) * 0x100000001b3
	}
	return &l[(h^h>>32)%uint64(len(l))]
}
