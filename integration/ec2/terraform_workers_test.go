//go:build terraform

package ec2

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestTerraformExampleOfWorkers(t *testing.T) {
	c := guests(t)
	send := func(call tenant.Call) tenant.Body {
		t.Helper()
		api := tenant.Client{Target: c.Target()}
		defer api.Close()
		return testutil.MustGet(api.Do(call))(t)
	}
	const example = "../../examples/workers/"
	tf := harness.NewTerraform(t, c.Server, example+"main.tf", example+"service.tf", example+"worker.sh",
		"../jsonapi/testdata/logs.tf")
	tf.Vars = map[string]any{"image": c.image, "password": "sesame"}
	defer tf.Destroy() // or the group would replace what the cleanup ends
	tf.Apply("25 added, 0 changed, 0 destroyed")
	send(tenant.REST("s3", "PUT", "/"+tf.Output("bucket")+"/order-1", []byte("tea")))
	await := func(group, filter string) {
		t.Helper()
		testutil.Must(t, testutil.Poll(10*time.Minute, func() error {
			time.Sleep(time.Second)
			found := send(tenant.JSON("logs", "Logs_20140328.FilterLogEvents",
				`{"logGroupName":%q,"filterPattern":%q}`, group, filter))
			if found.Text("message") == "" {
				return fmt.Errorf("the group %s has no event with %s", group, filter)
			}
			t.Log(found.Text("logStreamName"), found.Text("message"))
			return nil
		}))
	}
	await("workers", `"order-1 costs 42"`)
	history := send(tenant.Query("autoscaling", "DescribeScalingActivities", ""))
	if !strings.Contains(string(history), "alarm orders-busy") {
		t.Errorf("the activities do not name the alarm of the queue: %s", history)
	}
	await("flows", "[..., port=80, protocol=6, packets, bytes, start, end, action=ACCEPT, status]")
}
