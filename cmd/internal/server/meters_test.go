package server_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

// quantities restarts the server, which stores its counts, and returns an account's quantities by usage type.
func (s *cloud) quantities(r *resident) map[string]float64 {
	r.must(tenant.JSON("kms", "TrentService.ListKeys", "{}")) // marks the last counts
	s.restart()
	r.awaitUsageTypes(nil, "awskms KMS-Requests")
	all := map[string]float64{}
	for key, quantity := range r.billed("UsageQuantity", "SERVICE_CODE", "USAGE_TYPE", nil) {
		_, usageType, _ := strings.Cut(key, " ")
		all[usageType] += quantity.InexactFloat64()
	}
	return all
}

func TestConfirmationsIgnoreTheDeliveryPolicyAndAreMetered(t *testing.T) {
	cloudtest.Run(t, func(t *testing.T, c *cloudtest.Cloud) {
		var requests atomic.Int64
		endpoint := c.Serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(http.StatusTooManyRequests)
		}))
		s := cloudOf(t, c.Start())
		r := s.newResident("A", 0)
		topic := r.must(tenant.Query("sns", "CreateTopic", "Name=t")).Text("TopicArn")
		r.must(tenant.Query("sns", "Subscribe", "TopicArn=%s&Protocol=http&Endpoint=%s&"+
			"Attributes.entry.1.key=DeliveryPolicy&Attributes.entry.1.value=%s", topic, endpoint,
			url.QueryEscape(`{"healthyRetryPolicy":{"numRetries":100,"numNoDelayRetries":100}}`)))
		time.Sleep(5 * time.Minute)
		if got := requests.Load(); got < 1 || got > 4 {
			t.Fatalf("an endpoint that has confirmed nothing got %d requests, want 1 to 4", got)
		}
		if got := s.quantities(r)["DeliveryAttempts-HTTP"]; got != float64(requests.Load()) {
			t.Errorf("%v failed attempts were metered, want %d", got, requests.Load())
		}
	})
}

func TestRestoresRetrievalsAndLargePayloadsAreMetered(t *testing.T) {
	inVirtualTime(t, testRestoresRetrievalsAndLargePayloadsAreMetered)
}

func testRestoresRetrievalsAndLargePayloadsAreMetered(t *testing.T, s *cloud) {
	c, data := s.newResident("A", 0), bytes.Repeat([]byte("x"), 512<<10)
	c.must(tenant.REST("s3", "PUT", "/archive", nil))
	for _, class := range []string{"DEEP_ARCHIVE", "GLACIER_IR"} {
		put := tenant.REST("s3", "PUT", "/archive/"+class, data)
		put.Request.Set("x-amz-storage-class", class)
		c.must(put)
	}
	for _, days := range []int{1000, 3650} {
		c.must(tenant.REST("s3", "POST", "/archive/DEEP_ARCHIVE?restore",
			fmt.Appendf(nil, "<RestoreRequest><Days>%d</Days></RestoreRequest>", days)))
	}
	c.must(tenant.REST("s3", "GET", "/archive/DEEP_ARCHIVE", nil))
	c.must(tenant.REST("s3", "GET", "/archive/GLACIER_IR", nil))

	c.must(tenant.JSON("sqs", "AmazonSQS.CreateQueue", `{"QueueName":"q"}`))
	c.must(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"QueueUrl":"q","MessageBody":%q}`, data))
	c.must(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage", `{"QueueUrl":"q"}`))

	id := c.must(tenant.REST("ebs", "POST", "/snapshots", []byte(`{"VolumeSize":1}`))).Text("SnapshotId")
	block, sum := tenant.REST("ebs", "PUT", "/snapshots/"+id+"/blocks/0", data), sha256.Sum256(data)
	block.Request.Set("x-amz-data-length", fmt.Sprint(len(data)))
	block.Request.Set("x-amz-checksum", base64.StdEncoding.EncodeToString(sum[:]))
	block.Request.Set("x-amz-checksum-algorithm", "SHA256")
	c.must(block)
	complete := tenant.REST("ebs", "POST", "/snapshots/completion/"+id, nil)
	complete.Request.Set("x-amz-changedblockscount", "1")
	c.must(complete)
	token := c.must(tenant.REST("ebs", "GET", "/snapshots/"+id+"/blocks", nil)).Text("BlockToken")
	c.must(tenant.REST("ebs", "GET", "/snapshots/"+id+"/blocks/0?blockToken="+url.QueryEscape(token), nil))

	const size = 1.0 / 2048 // of data, in GiB
	got := s.quantities(c)
	for usageType, want := range map[string]float64{
		"Retrieval-GDA": size, "Retrieval-GIR": size, "RestoredCopy-ByteDays": 3650 * size,
		"EBS:directAPI.snapshot.Get": 1, "EBS:directAPI.snapshot.Put": 1, "EBS:directAPI.snapshot.List": 1,
		"DataTransfer-In-Bytes": 4 * size, "DataTransfer-Out-Bytes": 4 * size, // two objects, a message and a block
		"Requests-Tier1": 5 + 1 + 2*9, // of S3; CreateQueue; nine chunks for the message with its envelope
	} {
		if math.Abs(got[usageType]-want) > want/100 {
			t.Errorf("%s is %v, want %v", usageType, got[usageType], want)
		}
	}
}
