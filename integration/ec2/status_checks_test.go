//go:build long

package ec2

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// awaitChecks waits until the checks of the system, the instance and its volumes have the statuses in want.
func (c *cloud) awaitChecks(t *testing.T, id, want string) types.InstanceStatus {
	t.Helper()
	var status types.InstanceStatus
	testutil.Must(t, testutil.Poll(5*time.Minute, func() error {
		out, err := c.DescribeInstanceStatus(t.Context(),
			&ec2.DescribeInstanceStatusInput{InstanceIds: []string{id}, IncludeAllInstances: new(true)})
		if err != nil {
			return err
		}
		status = out.InstanceStatuses[0]
		got := fmt.Sprintf("%s %s %s", status.SystemStatus.Status, status.InstanceStatus.Status, status.AttachedEbsStatus.Status)
		if got != want {
			return fmt.Errorf("the checks of system, instance and volumes of %s are %q, want %q", id, got, want)
		}
		return nil
	}))
	return status
}

// limitFileSize sets the soft limit of a process on the size of files. It acts as the user of the process, because root
// would need CAP_SYS_RESOURCE, which containers lack.
func limitFileSize(t *testing.T, pid int, size string) {
	t.Helper()
	owner := testutil.MustGet(os.Stat(fmt.Sprint("/proc/", pid)))(t).Sys().(*syscall.Stat_t)
	cmd := exec.Command("prlimit", fmt.Sprint("--pid=", pid), "--fsize="+size+":")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: owner.Uid, Gid: owner.Gid}}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
}

func TestStatusChecksFollowTheGuest(t *testing.T) {
	c := guests(t)
	blank := filepath.Join(t.TempDir(), "blank.raw")
	testutil.Must(t, os.WriteFile(blank, make([]byte, 1<<20), 0o644))
	unbootable := strings.TrimSpace(testutil.MustGet(c.CLI("image", "import", blank))(t))
	neverBoots := *c.run(t, func(in *ec2.RunInstancesInput) { in.ImageId = &unbootable })[0].InstanceId
	c.awaitChecks(t, neverBoots, "ok initializing initializing")

	key, group := c.keyAndGroup(t, "checks")
	id := *c.run(t, func(in *ec2.RunInstancesInput) {
		in.KeyName, in.SecurityGroupIds = new("checks"), []string{group}
	})[0].InstanceId
	c.awaitChecks(t, id, "ok ok ok")
	sh := c.ssh(t, *c.describe(t, id).PublicIpAddress, key, boot)

	// A limit on the size of the emulator's files makes its writes fail, as a full disk does.
	sh.do(t, "(while :; do date > /root/now; sync; sleep 1; done) </dev/null >/dev/null 2>&1 &")
	emulator := testutil.MustGet(readPID("/run/libvirt/qemu/" + id + ".pid"))(t)
	limitFileSize(t, emulator, "0")
	c.awaitChecks(t, id, "ok impaired impaired")
	limitFileSize(t, emulator, "unlimited")
	c.awaitChecks(t, id, "ok ok ok")

	// The DHCP client would bring the card up again.
	sh.do(t, "(sleep 1; killall -9 udhcpc; ip link set eth0 down) </dev/null >/dev/null 2>&1 &")
	detail := c.awaitChecks(t, id, "ok impaired ok").InstanceStatus.Details[0]
	if detail.Status != types.StatusTypeFailed || detail.ImpairedSince == nil {
		t.Errorf("with the network card down, reachability is %s since %v, want failed and a time", detail.Status, detail.ImpairedSince)
	}

	c.awaitChecks(t, neverBoots, "ok impaired ok")
}
