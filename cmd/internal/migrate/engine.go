package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate/s3client"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/migration"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// countAfter is the delay before a run starts counting the source's objects to estimate the time left. Shorter runs
// need no estimate.
const countAfter = 3 * time.Second

// Selection describes what Copy copies, and how.
type Selection struct {
	Buckets     []string // names in the source; none means all
	Overwrite   bool     // write into buckets and over objects that are not from this source
	KeepDeleted bool     // keep previously copied data that the source has since deleted
	NoUsers     bool
	OpaqueETags bool // the source's ETags are not MD5 digests
	Workers     int  // versions that are read at once
}

// engine holds the state of one Copy call.
type engine struct {
	Selection
	run  *Run
	from Source
	to   *Target
	s3   *s3client.Client // S3 client of the target

	failures atomic.Int64 // consecutive versions that failed because the source was unavailable
}

// Copy makes the target's buckets and identities equal to those of the source. Items that cannot be copied are recorded
// as findings in run's report. An error means that the run was aborted.
func Copy(ctx context.Context, run *Run, from Source, to *Target, s Selection) error {
	e := &engine{Selection: s, run: run, from: from, to: to, s3: s3client.New(to.AWS)}
	defer e.s3.Close()
	all, err := from.Buckets(ctx)
	if err != nil {
		return fmt.Errorf("listing the buckets of the source: %w", err)
	}
	buckets, err := s.choose(all)
	if err != nil {
		return err
	}
	var counting sync.WaitGroup
	defer counting.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	counting.Go(func() { e.count(ctx, buckets) })

	names := map[string]bool{}
	for _, b := range buckets {
		run.Step("bucket " + b.Name)
		// Two source buckets can map to the same target name. Only the first is copied.
		err := fmt.Errorf("another bucket has taken the name %s", b.Name)
		if !names[b.Name] {
			names[b.Name], err = true, e.copyBucket(ctx, b)
		}
		if err := e.report(ctx, "bucket", cmp.Or(b.SourceName, b.Name), err); err != nil {
			return err
		}
	}
	if source, ok := from.(IdentitySource); ok && !s.NoUsers {
		run.Step("users and policies")
		return e.report(ctx, "users", "all", e.copyIdentities(ctx, source))
	}
	return nil
}

func (s Selection) choose(all []Bucket) (chosen []Bucket, err error) {
	if len(s.Buckets) == 0 {
		return all, nil
	}
	for _, name := range s.Buckets {
		i := slices.IndexFunc(all, func(b Bucket) bool { return cmp.Or(b.SourceName, b.Name) == name })
		if i < 0 {
			return nil, fmt.Errorf("the source has no bucket %q", name)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// errSourceDown aborts a run that would otherwise slowly fail on every remaining object.
var errSourceDown = errors.New("the source is unavailable")

// report returns err if it is fatal to the run. Otherwise it records the item as skipped and returns nil.
func (e *engine) report(ctx context.Context, kind, name string, err error) error {
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, errTarget), errors.Is(err, errSourceDown):
		return err
	default:
		e.run.Skip(kind, name, err.Error())
	}
	return nil
}

// count totals the source's versions and bytes for the progress display. It ignores errors, because the copy hits and
// reports the same ones.
func (e *engine) count(ctx context.Context, buckets []Bucket) {
	if !controller.Sleep(ctx, countAfter) {
		return
	}
	var versions, bytes atomic.Int64
	for _, b := range buckets {
		if counter, ok := e.from.(Counter); ok {
			n, size, _ := counter.Count(ctx, b)
			versions.Add(n)
			bytes.Add(size)
			continue
		}
		_ = e.from.List(ctx, b, func(k Key) error {
			for _, v := range k.Versions {
				versions.Add(1)
				bytes.Add(v.Size)
			}
			return ctx.Err()
		})
	}
	if ctx.Err() == nil {
		e.run.Expect(versions.Load(), bytes.Load())
	}
}

func (e *engine) copyBucket(ctx context.Context, b Bucket) error {
	if err := object.CheckBucketName(b.Name); err != nil {
		return errors.New(reasonOf(err))
	}
	settings, err := e.from.Settings(ctx, e.run, b)
	if err != nil {
		return err
	}
	c := &bucketCopy{engine: e, bucket: b, settings: settings}
	if err := c.create(ctx); err != nil {
		return err
	}
	if err := c.applySettings(ctx, earlySettings()); err != nil {
		return err
	}
	e.run.Count("buckets", 1)
	if b.SourceName != "" && b.SourceName != b.Name {
		e.run.Note("bucket", b.SourceName, "has the name "+b.Name+", because S3 does not allow the old name")
	}
	if err := e.report(ctx, "bucket", b.Name, c.copyVersions(ctx)); err != nil {
		return err
	}
	return c.finishSettings(ctx)
}

// bucketCopy holds the state for copying one bucket.
type bucketCopy struct {
	*engine
	bucket   Bucket
	settings Settings
	existed  bool              // the target bucket existed before this run
	applied  map[string]uint64 // see migration.ClaimResult
	listed   KeySet            // the versions of the source, and the keys with an error
}

// claim records in the target that the bucket belongs to this migration, and saves the hashes of the applied settings.
func (c *bucketCopy) claim(ctx context.Context) (migration.ClaimResult, error) {
	return callTarget(ctx, func() (migration.ClaimResult, error) {
		return c.to.Admin.ClaimBucket(ctx, migration.Claim{
			Migration: c.run.report.ID, Bucket: c.bucket.Name, Account: c.to.Account, Overwrite: c.Overwrite,
			DryRun: c.run.DryRun, Settings: c.applied,
		})
	})
}

func (c *bucketCopy) create(ctx context.Context) error {
	state, err := c.claim(ctx)
	c.existed, c.applied = state.Exists, map[string]uint64{}
	maps.Copy(c.applied, state.Settings)
	if err != nil || state.Exists {
		return err
	}
	var body []byte
	if region := c.to.AWS.Region; region != "us-east-1" {
		body = []byte("<CreateBucketConfiguration><LocationConstraint>" + region +
			"</LocationConstraint></CreateBucketConfiguration>")
	}
	failure := c.send(ctx, s3client.Request{Method: http.MethodPut, Body: body})
	if state, err = c.claim(ctx); !state.Exists { // a retry may have failed because the first attempt succeeded
		return cmp.Or(err, failure)
	}
	return nil
}

// send changes the bucket in the target, unless the run is a dry run.
func (c *bucketCopy) send(ctx context.Context, r s3client.Request) (err error) {
	r.Path = c.bucket.Name
	if !c.run.DryRun {
		_, err = callTarget(ctx, func() ([]byte, error) { return c.s3.Read(ctx, r, 1<<20) })
	}
	return err
}
