//go:build system

package ec2api

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestBotoManagesInstances uses instances through boto3 and boto, with every documented filter.
func TestBotoManagesInstances(t *testing.T) {
	s := startTest(t)
	image := importEmpty(t, s)
	for _, tc := range []struct{ name, python, script string }{
		{"boto3", harness.Tool(t, "python"), "python/boto3_machines.py"},
		{"boto", "/usr/bin/python3", "python/boto_machines.py"},
	}[:testutil.Size(1, 2)] { // only the long tier installs boto
		t.Run(tc.name, func(t *testing.T) {
			out := harness.Run(t, harness.Command{
				Path: tc.python, Args: []string{tc.script, s.Host, image}, Env: s.AWSEnv(),
			})
			if strings.TrimSpace(out) != "ok" {
				t.Error(out)
			}
		})
	}
}
