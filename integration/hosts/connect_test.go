//go:build long

package hosts_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The client calls a compute-only host, which passes it to the node with the store, which calls the other host.
func TestSSHAndConsoleReachAGuestOnAnotherHostUntilItMoves(t *testing.T) {
	r := new(region)
	t.Cleanup(func() { r.end(t) })
	r.addStores(t, 1)
	r.start(t, 2, "libvirt")
	t.Cleanup(func() { r.clean(t) })
	// No key pair, and the default group, which admits nothing from outside.
	g := r.launchOn(t, 0, func(in *ec2.RunInstancesInput) { in.KeyName, in.SecurityGroupIds = nil, []string{} })
	from, s := r.hosts[0], r.hosts[1].Server
	run := func(cmd *exec.Cmd) string {
		t.Helper()
		cmd.Stderr = t.Output()
		return strings.TrimSpace(string(testutil.MustGet(cmd.Output())(t)))
	}

	key := filepath.Join(t.TempDir(), "key")
	run(exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key))
	install := s.SSH(t, s.AWSEnv(), "root@"+g.id, "cat >>.ssh/authorized_keys") // waits for the boot
	install.Stdin = testutil.MustGet(os.Open(key + ".pub"))(t)
	run(install)
	if got := run(s.SSH(t, s.AWSEnv(), g.id, "-i", key, "-l", "root", "whoami")); got != "root" {
		t.Errorf("with a key of its own, whoami prints %q, want root", got)
	}
	out, err := s.SSH(t, s.AWSEnv(), g.id, "-i", key, "true").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "Permission denied") {
		t.Errorf("ec2-user with root's key: got %v %s, want a denial", err, out)
	}

	shell := harness.Interact(t, s.SSH(t, s.AWSEnv(), g.id, "-tt"))
	shell.Type(t, "sh -c 'echo $((1 + 1))nd; exec sleep 999'", "2nd")
	shell.Type(t, "\x03", "^C")
	shell.Type(t, "echo $((1 + 2))rd", "3rd")
	first := harness.Interact(t, s.RemoteCommand(t, s.AWSEnv(), "console", g.id))
	first.Type(t, "root", "# ")
	console := harness.Interact(t, s.RemoteCommand(t, s.AWSEnv(), "console", g.id))
	first.WantEnd(t, "another session has taken the console")
	console.Type(t, "echo $((6 * 7))nd", "42nd")

	r.cluster(t, "drain", "--instances-only", from.name)
	from.awaitEmpty(t)
	shell.WantEnd(t, "the instance has moved")
	console.WantEnd(t, "has moved")
	if got := run(s.SSH(t, s.AWSEnv(), g.id, "whoami")); got != "ec2-user" {
		t.Errorf("after the move, whoami prints %q, want ec2-user", got)
	}
}
