package object

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
)

// A repair writes a local blob again with its ID and its exact bytes. No record changes, so Object Lock is no obstacle,
// copies that share the blob are repaired with it, and backups stay valid. A tiered version is recalled instead, and
// package cold then uploads it again.

// blobSource returns the verified content of a blob.
type blobSource func(context.Context, blobref.Ref) ([]byte, error)

// repairJob is an attempt to repair one loss.
type repairJob struct {
	storedLoss
	exists   bool
	lost     []collector.Reference // blobs that are still to be repaired
	unknown  error                 // why some other blob could not be checked
	keyLost  error                 // see keyLostError
	failures error
}

// repairNow tries to repair all known losses in a scope. backups may be nil.
func (s *Scrubber) repairNow(ctx context.Context, in *collector.Scope, backups Backups, res *ScrubResult) error {
	err := s.repair(ctx, in, backups, res, func(*Loss) bool { return true })
	if err != nil || res.Lost > 0 {
		s.requestRepair() // schedules the next attempt
	}
	return err
}

func (s *Scrubber) repairDue(ctx context.Context, _ controller.Singleton) (next controller.Result, _ error) {
	err := s.repair(ctx, nil, s.cfg.Backups, new(ScrubResult), func(l *Loss) bool {
		wait := max(l.untilRetry(), time.Minute)
		next.AgainAfter = min(cmp.Or(next.AgainAfter, wait), wait)
		return l.untilRetry() <= 0
	})
	return next, err
}

func (s *Scrubber) repair(
	ctx context.Context, in *collector.Scope, backups Backups, res *ScrubResult, due func(*Loss) bool,
) error {
	select {
	case s.repairing <- struct{}{}:
		defer func() { <-s.repairing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.attributeCorrupt(ctx); err != nil {
		return err
	}
	if err := s.recount(ctx); err != nil { // the status shows the losses during a long repair
		return err
	}
	var batch []*repairJob
	blobs, read := 0, s.newProbe(ctx, true)
	flush := func() error {
		defer func() { batch, blobs = nil, 0 }()
		return s.repairBatch(ctx, batch, backups, res)
	}
	err := s.eachLoss(ctx, in, func(l storedLoss) error {
		if !due(&l.Loss) {
			return nil
		}
		job, err := s.examine(ctx, l, read)
		batch, blobs = append(batch, job), blobs+1+len(job.lost)
		if err != nil || blobs < recoverBatch {
			return err
		}
		return flush()
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return flush()
}

// examine reads all of an item's data, to find the blobs that are lost now.
func (s *Scrubber) examine(ctx context.Context, l storedLoss, read probe) (*repairJob, error) {
	all, err := s.objects.Collector.Blobs(ctx, l.item)
	job := &repairJob{storedLoss: l, exists: len(all) > 0}
	for _, r := range all {
		if l.KMSKey != "" && r.DataKey == nil {
			continue
		}
		switch why := read(r); {
		case lostKey(why) != "":
			job.keyLost = why
		case isLoss(why) && !errors.Is(why, collector.ErrRowLost):
			job.lost = append(job.lost, r)
		case why != nil:
			job.unknown = why
		}
	}
	return job, err
}

// repairBatch prefers backups to the paired region, because this server has signed them.
func (s *Scrubber) repairBatch(ctx context.Context, batch []*repairJob, backups Backups, res *ScrubResult) error {
	s.repairFromBackups(ctx, batch, backups)
	read := s.newProbe(ctx, true)
	for _, job := range batch {
		if len(job.lost) > 0 {
			job.failures = errors.Join(s.repairFromPeer(ctx, job), job.failures)
		}
	}
	for _, job := range batch {
		// The repair of a copy may have restored the blobs.
		job.lost = slices.DeleteFunc(job.lost, func(r collector.Reference) bool {
			return r.Cold.IsZero() && read(r) == nil
		})
		if err := s.finish(ctx, job, res); err != nil {
			return err
		}
	}
	return s.recount(ctx)
}

func (s *Scrubber) repairFromBackups(ctx context.Context, batch []*repairJob, backups Backups) {
	wanted := func() (refs []blobref.Ref) {
		for _, job := range batch {
			for _, r := range job.lost {
				refs = append(refs, r.Ref)
			}
		}
		return refs
	}
	if backups == nil || wanted() == nil {
		return
	}
	// A backup that was made after the loss lacks the blob, so older ones are tried too.
	err := backups(ctx, func(saved SavedBlobs) bool {
		unreadable := saved.Select(ctx, wanted())
		for _, job := range batch {
			if job.failures = unreadable; job.failures == nil && len(job.lost) > 0 {
				job.failures = s.restore(ctx, job, savedSource(saved))
			}
		}
		return wanted() != nil
	})
	for _, job := range batch {
		job.failures = cmp.Or(job.failures, err)
	}
}

func savedSource(saved SavedBlobs) blobSource {
	return func(ctx context.Context, ref blobref.Ref) ([]byte, error) {
		content, err := saved.Open(ctx, ref)
		if err != nil {
			return nil, err
		}
		data := make([]byte, ref.Size)
		_, err = io.ReadFull(content, data)
		return data, err
	}
}

// restore writes the lost blobs of a job, in the order of the item's data.
func (s *Scrubber) restore(ctx context.Context, job *repairJob, from blobSource) error {
	if !job.lost[0].Cold.IsZero() {
		return s.restoreTiered(ctx, job, from)
	}
	for ; len(job.lost) > 0; job.lost = job.lost[1:] {
		if err := s.restoreBlob(ctx, job.lost[0], from); err != nil {
			return err
		}
	}
	return nil
}

func (s *Scrubber) restoreBlob(ctx context.Context, r collector.Reference, from blobSource) error {
	// A read and the device that it has failed on report the same corruption, so two repairs often begin at once.
	mu := &s.blobLocks[r.Ref.ID[len(r.Ref.ID)-1]]
	mu.Lock()
	defer mu.Unlock()
	pool := s.objects.bodies.blobs
	if pool.Check(ctx, r.Ref, true) == nil { // repaired for a copy, or by another node
		return nil
	}
	data, err := from(ctx, r.Ref)
	if err != nil {
		return err
	}
	have, _ := pool.Locate(ctx, r.Ref) // any surviving header will do
	owner, err := pool.Owner(ctx, have)
	if err != nil {
		owner = r.Owner.Encode()
	}
	return pool.Restore(ctx, r.Ref, owner, data)
}

func (s *Scrubber) versionOf(ctx context.Context, i collector.Item) (*bodyMove, error) {
	m, err := coldStore{s.objects.writer}.newMove(ctx, cold.Name{Bucket: i.BucketID, Key: i.Key, ID: i.ID})
	if m == nil {
		return nil, cmp.Or(err, errMoved)
	}
	return m, nil
}

func (s *Scrubber) restoreTiered(ctx context.Context, job *repairJob, from blobSource) error {
	m, err := s.versionOf(ctx, job.item)
	if err != nil || m.before.Cold != job.lost[0].Cold {
		return cmp.Or(err, errMoved)
	}
	err = m.recallFrom(ctx, func(ctx context.Context, ref blobref.Ref, w io.Writer) error {
		if !slices.ContainsFunc(job.lost, func(r collector.Reference) bool { return r.Ref == ref }) {
			return m.copyBlob(ctx, ref, w)
		}
		data, err := from(ctx, ref)
		if err == nil {
			_, err = w.Write(data)
		}
		return err
	})
	if err == nil {
		job.lost = nil
	}
	return err
}

// finish stores the outcome of a job.
func (s *Scrubber) finish(ctx context.Context, job *repairJob, res *ScrubResult) error {
	intact := len(job.lost) == 0 && job.unknown == nil
	if intact && job.keyLost == nil {
		if job.exists {
			res.Repaired++
			s.log.Info("an object's data is readable again", "bucket", job.Bucket, "key", job.Key,
				"version", job.Version)
		}
		return s.updateExamined(ctx, job, func(l *Loss) { *l = Loss{} })
	}
	job.Tried = time.Now().UTC()
	key := job.KMSKey
	if intact {
		key, job.failures = lostKey(job.keyLost), job.keyLost
	}
	job.Reason = lossReason(cmp.Or(job.unknown, job.failures,
		errors.New("there is neither a scheduled backup nor a copy in a paired region")))
	if !job.Dismissed {
		res.Lost++
		res.list(job.Loss)
	}
	return s.updateExamined(ctx, job, func(l *Loss) { l.Tried, l.Reason, l.KMSKey = job.Tried, job.Reason, key })
}

// updateExamined changes the loss of a job, unless it is gone, or a job that has checked only the key is overtaken by a
// loss of data.
func (s *Scrubber) updateExamined(ctx context.Context, job *repairJob, change func(*Loss)) error {
	return s.updateLoss(ctx, job.item, func(l *Loss) {
		if !l.Found.IsZero() && (job.KMSKey == "" || l.KMSKey != "") {
			change(l)
		}
	})
}

// repairPrefix reads the local data of the objects with a prefix, checks their tiered data as a scrub does, and repairs
// what is lost from a backup.
func (s *Scrubber) repairPrefix(
	ctx context.Context, b *bucket, prefix string, saved SavedBlobs,
) (res ScrubResult, _ error) {
	in := &collector.Scope{Bucket: b.ID, From: prefix, To: string(keys.PrefixEnd([]byte(prefix)))}
	local, tiered := s.newProbe(ctx, true), s.newProbe(ctx, false)
	read := func(r collector.Reference) error {
		if r.Cold.IsZero() {
			return local(r)
		}
		return tiered(r)
	}
	if err := s.check(ctx, in, read, &res); err != nil {
		return res, err
	}
	err := s.repairNow(ctx, in, func(_ context.Context, use func(SavedBlobs) bool) error {
		use(saved)
		return nil
	}, &res)
	return res, err
}
