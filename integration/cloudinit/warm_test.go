//go:build warm

package cloudinit

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const addWarmGuest = `cd /usr/local/sbin
write ../../examples/warm-guest/aureole-warm aureole-warm
cd /etc/systemd/system
write ../../examples/warm-guest/aureole-warm.service aureole-warm.service
cd /lib/systemd/system/sysinit.target.wants
symlink aureole-warm.service /etc/systemd/system/aureole-warm.service
`

const warmScript = `#!/bin/sh
{
	echo "RESULT $(cat /sys/class/dmi/id/chassis_asset_tag /var/lib/cloud/data/instance-id | xargs) $(awk '{print $NF}' /home/debian/.ssh/authorized_keys)"
	printf 'OWN %s\n' $(hostname) $(cat /etc/machine-id) $(cut -d' ' -f2 /etc/ssh/ssh_host_ed25519_key.pub) $(head -c 12 /dev/urandom | base64)
	echo "RESULT end"
} >/dev/console 2>&1
`

// With the two files of examples/warm-guest, Debian can be warmed, and cloud-init gives each instance its own identity.
func TestWarmDebianInstancesAreDistinct(t *testing.T) {
	disk, commands := filepath.Join(t.TempDir(), "disk"), filepath.Join(t.TempDir(), "commands")
	for _, err := range []error{
		os.WriteFile(commands, []byte(addWarmGuest), 0o600),
		run(t.Context(), "cp", "--sparse=always", debianDisk(t, "debian", packages), disk),
		run(t.Context(), "debugfs", "-w", "-f", commands, fmt.Sprintf("%s?offset=%d", disk, rootStart)),
	} {
		testutil.Must(t, err)
	}
	s, ami, aws := startWithDebian(t, disk)
	aws("ec2", "create-key-pair", "--key-name", "theirs", "--key-type", "ed25519")
	began := time.Now()
	testutil.MustGet(s.CLI("image", "warm", ami, "--type", "t2.micro"))(t)
	t.Logf("warm after %v", time.Since(began).Round(time.Second))
	began = time.Now()
	copies := strings.Fields(aws("ec2", "run-instances", "--image-id", ami, "--instance-type", "t2.micro", "--count",
		"2", "--key-name", "theirs",
		"--user-data", warmScript, "--query", "Instances[].InstanceId"))
	defer func() {
		aws("ec2", "terminate-instances", "--instance-ids", copies[0], copies[1])
		aws("ec2", "wait", "instance-terminated", "--instance-ids", copies[0], copies[1])
	}()
	own := map[string]bool{}
	for _, id := range copies {
		console := ""
		for !strings.Contains(console, "RESULT end") && time.Since(began) < bootTimeout {
			time.Sleep(5 * time.Second)
			console = aws("ec2", "get-console-output", "--instance-id", id, "--latest", "--query", "Output")
		}
		if !strings.Contains(console, "RESULT aureole-warm "+id+" theirs") {
			t.Fatalf("%s is no warm copy with its id and key:\n%s", id, console)
		}
		for _, value := range regexp.MustCompile(`OWN \S+`).FindAllString(console, -1) {
			own[value] = true
		}
	}
	t.Logf("both have run their user data after %v", time.Since(began).Round(time.Second))
	if len(own) != 8 {
		t.Errorf("two names, machine ids, host keys and random numbers: %v", own)
	}
}
