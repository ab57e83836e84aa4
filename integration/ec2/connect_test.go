//go:build system

package ec2

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// connectThroughEndpoint uses the guest by ssh through nginx with TLS, and by its serial console. It returns the
// console, which is still open.
func (m *testVM) connectThroughEndpoint(t *testing.T) *harness.Interactive {
	data := make([]byte, 256<<10)
	rand.Read(data)
	cmd := m.SSH(t, harness.Nginx(t, m.Server, "127.0.0.2").AWSEnv(), m.id,
		"whoami; imds meta-data/instance-id; cat; exit 3")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(data), t.Output()
	out, _ := cmd.Output()
	if string(out) != "ec2-user\n"+m.id+string(data) || cmd.ProcessState.ExitCode() != 3 {
		t.Fatalf("aureole ssh: got %d bytes (%.40q) and %v, want ec2-user, the ID, %d bytes of input and status 3",
			len(out), out, cmd.ProcessState, len(data))
	}
	if keys := m.do(t, "cat /root/.ssh/authorized_keys"); strings.Count(keys, "ssh-") != 1 {
		t.Errorf("after a key was sent for ec2-user, root has the keys %q, want only that of the launch", keys)
	}

	console := harness.Interact(t, m.RemoteCommand(t, m.AWSEnv(), "console", m.id))
	console.Type(t, "root", "# ")
	console.Type(t, "echo $((6 * 7))nd", "42nd")
	testutil.Eventually(t, "GetConsoleOutput has the output of the session", func() bool {
		out := testutil.MustGet(m.GetConsoleOutput(t.Context(), &ec2.GetConsoleOutputInput{InstanceId: &m.id}))(t)
		return bytes.Contains(testutil.MustGet(base64.StdEncoding.DecodeString(*out.Output))(t), []byte("42nd"))
	})
	return console
}
