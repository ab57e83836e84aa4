//go:build warm

package ec2

import (
	"flag"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

var (
	warmRounds = flag.Int("warm.rounds", 5, "launches of each kind that are timed")
	warmCopies = flag.Int("warm.copies", 100, "copies that run at the same time")
)

// TestWarmSpeed compares cold and warm launches of one image, alternating between them. See "make test-long WHAT=warm".
func TestWarmSpeed(t *testing.T) {
	m := &testVM{cloud: guests(t), between: func() {}}
	m.key, m.group = m.keyAndGroup(t, "disks")
	var cold, warm []time.Duration
	for range *warmRounds {
		testutil.MustGet(m.CLI("image", "warm", m.image))(t)
		warm = append(warm, m.launchTimed(t, m.image).Round(time.Millisecond))
		m.awaitOutput(t, assetTag, "aureole-warm")
		m.terminateAll(t)
		testutil.MustGet(m.DisableFastLaunch(t.Context(), &ec2.DisableFastLaunchInput{ImageId: &m.image}))(t)
		cold = append(cold, m.launchTimed(t, m.image).Round(time.Millisecond))
		m.awaitOutput(t, assetTag, m.id)
		m.terminateAll(t)
	}
	slices.Sort(cold)
	slices.Sort(warm)
	ratio := warm[len(warm)/2].Seconds() / cold[len(cold)/2].Seconds()
	const limit = 0.275
	t.Logf("cold %v, warm %v: the ratio of the medians is %.3f", cold, warm, ratio)
	if ratio > limit {
		t.Errorf("a warm launch takes %.3f of the time of a cold one, want at most %v", ratio, limit)
	}
}

// TestWarmInstancesShareNoIdentity launches many instances of one warm image, and also measures the private memory of
// each.
func TestWarmInstancesShareNoIdentity(t *testing.T) {
	m := &testVM{cloud: guests(t, "--vcpu-overcommit", "200", "--host-memory", "1TiB"), between: func() {}}
	m.key, m.group = m.keyAndGroup(t, "disks")
	testutil.MustGet(m.CLI("image", "warm", m.image))(t)
	seen, private := map[string]bool{}, 0
	for range *warmCopies {
		m.launchTimed(t, m.image)
		m.checkOwnIdentity(t, seen)
	}
	for _, id := range m.domains() {
		pid := strings.TrimSpace(string(testutil.MustGet(os.ReadFile("/run/libvirt/qemu/" + id + ".pid"))(t)))
		for line := range strings.Lines(string(testutil.MustGet(os.ReadFile("/proc/" + pid + "/smaps_rollup"))(t))) {
			if strings.HasPrefix(line, "Private_") {
				private += testutil.MustGet(strconv.Atoi(strings.Fields(line)[1]))(t) << 10
			}
		}
	}
	each := private / *warmCopies / 1e6
	t.Logf("%d copies, %d different values, %d MB of memory for each", *warmCopies, len(seen), each)
	if each > 100 {
		t.Error("a copy takes more than 100 MB")
	}
}

// An image of a warm-started instance can be warmed too, and a launch survives a kill of the server.
func TestWarmInstanceCanBeImagedAndWarmedAgain(t *testing.T) {
	m, ctx, seen := &testVM{cloud: guests(t), between: func() {}}, t.Context(), map[string]bool{}
	m.key, m.group = m.keyAndGroup(t, "disks")
	testutil.MustGet(m.CLI("image", "warm", m.image))(t)
	m.launchTimed(t, m.image)
	m.checkOwnIdentity(t, seen)
	volume := m.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: aws.Int32(1)})
	m.writeRandom(t, volume, 0)
	m.detach(t, volume)

	m.do(t, "echo kept >/root/note; sync")
	image := *testutil.MustGet(m.CreateImage(ctx, &ec2.CreateImageInput{
		InstanceId: &m.id, Name: new("of a copy"), NoReboot: new(true),
	}))(t).ImageId
	m.awaitImage(t, image)
	testutil.MustGet(m.CLI("image", "warm", image))(t)
	m.launchTimed(t, image)
	m.checkOwnIdentity(t, seen)
	m.awaitOutput(t, "cat /root/note", "kept")

	m.between = func() { m.killWhen(t, "instances/*/restoring", m.is(t, "running")) }
	m.launchTimed(t, image) // the guest boots cold if its memory was incomplete
}

// Saved memory that has changed on the host is never run. The image is warmed again, and stays warm across a restart of
// the server.
func TestWarmMemoryIsNotRunIfDamaged(t *testing.T) {
	m := &testVM{cloud: guests(t), between: func() {}}
	m.key, m.group = m.keyAndGroup(t, "disks")
	testutil.MustGet(m.CLI("image", "warm", m.image))(t)
	f := testutil.MustGet(os.OpenFile(m.files(t, "warm/*/*/memory")[0], os.O_WRONLY, 0))(t)
	testutil.MustGet(f.WriteAt([]byte("damage"), 300<<20))(t)
	testutil.MustGet(0, f.Close())(t)
	m.launchTimed(t, m.image)
	m.awaitOutput(t, assetTag, m.id)
	becomes(t, "the warm images", "1", func() string { return strconv.Itoa(len(m.files(t, "warm/*/*/state"))) })
	m.Kill()
	testutil.MustGet(0, m.Start())(t)
	m.launchTimed(t, m.image)
	m.checkOwnIdentity(t, map[string]bool{})
}
