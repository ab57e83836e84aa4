package object_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestBucketNamesAreValidated(t *testing.T) {
	w := newWorld(t)
	for _, c := range []struct {
		name string
		good bool
	}{
		{"abc", true}, {"aaa.111", true}, {"aaa-111", true}, {"0abc", true}, {strings.Repeat("a", 63), true},
		{"a.b.c", true}, {"1.2.3", true}, {"192.168.5.123", false}, {"192.168.005.4", false}, {"1.2.3.4", false},
		{"1234.5.6.7", true}, {"ab", false}, {"", false}, {strings.Repeat("a", 64), false}, {"Abc", false},
		{"a_b", false}, {"-abc", false}, {"abc-", false}, {".abc", false}, {"abc.", false}, {"a..b", false},
		{"a.-b", false}, {"a-.b", false}, {"a b", false}, {"äbc", false}, {"xn--abc", false}, {"sthree-x", false},
		{"amzn-s3-demo-x", false}, {"abc-s3alias", false}, {"abc--ol-s3", false}, {"abc--x-s3", false},
		{"abc.mrap", false}, {"abc--table-s3", false}, {"a/b", false}, {"abc\x00", false},
	} {
		_, err := w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: c.name})
		if c.good && err != nil {
			t.Errorf("CreateBucket(%q) = %v, want success", c.name, err)
		} else if !c.good {
			wantErr(t, err, errs.Invalid, object.InvalidBucketName)
		}
	}
}

// TestPublicACLsOfNewBucketsAreBlocked checks that no bucket can be created with a public ACL if public access to new
// buckets is blocked. This also applies to the second creation of a bucket.
func TestPublicACLsOfNewBucketsAreBlocked(t *testing.T) {
	w := newWorld(t, func(c *object.Config) { c.BlockPublic = true })
	writer := object.ObjectWriter
	in := object.CreateBucketInput{Name: "blocked", Ownership: &writer, ACL: object.ACLInput{Canned: "public-read"}}
	_, err := w.Buckets.CreateBucket(ctx, alice, in)
	wantErr(t, err, errs.Invalid, object.InvalidPublicACL)
	for _, in.ACL.Canned = range []string{"private", ""} {
		testutil.MustGet(w.Buckets.CreateBucket(ctx, alice, in))(t)
	}
	block := testutil.MustGet(w.Configs.PublicAccess(ctx, alice, "blocked"))(t)
	if block != (bucketconfig.PublicAccessBlock{
		BlockPublicACLs: true, IgnorePublicACLs: true, BlockPublicPolicy: true, RestrictPublicBuckets: true,
	}) {
		t.Errorf("public access block = %+v, want all four settings", block)
	}
	in.ACL.Canned = "public-read"
	_, err = w.Buckets.CreateBucket(ctx, alice, in)
	wantErr(t, err, errs.Invalid, object.InvalidPublicACL)
}

// outside sets a region where a second creation of a bucket is an error.
func outside(c *object.Config) { c.Region = "eu-west-1" }

// TestRecreateBucket checks that in us-east-1 an owner can create a bucket again. Only the ACL of the bucket changes.
func TestRecreateBucket(t *testing.T) {
	w := newWorld(t)
	writer := object.ObjectWriter
	first, err := w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{
		Name: "again", Ownership: &writer, ACL: object.ACLInput{Canned: "public-read"},
	})
	testutil.Must(t, err)
	w.put("again", "k", []byte("v"))
	again, err := w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "again"})
	testutil.Must(t, err)
	if again.ID != first.ID {
		t.Errorf("recreated bucket = %+v, want the same ID %v", again, first.ID)
	}
	acl, err := w.Configs.BucketACL(ctx, alice, "again")
	testutil.Must(t, err)
	if len(acl.Grants) != 1 || acl.Grants[0].Permission != object.PermFullControl {
		t.Errorf("list after the second creation: %+v", acl)
	}
	if o, err := w.Configs.Ownership(ctx, alice, "again"); err != nil || o != object.ObjectWriter {
		t.Errorf("Ownership = %v, %v, want ObjectWriter", o, err)
	}
	_, err = w.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: "again"})
	wantErr(t, err, errs.Exists, object.BucketExists)
}

func TestCreateHeadAndDeleteBucket(t *testing.T) {
	w := newWorld(t, outside)
	b, err := w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{
		Name: "one", Region: "eu-west-1", Tags: []tagging.Tag{{Key: "k", Value: "v"}},
	})
	testutil.Must(t, err)
	if b.Owner.AccountID != alice.AccountID || b.Owner.CanonicalID != alice.CanonicalID ||
		time.Since(b.Created) > time.Minute || b.ID == 0 {
		t.Errorf("new bucket = %+v, want alice as owner, a recent creation time and an ID", b)
	}
	_, err = w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "one"})
	wantErr(t, err, errs.Exists, object.BucketOwned)
	_, err = w.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: "one"})
	wantErr(t, err, errs.Exists, object.BucketExists)
	h, err := w.Buckets.HeadBucket(ctx, alice, "one")
	if err != nil || h.Region != "eu-west-1" || h.ID != b.ID {
		t.Errorf("HeadBucket = %+v %v, want region eu-west-1 and ID %v", h, err, b.ID)
	}
	_, err = w.Buckets.HeadBucket(ctx, bob, "one")
	wantErr(t, err, errs.Denied, "AccessDenied")
	_, err = w.Buckets.HeadBucket(ctx, alice, "other")
	wantErr(t, err, errs.NotFound, object.NoSuchBucket)
	wantErr(t, w.Buckets.DeleteBucket(ctx, bob, "one"), errs.Denied, "AccessDenied")
	wantErr(t, w.Buckets.DeleteBucket(ctx, alice, "other"), errs.NotFound, object.NoSuchBucket)

	w.put("one", "key", nil)
	wantErr(t, w.Buckets.DeleteBucket(ctx, alice, "one"), errs.Conflict, object.BucketNotEmpty)
	testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "one", object.VersioningEnabled, object.MFADeleteUnset))
	del, err := w.Delete(ctx, alice, &object.DeleteInput{Bucket: "one", Key: "key"})
	testutil.Must(t, err)
	wantErr(t, w.Buckets.DeleteBucket(ctx, alice, "one"), errs.Conflict, object.BucketNotEmpty)
	for _, v := range []string{"null", del.VersionID} {
		_, err = w.Delete(ctx, alice, &object.DeleteInput{Bucket: "one", Key: "key", VersionID: v})
		testutil.Must(t, err)
	}
	testutil.Must(t, w.Buckets.DeleteBucket(ctx, alice, "one"))

	// A new bucket with the same name has nothing of the deleted one.
	b2, err := w.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: "one"})
	testutil.Must(t, err)
	if b2.ID == b.ID || b2.Versioning != object.VersioningOff || b2.Tags != nil {
		t.Errorf("recreated bucket = %+v, want a new ID, no versioning and no tags", b2)
	}
}

func TestDeleteBucketAbortsUploads(t *testing.T) {
	w := newWorld(t, smallBlobs)
	w.bucket("bkt")
	for i := range 3 {
		u, err := w.Uploads.CreateUpload(ctx, alice, &object.CreateUploadInput{Bucket: "bkt", Key: fmt.Sprint(i)})
		testutil.Must(t, err)
		for n := range 4 {
			_, err = w.Uploads.UploadPart(ctx, alice,
				&object.PartInput{Bucket: "bkt", Key: fmt.Sprint(i), UploadID: u.UploadID, PartNumber: n + 1,
					Body: bytes.NewReader(make([]byte, 2*blobSize)), Size: 2 * blobSize})
			testutil.Must(t, err)
		}
	}
	testutil.Must(t, w.Buckets.DeleteBucket(ctx, alice, "bkt"))
	entries := testutil.MustGet(w.Collector.Due(ctx, time.Now().Add(time.Minute), 100))(t)
	refs := 0
	for _, e := range entries {
		refs += len(e.Refs)
	}
	if refs != 3*4*2 {
		t.Errorf("%d blobs were enqueued for the collector", refs)
	}
	w.bucket("bkt")
	page, err := w.Uploads.ListUploads(ctx, alice, &object.ListUploadsInput{Bucket: "bkt", Max: 10})
	if err != nil || len(page.Uploads) != 0 {
		t.Errorf("ListUploads = %+v %v, want no uploads", page, err)
	}
	if left := w.collect(0); left != 0 {
		t.Errorf("%d blobs left, want 0", left)
	}
}

func TestBucketLimitIsEnforced(t *testing.T) {
	w := newWorld(t, outside)
	testutil.Must(t, w.accounts.Set(ctx, alice.AccountID, quota.Limits{quota.Buckets: 2}))
	for round := range 3 {
		w.bucket("b-1")
		w.bucket("b-2")
		_, err := w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "b-3"})
		wantErr(t, err, errs.Limit, object.TooManyBuckets)
		_, err = w.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: fmt.Sprint("bobs-", round%2)})
		if round < 2 {
			testutil.Must(t, err)
		} else {
			wantErr(t, err, errs.Exists, object.BucketOwned)
		}
		testutil.Must(t, w.Buckets.DeleteBucket(ctx, alice, "b-1"))
		testutil.Must(t, w.Buckets.DeleteBucket(ctx, alice, "b-2"))
	}
	_, err := w.Buckets.HeadBucket(ctx, alice, "b-3")
	wantErr(t, err, errs.NotFound, object.NoSuchBucket)

	testutil.Must(t, w.accounts.Set(ctx, alice.AccountID, quota.Limits{quota.Buckets: quota.Unlimited}))
	for i := range 3 {
		w.bucket(fmt.Sprint("b-", i))
	}
	if used := testutil.MustGet(w.accounts.Used(ctx, alice.AccountID, quota.Buckets))(t); used != 3 {
		t.Errorf("the quota's usage is %d, want 3 buckets", used)
	}
}

func TestListBuckets(t *testing.T) {
	w := newWorld(t)
	for i, name := range []string{"aaa", "aab", "abc", "bbb", "bbc"} {
		in := object.CreateBucketInput{Name: name}
		if i%2 == 1 {
			in.Region = "eu-west-1"
		}
		_, err := w.Buckets.CreateBucket(ctx, alice, in)
		testutil.Must(t, err)
	}
	_, err := w.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: "aaz"})
	testutil.Must(t, err)
	for _, c := range []struct {
		in   object.ListBucketsInput
		want string
		next string
	}{
		{object.ListBucketsInput{}, "aaa aab abc bbb bbc", ""},
		{object.ListBucketsInput{Max: 2}, "aaa aab", "aab"},
		{object.ListBucketsInput{Max: 2, After: "aab"}, "abc bbb", "bbb"},
		{object.ListBucketsInput{Max: 2, After: "bbb"}, "bbc", ""},
		{object.ListBucketsInput{Max: 5}, "aaa aab abc bbb bbc", ""},
		{object.ListBucketsInput{Prefix: "aa"}, "aaa aab", ""},
		{object.ListBucketsInput{Prefix: "b", After: "abc"}, "bbb bbc", ""},
		{object.ListBucketsInput{Prefix: "b", After: "bbb"}, "bbc", ""},
		{object.ListBucketsInput{Region: "eu-west-1"}, "aab bbb", ""},
		{object.ListBucketsInput{Region: "us-east-1"}, "aaa abc bbc", ""},
		{object.ListBucketsInput{Region: "us-east-1", Max: 2}, "aaa abc", "abc"},
		{object.ListBucketsInput{Prefix: "x"}, "", ""},
	} {
		page, err := w.Buckets.ListBuckets(ctx, alice, c.in)
		testutil.Must(t, err)
		var names []string
		for _, b := range page.Buckets {
			names = append(names, b.Name)
		}
		if strings.Join(names, " ") != c.want || page.Next != c.next {
			t.Errorf("%+v: got %v next %q, want %s next %q", c.in, names, page.Next, c.want, c.next)
		}
	}
	_, err = w.Buckets.ListBuckets(ctx, alice, object.ListBucketsInput{Max: -1})
	wantErr(t, err, errs.Invalid, object.InvalidArgument)
}

func TestBucketTags(t *testing.T) {
	w := newWorld(t)
	w.bucket("bkt")
	_, err := w.Buckets.BucketTagging(ctx, alice, "bkt")
	wantErr(t, err, errs.NotFound, object.NoSuchTagSet)
	want := []tagging.Tag{{Key: "z", Value: "1"}, {Key: "a", Value: ""}}
	testutil.Must(t, w.Buckets.PutBucketTagging(ctx, alice, "bkt", want))
	got, err := w.Buckets.BucketTagging(ctx, alice, "bkt")
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("BucketTagging = %v %v, want %v", got, err, want)
	}
	page, err := w.Buckets.ListBuckets(ctx, alice, object.ListBucketsInput{})
	if err != nil || len(page.Buckets[0].Tags) != 2 {
		t.Errorf("ListBuckets = %+v %v, want 2 tags on the first bucket", page, err)
	}
	testutil.Must(t, w.Buckets.DeleteBucketTagging(ctx, alice, "bkt"))
	_, err = w.Buckets.BucketTagging(ctx, alice, "bkt")
	wantErr(t, err, errs.NotFound, object.NoSuchTagSet)
	wantErr(t, w.Buckets.PutBucketTagging(ctx, alice, "bkt", make([]tagging.Tag, 51)), errs.Invalid, object.BadRequest)
	_, err = w.Buckets.BucketTagging(ctx, alice, "other")
	wantErr(t, err, errs.NotFound, object.NoSuchBucket)
}

// TestSecondNodeSeesBucketChanges checks that a second service on the same store sees changes by the first one,
// although it has a cache.
func TestSecondNodeSeesBucketChanges(t *testing.T) {
	w := newWorld(t)
	other := testutil.MustGet(object.Open(ctx, w.cfg))(t)
	defer other.Close()
	w.bucket("bkt")
	put := func(s *object.Service) (*object.PutResult, error) {
		return s.Put(ctx, alice, &object.PutInput{Bucket: "bkt", Key: "k", Body: strings.NewReader("x"), Size: 1})
	}
	testutil.MustGet(put(other))(t)
	// The next write already uses the new state, because its commit depends on the bucket state.
	testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "bkt", object.VersioningEnabled, object.MFADeleteUnset))
	res, err := put(other)
	if err != nil || res.VersionID == "" || res.VersionID == "null" {
		t.Errorf("Put on the second node = %+v %v, want a version ID", res, err)
	}
	// A delete of a missing key commits nothing, but must know the current state nevertheless: here it creates a delete
	// marker.
	third := testutil.MustGet(object.Open(ctx, w.cfg))(t)
	defer third.Close()
	w.bucket("bkt2")
	testutil.MustGet(third.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt2", Key: "k"}))(t)
	testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "bkt2", object.VersioningEnabled, object.MFADeleteUnset))
	if del, err := third.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt2", Key: "k"}); err != nil ||
		!del.DeleteMarker {
		t.Errorf("Delete on the third node = %+v %v, want a delete marker", del, err)
	}
	for _, v := range []string{"null", res.VersionID} {
		testutil.MustGet(other.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: "k", VersionID: v}))(t)
	}
	testutil.Must(t, w.Buckets.DeleteBucket(ctx, alice, "bkt"))
	_, err = put(other)
	wantErr(t, err, errs.NotFound, object.NoSuchBucket)
	_, err = other.List(ctx, alice, &object.ListInput{Bucket: "bkt", MaxKeys: 1})
	wantErr(t, err, errs.NotFound, object.NoSuchBucket)
	testutil.MustGet(other.Buckets.CreateBucket(ctx, bob, object.CreateBucketInput{Name: "bkt"}))(t)
	_, err = put(w.Service)
	wantErr(t, err, errs.Denied, "AccessDenied")
}
