//go:build long

package clients

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestDataEngines runs the C++ and Rust clients that data engines are built on.
func TestDataEngines(t *testing.T) {
	s := harness.ForClients(t, false)
	runCases(t, harness.Command{
		Path: harness.Tool(t, "python-long"), Args: []string{"python/engines.py"}, Env: s.AWSEnv(),
	})
}
