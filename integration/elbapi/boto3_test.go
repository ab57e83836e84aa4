//go:build system

package elbapi

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestBoto3(t *testing.T) {
	c := start(t).withBalancers()
	harness.Run(t, harness.Command{
		Path: harness.Tool(t, testutil.Size("python", "python-long")), Env: c.AWSEnv(),
		Args: []string{"-B", "testdata/boto3_balancers.py", c.vars["i"]},
	})
}
