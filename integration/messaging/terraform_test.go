//go:build terraform

package messaging

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestTerraform takes minutes, because the provider waits for each change of a queue to spread.
func TestTerraform(t *testing.T) {
	tf := harness.NewTerraform(t, start(t), "testdata/main.tf")
	tf.Apply("Apply complete! Resources: 6 added, 0 changed, 0 destroyed.")
	tf.Destroy()
}
