package object

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Loss describes a version, an annotation or an incomplete upload whose data cannot be read.
type Loss struct {
	Bucket     string `json:"bucket"`
	Key        string `json:"key"`
	Version    string `json:"versionId,omitempty"`
	Upload     string `json:"uploadId,omitempty"`
	Annotation string `json:"annotation,omitempty"`

	// KMSKey is the ARN of the version's KMS key, if that key is all that is lost.
	KMSKey string `json:"kmsKey,omitempty"`

	Found     time.Time `json:"found"`
	Tried     time.Time `json:"lastRepairAttempt,omitzero"`
	Reason    string    `json:"reason"` // why the last read or repair has failed
	Dismissed bool      `json:"dismissed,omitempty"`
	// Unreachable is set if a device or a remote tier that does not respond may have the data. This is never stored.
	Unreachable bool `json:"unreachable,omitempty"`
}

func lossOf(r collector.Reference, why error) Loss {
	return Loss{
		Bucket: r.Bucket, Key: r.Key, Version: r.Version, Upload: r.Upload, Annotation: r.Annotation,
		Found: time.Now().UTC(), Reason: lossReason(why), KMSKey: lostKey(why),
	}
}

func lossReason(err error) string { return fmt.Sprintf("%.300s", err.Error()) }

// untilRetry returns the time until the next automatic repair attempt. The pauses double, up to a day.
func (l *Loss) untilRetry() time.Duration {
	return min(max(l.Tried.Sub(l.Found), time.Minute), 24*time.Hour) - time.Since(l.Tried).Abs()
}

// The second bytes of the keys in rows.FamLoss. A dead disk can lose millions of objects, so these rows are in the
// index shards.
const (
	tagLoss    = 'o' // bucket, key, ID, annotation -> Loss
	tagCorrupt = 'b' // blob reference -> nothing: a corrupt blob whose objects are not known yet; in the first shard
)

func lossRow(rest ...byte) []byte { return append([]byte{rows.FamLoss}, rest...) }

func lossKey(i collector.Item) []byte {
	return append(lossRow(rows.KeyWithID(tagLoss, i.BucketID, i.Key, i.ID)...), i.Annotation...)
}

func (s *Scrubber) shardOf(i collector.Item) kv.Shard {
	return s.objects.catalog.shards.Bucket(i.BucketID).Of(i.Key)
}

// storedLoss is the row of a Loss.
type storedLoss struct {
	Loss
	item collector.Item
}

// updateLoss changes the row of an item. The Loss is zero if there is no row, or if the row is to be deleted.
func (s *Scrubber) updateLoss(ctx context.Context, item collector.Item, change func(*Loss)) error {
	for key := lossKey(item); ; {
		var before Loss
		revision, err := s.readJSON(ctx, s.shardOf(item), key, &before)
		if err != nil {
			return err
		}
		after := before
		change(&after)
		if after == before {
			return nil
		}
		var b kv.Batch
		b.IfRevision(key, revision)
		if after == (Loss{}) {
			b.Delete(key)
		} else {
			putJSON(&b, key, after)
		}
		_, err = s.kv.Commit(kv.WithReserve(ctx, kv.ReserveHalf), s.shardOf(item), &b)
		if !errors.Is(err, kv.ErrConditionFailed) {
			return err
		}
	}
}

// readJSON leaves record unchanged if there is no row.
func (s *Scrubber) readJSON(ctx context.Context, shard kv.Shard, key []byte, record any) (kv.Index, error) {
	v, err := s.kv.Get(kv.AllowStale(ctx, false), shard, key)
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return v.Revision, json.Unmarshal(v.Data, record)
}

func putJSON(b *kv.Batch, key []byte, record any) {
	text, _ := json.Marshal(record) // the records have only numbers, strings and current times
	b.Put(key, text)
}

func (s *Scrubber) recordLoss(ctx context.Context, r collector.Reference, why error) error {
	return s.updateLoss(ctx, r.Item, func(l *Loss) {
		switch keyless := lostKey(why) != ""; {
		case keyless && l.Found.IsZero():
			*l = lossOf(r, why)
		case !keyless && (l.Found.IsZero() || l.KMSKey != ""):
			*l = lossOf(r, why)
			s.log.Error("an object's data is missing", "bucket", r.Bucket, "key", r.Key, "version", r.Version,
				"upload", r.Upload, "annotation", r.Annotation, "err", why)
		}
	})
}

// eachLossRow calls fn for the rows with a tag in a scope. No View is open while fn runs.
func (s *Scrubber) eachLossRow(
	ctx context.Context, shard kv.Shard, tag byte, in *collector.Scope, fn func(key, value []byte) error,
) error {
	const pageRows = 1024
	span := in.Span(tag)
	span.Lower, span.Upper = lossRow(span.Lower...), lossRow(span.Upper...)
	for {
		var page [][2][]byte
		err := kv.Read(ctx, s.kv, shard, func(view kv.View) error {
			it := view.Scan(span)
			for ok := it.First(); ok && len(page) < pageRows; ok = it.Next() {
				page = append(page, [2][]byte{bytes.Clone(it.Key()), bytes.Clone(it.Value())})
			}
			return it.Close()
		})
		for i := 0; i < len(page) && err == nil; i++ {
			err = fn(page[i][0], page[i][1])
		}
		if err != nil || len(page) < pageRows {
			return err
		}
		span.Lower = keys.Next(page[pageRows-1][0])
	}
}

func (s *Scrubber) eachLoss(ctx context.Context, in *collector.Scope, fn func(storedLoss) error) error {
	for _, shard := range s.objects.Collector.Shards(in) {
		err := s.eachLossRow(ctx, shard, tagLoss, in, func(row, value []byte) error {
			bucket, key, id, annotation, err := rows.DecodeKeyed(row[1:])
			l := storedLoss{item: collector.Item{BucketID: bucket, Key: key, ID: id, Annotation: string(annotation)}}
			if err := errors.Join(err, json.Unmarshal(value, &l.Loss)); err != nil {
				return err
			}
			return fn(l)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Losses is a list of known losses.
type Losses struct {
	Lost      int64  `json:"lost"`
	Keyless   int64  `json:"keyless"` // the part of Lost that lacks only its KMS key
	Dismissed int64  `json:"dismissed"`
	Objects   []Loss `json:"objects"` // up to maxListedLosses, the dismissed ones last
}

// Losses returns the known losses.
func (s *Scrubber) Losses(ctx context.Context) (Losses, error) {
	var open, dismissed ScrubResult
	var keyless int64
	err := s.eachLoss(ctx, nil, func(l storedLoss) error {
		group := &open
		if l.Dismissed {
			group = &dismissed
		} else if l.KMSKey != "" {
			keyless++
		}
		group.Lost++
		group.list(l.Loss)
		return nil
	})
	for _, l := range dismissed.Missing {
		open.list(l)
	}
	return Losses{open.Lost, keyless, dismissed.Lost, append([]Loss{}, open.Missing...)}, err
}

// Dismiss removes the known losses of a bucket from the status, and returns their number. Repair attempts continue.
func (s *Scrubber) Dismiss(ctx context.Context, bucket string) (n int64, _ error) {
	err := s.eachLoss(ctx, nil, func(l storedLoss) error {
		if l.Bucket != bucket || l.Dismissed {
			return nil
		}
		n++
		return s.updateLoss(ctx, l.item, func(l *Loss) { l.Dismissed = !l.Found.IsZero() })
	})
	if err == nil && n == 0 {
		err = errs.New(errs.NotFound, "", "the bucket %q has no losses to dismiss; see aureole admin losses",
			errs.Clip(bucket))
	}
	return n, errors.Join(err, s.recount(ctx))
}

// RecordCorrupt implements repair.Config.RecordCorrupt.
func (s *Scrubber) RecordCorrupt(ctx context.Context, ref blobref.Ref) bool {
	var b kv.Batch
	b.Put(append(lossRow(tagCorrupt), rows.EncodeRefs([]blobref.Ref{ref})...), []byte{rows.Schema})
	_, err := s.kv.Commit(kv.WithReserve(ctx, kv.ReserveHalf), kv.IndexShards(s.kv)[0], &b)
	s.requestRepair()
	return err == nil
}

// attributeCorrupt turns the corrupt blobs into losses of the objects that use them. That takes a pass over all
// records, because a blob's header may be corrupt too, and does not name the copies of its object.
func (s *Scrubber) attributeCorrupt(ctx context.Context) error {
	const blobsPerPass = 1 << 17
	corrupt := map[blobref.Ref][]byte{}          // with their rows
	for _, shard := range kv.IndexShards(s.kv) { // moving the index may have moved the rows
		pass := func() error {
			defer clear(corrupt)
			return s.attribute(ctx, shard, corrupt)
		}
		err := s.eachLossRow(ctx, shard, tagCorrupt, nil, func(row, _ []byte) error {
			refs, err := rows.DecodeRefs(row[2:])
			for _, ref := range refs {
				corrupt[ref] = row
			}
			if err != nil || len(corrupt) < blobsPerPass {
				return err
			}
			return pass()
		})
		if err == nil && len(corrupt) > 0 {
			err = pass()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Scrubber) attribute(ctx context.Context, shard kv.Shard, corrupt map[blobref.Ref][]byte) error {
	read := s.newProbe(ctx, true)
	err := s.objects.Collector.FindMissing(ctx, nil, func(r collector.Reference) error {
		if corrupt[r.Ref] == nil {
			return nil
		}
		return read.localOnly(r)
	}, func(r collector.Reference, why error) error { return s.recordLoss(ctx, r, why) })
	if err != nil {
		return err
	}
	for _, row := range corrupt {
		var b kv.Batch
		b.Delete(row)
		if _, err := s.kv.Commit(kv.WithReserve(ctx, kv.ReserveAll), shard, &b); err != nil {
			return err
		}
	}
	return nil
}

// summaryRow holds the scrubSummary in the control shard, where every node can watch it.
const summaryRow = "s3.scrub"

type scrubSummary struct {
	LossCounts

	// These describe the last check of all records.
	Checked    time.Time
	Devices    []blobref.DeviceID
	Incomplete bool // some data was unreachable
}

func (s *Scrubber) summary(ctx context.Context) (sum scrubSummary, revision kv.Index, err error) {
	revision, err = s.readJSON(ctx, kv.Control, []byte(summaryRow), &sum)
	return sum, revision, err
}

func (s *Scrubber) report(ctx context.Context) error {
	s.reporting.Lock()
	defer s.reporting.Unlock()
	sum, _, err := s.summary(ctx)
	if err == nil {
		s.cfg.Report(sum.LossCounts)
	}
	return err
}

func (s *Scrubber) recount(ctx context.Context) error { return s.updateSummary(ctx, nil) }

// updateSummary counts the losses. The commit is conditional, so that an older count cannot replace a newer one. change
// may be nil.
func (s *Scrubber) updateSummary(ctx context.Context, change func(*scrubSummary)) error {
	err := controlstore.Update(kv.WithReserve(ctx, kv.ReserveAll), s.kv, "object.Scrub", func(b *kv.Batch) error {
		sum, revision, err := s.summary(ctx)
		if err != nil {
			return err
		}
		all, err := s.Losses(ctx)
		if err != nil || change == nil && sum.Lost+sum.Keyless == 0 && all.Lost == 0 {
			return err
		}
		sum.Lost, sum.Keyless = all.Lost-all.Keyless, all.Keyless
		if change != nil {
			change(&sum)
		}
		b.IfRevision([]byte(summaryRow), revision)
		putJSON(b, []byte(summaryRow), sum)
		return nil
	})
	if err != nil {
		return err
	}
	return s.report(ctx)
}
