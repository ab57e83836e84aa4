//go:build long

package ec2

import (
	"bytes"
	"encoding/base64"
	"flag"
	"fmt"
	"image/jpeg"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// killWhen kills the server as soon as a file in its "machines" directory matches the pattern, or done returns true,
// and restarts the server.
func (c *cloud) killWhen(t *testing.T, pattern string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * boot); len(c.files(t, pattern)) == 0 && !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("there is no %s", pattern)
		}
	}
	time.Sleep(*killLater)
	c.Kill()
	testutil.MustGet(0, c.Start())(t)
}

var killLater = flag.Duration("memory.kill", 300*time.Millisecond,
	"how long after a save or restore has begun the server is killed")

func (c *cloud) files(t *testing.T, pattern string) []string {
	return testutil.MustGet(filepath.Glob(filepath.Join(c.Data[0], "machines", pattern)))(t)
}

func (m *testVM) is(t *testing.T, state types.InstanceStateName) func() bool {
	return func() bool { return m.describe(t, m.id).State.Name == state }
}

// A hibernated instance resumes with its processes, even if the server is killed meanwhile. Damaged memory is never
// run.
func TestHibernationKeepsProcesses(t *testing.T) {
	m, ctx := &testVM{cloud: guests(t), between: func() {}}, t.Context()
	m.key, m.group = m.keyAndGroup(t, "disks")
	m.id = *m.run(t, func(in *ec2.RunInstancesInput) {
		in.KeyName, in.SecurityGroupIds, in.HibernationOptions =
			new("disks"), []string{m.group}, &types.HibernationOptionsRequest{Configured: new(true)}
		in.BlockDeviceMappings = []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sda1"), Ebs: &types.EbsBlockDevice{Encrypted: new(true)}},
		}
	})[0].InstanceId
	m.login(t)
	t.Run("screenshot", m.showsText)
	volume := m.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: aws.Int32(1)})
	sum := m.writeRandom(t, volume, 0)
	const alive = "set -e; kill -0 $(cat /tmp/note); cat /tmp/note /root/note; imds meta-data/hibernation/configured"
	before := m.do(t, "sleep 9999 </dev/null >/dev/null 2>&1 & echo $! >/tmp/note; echo disk >/root/note; "+alive)
	stop, start := &ec2.StopInstancesInput{InstanceIds: []string{m.id}, Hibernate: new(true)},
		&ec2.StartInstancesInput{InstanceIds: []string{m.id}}

	m.do(t, "date -s @$(($(date +%s) - 3600))") // as if it slept for an hour
	testutil.MustGet(m.StopInstances(ctx, stop))(t)
	m.killWhen(t, "instances/*/memory", func() bool {
		info, err := os.Stat(filepath.Join(m.Data[0], "machines", "instances", m.id, "memory.new"))
		return err == nil && info.Size() > 8<<20
	})
	if why := reasonOf(m.await(t, m.id, "stopped", 3*boot)); why != "Client.UserInitiatedHibernate" {
		t.Fatalf("the hibernated instance has the reason %s, want Client.UserInitiatedHibernate", why)
	}
	noticed := time.After(6 * time.Second) // the shortest sleep that the tiny image notices
	m.noLeaks(t)
	if info := strings.Join(list("qemu-img", "info", m.files(t, "instances/*/memory")[0]),
		"\n"); !strings.Contains(info, "encrypted: yes") {
		t.Errorf("the memory is in %s", info)
	}
	_, detached := m.DetachVolume(ctx, &ec2.DetachVolumeInput{VolumeId: &volume})
	_, changed := m.ModifyInstanceAttribute(ctx, &ec2.ModifyInstanceAttributeInput{
		InstanceId: &m.id, InstanceType: &types.AttributeValue{Value: new("t3.micro")},
	})
	if code(detached) != "IncorrectInstanceState" || code(changed) != "IncorrectInstanceState" {
		t.Errorf("changes while hibernated: %v, %v", detached, changed)
	}
	m.awaitSnapshot(t, m.snapshot(t, volume)) // the snapshot adds a layer file to the volume
	<-noticed
	testutil.MustGet(m.StartInstances(ctx, start))(t)
	becomes(t, "the VM is on", "true", func() string {
		return fmt.Sprint(slices.Contains(list("virsh", "-c", m.virsh, "list", "--name"), m.id))
	})
	m.killWhen(t, "instances/*/restoring", m.is(t, "running"))
	m.login(t)
	if got := m.do(t, alive); got != before || !strings.HasSuffix(got, "true") || m.sum(t, volume) != sum ||
		m.files(t, "instances/*/memory") != nil {
		t.Errorf("the guest has %q and had %q", got, before)
	}
	becomes(t, "the guest knows the time", "true", func() string {
		now := time.Now().Unix()
		return fmt.Sprint(testutil.MustGet(strconv.ParseInt(m.do(t, "date +%s"), 10, 64))(t) >= now-clockSlack)
	})
	m.detach(t, volume)
	m.do(t, "sync")

	testutil.MustGet(m.StopInstances(ctx, stop))(t)
	m.await(t, m.id, "stopped", 3*boot)
	f := testutil.MustGet(os.OpenFile(m.files(t, "instances/*/memory")[0], os.O_WRONLY, 0))(t)
	testutil.MustGet(f.WriteAt([]byte("damage"), testutil.MustGet(f.Stat())(t).Size()/2))(t)
	testutil.MustGet(0, f.Close())(t)
	testutil.MustGet(m.StartInstances(ctx, start))(t)
	m.login(t)
	m.awaitOutput(t, "ls /tmp; cat /root/note", "disk")
}

// showsText checks that what the guest writes to its display is in screenshots.
func (m *testVM) showsText(t *testing.T) {
	m.do(t, `printf '\033[42m\033[2J' >/dev/tty0`)
	becomes(t, "the display is green", "true", func() string {
		out := testutil.MustGet(
			m.GetConsoleScreenshot(t.Context(),
				&ec2.GetConsoleScreenshotInput{InstanceId: &m.id, WakeUp: new(true)}))(t)
		r, g, b, _ := testutil.MustGet(
			jpeg.Decode(base64.NewDecoder(base64.StdEncoding, strings.NewReader(*out.ImageData))))(t).At(300,
			300).RGBA()
		return fmt.Sprint(g > 4*(r+b))
	})
}

// launchTimed launches an instance, makes m refer to it, and returns how long it took until a command had printed the
// guest's name, address and user data.
func (m *testVM) launchTimed(t *testing.T, image string) time.Duration {
	t.Helper()
	began := time.Now()
	mark := fmt.Sprint(began.UnixNano())
	i := m.run(t, func(in *ec2.RunInstancesInput) {
		in.ImageId, in.KeyName, in.SecurityGroupIds = &image, new("disks"), []string{m.group}
		in.UserData = new(base64.StdEncoding.EncodeToString([]byte("#!/bin/sh\necho " + mark + " >/run/mark\n")))
	})[0]
	m.id = *i.InstanceId
	m.between()
	m.await(t, m.id, "running", 3*boot)
	output := func() []byte {
		out := testutil.MustGet(m.GetConsoleOutput(t.Context(), &ec2.GetConsoleOutputInput{InstanceId: &m.id}))(t)
		return testutil.MustGet(base64.StdEncoding.DecodeString(aws.ToString(out.Output)))(t)
	}
	// a login that comes too early loses seconds
	for time.Since(began) < 3*boot && !bytes.Contains(output(), []byte(": ready")) {
		time.Sleep(30 * time.Millisecond)
	}
	m.login(t)
	got := m.do(t, `for n in 1 2 3 4 5 6 7 8 9 10 11 12; do [ -s /run/mark ] || usleep $((20000 << n)); done
read mark </run/mark; read name </proc/sys/kernel/hostname; set -- $SSH_CONNECTION; echo $mark $name.ec2.internal $3`)
	if want := mark + " " + *i.PrivateDnsName + " " + *i.PrivateIpAddress; got != want {
		t.Errorf("the guest is %q, not %q", got, want)
	}
	return time.Since(began)
}

const assetTag = "cat /sys/class/dmi/id/chassis_asset_tag"

// checkOwnIdentity checks that the guest started from a warm image, has the right time, and has none of the identifiers
// in seen. It adds the guest's identifiers to seen.
func (m *testVM) checkOwnIdentity(t *testing.T, seen map[string]bool) {
	t.Helper()
	before := time.Now().Unix()
	got := strings.Fields(m.do(t,
		"set -e; "+assetTag+`; date +%s; cat /etc/machine-id /proc/sys/kernel/random/boot_id /sys/class/net/eth0/address
hostname; ls /dev/disk/by-id; head -c 12 /dev/urandom | base64; for k in /etc/dropbear/*_key; do base64 -w0 $k; echo; done`))
	if clock := testutil.MustGet(strconv.ParseInt(got[1], 10, 64))(t); got[0] != "aureole-warm" || len(got) < 9 ||
		clock < before-clockSlack {
		t.Errorf("at %d the guest has %q", before, got)
	}
	for _, value := range got[2:] {
		if seen[value] {
			t.Errorf("two copies have %s", value)
		}
		seen[value] = true
	}
}

const clockSlack = 10 // seconds

// Instances of a warm image start from the image's saved memory and share no part of their identity. From then on they
// are ordinary instances.
func TestWarmImageGivesEachInstanceItsOwnIdentity(t *testing.T) {
	m, ctx := &testVM{cloud: guests(t), between: func() {}}, t.Context()
	m.key, m.group = m.keyAndGroup(t, "disks")
	testutil.MustGet(m.EnableFastLaunch(ctx, &ec2.EnableFastLaunchInput{ImageId: &m.image}))(t)
	m.killWhen(t, "warm/*/*/console.log", func() bool { return false })
	testutil.MustGet(m.CLI("image", "warm", m.image))(t)
	if got := testutil.MustGet(m.DescribeFastLaunchImages(ctx, nil))(t).FastLaunchImages; len(got) != 1 ||
		got[0].State != "enabled" {
		t.Fatalf("DescribeFastLaunchImages returned %+v, want one enabled image", got)
	}
	seen := map[string]bool{}
	for range 2 {
		m.launchTimed(t, m.image)
		m.checkOwnIdentity(t, seen)
	}
	testutil.MustGet(m.DisableFastLaunch(ctx, &ec2.DisableFastLaunchInput{ImageId: &m.image}))(t)
	becomes(t, "the warm images", "[]", func() string { return fmt.Sprint(m.files(t, "warm/*")) })
	m.awaitOutput(t, assetTag, "aureole-warm") // the guest keeps running
}
