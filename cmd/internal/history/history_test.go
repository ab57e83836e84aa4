package history

import (
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func openStore(t *testing.T) *metric.Store {
	store := localtest.OpenShards(t, vfs.NewMem(), 2)
	quotas := testutil.MustGet(quota.Open(t.Context(), quota.Config{Store: store}))(t)
	t.Cleanup(func() { quotas.Close() })
	return metric.NewStore(metric.Config{Store: store, Shards: 2, Quotas: quotas})
}

func recorderOf(store *metric.Store, node string) *metric.Recorder {
	return metric.NewRecorder(metric.RecorderConfig{Node: node, Deliver: store.Accept, Logger: slog.Default()})
}

func TestRegionSumsTheRequestsOfItsNodes(t *testing.T) {
	store, minute := openStore(t), time.Now().Add(-5*time.Minute)
	for node, e := range map[string]awshttp.Event{
		"a": {Service: "s3", Status: 200, Duration: time.Millisecond, BytesOut: 100},
		"b": {Service: "s3", Status: 503, Duration: time.Second, BytesIn: 7},
		"c": {Service: "ec2", Status: 400, Duration: 20 * time.Millisecond},
		"d": {Service: "sqs", Operation: "sqs:ReceiveMessage", Status: 200, Duration: 20 * time.Second},
		"e": {Service: "admin", Status: 200},
	} {
		s := NodeSampler{Node: node, Recorder: recorderOf(store, node), Requests: new(Requests)}
		for range 300 {
			s.Requests.Observe(&e)
		}
		s.Collect(t.Context(), minute)
		s.Collect(t.Context(), minute) // counts nothing again
		testutil.Must(t, s.Recorder.Flush(t.Context()))
	}
	for node, values := range map[string]map[string]float64{"a": {"requests": 1}, "": {
		"requests": 4, "clientErrors": 1, "serverErrors": 1, "bytesIn": 7, "bytesOut": 100,
		"s3LatencyP50": 0.001, "s3LatencyP99": 1, "apiLatencyP99": 0.02,
	}} {
		h := testutil.MustGet(Read(t.Context(), store, node, 3600, 300))(t)
		for name, want := range values {
			if got := h.Series[name]; len(got) != 1 || math.Abs(got[0].Value/want-1) > 0.05 {
				t.Errorf("%s of %q = %v, want %v", name, node, got, want)
			}
		}
	}
	for _, bad := range [][2]int{{60, 0}, {90, 90}, {-60, 60}, {2 * 86400, 60}, {30 * 86400, 86400}} {
		if _, err := Read(t.Context(), store, "", bad[0], bad[1]); err == nil {
			t.Errorf("the seconds and the period %v were accepted", bad)
		}
	}
}

func TestForecastSaysOnlyWhatTheHistoryShows(t *testing.T) {
	growing := func(h int64) Disks { return Disks{Devices: 1, Used: 10 * h, Free: 1e6 - 10*h} }
	for name, c := range map[string]struct {
		hours, left int64
		at          func(hour int64) Disks
		want        string // if filling, then in ten days
	}{
		"new":           {0, 2400, growing, "unknown"},
		"young":         {20, 2400, growing, "unknown"},
		"growing":       {48, 2400, growing, "filling"},
		"slow":          {48, 1e18, growing, "distant"},
		"full":          {2, 0, growing, "full"},
		"shrinking":     {48, 2400, func(h int64) Disks { return growing(100 - h) }, "steady"},
		"other files":   {48, 2400, func(h int64) Disks { return Disks{1, 5, 1e6 - 10*h, 0} }, "filling"},
		"enlarged disk": {48, 2400, func(h int64) Disks { return Disks{1, 10 * h, 1e6 + h/30*1e6, 0} }, "filling"},
		"lost disk":     {48, 2400, func(h int64) Disks { return Disks{2 - h/30, 5, 2e6 - h/30*1e6, 0} }, "steady"},
	} {
		store, now := openStore(t), time.Now()
		r := recorderOf(store, "a")
		for h := range c.hours {
			r.Record(metric.OperatorSource(""), now.Add(time.Duration(h-c.hours)*time.Hour), c.at(h).values()...)
		}
		testutil.Must(t, r.Flush(t.Context()))
		f := testutil.MustGet(Predict(t.Context(), store, Disks{Devices: 1, Left: c.left}))(t)
		if f.Outlook != c.want || (f.Full.Sub(now).Round(24*time.Hour) == 240*time.Hour) != (c.want == "filling") {
			t.Errorf("%s: got %+v, want %s", name, f, c.want)
		}
	}
}

func BenchmarkObserve(b *testing.B) {
	r, e := new(Requests), &awshttp.Event{Service: "s3", Status: 200, Duration: time.Millisecond, BytesOut: 100}
	for b.Loop() {
		r.Observe(e)
	}
}
