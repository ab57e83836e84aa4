//go:build migration

package migration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// killingProxy passes requests on, and has the server killed at one step. Each request has three steps: before it is
// sent, in the middle of its upload, and after its effect.
type killingProxy struct {
	left   atomic.Int64 // steps until the kill
	pid    atomic.Int64
	killed atomic.Bool
}

var errKilled = errors.New("the server was killed")

func (p *killingProxy) step() bool {
	if p.left.Add(-1) != 0 {
		return false
	}
	_ = syscall.Kill(int(p.pid.Load()), syscall.SIGKILL)
	return true
}

func (p *killingProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.step() {
		p.killed.Store(true)
		return nil, errKilled
	}
	cut := false
	if r.ContentLength > 10_000 {
		data, _ := io.ReadAll(r.Body)
		if cut = p.step(); cut {
			data = data[:len(data)/2]
		}
		r.Body = io.NopCloser(bytes.NewReader(data))
	}
	response, err := http.DefaultTransport.RoundTrip(r.WithContext(context.WithoutCancel(r.Context())))
	if cut || p.step() {
		p.killed.Store(true)
	}
	return response, err
}

// TestKillsDuringTransitionsToMinIO follows an object of two parts through its transition, a longer retention and its
// deletion, again and again. Each round kills the server one step later, until a round has no such step.
func TestKillsDuringTransitionsToMinIO(t *testing.T) {
	far := startMinIO(t)
	for _, bucket := range []string{"locked", "plain"} {
		t.Run(bucket, func(t *testing.T) {
			r := startColdRounds(t, far.store, bucket)
			steps := int64(1)
			for ; r.round(steps); steps++ {
			}
			t.Logf("killed at each of %d steps", steps-1)
			if steps < 15 {
				t.Error("a transition and a deletion have more steps")
			}
			if r.locked {
				r.comply()
			}
		})
	}
}

type coldRounds struct {
	t         *testing.T
	server    *harness.Server
	near, far *store
	proxy     killingProxy
	bucket    string // on both sides
	locked    bool
}

func startColdRounds(t *testing.T, far *store, bucket string) *coldRounds {
	r := &coldRounds{t: t, far: far, bucket: bucket, locked: bucket == "locked"}
	r.server = harness.Start(t, harness.Options{Standalone: true,
		Args: []string{"--delete-grace", "1s", harness.NoJournal}})
	r.near = connect(r.server.Endpoint, r.server.AccessKey, r.server.SecretKey)
	forward := httputil.NewSingleHostReverseProxy(testutil.MustGet(url.Parse(far.url))(t))
	forward.Transport, forward.ErrorLog = &r.proxy, slog.NewLogLogger(slog.DiscardHandler, 0)
	front := httptest.NewServer(forward)
	t.Cleanup(front.Close)
	for _, s := range []*store{r.near, far} {
		testutil.MustGet(s.CreateBucket(t.Context(),
			&s3.CreateBucketInput{Bucket: &bucket, ObjectLockEnabledForBucket: &r.locked}))(t)
	}
	testutil.MustGet(r.server.CLI("admin", "target", "put", bucket, "--kind", "s3", "--url", front.URL,
		"--access-key", far.access, "--secret", far.secret))(t)
	testutil.MustGet(r.server.CLI("admin", "cold", "map", "GLACIER_IR", bucket))(t)
	testutil.MustGet(r.near.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: new("k")},
			Transitions: []types.Transition{{Date: new(time.Unix(86400*18000, 0)), StorageClass: "GLACIER_IR"}},
		}}},
	}))(t)
	return r
}

// round reports whether the server was killed.
func (r *coldRounds) round(step int64) bool {
	t, key, until := r.t, "k", time.Now().Add(time.Hour).Truncate(time.Second)
	in := s3.CreateMultipartUploadInput{Bucket: &r.bucket, Key: &key}
	if r.locked {
		in.ObjectLockMode, in.ObjectLockRetainUntilDate = "GOVERNANCE", &until
	}
	version := optional(r.near.upload(t, in, 1, 2))
	want := r.read(key)
	step = r.settle(step, 1, func() { _, _ = r.server.CLI("admin", "lifecycle") })
	r.wantPieces(2, "GOVERNANCE", until)
	remove := &s3.DeleteObjectInput{Bucket: &r.bucket, Key: &key}
	if r.locked {
		until = until.Add(time.Hour)
		step = r.settle(step, 1, func() { r.retain("GOVERNANCE", until) })
		r.wantPieces(2, "GOVERNANCE", until)
		remove.VersionId, remove.BypassGovernanceRetention = version, new(true)
	}
	r.restart() // the blobs on the device are released, and still wait for the collector
	testutil.Eventually(t, "the device has no blobs", func() bool {
		testutil.MustGet(r.server.CLI("admin", "gc"))(t)
		return testutil.MustGet(r.server.Ring())(t).Devices[0].Blobs == 0
	})
	if !bytes.Equal(r.read(key), want) {
		t.Fatal("the body has changed in its transition")
	}
	step = r.settle(step, 0, func() { _, _ = r.near.DeleteObject(t.Context(), remove) })
	r.wantPieces(0, "", until)
	return step <= 0
}

// comply makes the retention of a cold version one of COMPLIANCE, and extends that.
func (r *coldRounds) comply() {
	r.settle(0, 1, func() {
		r.near.put(r.t, r.bucket, "k", 200_000, func(in *s3.PutObjectInput) { in.StorageClass = "GLACIER_IR" })
	})
	for i, mode := range []string{"GOVERNANCE", "COMPLIANCE", "COMPLIANCE"} {
		until := time.Now().Add(time.Duration(i+1) * time.Hour).Truncate(time.Second)
		r.settle(2, 1, func() { r.retain(mode, until) })
		r.wantPieces(1, mode, until)
	}
}

func (r *coldRounds) retain(mode string, until time.Time) {
	_, _ = r.near.PutObjectRetention(r.t.Context(), &s3.PutObjectRetentionInput{
		Bucket: &r.bucket, Key: new("k"), BypassGovernanceRetention: new(true),
		Retention: &types.ObjectLockRetention{Mode: types.ObjectLockRetentionMode(mode), RetainUntilDate: &until},
	})
}

func (r *coldRounds) restart() {
	r.server.Kill()
	testutil.Must(r.t, r.server.Start())
}

// settle makes a change, whose response the kill may take, and waits until the work for that change is done. It
// returns how many of the steps until the kill are left.
func (r *coldRounds) settle(steps int64, bodies int, change func()) int64 {
	r.proxy.pid.Store(int64(r.server.PID()))
	r.proxy.left.Store(steps)
	change()
	testutil.EventuallySucceeds(r.t, "the cold store has settled", func() error {
		if r.proxy.killed.Swap(false) {
			r.restart()
		}
		var got struct {
			Busy   bool
			Stores []struct{ Bodies int }
		}
		out, err := r.server.CLI("admin", "cold", "status")
		if err != nil || json.Unmarshal([]byte(out), &got) != nil || got.Busy || got.Stores[0].Bodies != bodies {
			return fmt.Errorf("%s: %v", out, err)
		}
		return nil
	})
	return r.proxy.left.Swap(0)
}

func (r *coldRounds) read(key string) []byte {
	out := testutil.MustGet(r.near.GetObject(r.t.Context(), &s3.GetObjectInput{Bucket: &r.bucket, Key: &key}))(r.t)
	defer out.Body.Close()
	return testutil.MustGet(io.ReadAll(out.Body))(r.t)
}

// wantPieces checks everything that MinIO has besides the marker of the store.
func (r *coldRounds) wantPieces(n int, mode string, until time.Time) {
	t, ctx := r.t, r.t.Context()
	t.Helper()
	list := testutil.MustGet(r.far.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: &r.bucket}))(t)
	uploads := testutil.MustGet(r.far.ListMultipartUploads(ctx, &s3.ListMultipartUploadsInput{Bucket: &r.bucket}))(t)
	if len(list.Versions) != n+1 || len(list.DeleteMarkers)+len(uploads.Uploads) > 0 {
		t.Fatalf("MinIO has %d versions, %d delete markers and %d uploads, want only %d versions", len(list.Versions),
			len(list.DeleteMarkers), len(uploads.Uploads), n+1)
	}
	for _, v := range list.Versions {
		if !r.locked || path.Base(*v.Key) == "README" {
			continue
		}
		head := testutil.MustGet(r.far.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &r.bucket, Key: v.Key}))(t)
		if string(head.ObjectLockMode) != mode || !aws.ToTime(head.ObjectLockRetainUntilDate).Equal(until) {
			t.Fatalf("%s has %q until %v, want %s until %v", *v.Key, head.ObjectLockMode,
				head.ObjectLockRetainUntilDate, mode, until)
		}
	}
}
