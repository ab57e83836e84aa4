package clients

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestGoSDKQuota(t *testing.T) {
	s := harness.Start(t, harness.Options{})
	c := goClient(t, s)
	ctx := t.Context()
	b := newBucket(t, c)
	put := func(key string, size int) error {
		_, err := c.PutObject(ctx, &s3.PutObjectInput{
			Bucket: &b, Key: &key, Body: bytes.NewReader(harness.Bytes(1, size)),
		})
		return err
	}
	testutil.MustGet(s.CLI("admin", "quota", "set", "--bucket", b, "--bytes", "100KiB"))(t)
	testutil.Must(t, put("a", 90_000))
	wantCode(t, put("b", 20_000), "QuotaExceeded", 403)
	absent(t, c, b, "b")
	_, err := c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &b, Key: aws.String("b"), CopySource: aws.String(b + "/a")})
	wantCode(t, err, "QuotaExceeded", 403)
	up := testutil.MustGet(
		c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &b, Key: aws.String("m")}))(t)
	_, err = c.UploadPart(ctx,
		&s3.UploadPartInput{Bucket: &b, Key: aws.String("m"), UploadId: up.UploadId, PartNumber: aws.Int32(1),
			Body: bytes.NewReader(harness.Bytes(1, 20_000))})
	wantCode(t, err, "QuotaExceeded", 403)

	var q struct{ MaxBytes, UsedBytes, UsedObjects int64 }
	if err := json.Unmarshal([]byte(testutil.MustGet(s.CLI("admin", "quota", "get", "--bucket", b))(t)),
		&q); err != nil || q.MaxBytes != 100<<10 || q.UsedBytes != 90_000 {
		t.Errorf("quota = %+v, %v", q, err)
	}
	testutil.MustGet(c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b, Key: aws.String("a")}))(t)
	if err := put("b", 100<<10); err != nil {
		t.Error(err)
	}
	for _, bad := range [][]string{
		{"set", "--bytes", "1"}, {"set", "--bucket", b, "--bytes", "x"}, {"set", "--bucket", "none-such"},
		{"set", "--account", "1", "--bytes", "1"},
	} {
		if out, err := s.CLI(append([]string{"admin", "quota"}, bad...)...); err == nil {
			t.Errorf("quota %v: %s", bad, out)
		}
	}
	testutil.MustGet(s.CLI("admin", "quota", "set", "--bucket", b))(t)
	if err := put("c", 1); err != nil {
		t.Error(err)
	}
}

func TestOperatorSetsAndListsNamedQuotasOfAnAccount(t *testing.T) {
	s := harness.Start(t, harness.Options{Args: []string{"--quota", "volume-bytes=1TiB"}})
	type status struct {
		Limit, Used int64
		Own         bool
	}
	type account struct {
		Account  string
		MaxBytes int64
		Quotas   map[string]status
	}
	run := func(into any, args ...string) {
		t.Helper()
		out := testutil.MustGet(s.CLI(append([]string{"admin", "quota"}, args...)...))(t)
		testutil.Must(t, json.Unmarshal([]byte(out), into))
	}
	var all []account
	run(&all, "list", "--all")
	if len(all) != 1 || all[0].Quotas["volume-bytes"] != (status{Limit: 1 << 40}) {
		t.Fatalf("all accounts have the quotas %+v, want one account with the default of 1 TiB of volumes", all)
	}
	id := all[0].Account
	run(new(account), "set", "--account", id, "images=3", "instances=unlimited", "volumes=9")
	run(new(account), "set", "--account", id, "volumes=default")
	run(new(account), "set", "--account", id, "--bytes", "1KiB")

	c := goClient(t, s)
	b := newBucket(t, c)
	put := &s3.PutObjectInput{Bucket: &b, Key: aws.String("a"), Body: bytes.NewReader(harness.Bytes(1, 1000))}
	testutil.MustGet(c.PutObject(t.Context(), put))(t)
	put.Key, put.Body = aws.String("b"), bytes.NewReader(harness.Bytes(1, 25))
	_, err := c.PutObject(t.Context(), put)
	wantCode(t, err, "QuotaExceeded", 403)

	run(&all, "list")
	if len(all) != 1 || all[0].MaxBytes != 1024 {
		t.Fatalf("the list is %+v, want one account with 1024 bytes", all)
	}
	for name, want := range map[string]status{
		"bytes": {1024, 1000, true}, "objects": {-1, 1, false}, "images": {3, 0, true}, "instances": {-1, 0, true},
		"volumes": {20_000, 0, false},
	} {
		if got := all[0].Quotas[name]; got != want {
			t.Errorf("the quota %s is %+v, want %+v", name, got, want)
		}
	}
	for _, bad := range []string{"such=1", "images=-1", "images=1GiB", "images", "bytes=0"} {
		if out, err := s.CLI("admin", "quota", "set", "--account", id, bad); err == nil {
			t.Errorf("setting %s returned %s, want an error", bad, out)
		}
	}
}
