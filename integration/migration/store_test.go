package migration

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// store is a source or a target, by S3.
type store struct {
	*s3.Client
	url, access, secret string
}

func connect(url, access, secret string) *store {
	return &store{s3.New(s3.Options{
		BaseEndpoint: &url, Region: "us-east-1", UsePathStyle: true,
		Credentials:                credentials.NewStaticCredentialsProvider(access, secret, ""),
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,
	}), url, access, secret}
}

func startServer(t *testing.T) (*harness.Server, *store) {
	s := harness.Start(t, harness.Options{Standalone: true})
	return s, connect(s.Endpoint, s.AccessKey, s.SecretKey)
}

func (s *store) env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + s.access, "AWS_SECRET_ACCESS_KEY=" + s.secret, "AWS_REGION=us-east-1"}
}

func (s *store) create(t *testing.T, buckets ...string) {
	for _, b := range buckets {
		testutil.MustGet(s.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &b}))(t)
	}
}

func (s *store) setVersioning(t *testing.T, bucket string, status types.BucketVersioningStatus) {
	testutil.MustGet(s.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: status},
	}))(t)
}

// put returns the version ID. It may be called by any goroutine.
func (s *store) put(t *testing.T, bucket, key string, size int, options ...func(*s3.PutObjectInput)) string {
	body := harness.Bytes(uint64(time.Now().UnixNano()), size)
	in := &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(body)}
	for _, option := range options {
		option(in)
	}
	out, err := s.PutObject(t.Context(), in)
	if err != nil {
		t.Errorf("put %s/%s: %v", bucket, key, err)
		return ""
	}
	return aws.ToString(out.VersionId)
}

// remove deletes a key, or a version unless id is empty, and returns the ID of the delete marker.
func (s *store) remove(t *testing.T, bucket, key, id string) string {
	out, err := s.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key, VersionId: optional(id)})
	if err != nil {
		t.Errorf("delete %s/%s: %v", bucket, key, err)
		return ""
	}
	return aws.ToString(out.VersionId)
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// partSizes are those of every multipart upload.
var partSizes = []int64{5<<20 + 1, 5<<20 + 777, 1234}

func (s *store) upload(t *testing.T, in s3.CreateMultipartUploadInput, numbers ...int32) string {
	id := testutil.MustGet(s.CreateMultipartUpload(t.Context(), &in))(t).UploadId
	var done types.CompletedMultipartUpload
	for i, n := range numbers {
		out := testutil.MustGet(s.UploadPart(t.Context(), &s3.UploadPartInput{
			Bucket: in.Bucket, Key: in.Key, UploadId: id, PartNumber: &n, ChecksumAlgorithm: in.ChecksumAlgorithm,
			Body: bytes.NewReader(harness.Bytes(uint64(n), int(partSizes[i]))),
		}))(t)
		done.Parts = append(done.Parts,
			types.CompletedPart{PartNumber: &n, ETag: out.ETag, ChecksumCRC32: out.ChecksumCRC32})
	}
	return aws.ToString(testutil.MustGet(s.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{
		Bucket: in.Bucket, Key: in.Key, UploadId: id, MultipartUpload: &done,
	}))(t).VersionId)
}

func (s *store) wantParts(t *testing.T, bucket, key string, numbers ...int32) {
	for i, n := range numbers {
		out, err := s.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: &key, PartNumber: &n})
		if err != nil {
			t.Errorf("part %d of %s: %v", n, key, err)
		} else if *out.ContentLength != partSizes[i] {
			t.Errorf("part %d of %s has %d bytes, want %d", n, key, *out.ContentLength, partSizes[i])
		}
	}
}

func inParallel(n int, f func(i int)) {
	var g errgroup.Group
	g.SetLimit(8)
	for i := range n {
		g.Go(func() error { f(i); return nil })
	}
	_ = g.Wait()
}

// listed is an entry of a listing.
type listed struct {
	id             string
	marker, latest bool
	modified       int64 // in nanoseconds
}

// list returns the versions of each key in their order, and then its delete markers in their order.
func (s *store) list(t *testing.T, bucket string, pageSize int32) map[string][]listed {
	keys, markers := map[string][]listed{}, map[string][]listed{}
	in := &s3.ListObjectVersionsInput{Bucket: &bucket, MaxKeys: &pageSize}
	for more := true; more; {
		page := testutil.MustGet(s.ListObjectVersions(t.Context(), in))(t)
		for _, v := range page.Versions {
			keys[*v.Key] = append(keys[*v.Key], listed{*v.VersionId, false, *v.IsLatest, v.LastModified.UnixNano()})
		}
		for _, v := range page.DeleteMarkers {
			markers[*v.Key] = append(markers[*v.Key],
				listed{*v.VersionId, true, *v.IsLatest, v.LastModified.UnixNano()})
		}
		more, in.KeyMarker, in.VersionIdMarker = *page.IsTruncated, page.NextKeyMarker, page.NextVersionIdMarker
	}
	for key, all := range markers {
		keys[key] = append(keys[key], all...)
	}
	return keys
}

// describe returns all that a client can read of a version.
func (s *store) describe(t *testing.T, bucket, key, id string) string {
	o, err := s.GetObject(t.Context(), &s3.GetObjectInput{
		Bucket: &bucket, Key: &key, VersionId: optional(id), ChecksumMode: types.ChecksumModeEnabled,
	})
	sum := sha256.New()
	if err == nil {
		defer o.Body.Close()
		_, err = io.Copy(sum, o.Body)
	}
	tags := &s3.GetObjectTaggingOutput{}
	if err == nil && aws.ToInt32(o.TagCount) > 0 {
		tags, err = s.GetObjectTagging(t.Context(), &s3.GetObjectTaggingInput{
			Bucket: &bucket, Key: &key, VersionId: optional(id),
		})
	}
	if err != nil {
		t.Errorf("reading %s/%s/%s %s: %v", s.url, bucket, key, id, err)
		return ""
	}
	slices.SortFunc(tags.TagSet, func(a, b types.Tag) int { return strings.Compare(*a.Key, *b.Key) })
	if !strings.Contains(key, "encrypted") { // a store may encrypt by default
		o.ServerSideEncryption = ""
	}
	text, _ := json.Marshal([]any{
		sum.Sum(nil), o.ContentLength, o.ETag, o.LastModified, o.ContentType, o.ContentEncoding, o.ContentLanguage,
		o.ContentDisposition, o.CacheControl, o.ExpiresString, o.Metadata, tags.TagSet, o.ChecksumCRC32,
		o.ChecksumSHA256,
		o.ObjectLockMode, o.ObjectLockRetainUntilDate, o.ObjectLockLegalHoldStatus, o.ServerSideEncryption,
		strings.TrimPrefix(string(o.StorageClass), "STANDARD"),
	})
	return string(text)
}

// comparison compares a target with a source that no longer changes.
type comparison struct {
	source *store
	hidden map[string]int // the number of versions by BUCKET/KEY, for keys that the source does not list
	read   sync.Map       // descriptions of the source's versions
}

func (c *comparison) version(t *testing.T, to *store, bucket, key, id string) {
	name := fmt.Sprintf("%s/%s %s", bucket, key, id)
	want, ok := c.read.Load(name)
	if !ok {
		want = c.source.describe(t, bucket, key, id)
		c.read.Store(name, want)
	}
	if got := to.describe(t, bucket, key, id); got != want {
		t.Errorf("%s\n got %s\nwant %s", name, got, want)
	}
}

// all compares every version of every bucket, and returns the number of versions.
func (c *comparison) all(t *testing.T, to *store) (versions int64) {
	for _, b := range testutil.MustGet(c.source.ListBuckets(t.Context(), nil))(t).Buckets {
		want, got := c.source.list(t, *b.Name, 1000), to.list(t, *b.Name, 7)
		for name, n := range c.hidden {
			if key, ok := strings.CutPrefix(name, *b.Name+"/"); ok && want[key] == nil {
				want[key] = got[key]
				if len(got[key]) != n {
					t.Errorf("the hidden key %s has the versions %v, want %d", name, got[key], n)
				}
			}
		}
		var names [][2]string
		for key, all := range want {
			if !slices.Equal(got[key], all) {
				t.Errorf("%s/%s has the versions\n     %v\nwant %v", *b.Name, key, got[key], all)
			}
			for _, v := range got[key] {
				if !v.marker {
					names = append(names, [2]string{key, v.id})
				}
			}
			delete(got, key)
		}
		if len(got) > 0 {
			t.Errorf("only the target's %s has %v", *b.Name, got)
		}
		inParallel(len(names), func(i int) { c.version(t, to, *b.Name, names[i][0], names[i][1]) })
		versions += int64(len(names))
	}
	return versions
}

// report is the output of --json.
type report struct {
	ID, State    string
	Counts, Work map[string]int64
	Findings     []finding
}

type finding struct {
	Skipped            bool
	Kind, Name, Reason string
}

func (r report) wantSkipped(t *testing.T, names ...string) {
	t.Helper()
	var got []string
	skipped := slices.DeleteFunc(slices.Clone(r.Findings), func(f finding) bool { return !f.Skipped })
	for _, f := range skipped {
		got = append(got, f.Name)
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(names))) {
		t.Errorf("the migration has skipped %+v, want %q", skipped[:min(len(skipped), 20)], names)
	}
}

func (r report) wantWork(t *testing.T, want map[string]int64) {
	t.Helper()
	if !maps.Equal(r.Work, want) {
		t.Errorf("the run has done %v, want %v", r.Work, want)
	}
}

// startMigration starts "aureole migrate" with args.
func startMigration(t *testing.T, to *harness.Server, env []string, args ...string) *exec.Cmd {
	cmd := to.Command(slices.Concat([]string{"migrate"}, args, []string{"--json"})...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, env...), new(bytes.Buffer), new(bytes.Buffer)
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	return cmd
}

// awaitReport returns the report of a migration that reaches its end.
func awaitReport(t *testing.T, cmd *exec.Cmd) (r report) {
	t.Helper()
	err := cmd.Wait()
	_ = json.Unmarshal(cmd.Stdout.(*bytes.Buffer).Bytes(), &r)
	if status := cmd.ProcessState.ExitCode(); !(r.State == "complete" && status == 0 ||
		r.State == "incomplete" && status == 6) {
		t.Fatalf("%q: %v\n%s\n%.3000s", cmd.Args, err, cmd.Stderr, cmd.Stdout)
	}
	return r
}

func migrate(t *testing.T, to *harness.Server, env []string, args ...string) report {
	t.Helper()
	return awaitReport(t, startMigration(t, to, env, args...))
}
