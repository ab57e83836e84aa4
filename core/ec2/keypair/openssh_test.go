//go:build system

package keypair_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/ec2/keypair"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOpenSSHReadsCreatedKeys(t *testing.T) {
	_, svc := open(t)
	for _, kind := range []string{keypair.RSA, keypair.ED25519} {
		pair, private, err := svc.Create(t.Context(), account, kind+" key", kind, keypair.PEM, nil)
		testutil.Must(t, err)
		file := filepath.Join(t.TempDir(), "key")
		testutil.Must(t, os.WriteFile(file, []byte(private), 0o600))
		out, err := exec.Command("ssh-keygen", "-y", "-P", "", "-f", file).CombinedOutput()
		if err != nil || !strings.HasPrefix(pair.PublicKey, strings.TrimSpace(string(out))[:60]) {
			t.Errorf("ssh-keygen -y of an %s key printed %s (error %v), want %s", kind, out, err, pair.PublicKey)
		}
	}
}
