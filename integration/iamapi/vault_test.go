//go:build long

package iamapi

import (
	"fmt"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Vault passes a request that its client has signed to STS, and looks the caller up in IAM.
func TestVaultLogsAUserIn(t *testing.T) {
	s := harness.Start(t, harness.Options{Args: []string{"--hypervisor", "off"}})
	call := func(action string, names ...string) (values []string) {
		response := testutil.MustGet(s.IAM(action, "UserName", "ann"))(t)
		for _, name := range names {
			_, rest, _ := strings.Cut(response, "<"+name+">")
			value, _, _ := strings.Cut(rest, "<")
			values = append(values, value)
		}
		return values
	}
	arn := call("CreateUser", "Arn")[0]
	key := call("CreateAccessKey", "AccessKeyId", "SecretAccessKey")

	l := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	testutil.Must(t, l.Close())
	vault := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), harness.Tool(t, "vault"), args...)
		cmd.Env = []string{
			"HOME=" + t.TempDir(), "VAULT_ADDR=http://" + l.Addr().String(), "VAULT_TOKEN=root",
			"AWS_EC2_METADATA_DISABLED=true",
		}
		return cmd
	}
	server := vault("server", "-dev", "-dev-no-store-token", "-dev-root-token-id=root",
		"-dev-listen-address="+l.Addr().String())
	testutil.Must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the end of the test's context kills the process
	run := func(line string) (string, error) {
		out, err := vault(strings.Fields(line)...).CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("vault %s: %w: %s", line, err, out)
		}
		return string(out), nil
	}
	testutil.EventuallySucceeds(t, "Vault", func() error { _, err := run("auth enable aws"); return err })
	testutil.MustGet(run(fmt.Sprintf("write auth/aws/config/client access_key=%s secret_key=%s endpoint=%[3]s "+
		"iam_endpoint=%[3]s sts_endpoint=%[3]s sts_region=%s", s.AccessKey, s.SecretKey, s.Endpoint, s.Region)))(t)
	testutil.MustGet(run("write auth/aws/role/readers auth_type=iam policies=read bound_iam_principal_arn=" + arn))(t)
	out := testutil.MustGet(run("login -no-store -method=aws role=readers region=" + s.Region +
		" aws_access_key_id=" + key[0] + " aws_secret_access_key=" + key[1]))(t)
	if !strings.Contains(out, `"read"`) {
		t.Errorf("the login printed %s, want a token with the policy read", out)
	}
}
