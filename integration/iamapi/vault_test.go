//go:build long

package iamapi

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// startVault returns a function that runs the program vault against a new server, and the address of that server.
func startVault(t *testing.T) (func(line string) (string, error), string) {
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
	return run, "http://" + l.Addr().String()
}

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

	run, _ := startVault(t)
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

// The command is that of docs/how-to/key-command.md.
func TestKeyCommandWorksWithVault(t *testing.T) {
	run, address := startVault(t)
	testutil.EventuallySucceeds(t, "Vault", func() error { _, err := run("secrets enable transit"); return err })
	testutil.MustGet(run("write -f transit/keys/aureole"))(t)
	wrapped := filepath.Join(t.TempDir(), "secret.vault")
	ciphertext := testutil.MustGet(run("write -f -field=ciphertext transit/datakey/wrapped/aureole"))(t)
	testutil.Must(t, os.WriteFile(wrapped, []byte(ciphertext), 0o600))
	s := harness.Start(t, harness.Options{
		Standalone: true,
		Env:        []string{"VAULT_ADDR=" + address, "VAULT_TOKEN=root", "AUREOLE_RECOVERY_PASSPHRASE=" + rand.Text()},
		Args: []string{"--hypervisor", "off", "--key-command",
			harness.Tool(t, "vault") + " write -field=plaintext transit/decrypt/aureole ciphertext=@" + wrapped},
	})
	s.SetEnv("AUREOLE_RECOVERY_PASSPHRASE", "")
	testutil.MustGet(s.IAM("CreateUser", "UserName", "ann"))(t)
	s.Kill()
	s.SetEnv("VAULT_TOKEN", "revoked")
	if err := s.Start(); err == nil || !strings.Contains(s.LogTail(4<<10), "permission denied") {
		t.Fatalf("with a revoked token the start returned %v, want a failure with the message of Vault", err)
	}
	s.SetEnv("VAULT_TOKEN", "root")
	testutil.Must(t, s.Start())
	testutil.MustGet(s.IAM("GetUser", "UserName", "ann"))(t)
	if text := testutil.MustGet(os.ReadFile(filepath.Join(s.Data[0], "node.key")))(t); !bytes.HasPrefix(text,
		[]byte("aureole-wrapped:")) {
		t.Errorf("node.key is not encrypted")
	}
}
