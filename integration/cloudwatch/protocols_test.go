package cloudwatch

import (
	"compress/gzip"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func compress(text string) string {
	var packed strings.Builder
	z := gzip.NewWriter(&packed)
	_, _ = io.WriteString(z, text) // a Builder cannot fail
	_ = z.Close()
	return packed.String()
}

func TestFormsAndMalformedBodies(t *testing.T) {
	s, now := start(t).server, time.Now().UTC().Truncate(time.Minute)
	to := s.Target()
	const cborPath = "service/GraniteServiceVersion20100801/operation/PutMetricData"
	put := strings.ReplaceAll("Action=PutMetricData&Namespace=App&@MetricName=m&@Values.member.1=1.5&"+
		"@Values.member.2=4&@Counts.member.1=3&@Counts.member.2=1", "@", "MetricData.member.1.")
	get := "Action=GetMetricStatistics&Namespace=App&MetricName=m&Period=3600&StartTime=" + now.Format(time.RFC3339) +
		"&EndTime=" + now.Add(time.Hour).Format(time.RFC3339)
	for _, c := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"", put, 200, `<PutMetricDataResponse xmlns="http://monitoring.amazonaws.com/doc/2010-08-01/">`},
		{"services/CloudWatch", compress(put), 200, "<RequestId>"},
		{"", put + "&Color=red", 400, "<Code>ValidationError</Code><Message>This server does not support the parameter Color"},
		{"", strings.Replace(put, "App", "AWS/EC2", 1), 400, "<Code>InvalidParameterValue</Code>"},
		{"", compress(put)[:40], 400, "gzip"},
		{"", compress(put + strings.Repeat("&", 3<<20)), 413, "RequestEntityTooLarge"},
		{"", get + "&Statistics.member.1=Sum", 200, "<Sum>17.0</Sum><Unit>None</Unit></member></Datapoints>"},
		{"", get + "&ExtendedStatistics.member.1=p75", 200, "<entry><key>p75</key><value>1.5</value></entry>"},
		{"", get, 400, "InvalidParameterCombination"},
		{"", "Action=PutMetricStream", 400, "<Code>InvalidAction</Code>"},
		{cborPath, strings.Repeat("\x81", 10_000), 400, "SerializationException"},
		{cborPath, strings.Repeat("\x81", 100_000), 400, "too many values"},
		{cborPath, "\xa1\x6aMetricData\x9b\x00\x00\x00\x01\x00\x00\x00\x00", 400, "SerializationException"},
		{cborPath, "\xa2\x69Namespace\x61a\x69Namespace\x61b", 400, "SerializationException"},
		{cborPath, "\xa1\x69Namespace\x01", 400, "'Namespace' has the wrong type"},
		{cborPath, "\xa1\x6aMetricData\x81\xa1\x65Color\x01", 400, "parameter Color"},
	} {
		r, signer := &wire.Request{Method: "POST", Host: to.Host(), Path: "/" + c.path, Body: []byte(c.body)},
			to.Signer()
		signer.Service = "monitoring"
		if strings.HasPrefix(c.body, "\x1f\x8b") {
			r.Set("Content-Encoding", "gzip")
		}
		signer.SignV4(r, time.Now())
		if got := testutil.MustGet(to.Send(r))(t); got.Status != c.status ||
			!strings.Contains(string(got.Body), c.want) {
			t.Errorf("%.60q: got %d %q, want %d with %s", c.body, got.Status, got.Body, c.status, c.want)
		}
	}
}
