//go:build long

package jsonapi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestLargeRSAKeys(t *testing.T) { python(t, start(t), "boto3_kms_types.py", "large_rsa_keys") }

// cosign creates a key and signs with it. The server is then restored from a backup, and signs with the same key.
func TestCosign(t *testing.T) {
	const key = "awskms:///alias/release"
	s, dir := start(t), t.TempDir()
	try := func(args ...string) (string, error) {
		_, stderr, err := harness.Try(t, harness.Command{
			Path: harness.Tool(t, "cosign"), Args: args, Dir: dir,
			// cosign needs nothing from the internet here. The proxy makes sure of that, and is not used for loopback.
			Env: append(s.AWSEnv(), "HTTPS_PROXY=http://127.0.0.1:1"),
		})
		return stderr, err
	}
	cosign := func(args ...string) {
		t.Helper()
		if stderr, err := try(args...); err != nil {
			t.Fatalf("cosign %q returned %v, want success: %s", args, err, stderr)
		}
	}
	verify := func(with string) []string {
		return []string{"verify-blob", "--key", with, "--bundle", "bundle.json", "--insecure-ignore-tlog", "release"}
	}
	signAndVerify := func(content string) {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, "release"), []byte(content), 0o600))
		cosign("sign-blob", "--key", key, "--bundle", "bundle.json", "--use-signing-config=false",
			"--tlog-upload=false", "release")
		cosign(verify(key)...)
		cosign(verify("cosign.pub")...)
	}
	cosign("generate-key-pair", "--kms", key)
	signAndVerify("first")

	place, restored := filepath.Join(dir, "backups"), filepath.Join(dir, "restored")
	testutil.MustGet(s.CLI("backup", place, "--keys", "clear", "--rate", "0"))(t)
	s.Kill()
	harness.Run(t, harness.Command{Path: s.Command().Path, Args: []string{"restore", place, "--data", restored}})
	testutil.Must(t, os.RemoveAll(s.Data[0]))
	testutil.Must(t, os.Rename(restored, s.Data[0]))
	testutil.Must(t, s.Start())
	signAndVerify("second")

	testutil.Must(t, os.WriteFile(filepath.Join(dir, "release"), []byte("forged"), 0o600))
	if stderr, err := try(verify("cosign.pub")...); err == nil || !strings.Contains(stderr, "verify") {
		t.Errorf("verifying a changed file returned %v %s, want a refusal of the signature", err, stderr)
	}
}
