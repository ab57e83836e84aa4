//go:build long

package clients

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestLitestreamLease lets litestream's own leaser acquire, renew, release, expire and contend. See lease/main.go.
func TestLitestreamLease(t *testing.T) {
	overBoth(t, func(t *testing.T, s *harness.Server) {
		b := newBucket(t, goClient(t, s))
		out := harness.Run(t, harness.Command{
			Path: harness.Tool(t, "litestream-lease"), Args: []string{b, "app"}, Env: s.AWSEnv(),
		})
		if strings.TrimSpace(out) != "ok" {
			t.Errorf("unexpected output %q", out)
		}
	})
}
