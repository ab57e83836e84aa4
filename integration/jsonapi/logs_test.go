//go:build system

package jsonapi

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestLogs(t *testing.T) {
	s := start(t, "--quota", "log-bytes=500000")
	python(t, s, "boto3_logs.py")
	s.Kill()
	testutil.Must(t, s.Start())
	python(t, s, "boto3_logs.py", "after_kill")
}
