//go:build system

package ec2api

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestRecycleBinRetainsAndRestores checks the rules of the Recycle Bin, and what they retain, with boto3.
func TestRecycleBinRetainsAndRestores(t *testing.T) {
	python, s := harness.Tool(t, "python"), startTest(t)
	harness.Run(t, harness.Command{Path: python, Args: []string{"python/boto3_recycle_bin.py"}, Env: s.AWSEnv()})
}
