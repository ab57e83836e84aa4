package migration

import (
	"crypto/md5"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func withHeaders(in *s3.PutObjectInput) {
	in.ContentType, in.CacheControl, in.ContentEncoding = new("image/png"), new("max-age=7"), new("gzip")
	in.ContentLanguage, in.ContentDisposition = new("de"), new(`attachment; filename="a b"`)
	in.Expires, in.Metadata = new(time.Unix(2e9, 0)), map[string]string{"color": "red, green", "x-y": "1"}
}

func withTags(in *s3.PutObjectInput) { in.Tagging = new("a=b&c%20d=e%2Bf") }

var oddKeys = []string{"odd/a b+c%20&=?#", "odd/ü/日本", "odd/[x]*", "odd/directory/", "odd/<xml>'\""}

// fill writes at least n versions of every kind to the buckets plain, versioned and locked.
func (s *store) fill(t *testing.T, n int) {
	s.create(t, "plain", "versioned")
	testutil.MustGet(s.CreateBucket(t.Context(), &s3.CreateBucketInput{
		Bucket: new("locked"), ObjectLockEnabledForBucket: new(true),
	}))(t)
	for _, key := range oddKeys {
		s.put(t, "plain", key, 0)
	}
	s.put(t, "versioned", "null-oldest", 1)
	for _, status := range []types.BucketVersioningStatus{"Enabled", "Suspended", "Enabled"} {
		s.setVersioning(t, "versioned", status)
		s.put(t, "versioned", "null-between", 200)
	}
	s.put(t, "versioned", "null-oldest", 2)
	until := new(time.Now().Add(48 * time.Hour).Truncate(time.Second))
	inParallel(n/10, func(i int) {
		key, size := fmt.Sprintf("%d/%d", i%7, i), []int{100, 0, 3000, 17_000, 900}[i%5]
		if i%101 == 2 {
			size = 1<<20 + i
		}
		s.put(t, "plain", key+".txt", size)
		s.put(t, "plain", key+"-headers", size, withHeaders, withTags)
		s.put(t, "plain", key+"-sum", size, func(in *s3.PutObjectInput) {
			in.ChecksumAlgorithm, in.StorageClass = "SHA256", "REDUCED_REDUNDANCY"
		})
		s.put(t, "plain", key+"-encrypted", size, func(in *s3.PutObjectInput) {
			in.ServerSideEncryption = "AES256"
			if i%100 == 0 {
				in.ServerSideEncryption = "aws:kms"
			}
		})
		for version := range 4 {
			s.put(t, "versioned", key, size+version)
			if version == i%4 {
				s.remove(t, "versioned", key, "")
			}
		}
		for _, mode := range []types.ObjectLockMode{"GOVERNANCE", "COMPLIANCE"} {
			s.put(t, "locked", key, size, func(in *s3.PutObjectInput) {
				in.ChecksumAlgorithm, in.ObjectLockMode, in.ObjectLockRetainUntilDate = "CRC32", mode, until
				in.ObjectLockLegalHoldStatus = []types.ObjectLockLegalHoldStatus{"ON", "OFF", ""}[i%3]
			})
		}
	})
	s.upload(t, s3.CreateMultipartUploadInput{Bucket: new("versioned"), Key: new("parts"), ChecksumAlgorithm: "CRC32",
		ContentType: new("a/b")}, 1, 2, 3)
	testutil.MustGet(s.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: new("plain"), Policy: new(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],` +
			`"Resource":["arn:aws:s3:::plain/0/*"]}]}`)}))(t)
}

// checkFilled checks what fill has made and a comparison does not see.
func (s *store) checkFilled(t *testing.T) {
	s.wantParts(t, "versioned", "parts", 1, 2, 3)
	for key, want := range map[string]int{"0/0.txt": 200, "1/1.txt": 403} {
		resp := testutil.MustGet(http.Get(s.url + "/plain/" + key))(t)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("an anonymous GET of %s: got %s, want %d", key, resp.Status, want)
		}
	}
	if _, err := s.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new("locked"), Key: new("1/1"),
		VersionId: &s.list(t, "locked", 1000)["1/1"][0].id, BypassGovernanceRetention: new(true)}); err == nil {
		t.Error("a version with a compliance retention was deleted")
	}
}

func TestSecondRunBringsOnlyTheChanges(t *testing.T) {
	t.Parallel()
	_, from := startServer(t)
	server, to := startServer(t)
	from.fill(t, 50)
	run := func(flags ...string) report {
		return migrate(t, server, from.env(), append([]string{"s3", from.url}, flags...)...)
	}
	dry := run("--dry-run")
	if made := testutil.MustGet(to.ListBuckets(t.Context(), nil))(t).Buckets; len(made) > 0 {
		t.Errorf("the dry run has made %d buckets", len(made))
	}
	first := run()
	first.wantSkipped(t)
	first.wantWork(t, dry.Work)
	if n := (&comparison{source: from}).all(t, to); first.Counts["versions verified by checksum"] != n {
		t.Errorf("the report has %v, want %d verified versions", first.Counts, n)
	}
	to.checkFilled(t)
	second := run()
	second.wantWork(t, nil)
	if !maps.Equal(first.Counts, second.Counts) {
		t.Errorf("the second report has %v, want %v", second.Counts, first.Counts)
	}

	versions := from.list(t, "versioned", 1000)["0/0"]
	from.remove(t, "versioned", "0/0", versions[0].id)
	from.remove(t, "plain", "1/1.txt", "")
	from.put(t, "plain", "0/0.txt", 10)
	from.setVersioning(t, "versioned", "Suspended")
	from.put(t, "versioned", "null-oldest", 20)
	testutil.MustGet(from.DeleteObjectTagging(t.Context(), &s3.DeleteObjectTaggingInput{
		Bucket: new("plain"), Key: new("0/0-headers"),
	}))(t)
	to.remove(t, "versioned", "0/0", versions[2].id) // comes back between its neighbors
	run().wantWork(t, map[string]int64{
		"versions copied": 3, "bytes copied": 131, "versions deleted": 2, "versions updated": 1,
		"bucket settings changed": 1,
	})
	(&comparison{source: from}).all(t, to)

	to.put(t, "plain", "0/0.txt", 5)
	to.put(t, "plain", "new", 5)
	from.create(t, "taken")
	from.put(t, "taken", "key", 1)
	to.create(t, "taken")
	late := run()
	late.wantSkipped(t, "plain/0/0.txt", "taken")
	late.wantWork(t, nil)
	run("--overwrite").wantSkipped(t)
	to.describe(t, "plain", "new", "")
	to.remove(t, "plain", "new", "")
	(&comparison{source: from}).all(t, to)
	if out, err := server.CLI("migrate", "report", late.ID); !strings.Contains(out, `"complete"`) {
		t.Errorf("the server's report: got %s, %v, want a complete migration", out, err)
	}
}

// fakeS3 serves one bucket without settings.
func fakeS3(t *testing.T, list http.HandlerFunc, get func(w http.ResponseWriter, key string)) *store {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			t.Errorf("the source got %s %s", r.Method, r.URL)
		case r.URL.Path == "/":
			fmt.Fprint(w, "<ListAllMyBucketsResult><Buckets><Bucket><Name>fake</Name></Bucket></Buckets>",
				"</ListAllMyBucketsResult>")
		case r.URL.Query().Has("list-type"):
			list(w, r)
		case r.URL.RawQuery != "":
			w.WriteHeader(http.StatusNotImplemented)
		default:
			get(w, strings.TrimPrefix(r.URL.Path, "/fake/"))
		}
	}))
	t.Cleanup(server.Close)
	return connect(server.URL, "any", "any")
}

const fakeEntry = "<Contents><Key>%s</Key><LastModified>%d-01-02T03:04:05.678Z</LastModified><ETag>%x</ETag></Contents>"

func TestHostileSourceStopsNothing(t *testing.T) {
	t.Parallel()
	server, to := startServer(t)
	body, long := []byte(strings.Repeat("x", 300<<10)), strings.Repeat("k", 1025)
	var broken, cut atomic.Bool
	from := fakeS3(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<ListBucketResult>")
		defer fmt.Fprint(w, "</ListBucketResult>")
		if broken.Load() {
			fmt.Fprint(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>same</NextContinuationToken>")
			return
		}
		for _, key := range []string{"damaged", "damaged-small", "sum", "lock", "redirect", long, "../good",
			"cut-once"} {
			fmt.Fprintf(w, fakeEntry, key, 2001, md5.Sum(body))
		}
		fmt.Fprintf(w, fakeEntry, "future", 2999, md5.Sum(body))
	}, func(w http.ResponseWriter, key string) {
		h, content := w.Header(), body
		switch key {
		case "damaged":
			content = body[1:]
		case "damaged-small":
			content = body[:9]
		case "sum":
			h.Set("X-Amz-Checksum-Crc32", "AAAAAA==")
		case "lock":
			h.Set("X-Amz-Object-Lock-Mode", "FOREVER")
		case "redirect":
			h.Set("Location", "/fake/good")
			w.WriteHeader(http.StatusFound)
		}
		h.Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
		h.Set("Content-Length", fmt.Sprint(len(content)))
		if key == "cut-once" && !cut.Swap(true) {
			content = body[:100<<10]
		}
		w.Write(content)
	})
	migrate(t, server, from.env(), "s3", from.url).wantSkipped(t,
		"fake/damaged", "fake/damaged-small", "fake/sum", "fake/lock", "fake/redirect", "fake/"+long, "fake/future")
	broken.Store(true)
	migrate(t, server, from.env(), "s3", from.url).wantSkipped(t, "fake")
	if got := to.list(t, "fake", 10); len(got) != 2 || got["../good"] == nil || got["cut-once"] == nil {
		t.Errorf("the target has %v, want the two sound objects", got)
	}
	current := testutil.MustGet(to.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: new("fake")}))(t).Contents
	if got := current[0].LastModified.Format(time.RFC3339Nano); got != "2001-01-02T03:04:05.678Z" {
		t.Errorf("the listing has the time %s, want that of the source", got)
	}
}

func TestPolicyLosesItsGrantsToOtherAccounts(t *testing.T) {
	t.Parallel()
	_, from := startServer(t)
	server, to := startServer(t)
	ctx, bucket := t.Context(), new("shared")
	from.create(t, *bucket)
	const rule = `{"Action":"s3:GetObject","Resource":"arn:aws:s3:::shared/*","Effect":`
	for _, effect := range []string{"Deny", "Allow"} {
		testutil.MustGet(from.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: bucket, Policy: new(
			`{"Statement":[` + rule + `"Allow","Principal":{"AWS":"222222222222"}},` +
				rule + `"Allow","Principal":"*","Condition":{"StringEquals":{"aws:PrincipalAccount":"222222222222"}}},` +
				rule + `"` + effect + `","Principal":"*"}]}`)}))(t)
		r := migrate(t, server, from.env(), "s3", from.url)
		r.wantSkipped(t, "shared?policy", "shared?policy")
		got := *testutil.MustGet(to.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: bucket}))(t).Policy
		if strings.Contains(got, "2222") || !strings.Contains(got, effect) {
			t.Errorf("the policy is %s, want only the %s for everybody", got, effect)
		}
		if strings.Contains(fmt.Sprint(r.Findings), "is public") != (effect == "Allow") {
			t.Errorf("with %s, the findings are %v, want a note only for a public policy", effect, r.Findings)
		}
	}
}

func TestSourceCannotLiftTheTargetsPublicAccessBlock(t *testing.T) {
	t.Parallel()
	_, from := startServer(t)
	server := harness.Start(t, harness.Options{Standalone: true, Args: []string{"--block-public-access"}})
	from.create(t, "none", "weak", "full")
	for _, b := range []string{"none", "weak"} {
		testutil.MustGet(from.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: &b, Policy: new(
			`{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::` + b + `"}}`)}))(t)
	}
	for b, on := range map[string]bool{"weak": false, "full": true} {
		testutil.MustGet(from.PutPublicAccessBlock(t.Context(), &s3.PutPublicAccessBlockInput{
			Bucket: &b, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{
				BlockPublicAcls: new(true), IgnorePublicAcls: &on, BlockPublicPolicy: &on, RestrictPublicBuckets: &on,
			},
		}))(t)
	}
	migrate(t, server, from.env(), "s3", from.url).wantSkipped(t,
		"none?policy", "weak?policy", "weak?publicAccessBlock")
}
