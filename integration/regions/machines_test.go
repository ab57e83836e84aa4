//go:build long

package regions

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const (
	consentTag   = "aureole:freeze-file-systems"
	frozenFilter = "tag:aws:aureole:file-systems-frozen"
	dataDiskSize = 32 << 20
)

func runShell(t testing.TB, script string, args ...string) string {
	return harness.Run(t, harness.Command{Path: "/bin/sh", Args: append([]string{"-ec", script, "sh"}, args...),
		Env: []string{"PATH=" + os.Getenv("PATH")}})
}

// guestHost is the share of this machine that one region uses for its guests.
type guestHost struct {
	t            testing.TB
	prefix, pool string
}

func newGuestHost(t testing.TB, number int) guestHost {
	n := os.Getpid()%600*2 + number
	h := guestHost{t, fmt.Sprintf("m%02s", strconv.FormatInt(int64(n), 36)),
		fmt.Sprintf("100.%d.%d.0/24", 121+n/256, n%256)}
	t.Cleanup(h.destroy)
	return h
}

func (h guestHost) flags() []string {
	return []string{"--hypervisor", "libvirt", "--host-prefix", h.prefix, "--public-addresses", h.pool}
}

// destroy removes the guests and the networks, which outlive their server.
func (h guestHost) destroy() {
	out, err := exec.Command("sh", "-c", `export LIBVIRT_DEFAULT_URI=qemu:///system
		for vm in $(virsh list --all --name); do
			virsh dumpxml $vm | grep -q "target dev='$0" && { virsh destroy $vm; virsh undefine $vm; }
		done
		ip netns list | grep -o "^$0-[^ ]*" | xargs -rn1 ip netns delete
		ip -br link | grep -o "^$0[^ @]*" | xargs -rn1 ip link delete
		for metric in $(ip route show type unreachable $1 | sed 's/.* metric //'); do
			ip route flush type unreachable metric $metric; ip -6 route flush type unreachable metric $metric
		done
		nft list tables | grep " aureole_$0" | xargs -rL1 nft delete`, h.prefix, h.pool).CombinedOutput()
	if err != nil {
		h.t.Errorf("removing the guests: %v: %s", err, out)
	}
}

// writer is the user data of a guest that runs qemu-ga, and appends numbers to a file on each disk without ever
// syncing. Its argument has cases for the agent's hook, by the number of the freeze.
const writer = `#!/bin/sh
exec >/dev/console 2>&1
cd $(grep -o '/mnt/vol[0-9a-f]*' /proc/mounts)
touch numbers /numbers
n=$(wc -l <numbers)
if seq $n | cmp - numbers && [ $(wc -l </numbers) -ge $n ]; then echo "found $n."; else echo "found 0."; fi
cat >/run/hook <<'END'
#!/bin/sh
[ $1 = freeze ] || exit 0
echo >>/run/freezes
n=$(wc -l </run/freezes)
echo "freezing $n." >/dev/console
case $n in %s esac
echo "hooked $n." >/dev/console
END
chmod +x /run/hook
{ ./ld-linux* --library-path . ./qemu-ga -p /dev/vport*p1 -t /run -F/run/hook; yes '{"return":[' >$(ls /dev/vport*p1); } &
until ls -l /proc/*/fd 2>/dev/null | grep -q vport; do sleep 1; done
while n=$((n + 1)); do echo $n >>/numbers; echo $n >>numbers; echo "wrote $n."; usleep 200000; done &
`

func writerInput(image *string, hookCases string) ec2.RunInstancesInput {
	return ec2.RunInstancesInput{
		ImageId: image, TagSpecifications: ec2Tag("instance", consentTag, "true"),
		UserData: new(base64.StdEncoding.EncodeToString(fmt.Appendf(nil, writer, hookCases))),
	}
}

// launchWriter launches the tiny image with an encrypted second volume, which has Debian's qemu-ga.
func (p *pair[S]) launchWriter(hookCases string) string {
	t, a, cache := p.t, p.disks(p.a, p.root), testutil.MustGet(testutil.Cache())(p.t)
	image := p.cli(p.a, "image", "tiny", "--force",
		"--dir", filepath.Join(cache, "tiny"), "--cmdline", harness.QuickBoot)
	dir, blocks := t.TempDir(), diskBlocks{}
	runShell(t, `cd "$1"; mkdir files; cp "$2" $(ldd "$2" | grep -o '/[^ ]*') files
		truncate -s $3 disk; mkfs.ext4 -q -d files disk`,
		dir, filepath.Join(cache, "qemu-guest-agent/usr/sbin/qemu-ga"), strconv.Itoa(dataDiskSize))
	for block := range slices.Chunk(testutil.MustGet(os.ReadFile(dir+"/disk"))(t), blockSize) {
		blocks[int32(len(blocks))] = block
	}
	in := writerInput(&image, hookCases)
	in.BlockDeviceMappings = []types.BlockDeviceMapping{
		{DeviceName: new("/dev/sdf"), Ebs: &types.EbsBlockDevice{SnapshotId: new(a.write(1, "", true, blocks))}},
	}
	return a.launch(in)
}

// awaitConsole waits until the last number after a word on a guest's console is at least least, and returns it.
func (c *diskClient) awaitConsole(id, word string, least int) (n int) {
	c.t.Helper()
	testutil.EventuallySucceeds(c.t, fmt.Sprint(id, " says ", word, " ", least), func() error {
		out, err := c.GetConsoleOutput(c.t.Context(), &ec2.GetConsoleOutputInput{InstanceId: &id, Latest: new(true)})
		if err != nil {
			return err
		}
		text := testutil.MustGet(base64.StdEncoding.DecodeString(aws.ToString(out.Output)))(c.t)
		for _, match := range regexp.MustCompile(word+` (\d+)\.`).FindAllSubmatch(text, -1) {
			n, _ = strconv.Atoi(string(match[1]))
		}
		if n < least {
			return fmt.Errorf("the console ends with %s", text[max(0, len(text)-600):])
		}
		return nil
	})
	return n
}

// awaitWrites waits until a guest has written for two more seconds, and returns its last number.
func (c *diskClient) awaitWrites(id string) int {
	c.t.Helper()
	return c.awaitConsole(id, "wrote", c.awaitConsole(id, "wrote", 1)+10)
}

// wantClean checks that the file systems of an image need neither a repair nor their journals.
func (c *diskClient) wantClean(image types.Image) {
	for n, m := range image.BlockDeviceMappings {
		f, blocks, start := testutil.MustGet(os.Create(c.t.TempDir()+"/disk"))(c.t), c.read(*m.Ebs.SnapshotId), 0
		for index, data := range blocks {
			testutil.MustGet(f.WriteAt(data, int64(index)*blockSize))(c.t)
		}
		testutil.Must(c.t, errors.Join(f.Truncate(int64(*m.Ebs.VolumeSize)<<30), f.Close()))
		if n == 0 { // the second entry of the partition table
			start = 512 * int(binary.LittleEndian.Uint32(blocks[0][470:]))
		}
		out := runShell(c.t, `e2fsck -fn "$1"; debugfs -R features "$1"`, fmt.Sprint(f.Name(), "?offset=", start))
		if !strings.Contains(out, "has_journal") || strings.Contains(out, "needs_recovery") {
			c.t.Errorf("the file system of %s in %s is not clean: %s", *m.DeviceName, c.region, out)
		}
	}
}

func TestDrillForMachines(t *testing.T) {
	hosts := map[string]guestHost{"site-a": newGuestHost(t, 0), "site-b": newGuestHost(t, 1)}
	p := startPairWith(t, func(region string) []string { return hosts[region].flags() })
	a, b := p.disks(p.a, p.root), p.disks(p.b, p.root)
	in := dailyPolicy(a.createRole(), "INSTANCE", consentTag)
	in.PolicyDetails.PolicyType = "IMAGE_MANAGEMENT"
	guest := p.launchWriter("")
	a.awaitWrites(guest)
	policy := a.createPolicy(in)
	b.awaitImages(1)
	written, first := a.awaitWrites(guest), p.link.Bytes()
	a.runAgain(policy)
	last := b.awaitImages(1, runFilter, "2", "tag:aws:dlm:target", guest)[0]
	a.awaitSnapshots(2, runFilter, "2", frozenFilter, "true")
	t.Logf("the first copy has sent %d KiB, and the second %d KiB", first>>10, (p.link.Bytes()-first)>>10)

	p.destroy(p.a)
	hosts["site-a"].destroy()
	b.wantClean(last)
	guest = b.launch(writerInput(last.ImageId, ""))
	b.awaitConsole(guest, "found", written)

	p.replaceA()
	a, written = p.disks(p.a, p.root), b.awaitWrites(guest)
	image := testutil.MustGet(b.CreateImage(t.Context(),
		&ec2.CreateImageInput{InstanceId: &guest, Name: new("back"), NoReboot: new(true)}))(t).ImageId
	b.awaitImages(1, "name", "back")
	testutil.MustGet(a.CopyImage(t.Context(),
		&ec2.CopyImageInput{SourceRegion: &b.region, SourceImageId: image, Name: new("back")}))(t)
	last = a.awaitImages(1)[0]
	a.wantClean(last)
	a.awaitConsole(a.launch(writerInput(last.ImageId, "")), "found", written)
}

func TestImportedImageIsCopied(t *testing.T) {
	p, ctx := startPair(t, "--hypervisor", "test"), t.Context()
	a, b, objects := p.disks(p.a, p.root), p.disks(p.b, p.root), s3.NewFromConfig(p.config(p.a))
	want := randomBlocks(1, 1, 1)
	testutil.MustGet(objects.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("disks")}))(t)
	testutil.MustGet(objects.PutObject(ctx,
		&s3.PutObjectInput{Bucket: new("disks"), Key: new("raw"), Body: bytes.NewReader(want[0])}))(t)
	testutil.MustGet(a.RegisterImage(ctx,
		&ec2.RegisterImageInput{Name: new("raw"), ImageLocation: new("disks/raw")}))(t)
	testutil.MustGet(b.CopyImage(ctx,
		&ec2.CopyImageInput{SourceRegion: &a.region, SourceImageId: a.awaitImages(1)[0].ImageId, Name: new("raw")}))(t)
	b.wantContent(*b.awaitImages(1)[0].BlockDeviceMappings[0].Ebs.SnapshotId, want)
}

// The guest runs on a compute-only host.
func TestNoGuestStaysFrozen(t *testing.T) {
	h, ctx := newGuestHost(t, 0), t.Context()
	p := startUnpaired(t, func(string) []string {
		return []string{"--hypervisor", "off", "--cluster-address", "127.0.0.1:0", "--public-addresses", h.pool}
	})
	host := harness.Start(t, harness.Options{Standalone: true, MayDie: true, Args: append(h.flags(),
		"--cluster-address", "127.0.0.1:0", "--region", p.a.Region, "--compute-only",
		"--join", testutil.MustGet(p.a.Token())(t))})
	a := p.disks(p.a, p.root)
	guest := p.launchWriter("2) sleep 4;; 3|4) sleep 20;; 6) kill -9 $PPID;;")
	request := func(name string) {
		_, _ = a.CreateSnapshots(ctx, &ec2.CreateSnapshotsInput{ // the snapshots show the outcome
			InstanceSpecification: &types.InstanceSpecification{InstanceId: &guest}, Description: &name,
		})
	}
	snapshot := func(name, frozen string) {
		t.Helper()
		a.awaitWrites(guest)
		began := time.Now()
		request(name)
		t.Logf("%s: the call took %v", name, time.Since(began))
		a.awaitSnapshots(2, "description", name, frozenFilter, frozen)
	}
	snapshot("healthy agent", "true")

	// The guest is thawed although its host stays dead.
	go request("killed")
	a.awaitConsole(guest, "freezing", 2)
	host.Kill()
	log := runShell(t, `virsh -c qemu:///system dumpxml $1 | grep -om1 "/.*/console.log"`, guest)
	testutil.Eventually(t, "writes after the freeze", func() bool {
		_, after, _ := bytes.Cut(testutil.MustGet(os.ReadFile(strings.TrimSpace(log)))(t), []byte("hooked 2."))
		return bytes.Count(after, []byte("wrote")) > 10
	})
	testutil.Must(t, host.Start())
	a.awaitSnapshots(2, "description", "killed")

	// The agent freezes the guest only after the wait for it has ended.
	snapshot("late agent", "false")
	a.awaitConsole(guest, "hooked", 3)
	snapshot("late agent and kill", "false")
	host.Kill()
	testutil.Must(t, host.Start())
	a.awaitConsole(guest, "hooked", 4)

	snapshot("recovered agent", "true")
	snapshot("dying agent", "false")
	snapshot("agent that sends garbage", "false")
	a.awaitWrites(guest)

	testutil.MustGet(a.DeleteTags(ctx, &ec2.DeleteTagsInput{Resources: []string{guest}}))(t)
	request("no consent")
	if tags := a.awaitSnapshots(2, "description", "no consent")[0].Tags; len(tags) > 0 {
		t.Errorf("a snapshot without consent has the tag %s", *tags[0].Key)
	}
	testutil.MustGet(a.StopInstances(ctx, &ec2.StopInstancesInput{
		InstanceIds: []string{guest}, SkipOsShutdown: new(true),
	}))(t)
	a.awaitInstance(guest, "stopped")
	testutil.MustGet(a.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{guest}}))(t)
	a.awaitInstance(guest, "running")
	if strings.Contains(runShell(t, "virsh -c qemu:///system dumpxml $1", guest), "guest_agent") {
		t.Error("a guest that was started without consent has a channel for the agent")
	}
}

func TestHowToForScheduledSnapshots(t *testing.T) {
	p := startPair(t, "--hypervisor", "test")
	a, b := p.disks(p.a, p.root), p.disks(p.b, p.root)
	a.launch(ec2.RunInstancesInput{
		ImageId: testutil.MustGet(a.DescribeImages(t.Context(), nil))(t).Images[0].ImageId,
		TagSpecifications: []types.TagSpecification{{ResourceType: "instance", Tags: []types.Tag{
			{Key: new("Name"), Value: new("shop")}, {Key: new("backup"), Value: new("true")},
		}}},
	})
	steps := testutil.MustGet(testutil.ShellCommands("../../docs/how-to/scheduled-snapshots.md", "pair"))(t)
	script := steps["Back up every volume"] + steps["Copy AMIs to a secondary region"] +
		"b ec2 wait image-available --owners self\n" + steps["Fail over"] + steps["Fail back"]
	harness.Run(t, harness.Command{Path: "/bin/bash", Args: []string{"-euc", script}, Timeout: 10 * time.Minute,
		Env: append(p.a.AWSEnv(), "AWS_ACCESS_KEY_ID="+p.root.AccessKey, "AWS_SECRET_ACCESS_KEY="+p.root.SecretKey,
			"SITE_A="+p.a.Endpoint, "SITE_B="+p.b.Endpoint,
			"PATH="+filepath.Dir(harness.Tool(t, "aws1"))+":"+os.Getenv("PATH"))})
	a.awaitImages(1, "name", "shop-stopped")
	b.awaitImages(1, "tag:Name", "shop")
}
