//go:build terraform

package ec2api

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

func TestTerraformManagesSpotRequestsAndFleets(t *testing.T) {
	f := newLaunchFixture(t)
	tf := harness.NewTerraform(t, f.s, "testdata/terraform/spot.tf")
	tf.Vars["image"] = f.names["image"]
	tf.Apply("Apply complete! Resources: 7 added, 0 changed, 0 destroyed.")
	tf.Vars["capacity"] = 2
	tf.Apply("Apply complete! Resources: 0 added, 3 changed, 0 destroyed.")
	f.awaitCount("DescribeInstances"+thatRun, 6)
	tf.Destroy()
	same(t, "[]", f.every("DescribeNetworkInterfaces", "networkInterfaceId"))
}
