package trace

import (
	"context"
	"encoding/json"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

type alone struct{}

func (alone) Name() string                                                { return "" }
func (alone) ServeTraces(func(context.Context, []byte) ([]byte, error))   {}
func (alone) QueryTraces(context.Context, []byte, func([]byte) error) int { return 0 }

// follow returns a Tracer with one reader, and that reader's poll.
func follow(t *testing.T, filter string) (*Tracer, func() Page) {
	tracer := &Tracer{Services: []string{"s3", "iam"}}
	tracer.Connect(alone{})
	q := Query{"reader", testutil.MustGet(ParseFilter(testutil.MustGet(url.ParseQuery(filter))(t)))(t)}
	poll := func() Page { return testutil.MustGet(tracer.Poll(t.Context(), q))(t) }
	poll()
	return tracer, poll
}

func TestFiltersSelectRequests(t *testing.T) {
	for filter, want := range map[string]string{
		"": "abcd", "service=IAM": "b", "action=getuser": "b", "account=111122223333": "b", "bucket=x": "a",
		"status=4xx": "b", "status=304": "d", "errors=true": "bc", "min-duration=1s": "c", "service=s3&errors=1": "c",
	} {
		tracer, poll := follow(t, filter)
		for _, e := range []awshttp.Event{
			{RequestID: "a", Service: "s3", Bucket: "x", Status: 200},
			{RequestID: "b", Service: "iam", Operation: "IAM:GetUser", Account: "111122223333", Status: 403},
			{RequestID: "c", Service: "s3", Status: 200, Code: "InternalError", Duration: time.Second},
			{RequestID: "d", Service: "s3", Status: 304, Code: "NotModified", Start: time.Now()},
			{RequestID: "e", Service: "admin", Operation: "aureole:" + Action, Status: 200},
		} {
			tracer.Observe(&e)
		}
		got := ""
		for _, r := range poll().Records {
			got += r.RequestID
		}
		if got != want {
			t.Errorf("%q selects %q, want %q", filter, got, want)
		}
	}
	for name, value := range map[string]string{"status": "4", "account": "red", "min-duration": "5", "bucket": ""} {
		if _, err := ParseFilter(url.Values{name: {value}}); err == nil {
			t.Errorf("%s=%s was accepted", name, value)
		}
	}
}

func TestSlowReaderLearnsWhatItHasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer, poll := follow(t, "")
		e := &awshttp.Event{Key: "key"}
		for range 10_000 {
			tracer.Observe(e)
		}
		if p := poll(); p.Dropped == 0 || p.Dropped+len(p.Records) != 10_000 || p.Began != nil {
			t.Errorf("got %d records and %d dropped, want some of each, and 10000 in all", len(p.Records), p.Dropped)
		}
		for n := 1; n <= maxReaders; n++ {
			if _, err := tracer.Poll(t.Context(), Query{Reader: strconv.Itoa(n)}); (err != nil) != (n == maxReaders) {
				t.Errorf("with %d readers, a further one got %v", n, err)
			}
		}
		time.Sleep(2 * idleTimeout)
		if n := testing.AllocsPerRun(100, func() { tracer.Observe(e) }); n > 0 {
			t.Errorf("without readers, a request costs %v allocations", n)
		}
		if p := poll(); len(p.Began) != 1 || p.Records != nil {
			t.Errorf("after a long pause: got %+v, want a trace that begins again", p)
		}
	})
}

func TestLinesHaveNoControlsAndNoSecrets(t *testing.T) {
	const hostile = "a\x1b[2J\n\x7f\u009b\u202e\U000e0041?X-Amz-Signature=SECRET"
	tracer, poll := follow(t, "")
	tracer.Observe(&awshttp.Event{
		Operation: "\x1b", Bucket: hostile, Key: hostile, UserAgent: hostile,
		Message: "SECRET", Err: sigv4.UnknownKey("SECRET"), Output: []byte("SECRET"),
	})
	r := poll().Records[0]
	for _, line := range []string{r.Text(), r.JSON()} {
		if strings.Contains(line, "SECRET") ||
			strings.ContainsFunc(line, func(c rune) bool { return c < 32 || c > 126 }) {
			t.Errorf("got the line %q", line)
		}
	}
	var decoded Record
	if err := json.Unmarshal([]byte(r.JSON()), &decoded); err != nil || decoded != r {
		t.Errorf("the JSON decodes to %+v, %v, want %+v", decoded, err, r)
	}
}
