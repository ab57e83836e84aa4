//go:build terraform

package autoscaling

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

func TestTerraformManagesGroups(t *testing.T) {
	f := newProcessFixture(t)
	tf := harness.NewTerraform(t, f.process, "testdata/groups.tf")
	tf.Vars = map[string]any{"image": f.names["image"], "subnet": f.names["a"], "vpc": f.names["vpc"], "size": 1}
	tf.Apply("12 added, 0 changed, 0 destroyed")
	tf.Vars["size"] = 2
	tf.Apply("0 added, 7 changed, 0 destroyed")
	f.await(refreshes, "Status", "Successful")
	f.await(group, "InstanceType", "t3.micro t3.micro")
	tf.Destroy()
	f.client.Close() // the server has closed the idle connections
	f.has("ec2:DescribeNetworkInterfaces", "networkInterfaceId", "")
	f.has("monitoring:DescribeAlarms", "AlarmName", "")
}
