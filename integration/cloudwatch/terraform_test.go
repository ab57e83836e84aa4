//go:build terraform

package cloudwatch

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestTerraform(t *testing.T) {
	c := start(t)
	tf := harness.NewTerraform(t, c.server, "testdata/alarms.tf")
	tf.Apply("Apply complete! Resources: 3 added, 0 changed, 0 destroyed.")
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 0 added, 2 changed, 0 destroyed.")
	tf.Destroy()
	if left := testutil.MustGet(c.DescribeAlarms(t.Context(), nil))(t).MetricAlarms; len(left) > 0 {
		t.Errorf("destroy has left %d alarms, want none", len(left))
	}
}
