package actions

import (
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The instance is simulated, so a command that IAM allows gets as far as the error that says so.
func TestCommandsThatReachAGuestFindTheirKeysAndAskIAM(t *testing.T) {
	s := harness.Start(t, harness.Options{Args: []string{"--hypervisor", "test"}})
	f := connect(t, s)
	owner := tenant.Client{Target: s.Target()}
	defer owner.Close()
	testutil.MustGet(owner.Fill(t.Context(), func(int) int { return 1 }))(t) // the instance has the tag k=v
	id := f.must(f.root, "ec2:DescribeInstances", nil).field("instanceId")
	testutil.Eventually(t, "the instance runs", func() bool {
		return strings.Contains(string(f.must(f.root, "ec2:DescribeInstances", nil).Body), "<name>running")
	})
	stranger, _ := f.newAccount("stranger")
	f.user = f.newUser(f.root, "walker")
	profiles := filepath.Join(t.TempDir(), "config")
	const profile = "[profile %s]\naws_access_key_id=%s\naws_secret_access_key=%s\nendpoint_url=%s\n"
	testutil.Must(t, os.WriteFile(profiles, fmt.Appendf(nil, profile+profile,
		"user", f.user.Access, f.user.Secret, s.Endpoint,
		"stranger", stranger.Access, stranger.Secret, s.Endpoint), 0o600))
	want := func(text string, env []string, args ...string) {
		t.Helper()
		out, err := s.RemoteCommand(t, append(env, "AWS_CONFIG_FILE="+profiles), args...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), text) {
			t.Errorf("aureole %v: got %v %s, want a failure with %q", args, err, out, text)
		}
	}
	const simulated, denied = "is simulated", "AccessDeniedException"
	user := []string{"AWS_PROFILE=user"}
	allow := func(action string, conditions object) {
		allowed := statement("Allow", "ec2-instance-connect:"+action)
		allowed["Resource"] = "arn:aws:ec2:" + s.Region + ":" + f.account + ":instance/" + id
		allowed["Condition"] = object{"StringLike": conditions}
		f.setPolicy(allowed)
	}

	want("no endpoint is known", nil, "console", id)
	want(simulated, nil, "console", id, "--data", s.Data[0])
	want(denied, []string{"AWS_ACCESS_KEY_ID=" + f.user.Access, "AWS_SECRET_ACCESS_KEY=" + f.user.Secret},
		"console", id, "--data", s.Data[0])
	for _, command := range []string{"ssh", "tunnel", "console"} {
		want("does not exist", nil, command, id, "--profile", "stranger")
	}
	allow("SendSSHPublicKey", object{"ec2:osuser": "ec2-user", "ec2:ResourceTag/k": "v"})
	want(simulated, user, "ssh", id)
	want(denied, user, "ssh", "root@"+id)
	want(denied, user, "ssh", id, "--", "-tl", "root")
	want(denied, user, "tunnel", id)
	allow("OpenTunnel", object{
		"ec2-instance-connect:remotePort": "22", "ec2-instance-connect:privateIpAddress": "10.0.*",
		"ec2-instance-connect:maxTunnelDuration": "3600",
	})
	want(simulated, user, "tunnel", id)
	want(denied, user, "tunnel", id, "--port", "3389")
	want(denied, user, "tunnel", id, "--duration", "2h")
	want(denied, user, "console", id)
	allow("SendSerialConsoleSSHPublicKey", object{"aws:ResourceTag/k": "v"})
	want(simulated, user, "console", id)
	allow("SendSerialConsoleSSHPublicKey", object{"aws:ResourceTag/k": "other"})
	want(denied, user, "console", id)
	if records, _ := f.lookup(f.root, "OpenTunnel"); len(records) != 4 || !strings.Contains(records[0], id) {
		t.Errorf("the audit has %q, want the account's 4 calls of OpenTunnel with the instance", records)
	}

	key := string(ssh.MarshalAuthorizedKey(testutil.MustGet(ssh.NewPublicKey(make(ed25519.PublicKey, 32)))(t)))
	for _, bad := range []object{
		{"InstanceOSUser": "../root", "SSHPublicKey": key},
		{"InstanceOSUser": "root", "SSHPublicKey": `command="id" ` + key},
		{"InstanceOSUser": "root", "SSHPublicKey": key, "AvailabilityZone": "elsewhere-1a"},
	} {
		bad["InstanceId"] = id
		r := f.call(f.root, f.action("ec2-instance-connect:SendSSHPublicKey"), bad)
		if r.code() != "InvalidArgsException" {
			t.Errorf("SendSSHPublicKey %v: got %s, want InvalidArgsException", bad, r.Body)
		}
	}
}
