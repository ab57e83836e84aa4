package jsonapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// usage restarts the server, which stores its counts, and returns the root's quantities by usage type.
func usage(t *testing.T, s *harness.Server) map[string]float64 {
	newClient(t, s.Target()).must(tenant.JSON("kms", "TrentService.ListKeys", "{}")) // marks the last counts
	testutil.Must(t, s.Stop(t.Context()))
	testutil.Must(t, s.Start())
	c, all := newClient(t, s.Target()), map[string]float64{}
	day := func(n int) string { return time.Now().UTC().AddDate(0, 0, n).Format(time.DateOnly) }
	testutil.Eventually(t, "the usage", func() bool {
		var out struct {
			ResultsByTime []struct {
				Groups []struct {
					Keys    []string
					Metrics map[string]struct {
						Amount float64 `json:",string"`
					}
				}
			}
		}
		testutil.Must(t, json.Unmarshal(c.must(tenant.JSON("ce", "AWSInsightsIndexService.GetCostAndUsage",
			`{"TimePeriod":{"Start":%q,"End":%q},"Granularity":"DAILY","Metrics":["UsageQuantity"],`+
				`"GroupBy":[{"Type":"DIMENSION","Key":"USAGE_TYPE"}]}`, day(-1), day(2))), &out))
		clear(all)
		for _, period := range out.ResultsByTime {
			for _, g := range period.Groups {
				all[g.Keys[0]] += g.Metrics["UsageQuantity"].Amount
			}
		}
		return all["KMS-Requests"] > 0
	})
	return all
}

func TestRestoresRetrievalsAndLargePayloadsAreMetered(t *testing.T) {
	s := startServer(t)
	c, data := newClient(t, s.Target()), bytes.Repeat([]byte("x"), 512<<10)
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
	got := usage(t, s)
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
