// Package lifecycle is the worker that applies the lifecycle rules of buckets. A pass over a bucket reads the rows that
// its rules concern in chunks, each from a new snapshot, and hands the versions and uploads that are due to [Objects].
//
// It guarantees that every bucket with rules gets a pass after each midnight and after each change of its rules, that a
// pass needs memory for one chunk only, that it continues after a restart, and that it leaves two thirds of the time to
// requests.
//
// It needs the metadata store, and an implementation of Objects that evaluates the rules again in the transaction that
// changes a version, so that overwrites, new tags and new locks are respected. It must not depend on how a version is
// deleted, and it writes no row but its own progress.
package lifecycle

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Objects is the part of the object store that the worker needs.
type Objects interface {
	// Bucket returns a bucket with its current rules, or an error of kind errs.NotFound.
	Bucket(ctx context.Context, name string) (*Bucket, error)
	// Apply reads the version of each item again and applies the resulting Item.Action. All items are in one shard. The
	// result counts what was committed, even if there is an error.
	Apply(ctx context.Context, b *Bucket, items []Item) (Result, error)
	// AbortUpload aborts the upload of an item. It is not an error if the upload has ended.
	AbortUpload(ctx context.Context, b *Bucket, item Item) (Result, error)
}

// Bucket holds the bucket settings that a lifecycle pass needs.
type Bucket struct {
	Name    string
	Account string
	ID      rows.BucketID
	Shards  rows.BucketShards
	Rules   *bucketconfig.Lifecycle // nil if the bucket has none
}

// Item is a version or an upload that was due when a pass read it.
type Item struct {
	Key        string
	ID         rows.VersionID
	Noncurrent bool

	day   bucketconfig.Day
	rank  int       // number of newer noncurrent versions
	since time.Time // when the version became noncurrent
}

// Action returns the action that the rules require for the item's version r. rules may be nil.
func (i Item) Action(rules *bucketconfig.Lifecycle, now kv.Time, r *rows.Version) bucketconfig.Action {
	// A wrong clock could expire objects early.
	if rules == nil || now.Untrusted != nil {
		return bucketconfig.Action{}
	}
	v := bucketconfig.Version{
		Key: i.Key, Marker: r.Is(rows.FlagMarker), Size: r.Size, Modified: r.ModifiedTime(), Class: r.Class,
		Tags: r.Detail.Tags,
	}
	if i.Noncurrent {
		return rules.EvaluateNoncurrent(i.day, now.Earliest, v, i.rank, i.since)
	}
	return rules.Evaluate(i.day, now.Earliest, v)
}

// Result counts the lifecycle actions taken.
type Result struct {
	Buckets      int64
	Versions     int64 // versions examined
	Expired      int64 // current versions and delete markers that expired
	Noncurrent   int64 // noncurrent versions that were deleted
	Transitioned int64
	Aborted      int64 // uploads that were aborted
	Kept         int64 // versions that were due but protected by Object Lock, or not replicated yet
}

// Add adds the counts of o to r.
func (r *Result) Add(o Result) {
	r.Buckets += o.Buckets
	r.Versions += o.Versions
	r.Expired += o.Expired
	r.Noncurrent += o.Noncurrent
	r.Transitioned += o.Transitioned
	r.Aborted += o.Aborted
	r.Kept += o.Kept
}
