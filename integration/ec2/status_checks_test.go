//go:build long

package ec2

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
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
		got := fmt.Sprintf("%s %s %s", status.SystemStatus.Status, status.InstanceStatus.Status,
			status.AttachedEbsStatus.Status)
		if got != want {
			return fmt.Errorf("the checks of system, instance and volumes of %s are %q, want %q", id, got, want)
		}
		return nil
	}))
	return status
}

// failWrites makes the writes of a process to its files fail with ENOSPC, as on a full disk, until stop is called.
// QEMU pauses a guest with an ordinary volume only for this error, and passes other errors on to the guest.
func failWrites(t *testing.T, pid int) (stop func()) {
	t.Helper()
	const calls = "pwrite64,pwritev,pwritev2"
	cmd := exec.Command("strace", "-f", "-qq", "-o", os.DevNull, "-p", fmt.Sprint(pid),
		"-e", "trace="+calls, "-e", "inject="+calls+":error=ENOSPC")
	cmd.Stderr = os.Stderr
	testutil.Must(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(os.Interrupt) // strace detaches
		_ = cmd.Wait()                       // and reports the signal as its status
	})
	t.Cleanup(stop)
	return stop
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

	sh.do(t, "(while :; do date > /root/now; sync; sleep 1; done) </dev/null >/dev/null 2>&1 &")
	emulator := testutil.MustGet(readPID("/run/libvirt/qemu/" + id + ".pid"))(t)
	stop := failWrites(t, emulator)
	c.awaitChecks(t, id, "ok impaired impaired")
	stop()
	c.awaitChecks(t, id, "ok ok ok")

	// The DHCP client would bring the interface up again.
	sh.do(t, "(sleep 1; killall -9 udhcpc; ip link set eth0 down) </dev/null >/dev/null 2>&1 &")
	detail := c.awaitChecks(t, id, "ok impaired ok").InstanceStatus.Details[0]
	if detail.Status != types.StatusTypeFailed || detail.ImpairedSince == nil {
		t.Errorf("with the network interface down, reachability is %s since %v, want failed and a time", detail.Status,
			detail.ImpairedSince)
	}

	c.awaitChecks(t, neverBoots, "ok impaired ok")
}
