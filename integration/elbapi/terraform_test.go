//go:build terraform

package elbapi

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestTerraform applies, changes and destroys balancers of all types. Every plan in between is empty. It takes minutes,
// because the provider waits before it looks at a balancer.
func TestTerraform(t *testing.T) {
	c := start(t)
	tf := harness.NewTerraform(t, c.Server, "testdata/balancers.tf")
	tf.Vars["given"] = c.vars
	tf.Apply("Apply complete! Resources: 21 added, 0 changed, 0 destroyed.")
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 0 added, 8 changed, 0 destroyed.")
	tf.Destroy()
	c.run(`ec2 DescribeNetworkInterfaces => ^ELB
		v2 DescribeTargetGroups => ^<member>`)
}
