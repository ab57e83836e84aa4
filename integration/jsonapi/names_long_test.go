//go:build long

package jsonapi

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

func TestOctoDNSSyncsOnce(t *testing.T) {
	s := startDNS(t)
	for _, want := range []string{"9 total changes", "No changes were planned"} {
		stdout, stderr, err := harness.Try(t, harness.Command{
			Path: harness.Tool(t, "octodns-sync"), Args: []string{"--config-file", "config.yaml", "--doit"},
			Dir: "testdata/octodns", Env: s.AWSEnv(),
		})
		if err != nil || !strings.Contains(stdout+stderr, want) {
			t.Fatalf("octodns-sync: %v, want %q in\n%s%s", err, want, stdout, stderr)
		}
	}
	python(t, s, "boto3_route53.py", "after_octodns")
}

func TestBoto2ManagesZones(t *testing.T) {
	harness.Run(t, harness.Command{
		Path: "/usr/bin/python3", Args: []string{"-B", "python/boto2_route53.py"}, Env: start(t).AWSEnv(),
	})
}
