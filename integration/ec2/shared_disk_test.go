//go:build long

package ec2

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// guestsOnSmallDisk is like guests, with the directory of instances on a file system of 6 GiB.
func guestsOnSmallDisk(t *testing.T) (c *cloud, dir string) {
	t.Helper()
	c = start(t, "libvirt")
	c.Kill()
	dir = filepath.Join(c.Data[0], "machines")
	script := `truncate -s 6G "$1"; mkfs.ext4 -q -m 0 "$1"; rm -rf "$2"; mkdir "$2"; mount -o loop,discard "$1" "$2"`
	if out, err := exec.Command("sh", "-ec", script, "sh", filepath.Join(t.TempDir(), "disk"), dir).
		CombinedOutput(); err != nil {
		t.Fatalf("making a file system: %v: %s", err, out)
	}
	t.Cleanup(func() { testutil.Must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	testutil.Must(t, c.Start())
	testutil.Must(t, c.tiny())
	t.Cleanup(func() { c.clean(t) })
	return c, dir
}

// secondTenant returns the cloud as a new account sees it. The account's instances and volumes go when the test ends.
func (c *cloud) secondTenant(t *testing.T) *cloud {
	t.Helper()
	other := c.tenant(t, "second")
	t.Cleanup(func() {
		other.terminateAll(t)
		left, err := other.volumes(context.Background())
		for id := range left {
			_, err = other.DeleteVolume(context.Background(), &ec2.DeleteVolumeInput{VolumeId: &id})
		}
		testutil.Must(t, err)
	})
	return other
}

// stallWriters stops the tools that write encrypted raw volumes below dir, as a slow disk would, and returns how many
// there are.
func stallWriters(dir string) (stalled int) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, p := range processes {
		if command, _ := os.ReadFile(p + "/cmdline"); !strings.HasPrefix(string(command), "qemu-img\x00convert") {
			continue
		}
		files, _ := filepath.Glob(p + "/fd/*")
		pid, _ := strconv.Atoi(filepath.Base(p))
		if slices.ContainsFunc(files, func(fd string) bool {
			target, _ := os.Readlink(fd)
			return strings.HasPrefix(target, dir+"/")
		}) && syscall.Kill(pid, syscall.SIGSTOP) == nil {
			stalled++
		}
	}
	return stalled
}

func freeMiB(t *testing.T, dir string) int64 {
	t.Helper()
	var fs syscall.Statfs_t
	testutil.Must(t, syscall.Statfs(dir, &fs))
	return int64(fs.Bavail) * fs.Bsize >> 20
}

func TestATenantNeitherBlocksAHostNorFillsItsDisk(t *testing.T) {
	victim, dir := guestsOnSmallDisk(t)
	attacker, ctx := victim.secondTenant(t).launchVM(t), t.Context()

	inFull := &ec2.CreateVolumeInput{
		AvailabilityZone: &attacker.zone, Size: new(int32(16384)), VolumeType: types.VolumeTypeIo2,
		Iops: new(int32(100)), MultiAttachEnabled: new(true), Encrypted: new(true),
	}
	_, err := attacker.CreateVolume(ctx, inFull, func(o *ec2.Options) { o.RetryMaxAttempts = 1 })
	if code(err) != "InsufficientVolumeCapacity" {
		t.Fatalf("a volume that would be written beyond the disk got %v, want InsufficientVolumeCapacity", err)
	}
	inFull.Size = new(int32(4))
	var slow []string
	for range 8 {
		inFull.ClientToken = nil
		slow = append(slow, *testutil.MustGet(attacker.CreateVolume(ctx, inFull))(t).VolumeId)
		stallWriters(dir)
	}
	testutil.Eventually(t, "the attacker holds all slots for transfers", func() bool { return stallWriters(dir) == 4 })

	b := victim.launchVM(t)
	data := b.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: new(int32(1))})
	for _, id := range slices.Backward(slow) {
		testutil.MustGet(attacker.DeleteVolume(ctx, &ec2.DeleteVolumeInput{VolumeId: &id}))(t)
		attacker.awaitVolume(t, id, "gone")
	}
	if n := stallWriters(dir); n > 0 {
		t.Errorf("%d tools still write deleted volumes, want none", n)
	}

	// On this disk the guests of the largest account stop at 448 MiB, new volumes at 384, and all guests at 320.
	big := attacker.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: new(int32(8))})
	filler := filepath.Join(dir, "filler")
	testutil.Must(t, exec.Command("fallocate", "-l", fmt.Sprintf("%dMiB", freeMiB(t, dir)-448-150), filler).Run())
	attacker.do(t, "yes | dd of="+node(big)+" bs=1M count=1024 iflag=fullblock oflag=direct >/dev/null 2>&1 &")
	state := func() string {
		return strings.Join(list("virsh", "-c", b.virsh, "domstate", "--reason", attacker.id), "")
	}
	becomes(t, "the attacker's VM", "paused (user)", state)
	if free := freeMiB(t, dir); free < 384 {
		t.Errorf("the attacker's guest has left %d MiB free, want at least 384", free)
	}
	if sum := b.writeRandom(t, data, 0); b.sum(t, data) != sum || b.do(t, "imds meta-data/instance-id") != b.id {
		t.Error("beside a full disk, the other guest cannot write or gets no metadata")
	}
	b.launch(t, b.image)

	testutil.Must(t, os.Remove(filler))
	becomes(t, "the attacker's VM", "running (unpaused)", state)
}
