package server_test

import (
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
