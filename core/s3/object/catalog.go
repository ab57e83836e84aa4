package object

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// catalog finds buckets by name or ID, caches their state, and commits changes that are conditioned on that state. It
// does not authorize.
type catalog struct {
	kv       kv.Store
	shards   *rows.ShardMap
	region   string // region of buckets that were created without one
	cache    bucketCache
	closures *closure.Set
	views    sync.Map // per-account semaphore that limits open Views of an external database

	// filters holds the parsed metrics configurations. A bucket may have a thousand, and anybody can evict the bucket
	// from the main cache.
	filters sync.Map // name -> *parsedFilters
}

// maxAccountViews limits the concurrent listings per account when the object index is in an external database. A
// listing can keep a connection for a thousand queries, and a node has 32 connections for Views by default.
const maxAccountViews = 8

// bucket returns the state of a bucket, from the cache or the metadata store.
func (ct *catalog) bucket(ctx context.Context, name string) (*bucket, error) {
	if b := ct.cache.get(name); b != nil {
		return b, nil
	}
	return ct.loadBucket(ctx, name)
}

// named looks up a bucket without reading an index shard. Only the bucket record and the settings in the result are
// valid.
func (ct *catalog) named(ctx context.Context, name string) (*bucket, error) {
	if b := ct.cache.get(name); b != nil {
		return b, nil
	}
	if len(name) < 3 || len(name) > 63 {
		return nil, noSuchBucket(name)
	}
	b, _, err := ct.readBucketByName(ctx, name)
	return b, err
}

// loadBucket reads the state of a bucket from the metadata store and caches it.
func (ct *catalog) loadBucket(ctx context.Context, name string) (*bucket, error) {
	if len(name) < 3 || len(name) > 63 {
		return nil, noSuchBucket(name)
	}
	gen := ct.cache.gen.Load()
	named, _, err := ct.readBucketByName(ctx, name)
	if err != nil {
		return nil, err
	}
	b, err := ct.readBucketState(ctx, named.Bucket, named.settings)
	if err != nil {
		return nil, err
	}
	ct.cache.put(gen, b)
	return b, nil
}

// readBucketByName reads a bucket's record and settings from one snapshot of the control shard.
func (ct *catalog) readBucketByName(ctx context.Context, name string) (*bucket, revisions, error) {
	var rev revisions
	view, err := ct.kv.View(ctx, kv.Control)
	if err != nil {
		return nil, rev, err
	}
	defer view.Close()
	v, err := view.Get(rows.NameKey(name))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, rev, noSuchBucket(name)
	} else if err != nil {
		return nil, rev, err
	}
	rev.name = v.Revision
	var rec rows.Bucket
	if err := rows.Decode(v.Data, &rec); err != nil {
		return nil, rev, err
	}
	b := &bucket{Bucket: toBucket(&rec, name)}
	if b.settings, err = readConfigs(view, name, b.ID); err != nil {
		return nil, rev, err
	}
	account, err := readAccountAccess(view, b.Owner.AccountID)
	if err != nil {
		return nil, rev, err
	}
	measured, err := hasMetricsFilters(view, name)
	if err != nil {
		return nil, rev, err
	}
	if b.settings == nil && !measured && account == (bucketconfig.PublicAccessBlock{}) {
		b.settings = &noSettings
		return b, rev, nil
	}
	if b.settings == nil {
		b.settings = &bucketConfigs{}
	}
	b.settings.access, b.settings.hasMetrics = b.settings.access.With(account), measured
	b.settings.addImplicitRule(name)
	// Record these revisions for writeBucketConfig, which conditions its commit on them.
	for i, k := range validationInputs {
		if v, err := view.Get(configKey(name, k)); err == nil {
			rev.validationInputs[i] = v.Revision
		} else if !errors.Is(err, kv.ErrNotFound) {
			return nil, rev, err
		}
	}
	return b, rev, nil
}

// readBucketState reads the bucket state row and returns the complete state of a bucket. A bucket without that row is
// being created or deleted, and does not exist for callers.
func (ct *catalog) readBucketState(ctx context.Context, named Bucket, st *bucketConfigs) (*bucket, error) {
	b := &bucket{
		Bucket: named, shards: ct.shards.Bucket(named.ID), stateRow: rows.BucketStateKey(named.ID),
		versions: rows.CounterKey(named.ID, rows.CntVersions), bytes: rows.CounterKey(named.ID, rows.CntBytes),
		settings: st,
	}
	v, err := ct.kv.Get(ctx, b.shards.Home(), b.stateRow)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, noSuchBucket(named.Name)
	} else if err != nil {
		return nil, err
	}
	var p rows.BucketState
	if err := rows.Decode(v.Data, &p); err != nil {
		return nil, err
	}
	b.revision = v.Revision
	b.Versioning, b.MFADelete = Versioning(p.Versioning), MFADelete(p.MFADelete)
	b.Lock = lockConfigOf(&p)
	b.class, b.changed = p.Class, p.Changed
	b.Encryption = bucketEncryptionOf(&p)
	b.Quota = Quota{Objects: p.QuotaObjects, Bytes: p.QuotaBytes}
	return b, nil
}

// bucketByID returns the bucket with the given ID; nil if the bucket no longer exists.
func (ct *catalog) bucketByID(ctx context.Context, id rows.BucketID) (*bucket, error) {
	v, err := ct.kv.Get(ctx, ct.shards.Bucket(id).Home(), rows.BucketStateKey(id))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var p rows.BucketState
	if err := rows.Decode(v.Data, &p); err != nil {
		return nil, err
	}
	b, err := ct.bucket(ctx, p.Name)
	if err != nil || b.ID != id {
		return nil, err
	}
	return b, nil
}

// sameBucket returns the current state of a bucket that was looked up earlier. A new bucket with the same name counts
// as not found.
func (ct *catalog) sameBucket(ctx context.Context, name string, id rows.BucketID) (*bucket, error) {
	b, err := ct.bucket(ctx, name)
	if err == nil && b.ID != id {
		return nil, noSuchBucket(name)
	}
	return b, err
}

// refresh returns the current state of a bucket after a commit failed because b was stale. If the bucket was deleted
// and created again under the same name, it returns a not-found error: the new bucket is another one, and the request
// was not meant for it.
func (ct *catalog) refresh(ctx context.Context, b *bucket) (*bucket, error) {
	if stale, err := ct.isStale(ctx, b); err != nil || !stale {
		return b, err // the conflict had another reason
	}
	n, err := ct.loadBucket(ctx, b.Name)
	if err != nil {
		return nil, err
	}
	if n.ID != b.ID {
		return nil, noSuchBucket(b.Name)
	}
	return n, nil
}

// reread reads the current data of a bucket from the control shard. It returns an error if the bucket was deleted, even
// if there is a new one of the same name.
func (ct *catalog) reread(ctx context.Context, b *bucket) (*bucket, revisions, error) {
	now, rev, err := ct.readBucketByName(ctx, b.Name)
	if err == nil && now.ID != b.ID {
		err = noSuchBucket(b.Name)
	}
	if err == nil {
		err = ct.checkBucketExists(ctx, b)
	}
	return now, rev, err
}

// checkBucketExists returns an error if b was deleted. Callers use it before they report that something in b does not
// exist, because another node may have deleted the bucket or created it again.
func (ct *catalog) checkBucketExists(ctx context.Context, b *bucket) error {
	_, err := ct.isStale(ctx, b)
	return err
}

// read calls read with a snapshot of the rows of b, under the rules of kv.Read. It returns an error if b does not exist
// in the snapshot.
func (ct *catalog) read(ctx context.Context, b *bucket, read func(kv.View) error) error {
	if kv.DatabaseOf(ct.kv) != nil {
		entry, _ := ct.views.LoadOrStore(b.Owner.AccountID, make(chan struct{}, maxAccountViews))
		open := entry.(chan struct{})
		select {
		case open <- struct{}{}:
			defer func() { <-open }()
		case <-time.After(2 * kv.ReadBudget):
			return errBusy
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return b.shards.Read(ctx, ct.kv, func(view kv.View) error {
		if _, err := view.Get(b.stateRow); errors.Is(err, kv.ErrNotFound) {
			ct.cache.drop(b.Name)
			return noSuchBucket(b.Name)
		} else if err != nil {
			return err
		}
		return read(view)
	})
}

// isStale reports whether b is outdated. If the bucket does not exist any more, it returns an error.
func (ct *catalog) isStale(ctx context.Context, b *bucket) (bool, error) {
	v, err := ct.kv.Get(ctx, b.shards.Home(), b.stateRow)
	if errors.Is(err, kv.ErrNotFound) {
		ct.cache.drop(b.Name)
		return true, noSuchBucket(b.Name)
	} else if err != nil {
		return false, err
	}
	stale := v.Revision != b.revision
	if stale {
		ct.cache.drop(b.Name)
	}
	return stale, nil
}

func (ct *catalog) clearCaches() {
	ct.cache.clear()
	ct.filters.Clear()
}

// rowChanged invalidates the cache entries that depend on a control shard row.
func (ct *catalog) rowChanged(row []byte) {
	if bytes.HasPrefix(row, []byte(rows.CtlAccess)) {
		ct.cache.clear() // which buckets the account owns is not known here, and this changes rarely
		return
	}
	if name, ok := bytes.CutPrefix(row, []byte(rows.CtlName)); ok {
		ct.cache.drop(string(name))
		ct.filters.Delete(string(name))
	} else if name, k, _ := splitConfigEntryKey(row); k == NamedMetrics {
		ct.cache.drop(name)
		ct.filters.Delete(name)
	} else if rest, ok := bytes.CutPrefix(row, []byte(rows.CtlConfig)); ok {
		d := keys.Decode(rest)
		if name := d.String(); d.Err() == nil || name != "" {
			ct.cache.drop(name)
		} else {
			ct.cache.clear()
		}
	}
}

func (ct *catalog) regionOf(b *bucket) string {
	if b.Region == "" {
		return ct.region
	}
	return b.Region
}

// bucketNames returns the bucket names at the end of the control shard rows that begin with prefix.
func (ct *catalog) bucketNames(ctx context.Context, prefix []byte) ([]string, error) {
	var names []string
	err := ct.scanControl(ctx, prefix, func(rest string, _ []byte) error {
		names = append(names, rest)
		return nil
	})
	return names, err
}

func (ct *catalog) scanControl(ctx context.Context, prefix []byte, fn func(rest string, value []byte) error) error {
	view, err := ct.kv.View(ctx, kv.Control)
	if err != nil {
		return err
	}
	defer view.Close()
	it := view.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = fn(string(it.Key()[len(prefix):]), bytes.Clone(it.Value()))
	}
	return errors.Join(err, it.Close())
}

func (ct *catalog) accountAccess(ctx context.Context, account string) (bucketconfig.PublicAccessBlock, error) {
	view, err := ct.kv.View(ctx, kv.Control)
	if err != nil {
		return bucketconfig.PublicAccessBlock{}, err
	}
	defer view.Close()
	return readAccountAccess(view, account)
}

// commitToBucket calls build and commits its batch to a shard of b, on the condition that the bucket state has not
// changed. After a conflict it retries with the current state, so build may run several times.
func (ct *catalog) commitToBucket(
	ctx context.Context, b *bucket, shard kv.Shard, build func(b *bucket, batch *kv.Batch) error,
) error {
	for conflicts := 0; ; conflicts++ {
		var batch kv.Batch
		if err := build(b, &batch); err != nil {
			return err
		}
		batch.IfRevision(b.stateRow, b.revision)
		_, err := ct.kv.Commit(ctx, shard, &batch)
		if !errors.Is(err, kv.ErrConditionFailed) || conflicts >= maxConflicts {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if b, err = ct.refresh(ctx, b); err != nil {
			return err
		}
	}
}

// update commits a change to the rows of b in the control shard, and removes b from the cache. After a conflict it
// calls plan again. The caller must set the operation name on errors.
func (ct *catalog) update(ctx context.Context, b *bucket, plan func(*kv.Batch) error) error {
	defer ct.cache.drop(b.Name)
	return controlstore.Update(ctx, ct.kv, "", func(batch *kv.Batch) error { return failed("", b.Name, plan(batch)) })
}

// writeBucketConfig writes a document, or deletes it if data is nil. It returns an error if the bucket no longer
// exists, or if allowed refuses the current settings.
func (ct *catalog) writeBucketConfig(
	ctx context.Context, b *bucket, k BucketConfig, data []byte, allowed func(*bucketConfigs) error,
) error {
	return ct.update(ctx, b, func(batch *kv.Batch) error {
		now, rev, err := ct.reread(ctx, b)
		if err != nil {
			return err
		}
		batch.IfRevision(rows.NameKey(b.Name), rev.name)
		if allowed != nil {
			if err := allowed(now.settings); err != nil {
				return err
			}
			for i, k := range validationInputs {
				if rev.validationInputs[i] == 0 {
					batch.IfAbsent(configKey(b.Name, k))
				} else {
					batch.IfRevision(configKey(b.Name, k), rev.validationInputs[i])
				}
			}
		}
		planConfig(batch, b, k, data)
		return ct.planStamp(ctx, b, batch, k)
	})
}

// planConfig adds a document to a batch, or its deletion if data is nil.
func planConfig(batch *kv.Batch, b *bucket, k BucketConfig, data []byte) {
	if data == nil {
		batch.Delete(configKey(b.Name, k))
	} else {
		batch.Put(configKey(b.Name, k), encodeConfig(b.ID, data))
	}
	if k == ConfigLifecycle {
		resetLifecyclePass(batch, b, data != nil)
	}
}

// changeBucketRecord changes the record of a bucket in the control shard.
func (ct *catalog) changeBucketRecord(
	ctx context.Context, b *bucket, change func(*rows.Bucket, *kv.Batch) error,
) error {
	return ct.update(ctx, b, func(batch *kv.Batch) error {
		v, err := ct.kv.Get(ctx, kv.Control, rows.NameKey(b.Name))
		if errors.Is(err, kv.ErrNotFound) {
			return noSuchBucket(b.Name)
		} else if err != nil {
			return err
		}
		var rec rows.Bucket
		if err := rows.Decode(v.Data, &rec); err != nil {
			return err
		}
		if rec.ID != uint64(b.ID) {
			return noSuchBucket(b.Name)
		}
		if err := change(&rec, batch); err != nil {
			return err
		}
		data := rows.Encode(&rec)
		batch.IfRevision(rows.NameKey(b.Name), v.Revision)
		batch.Put(rows.NameKey(b.Name), data)
		// The account's bucket list holds a second copy of the record.
		batch.Put(rows.AccountKey(rec.Account, b.Name), data)
		return ct.planStamp(ctx, b, batch, settingTags)
	})
}

// validationInputs lists the settings that other settings are validated against.
var validationInputs = [...]BucketConfig{ConfigPublicAccess, ConfigACL, ConfigOwnership, ConfigPolicy}

// revisions are the revisions of the rows that a change of settings is conditioned on; 0 means that there is no row.
type revisions struct {
	name             kv.Index
	validationInputs [len(validationInputs)]kv.Index
}
