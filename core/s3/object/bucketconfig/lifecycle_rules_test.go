package bucketconfig_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestLifecycleRulesMatchTestdata runs the files in testdata/lifecycle. The flag -rewrite updates their expected
// output. The commands are:
//
//	rules [minimum=M]                  validates the input, one JSON rule per line, and makes it the configuration
//	current now=T                      evaluates each input line as a current version
//	noncurrent now=T                   evaluates each input line as a noncurrent version
//	expiry, upload                     say when each input line expires, or is aborted as an upload
//
// An input line is a key followed by any of modified=T, size=N, class=C, tag=K:V, marker, and for noncurrent versions
// since=T and rank=N. Times are days in January 2030, such as 5 or 5T12:00.
func TestLifecycleRulesMatchTestdata(t *testing.T) {
	datadriven.Walk(t, "testdata/lifecycle", func(t *testing.T, path string) {
		var config *bucketconfig.Lifecycle
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "rules" {
				config = &bucketconfig.Lifecycle{}
				d.MaybeScanArgs(t, "minimum", &config.MinimumSize)
				return setRules(t, config, d.Input)
			}
			now := "1"
			d.MaybeScanArgs(t, "now", &now)
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				v := parseVersion(t, line)
				fmt.Fprintf(&out, "%s: %s\n", v.Key, decide(t, config, d.Cmd, parseDay(t, now), v))
			}
			return out.String()
		})
	})
}

func setRules(t *testing.T, config *bucketconfig.Lifecycle, input string) string {
	for line := range strings.Lines(input) {
		rule := bucketconfig.LifecycleRule{Enabled: true, Filter: &bucketconfig.Filter{}}
		decoder := json.NewDecoder(strings.NewReader(line))
		decoder.DisallowUnknownFields()
		testutil.Must(t, decoder.Decode(&rule))
		config.Rules = append(config.Rules, rule)
	}
	if err := config.Validate(bucketconfig.TransitionAll128K); err != nil {
		return "refused: " + string(errs.ReasonOf(err))
	}
	return "ok"
}

func decide(t *testing.T, config *bucketconfig.Lifecycle, command string, now time.Time, v version) string {
	var action bucketconfig.Action
	var expiry *bucketconfig.Expiry
	switch command {
	case "current":
		action = config.Evaluate(bucketconfig.CalendarDay, now, v.Version)
	case "noncurrent":
		action = config.EvaluateNoncurrent(bucketconfig.CalendarDay, now, v.Version, v.rank, v.since)
	case "expiry":
		expiry = config.Expiry(v.Version)
	case "upload":
		expiry = config.Aborts(bucketconfig.CalendarDay, v.Key, v.Modified)
	default:
		t.Fatalf("unknown command %q", command)
	}
	switch {
	case expiry != nil:
		return expiry.Date.Format("2006-01-02 15:04") + " by " + expiry.Rule
	case action.Expire:
		return "expire"
	case action.Move:
		return "move to " + storageclass.Name(action.Class)
	}
	return "keep"
}

type version struct {
	bucketconfig.Version
	rank  int
	since time.Time
}

func parseVersion(t *testing.T, line string) version {
	fields := strings.Fields(line)
	v := version{Version: bucketconfig.Version{Key: fields[0], Modified: parseDay(t, "1")}}
	for _, field := range fields[1:] {
		switch name, value, _ := strings.Cut(field, "="); name {
		case "modified":
			v.Modified = parseDay(t, value)
		case "since":
			v.since = parseDay(t, value)
		case "size":
			v.Size = testutil.MustGet(strconv.ParseInt(value, 10, 64))(t)
		case "rank":
			v.rank = testutil.MustGet(strconv.Atoi(value))(t)
		case "class":
			v.Class = testutil.MustGet(storageclass.Parse(value))(t)
		case "tag":
			v.Tags = append(v.Tags, strings.SplitN(value, ":", 2)...)
		case "marker":
			v.Marker = true
		default:
			t.Fatalf("unknown field %q in %q", name, line)
		}
	}
	return v
}

func parseDay(t *testing.T, text string) time.Time {
	if !strings.Contains(text, "T") {
		text += "T00:00"
	}
	return testutil.MustGet(time.Parse("2006-01-2T15:04", "2030-01-"+text))(t)
}

// People write 999999 days for "never".
func TestRulesOfManyCenturiesAreNotDue(t *testing.T) {
	now, day := time.Now(), bucketconfig.CalendarDay
	v := bucketconfig.Version{Key: "k", Modified: now.AddDate(-10, 0, 0)}
	for _, days := range []int{106_752, 365_000, 999_999, 1<<31 - 1} {
		c := bucketconfig.Lifecycle{Rules: []bucketconfig.LifecycleRule{{
			Enabled: true, Prefix: new(""), AbortDays: &days, Expiration: &bucketconfig.Expiration{Days: &days},
			Noncurrent: &bucketconfig.NoncurrentExpiration{Days: days},
		}}}
		if c.Evaluate(day, now, v).Expire || c.EvaluateNoncurrent(day, now, v, 0, v.Modified).Expire ||
			c.Aborts(day, v.Key, v.Modified).Date.Before(now) {
			t.Errorf("a rule of %d days deletes what is ten years old", days)
		}
	}
}
