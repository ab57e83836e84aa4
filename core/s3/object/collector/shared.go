package collector

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Object copies share reference-counted blobs; each version that uses them is a holder. Due first returns a deleted
// holder's garbage collection entry without blobs, and Done decrements the count. The last holder's entry is kept, and
// Due returns it again with the blobs. So blobs are deleted only after a commit has made sure that no copy can refer to
// them.

// lostHolders is the reference count assumed for shared data whose counter was lost to corruption, so that its blobs
// are kept.
const lostHolders = -1

func holdersOf(view kv.View, body rows.SharedBody) (int64, error) {
	v, err := view.Get(body.HoldersKey())
	if errors.Is(err, kv.ErrNotFound) {
		return lostHolders, nil
	} else if err != nil {
		return 0, err
	}
	return rows.DecodeHolders(v.Data)
}

// sharedBlobs returns the blobs of shared object data, or nil if the data does not exist.
func sharedBlobs(view kv.View, body rows.SharedBody) ([]blobref.Ref, error) {
	v, err := view.Get(body.BlobsKey())
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return rows.DecodeRefs(v.Data)
}

// unreferencedBlobs returns the blobs of shared data that has no references left.
func unreferencedBlobs(view kv.View, body rows.SharedBody) ([]blobref.Ref, error) {
	if n, err := holdersOf(view, body); n != 0 || err != nil {
		return nil, err
	}
	return sharedBlobs(view, body)
}

// releaseHolders implements Done for rows.GarbageShared entries. It processes as many as fit in one commit, and returns
// their number.
func (c *Collector) releaseHolders(ctx context.Context, shard kv.Shard, entries []repair.Entry) (n int, err error) {
	const maxBytes = 12 << 10 // small enough to commit on a full disk
	var b kv.Batch
	ctx = kv.WithReserve(ctx, kv.ReserveAll)
	released := make(map[rows.SharedBody]int64)
	err = kv.Read(ctx, c.store, shard, func(view kv.View) (err error) {
		for started := time.Now(); n < len(entries) && err == nil; n++ {
			if n > 0 && (b.Len() > maxBytes || time.Since(started) > kv.ReadBudget) {
				break
			}
			err = releaseHolder(view, &b, entries[n], released)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	for body := range released {
		// These entries are being deleted, so none of them may turn out to be the last holder's.
		body.IfHoldersRemain(&b, 1)
	}
	if _, err = c.store.Commit(ctx, shard, &b); errors.Is(err, kv.ErrConditionFailed) {
		err = nil // lost a race with a copy or another node; Due returns the entries again
	}
	return n, err
}

// releaseHolder adds the next step for an entry to b. released counts the holders that b removes from each shared
// object that still has a holder.
func releaseHolder(view kv.View, b *kv.Batch, e repair.Entry, released map[rows.SharedBody]int64) error {
	// Skip the shard (2 bytes) and the kind (1 byte).
	row := e.Key[3:]
	v, err := view.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	g, err := rows.DecodeGarbage(v.Data)
	if err != nil {
		return err
	}
	holders, err := holdersOf(view, g.Shared)
	if err != nil {
		return err
	}
	b.IfRevision(row, v.Revision)
	switch {
	// The counter is lost: drop the entry but keep the blobs.
	case holders < 0:
	case holders == 0:
		if blobs, err := sharedBlobs(view, g.Shared); len(blobs) > len(e.Refs) || err != nil {
			return err // e is from before the last release, so the blobs are not deleted yet
		}
		b.Delete(g.Shared.HoldersKey())
		b.Delete(g.Shared.BlobsKey())
	// This is the last holder. Keep its entry, so that Due returns it again with the blobs.
	case holders == released[g.Shared]+1:
		g.Shared.IfHoldersBefore(b, holders)
		g.Shared.ReleaseHolder(b)
		delete(released, g.Shared)
		return nil
	default:
		g.Shared.ReleaseHolder(b)
		released[g.Shared]++
	}
	b.Delete(row)
	// Key is set only if the version had a manifest.
	if g.Key != "" {
		deleteChunks(b, g)
	}
	return nil
}

// inItsSharedBody checks the shared data that has the ID of the blob's upload or write.
func (c *referenceSearch) inItsSharedBody() (bool, error) {
	refs, err := sharedBlobs(c.view, rows.NewSharedBody(c.Bucket, c.Key, cmp.Or(c.Upload, c.WriteID)))
	return hasRef(refs, c.ref), err
}

// inSharedBodies checks all shared data of the key, because a version may have a different ID from its write.
func (c *referenceSearch) inSharedBodies() (live bool, err error) {
	lower := rows.KeyPrefix(rows.FamShared, c.Bucket, c.Key, 0)
	it := c.view.Scan(kv.ScanOptions{Lower: lower, Upper: rows.KeyEnd(rows.FamShared, c.Bucket, c.Key)})
	for ok := it.First(); ok && !live && err == nil; ok = it.Next() {
		if it.Key()[len(it.Key())-1] == rows.SharedBlobs {
			var refs []blobref.Ref
			refs, err = rows.DecodeRefs(it.Value())
			live = hasRef(refs, c.ref)
		}
	}
	return live, errors.Join(err, it.Close())
}
