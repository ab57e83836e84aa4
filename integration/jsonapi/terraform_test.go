//go:build terraform

package jsonapi

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestTerraform applies keys with a policy, an alias and a grant, then changes, imports and destroys them. Every plan
// in between is empty. It takes minutes, because the provider waits for each change of a key to spread.
func TestTerraform(t *testing.T) {
	tf := harness.NewTerraform(t, start(t), "testdata/kms.tf")
	tf.Apply("Apply complete! Resources: 5 added, 0 changed, 0 destroyed.")
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 0 added, 3 changed, 0 destroyed.")
	tf.Import("0 added, 0 changed, 0 destroyed", "aws_kms_grant", "aws_iam_user")
	tf.Destroy()
}

func TestTerraformManagesParameters(t *testing.T) {
	tf := harness.NewTerraform(t, start(t), "testdata/parameters.tf")
	tf.Apply("Apply complete! Resources: 2 added, 0 changed, 0 destroyed.")
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 0 added, 2 changed, 0 destroyed.")
	tf.Destroy()
}

func TestTerraformManagesZonesAndSecrets(t *testing.T) {
	tf := harness.NewTerraform(t, start(t), "testdata/names.tf")
	tf.Apply("Apply complete! Resources: 12 added, 0 changed, 0 destroyed.")
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 1 added, 4 changed, 1 destroyed.")
	tf.Destroy()
}

func TestTerraformManagesLogs(t *testing.T) {
	tf := harness.NewTerraform(t, start(t), "testdata/logs.tf")
	tf.Apply("Apply complete! Resources: 7 added, 0 changed, 0 destroyed.")
	tf.Vars["changed"] = true
	tf.Apply("Apply complete! Resources: 0 added, 2 changed, 0 destroyed.")
	tf.Destroy()
}
