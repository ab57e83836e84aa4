package ec2api

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/ec2api/model"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestChangesInProgressAreLimitedAndShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var admitted, throttled atomic.Int64
		finish := make(chan struct{})
		defer close(finish)
		slow := &action{run: func(context.Context, *Server, *Call) (result, error) {
			admitted.Add(1)
			<-finish
			return nil, queryerr.Unsupported("The call has failed.")
		}}
		nets := testutil.MustGet(network.Open(t.Context(), network.Config{
			Store: localtest.Open(t, vfs.NewMem()), Region: "us-east-1", Zones: []network.Zone{{}},
			Limits: network.DefaultLimits(),
		}))(t)
		defer nets.Close()
		s := &Server{
			network: nets,
			changes: throttle.NewPool[string](maxChanges), actions: table{"CreateVpc": slow, "DescribeVpcs": slow},
		}
		s.Server = testutil.MustGet(queryserver.New(awshttp.Config{IAM: new(iam.Service), Region: "us-east-1"},
			queryserver.Service{
				Name: "EC2", Dialect: query.EC2, Version: defaultVersion, Actions: model.Actions(), Run: s.run,
			}))(t)
		send := func(account int, action string, calls, want int64) {
			t.Helper()
			for range calls {
				go func() {
					_, response := s.InvokeForm(t.Context(), iam.Principal{AccountID: fmt.Sprint(account)},
						"Action="+action)
					if strings.Contains(string(response), "<Code>RequestLimitExceeded<") {
						throttled.Add(1)
					}
				}()
			}
			synctest.Wait()
			if got, refused := admitted.Swap(0), throttled.Swap(0); got != want || refused != calls-want {
				t.Errorf("of %d calls of %s by account %d, %d run and %d are throttled; want %d and the rest", calls,
					action, account, got, refused, want)
			}
		}
		for range 2 { // calls that have failed give their places back
			for account, want := range []int64{256, 128, 64, 32, 16, 8, 4, 2, 1, 1, 0} {
				send(account, "CreateVpc", want+3, want)
			}
			send(0, "DescribeVpcs", 1, 1)
			for range 512 + 1 {
				finish <- struct{}{}
			}
			synctest.Wait()
		}
	})
}
