package server_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestAuditIsDeliveredWhenTheServerStops(t *testing.T) {
	c := settings(t.TempDir())
	c.Hypervisor, c.AuditBucket, c.AuditInterval = "off", "bucket", time.Hour
	r := withBucket(t, c)
	r.stop()
	testutil.Must(t, r.wait(t))
	c.AuditBucket = ""
	r = start(t, c)
	list, err := r.client(t).ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("bucket")})
	if err != nil || len(list.Contents) == 0 {
		t.Errorf("the bucket has no records after a stop (%v), want that of CreateBucket", err)
	}
	r.stop()
	testutil.Must(t, r.wait(t))
}

func TestMissingAuditBucketIsAProblemUntilItIsCreated(t *testing.T) {
	c := settings(t.TempDir())
	c.Hypervisor, c.AuditBucket, c.AuditInterval = "off", "trail", 20*time.Millisecond
	r := withBucket(t, c)
	shows := func(path, text string) bool {
		req := testutil.MustGet(http.NewRequest(http.MethodGet, r.Info().Admin+path, nil))(t)
		req.Close = true
		resp := testutil.MustGet(http.DefaultClient.Do(req))(t)
		defer resp.Body.Close()
		body := testutil.MustGet(io.ReadAll(resp.Body))(t)
		return resp.StatusCode == http.StatusOK && strings.Contains(string(body), text)
	}
	testutil.Eventually(t, "the server is ready, and shows the problem with its remedy", func() bool {
		return shows("/readyz", "--audit-bucket") && shows("/metrics", `aureole_health_problems{kind="audit"} 1`)
	})
	testutil.MustGet(r.client(t).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String("trail")}))(t)
	testutil.Eventually(t, "the problem is gone", func() bool {
		return shows("/metrics", `aureole_health_problems{kind="audit"} 0`)
	})
	r.stop()
	testutil.Must(t, r.wait(t))
}
