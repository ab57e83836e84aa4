package s3api_test

import (
	"fmt"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestRequestMetricsCountWhatTheirFiltersSelect(t *testing.T) {
	store := localtest.OpenShards(t, vfs.NewMem(), 2)
	quotas := testutil.MustGet(quota.Open(t.Context(), quota.Config{Store: store}))(t)
	defer quotas.Close()
	series := metric.NewStore(metric.Config{Store: store, Shards: 2, Quotas: quotas})
	recorder := metric.NewRecorder(metric.RecorderConfig{Node: "n", Deliver: series.Accept, Logger: slog.Default()})
	f := start(t, func(c *s3api.Config) { c.Recorder = recorder })
	f.bucket("bkt")
	f.bucket("plain")
	configure := func(id, filter string) response {
		return f.do("PUT", "/bkt?metrics&id="+id, enclose("MetricsConfiguration", enclose("Id", id)+filter))
	}
	const tag = "<Tag><Key>team</Key><Value>red</Value></Tag>"
	wantBody(t, configure("x", "<Filter><AccessPointArn>a</AccessPointArn></Filter>"), 501, "access points")
	wantBody(t, configure("prefix", "<Filter><Prefix>a/</Prefix></Filter>"), 204)
	wantBody(t, configure("both", "<Filter><And><Prefix>a/</Prefix>"+tag+"</And></Filter>"), 204)
	wantBody(t, configure("deleted", enclose("Filter", tag)), 204)
	wantBody(t, configure("all", ""), 204)

	f.do("PUT", "/bkt/a/red", "12345\n", "x-amz-tagging: team=red")
	f.do("DELETE", "/bkt?metrics&id=deleted", "")
	f.do("PUT", "/bkt/b/red", "1", "x-amz-tagging: team=red")
	f.do("PUT", "/bkt/a/blue", "12", "x-amz-tagging: team=blue")
	f.do("GET", "/bkt/a/red", "")
	f.do("PUT", "/plain/copy", "", "x-amz-copy-source: bkt/b/red")
	f.do("DELETE", "/bkt/a/red", "")
	f.anonymous("HEAD", "/bkt/a/blue", "")
	f.do("GET", "/bkt?list-type=2&prefix=a", "")
	f.do("POST", "/bkt/c?uploads", "")
	wantBody(t, f.do("POST", "/bkt/a/blue?select&select-type=2", enclose("SelectObjectContentRequest",
		"<Expression>select * from S3Object</Expression><ExpressionType>SQL</ExpressionType>"+
			"<InputSerialization><CSV/></InputSerialization><OutputSerialization><CSV/></OutputSerialization>")), 200)

	for _, c := range []struct {
		filter, name, statistic string
		want                    float64
	}{
		{"all", "AllRequests", "Sum", 11}, {"all", "PutRequests", "Sum", 3}, {"all", "GetRequests", "Sum", 2},
		{"all", "DeleteRequests", "Sum", 1}, {"all", "ListRequests", "Sum", 1}, {"all", "PostRequests", "Sum", 1},
		{"all", "HeadRequests", "Sum", 1}, {"all", "SelectRequests", "Sum", 1}, {"all", "SelectBytesScanned", "Sum", 2},
		{"all", "SelectBytesReturned", "Sum", 3}, {"all", "FirstByteLatency", "SampleCount", 11},
		{"prefix", "4xxErrors", "Average", 1.0 / 6}, {"prefix", "5xxErrors", "SampleCount", 6},
		{"both", "AllRequests", "Sum", 3}, {"both", "BytesUploaded", "Sum", 6}, {"both", "BytesDownloaded", "p50", 6},
		{"deleted", "AllRequests", "Sum", 1},
	} {
		q := metric.Stat{Namespace: "AWS/S3", Name: c.name, Statistic: c.statistic, Period: 86400,
			Dimensions: []metric.Dimension{{Name: "BucketName", Value: "bkt"}, {Name: "FilterId", Value: c.filter}}}
		testutil.EventuallySucceeds(t, fmt.Sprint(c), func() error { // a stream is counted after its last byte
			f.server.CollectMetrics()
			testutil.Must(t, recorder.Flush(t.Context()))
			points, err := series.Read(t.Context(), testAccount, &q, time.Now().Unix()-3600, math.MaxInt64)
			for _, p := range points {
				if got, _ := p.Data.Statistic(c.statistic); got == c.want {
					return nil
				}
			}
			return fmt.Errorf("got %v, %w", points, err)
		})
	}
}
