//go:build system

package iamapi

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
)

// TestBoto3 runs the functions of boto3_iam.py. Each begins in an account without users.
func TestBoto3(t *testing.T) {
	s := harness.Start(t, harness.Options{Args: []string{"--hypervisor", "off"}})
	if out, err := s.CLI("admin", "user", "create", "eve"); err != nil { // of another account
		t.Fatal(err, out)
	}
	for _, name := range []string{
		"users", "tags", "access_keys", "groups", "policies", "managed", "attachments", "roles", "empty_lists", "pages",
		"bad_input", "permissions", "own_account", "s3", "namesakes",
	} {
		t.Run(name, func(t *testing.T) {
			out := harness.Run(t, harness.Command{
				Path: harness.Tool(t, "python"), Args: []string{"python/boto3_iam.py", name}, Env: s.AWSEnv(),
			})
			if strings.TrimSpace(out) != "ok" {
				t.Error(out)
			}
		})
	}
}
