package object_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// remoteStore is a Replicator that stores what it receives.
type remoteStore struct {
	replication.Replicator // nil: the methods for locks and comparisons

	mu    sync.Mutex
	fail  error
	names []string
	log   []string
	enc   map[string]replication.Encryption // of the last put, by key
}

func (f *remoteStore) encryption(key string) replication.Encryption {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.enc[key]
}

func (f *remoteStore) CanUse(_ context.Context, to replication.RemoteBucket) (bool, error) {
	return slices.Contains(f.names, to.Name), nil
}

func (f *remoteStore) note(s string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail != nil {
		return f.fail
	}
	f.log = append(f.log, s)
	return nil
}

func (f *remoteStore) PutReplica(
	_ context.Context, to replication.RemoteBucket, r *replication.Replica,
) (string, error) {
	data, err := io.ReadAll(r.Body)
	if err != nil {
		return "", err
	}
	f.mu.Lock()
	if f.enc == nil {
		f.enc = map[string]replication.Encryption{}
	}
	f.enc[r.Key] = r.Encryption
	f.mu.Unlock()
	return "", f.note(
		fmt.Sprintf("put %s/%s %d %v %v %s", to.Name, r.Key, len(data), r.Metadata, r.Tags, r.StorageClass))
}

func (f *remoteStore) TagReplica(_ context.Context, to replication.RemoteVersion, tags []tagging.Tag) error {
	return f.note(fmt.Sprintf("tag %s/%s %v", to.Name, to.Key, tags))
}

func (f *remoteStore) AnnotateReplica(
	_ context.Context, to replication.RemoteBucket, key, annotation string, payload io.Reader, size int64,
) error {
	data, err := io.ReadAll(payload)
	if err != nil {
		return err
	}
	return f.note(fmt.Sprintf("annotate %s/%s %s %d %s", to.Name, key, annotation, size, data))
}

func (f *remoteStore) DeleteReplica(_ context.Context, to replication.RemoteBucket, key string) error {
	return f.note("delete " + to.Name + "/" + key)
}

func (f *remoteStore) set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fail = err
}

func replicationWorld(t *testing.T) (*world, *remoteStore) {
	f := &remoteStore{names: []string{"away"}}
	w := newWorld(t, func(c *object.Config) { c.Replicator, c.Workers = f, true })
	w.versioned("src")
	w.versioned("dst")
	return w, f
}

func (w *world) replicate(rules ...bucketconfig.ReplicationRule) {
	w.t.Helper()
	for i := range rules {
		rules[i].ID, rules[i].Enabled = fmt.Sprint(i), true
		if rules[i].Priority == nil {
			rules[i].Priority = ptr(i)
		}
		if rules[i].Filter == nil {
			rules[i].Filter = &bucketconfig.Filter{}
		}
		if rules[i].Markers == nil {
			rules[i].Markers = ptr(false)
		}
	}
	testutil.Must(w.t, w.Configs.PutReplication(ctx, alice, "src",
		&bucketconfig.Replication{Role: "arn:aws:iam::123456789012:role/r", Rules: rules}))
}

// status waits until the replication of a version has ended and returns the version.
func (w *world) status(key string, want object.ReplicationStatus) *object.GetResult {
	w.t.Helper()
	for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		h := testutil.MustGet(w.Head(ctx, alice, &object.GetInput{Bucket: "src", Key: key}))(w.t)
		if h.Replication == want {
			return h
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("%s is %v, want %v", key, h.Replication, want)
		}
	}
}

func TestVersionsAreReplicatedWithinTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := replicationWorld(t)
		w.put("src", "before", []byte("x"))
		w.replicate(bucketconfig.ReplicationRule{Bucket: "arn:aws:s3:::dst", Class: "STANDARD_IA", Markers: ptr(true)})
		if h, err := w.Head(ctx, alice, &object.GetInput{Bucket: "src", Key: "before"}); err != nil ||
			h.Replication != object.ReplicationNone {
			t.Errorf("Head of an object older than the rule = %+v %v, want no replication status", h, err)
		}
		large := body(7, 300<<10)
		res, err := w.Put(ctx, alice,
			&object.PutInput{Bucket: "src", Key: "k", Body: bytes.NewReader(large), Size: int64(len(large)),
				Metadata: []object.Meta{{Name: "a", Value: "b"}}, Tags: []tagging.Tag{{Key: "t", Value: "u"}},
				Headers: object.Headers{ContentType: "text/x"}})
		testutil.Must(t, err)
		h := w.status("k", object.ReplicationCompleted)
		got := w.wantBody("dst", "k", res.VersionID, large)
		if got.Replication != object.ReplicationReplica || got.VersionID != res.VersionID ||
			!got.LastModified.Equal(h.LastModified) || got.StorageClass != "STANDARD_IA" ||
			got.ETag != h.ETag || len(got.Metadata) != 1 || len(got.Tags) != 1 || got.Headers.ContentType != "text/x" {
			t.Errorf("replica = %+v, want status REPLICA, class STANDARD_IA, and the source's version, time, ETag, "+
				"metadata and tags", got.Info)
		}
		// Changed tags are replicated without a new version.
		_, err = w.PutTagging(ctx, alice, "src", "k", "", []tagging.Tag{{Key: "new", Value: "tag"}})
		testutil.Must(t, err)
		w.status("k", object.ReplicationCompleted)
		if tags, _, err := w.Tagging(ctx, alice, "dst", "k", ""); err != nil || len(tags) != 1 || tags[0].Key != "new" {
			t.Errorf("tags of the replica = %v %v, want only the tag new", tags, err)
		}
		// Archived objects are replicated without a restore.
		_, err = w.Put(ctx, alice, &object.PutInput{
			Bucket: "src", Key: "cold", Body: bytes.NewReader([]byte("cold")), Size: 4, StorageClass: "GLACIER",
		})
		testutil.Must(t, err)
		w.status("cold", object.ReplicationCompleted)
		w.wantBody("dst", "cold", "", []byte("cold")) // readable, because the replica has the storage class of the rule
		// Uploads and copies are replicated too, and many writes of the same keys in the right order.
		for i := range 100 {
			w.put("src", fmt.Sprintf("n%02d", i%10), []byte(fmt.Sprint(i)))
		}
		_, err = w.Copy(ctx, alice, &object.CopyInput{SrcBucket: "src", SrcKey: "k", Bucket: "src", Key: "copy"})
		testutil.Must(t, err)
		w.status("copy", object.ReplicationCompleted)
		for i := range 10 {
			w.status(fmt.Sprintf("n%02d", i), object.ReplicationCompleted)
			w.wantBody("dst", fmt.Sprintf("n%02d", i), "", []byte(fmt.Sprint(90+i)))
		}
		// A delete marker is replicated, but not the deletion of a version.
		_, err = w.Delete(ctx, alice, &object.DeleteInput{Bucket: "src", Key: "k"})
		testutil.Must(t, err)
		for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(5 * time.Millisecond) {
			if _, _, err := w.get("dst", "k", ""); err != nil {
				wantErr(t, err, errs.NotFound, object.MarkerNotFound)
				break
			}
			if time.Now().After(deadline) {
				t.Fatal("timed out waiting for the replica of the delete marker")
			}
		}
		_, err = w.Delete(ctx, alice, &object.DeleteInput{Bucket: "src", Key: "k", VersionID: res.VersionID})
		testutil.Must(t, err)
		w.wantBody("dst", "k", res.VersionID, large)
		if left := w.collect(time.Hour); left == 0 {
			t.Error("no blobs left")
		}
		w.wantBody("dst", "k", res.VersionID, large)
	})
}

func TestRemoteReplicationSurvivesOutagesAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := replicationWorld(t)
		f.set(errDown)
		w.replicate(
			bucketconfig.ReplicationRule{
				Bucket: "arn:aws:s3:::away", Filter: &bucketconfig.Filter{Prefix: ptr("a/")}, Markers: ptr(true),
			},
			bucketconfig.ReplicationRule{
				Bucket: "arn:aws:s3:::dst", Filter: &bucketconfig.Filter{Prefix: ptr("a/b/")}, Class: "GLACIER_IR",
			},
			bucketconfig.ReplicationRule{
				Bucket: "arn:aws:s3:::dst", Filter: &bucketconfig.Filter{Prefix: ptr("a/")}, Class: "ONEZONE_IA",
				Priority: ptr(0),
			})
		w.put("src", "other", nil)
		w.put("src", "a/b/1", []byte("123"))
		time.Sleep(50 * time.Millisecond)
		if h, err := w.Head(ctx, alice, &object.GetInput{Bucket: "src", Key: "a/b/1"}); err != nil ||
			h.Replication != object.ReplicationPending {
			t.Errorf("Head during the outage = %+v %v, want status PENDING", h, err)
		}
		// The other destination already has the object, with the storage class of the rule with the higher priority.
		for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(5 * time.Millisecond) {
			if h, err := w.Head(ctx, alice, &object.GetInput{Bucket: "dst", Key: "a/b/1"}); err == nil {
				if h.StorageClass != "GLACIER_IR" {
					t.Errorf("replica = %+v, want class GLACIER_IR", h)
				}
				break
			}
			if time.Now().After(deadline) {
				t.Fatal("one destination waits for another")
			}
		}
		// A restart does not lose pending replications.
		testutil.Must(t, w.Service.Close())
		f.set(nil)
		var err error
		w.Service, err = object.Open(ctx, w.cfg)
		testutil.Must(t, err)
		w.status("a/b/1", object.ReplicationCompleted)
		testutil.MustGet(w.PutTagging(ctx, alice, "src", "a/b/1", "", []tagging.Tag{{Key: "k", Value: "v"}}))(t)
		w.status("a/b/1", object.ReplicationCompleted)
		testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "src", Key: "a/b/1"}))(t)
		for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(5 * time.Millisecond) {
			f.mu.Lock()
			log := slices.Clone(f.log)
			f.mu.Unlock()
			if len(log) == 3 {
				wantList(t, log, "put away/a/b/1 3 map[] [] STANDARD", "tag away/a/b/1 [{k v}]", "delete away/a/b/1")
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting for the expected calls; the remote received %q", log)
			}
		}
		// If the destination refuses an object permanently, the replication fails.
		f.set(fmt.Errorf("%w: no", replication.ErrRefused))
		w.put("src", "a/2", nil)
		w.status("a/2", object.ReplicationFailed)
		w.status("other", object.ReplicationNone)
	})
}

func TestInvalidReplicationConfigurationsAreRefused(t *testing.T) {
	w, _ := replicationWorld(t)
	w.bucket("plain")
	put := func(bucket string, r bucketconfig.ReplicationRule) error {
		return w.Configs.PutReplication(ctx, alice, bucket, &bucketconfig.Replication{
			Role: "arn:aws:iam::123456789012:role/r", Rules: []bucketconfig.ReplicationRule{r},
		})
	}
	dst := "arn:aws:s3:::dst"
	all := &bucketconfig.Filter{}
	fine := bucketconfig.ReplicationRule{
		ID: "1", Enabled: true, Bucket: dst, Filter: all, Priority: ptr(1), Markers: ptr(false),
	}
	with := func(change func(r *bucketconfig.ReplicationRule)) bucketconfig.ReplicationRule {
		r := fine
		change(&r)
		return r
	}
	for name, err := range map[string]error{
		"unversioned": put("plain", fine),
		"into unversioned": put("src",
			with(func(r *bucketconfig.ReplicationRule) { r.Bucket = "arn:aws:s3:::plain" })),
		"into nothing": put("src",
			with(func(r *bucketconfig.ReplicationRule) { r.Bucket = "arn:aws:s3:::nothing" })),
		"into itself": put("src",
			with(func(r *bucketconfig.ReplicationRule) { r.Bucket = "arn:aws:s3:::src" })),
		"no priority":           put("src", with(func(r *bucketconfig.ReplicationRule) { r.Priority = nil })),
		"nothing about markers": put("src", with(func(r *bucketconfig.ReplicationRule) { r.Markers = nil })),
		"markers by tag": put("src", with(func(r *bucketconfig.ReplicationRule) {
			r.Markers, r.Filter = ptr(true), &bucketconfig.Filter{Tags: []tagging.Tag{{Key: "a", Value: "b"}}}
		})),
	} {
		if errs.ReasonOf(err) != object.InvalidRequest {
			t.Errorf("%s: got %v, want InvalidRequest", name, err)
		}
	}
	wantErr(t, put("src", with(func(r *bucketconfig.ReplicationRule) { r.Bucket = "dst" })), errs.Invalid,
		object.InvalidArgument)
	wantErr(t, put("src", with(func(r *bucketconfig.ReplicationRule) { r.Class = "COLD" })), errs.Invalid,
		storageclass.Invalid)
	wantErr(t, put("src", with(func(r *bucketconfig.ReplicationRule) { r.Account = "999999999999" })), errs.Invalid,
		object.InvalidArgument)
	wantErr(t, w.Configs.PutReplication(ctx, alice, "src", &bucketconfig.Replication{}), errs.Invalid,
		bucketconfig.MalformedDocument)
	wantErr(t, w.Configs.PutReplication(ctx, bob, "src", &bucketconfig.Replication{}), errs.Denied, "AccessDenied")
	_, err := w.Configs.Replication(ctx, alice, "src")
	wantErr(t, err, errs.NotFound, object.NoSuchReplication)
	testutil.Must(t, put("src", fine))
	testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "src", object.VersioningEnabled, object.MFADeleteUnset))
	wantErr(t, w.Configs.SetVersioning(ctx, alice, "src", object.VersioningSuspended, object.MFADeleteUnset),
		errs.Conflict,
		object.InvalidBucketState)
	testutil.Must(t, w.Configs.DeleteBucketConfig(ctx, alice, "src", object.ConfigReplication))
	testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "src", object.VersioningSuspended, object.MFADeleteUnset))
}

func TestLifecycleWaitsForReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &remoteStore{names: []string{"away"}, fail: replication.ErrRefused}
		w := newWorld(t, func(c *object.Config) { c.Replicator, c.Workers, c.LifecycleDay = f, true, 5*time.Second })
		w.versioned("src")
		w.replicate(bucketconfig.ReplicationRule{Bucket: "arn:aws:s3:::away"})
		w.put("src", "failed", nil)
		w.status("failed", object.ReplicationFailed)
		f.set(errDown)
		w.put("src", "pending", []byte("1"))
		w.put("src", "pending", []byte("22"))
		w.putRules("src", bucketconfig.LifecycleRule{
			Expiration: &bucketconfig.Expiration{Days: ptr(1)}, Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1},
		})
		time.Sleep(30 * time.Second)
		wantList(t, w.versionsOf("src"), "failed latest", "pending latest", "pending")

		f.set(nil)
		time.Sleep(2 * time.Minute)
		wantList(t, w.versionsOf("src"), "failed latest")
		f.mu.Lock()
		wantList(t, f.log, "put away/pending 1 map[] [] STANDARD", "put away/pending 2 map[] [] STANDARD")
		f.mu.Unlock()

		testutil.Must(t, w.Configs.DeleteBucketConfig(ctx, alice, "src", object.ConfigReplication))
		time.Sleep(30 * time.Second)
		wantList(t, w.versionsOf("src"))
	})
}
