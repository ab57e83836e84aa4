//go:build system

package ec2

import (
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// logFlows creates a flow log for the guest's subnet. The result waits until the bucket has files, and checks that they
// have some records of the guest: the direction, destination port and action of each.
func (m *testVM) logFlows(t *testing.T) (wantRecords func(...string)) {
	ctx, bucket := t.Context(), new("flows")
	store := s3.New(s3.Options{Region: m.Region, BaseEndpoint: &m.Endpoint, UsePathStyle: true,
		Credentials: m.Client.Options().Credentials})
	testutil.MustGet(store.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket}))(t)
	testutil.MustGet(m.CreateFlowLogs(ctx, &ec2.CreateFlowLogsInput{
		ResourceType: "Subnet", ResourceIds: []string{*m.describe(t, m.id).SubnetId}, TrafficType: "ALL",
		LogDestinationType: "s3", LogDestination: new("arn:aws:s3:::flows"),
		LogFormat: new("${instance-id} ${flow-direction} ${dstport} ${action}"),
	}))(t)
	return func(records ...string) {
		t.Helper()
		var text []byte
		testutil.Eventually(t, "the bucket has a file of the flow log", func() bool {
			for _, o := range testutil.MustGet(store.ListObjectsV2(ctx,
				&s3.ListObjectsV2Input{Bucket: bucket}))(t).Contents {
				body := testutil.MustGet(store.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: o.Key}))(t).Body
				text = append(text, testutil.MustGet(io.ReadAll(testutil.MustGet(gzip.NewReader(body))(t)))(t)...)
				body.Close()
			}
			return text != nil
		})
		for _, record := range records {
			if !strings.Contains(string(text), m.id+" "+record+"\n") {
				t.Errorf("the flow log lacks %q:\n%s", record, text)
			}
		}
	}
}
