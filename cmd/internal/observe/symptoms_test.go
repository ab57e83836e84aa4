package observe_test

import (
	"cmp"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/cmd/internal/observe"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/storage/blobpool"
)

func TestOnlyTheServersFailuresAreSymptoms(t *testing.T) {
	type event = awshttp.Event
	full := &errs.E{Kind: errs.NoSpace, Resource: "canary", Err: blobpool.ErrNoSpace}
	broken := fmt.Errorf("canary: %w", syscall.EIO)
	for _, tc := range []struct {
		event
		want string
	}{
		{event{Status: 503, Code: "ServiceUnavailable", Err: full}, "no space"},
		{event{Status: 500, Code: "InsufficientInstanceCapacity", Err: full}, "no space"},
		{event{Status: 200, Code: "InternalError", Truncated: true, Err: broken}, "a disk fails"},
		{event{Status: 200, PartErr: broken}, "a disk fails"},
		{event{Status: 500, Code: "InternalFailure"}, "s3:PutObject"},
		{event{Status: 200, Err: syscall.EPIPE}, ""},
		{event{Status: 400, Code: "IncompleteBody", Err: syscall.ECONNRESET}, ""},
		{event{Status: 501, Code: "NotImplemented", Err: broken}, ""},
		{event{Status: 503, Code: "SlowDown"}, ""},
		{event{Status: 503, Code: "SlowDown", Err: errs.New(errs.Unavailable, "SlowDown", "")}, ""},
		{event{Status: 500, Code: "InsufficientAddressCapacity",
			Err: errs.New(errs.Unavailable, "InsufficientAddressCapacity", "")}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := observe.Symptoms{
				Stalls: httpd.NewClients(1, 1, nil).Stalls, Troubles: new(controller.Metrics).Troubles,
			}
			tc.Service, tc.Operation, tc.Key, tc.Message = "s3", "PutObject", "canary", "canary"
			s.Observe(&tc.event)
			for _, want := range []string{cmp.Or(tc.want, "[]"), "[]"} {
				time.Sleep(30 * time.Second)
				s.Observe(&event{Service: "s3", Operation: "PutObject", Status: 200})
				v := health.Assess(health.Observation{Reports: map[string]health.Report{"": {Symptoms: s.List()}}})
				got := fmt.Sprint(v.Problems)
				if !strings.Contains(got, want) || strings.Contains(got, "canary") || !v.Ready() {
					t.Errorf("%d %s: got %+v, want %q, readiness, and no text of the client", tc.Status, tc.Code, v, want)
				}
			}
		})
	}
}
