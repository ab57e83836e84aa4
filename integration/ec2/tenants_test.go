//go:build long

package ec2

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/vishvananda/netlink"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// tenant creates an account, and returns the cloud as that account sees it.
func (c *cloud) tenant(t *testing.T, name string) *cloud {
	t.Helper()
	var keys struct{ AccessKey, SecretKey string }
	testutil.Must(t, json.Unmarshal([]byte(testutil.MustGet(c.CLI("admin", "account", "create", name))(t)), &keys))
	other := *c
	other.Client = ec2.New(c.Options(), func(o *ec2.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(keys.AccessKey, keys.SecretKey, "")
	})
	c.tenants = append(c.tenants, other.Client)
	t.Cleanup(func() { other.terminateAll(t) })
	return &other
}

// background starts a command in the guest, and returns a function that reads the next line of its output.
func (s *shell) background(t *testing.T, command string) (next func() string) {
	t.Helper()
	session := testutil.MustGet(s.client.NewSession())(t)
	lines := bufio.NewReader(testutil.MustGet(session.StdoutPipe())(t))
	testutil.Must(t, session.Start(command+" 2>&1"))
	return func() string { return strings.TrimSpace(testutil.MustGet(lines.ReadString('\n'))(t)) }
}

func (m *testVM) public(t *testing.T) string { return *m.describe(t, m.id).PublicIpAddress }

// hostTracks returns how many connections the host tracks that began at one of some addresses.
func hostTracks(t *testing.T, addrs ...string) (count int) {
	t.Helper()
	for _, f := range testutil.MustGet(netlink.ConntrackTableList(netlink.ConntrackTable, netlink.FAMILY_V4))(t) {
		if slices.Contains(addrs, f.Forward.SrcIP.String()) {
			count++
		}
	}
	return count
}

// Two guests of one tenant forge sources, and take all the tracked connections and sockets that they can get. Meanwhile
// a guest of another tenant keeps its connection, and a second one boots and reads its metadata.
func TestHostileGuestsDoNotDisturbAnotherTenant(t *testing.T) {
	const table, trusted = 4096, "198.51.100.10"
	c := startBy(t, []string{"prlimit", "--nofile=2048"}, "libvirt", "--host-connections", fmt.Sprint(table),
		"--log-level", "debug")
	testutil.Must(t, c.tiny())
	t.Cleanup(func() { c.clean(t) })
	logged := regexp.MustCompile(`GuestSockets\W+(\d+)`).FindSubmatch(testutil.MustGet(os.ReadFile(c.LogFile))(t))
	sockets := testutil.MustGet(strconv.Atoi(string(logged[1])))(t)
	program := filepath.Join(t.TempDir(), "hostile")
	testutil.MustGet(exec.Command("env", "CGO_ENABLED=0", "go", "build", "-ldflags=-s", "-o", program,
		"./testdata/hostile").Output())(t)

	victim, a := c.tenant(t, "victim").launchVM(t), c.tenant(t, "hostile")
	key, _ := a.keyAndGroup(t, "hostile")
	subnet, open := a.vpc(t, "198.51.100.0/24", "198.51.100.0/24")
	var hostile []*testVM
	for _, private := range []string{trusted, "198.51.100.11"} {
		hostile = append(hostile, &testVM{cloud: a, key: key, id: *a.run(t, func(in *ec2.RunInstancesInput) {
			in.KeyName, in.SubnetId, in.SecurityGroupIds, in.PrivateIpAddress =
				new("hostile"), &subnet, []string{open}, &private
		})[0].InstanceId})
	}
	testutil.MustGet(a.ModifyInstanceAttribute(t.Context(), &ec2.ModifyInstanceAttributeInput{
		InstanceId: &hostile[0].id, SourceDestCheck: &types.AttributeBooleanValue{Value: new(false)},
	}))(t)
	addresses := []string{hostile[0].public(t), hostile[1].public(t)}
	testutil.MustGet(victim.AuthorizeSecurityGroupIngress(t.Context(), &ec2.AuthorizeSecurityGroupIngressInput{
		GroupId: &victim.group, IpPermissions: []types.IpPermission{{
			IpProtocol: new("udp"), FromPort: new(int32(7)), ToPort: new(int32(7)),
			IpRanges: []types.IpRange{{CidrIp: new(trusted + "/32")}, {CidrIp: new(addresses[0] + "/32")}},
		}},
	}))(t)
	hostile[0].login(t)
	hostile[1].login(t)
	for _, m := range []*testVM{victim, hostile[0], hostile[1]} {
		upload := testutil.MustGet(m.client.NewSession())(t)
		upload.Stdin = bytes.NewReader(testutil.MustGet(os.ReadFile(program))(t))
		testutil.MustGet(upload.Output("cat >/bin/hostile && chmod +x /bin/hostile"))(t)
	}

	received := victim.background(t, "hostile listen")
	received()
	hostile[0].do(t, "hostile forge "+trusted+" "+victim.public(t))
	if from := received(); from != addresses[0] {
		t.Errorf("the first packet reached the other tenant from %s, want the sender's own address %s", from,
			addresses[0])
	}

	held := 0
	for k, m := range hostile {
		var idle, connections int
		testutil.MustGet(fmt.Sscan(m.background(t, "hostile take "+addresses[k]+" "+victim.public(t))(), &idle,
			&connections))(t)
		t.Logf("%s got %d of %d sockets and %d connections", m.id, idle, sockets, connections)
		held += idle
		if connections == 0 || connections >= table {
			t.Errorf("a guest made %d connections, want some, and fewer than the table's %d", connections, table)
		}
	}
	if held == 0 || held > sockets/2 {
		t.Errorf("the tenant holds %d of %d sockets, want some and at most half", held, sockets)
	}
	second := *victim
	second.launch(t, c.image)
	for range 5 {
		for _, m := range []*testVM{victim, &second} {
			if got := m.do(t, "imds meta-data/instance-id"); got != m.id {
				t.Errorf("during the attack the metadata service gave %q, want %s", got, m.id)
			}
		}
	}
	if got := hostTracks(t, addresses...); got == 0 || got > table*3/4 {
		t.Errorf("the host tracks %d connections of the tenant, want some and at most %d", got, table*3/4)
	}
	a.terminateAll(t)
	if got := hostTracks(t, addresses...); got != 0 {
		t.Errorf("the host tracks %d connections of terminated instances, want none", got)
	}
	victim.do(t, "true")
}

// emulator returns the user and the group of an instance's emulator.
func (m *testVM) emulator(t *testing.T) *syscall.Credential {
	t.Helper()
	pid := testutil.MustGet(readPID("/run/libvirt/qemu/" + m.id + ".pid"))(t)
	var owner syscall.Credential
	status := string(testutil.MustGet(os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)))(t))
	ids := regexp.MustCompile(`Uid:\s+(\d+).*\nGid:\s+(\d+)`).FindStringSubmatch(status)
	testutil.MustGet(fmt.Sscan(ids[1]+" "+ids[2], &owner.Uid, &owner.Gid))(t)
	return &owner
}

// runAs runs a command as a user, and returns its error with its output.
func runAs(user *syscall.Credential, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: user}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func TestEmulatorsShareNeitherFilesNorMemory(t *testing.T) {
	c := guests(t)
	testutil.MustGet(c.CLI("image", "warm", c.image))(t)
	owner, other := c.launchVM(t), c.tenant(t, "other").launchVM(t)
	if mine, theirs := owner.do(t, assetTag), other.do(t, assetTag); mine != "aureole-warm" || theirs != other.id {
		t.Errorf("the guests began as %s and %s, want only the image's owner to start from saved memory", mine, theirs)
	}

	// The snapshot gives the volume a second layer.
	source := owner.plug(t, "/dev/sdf", ec2.CreateVolumeInput{Size: new(int32(1))})
	sum := owner.writeRandom(t, source, 0)
	snapshot := owner.snapshot(t, source)
	owner.awaitSnapshot(t, snapshot)
	user, stranger := owner.emulator(t), other.emulator(t)
	top := owner.files(t, "volumes/"+source+"*")
	testutil.Must(t, runAs(user, "head", "-c1", top[len(top)-1]))
	files := append(owner.files(t, "instances/"+owner.id+"/*"), top...)
	for _, file := range append(append(files, owner.files(t, "images/*")...), owner.files(t, "warm/*/*/*")...) {
		if runAs(stranger, "head", "-c1", file) == nil {
			t.Errorf("the user %d of another emulator can read %s, want it closed", stranger.Uid, file)
		}
	}
	socket := filepath.Join(c.Data[0], "machines", "nbd")
	if runAs(stranger, "qemu-img", "info", "nbd+unix:///"+source+"?socket="+socket) == nil ||
		!strings.Contains(c.LogTail(1<<16), fmt.Sprintf("the user %d is not the emulator", stranger.Uid)) {
		t.Error("the agent did not refuse an export for the user of another emulator, want it refused")
	}

	// Files pass from the user of one emulator to that of another, or serve both.
	neighbour := *owner
	neighbour.launch(t, c.image)
	owner.detach(t, source)
	neighbour.attach(t, source, "/dev/sdf")
	restored := neighbour.plug(t, "/dev/sdg", ec2.CreateVolumeInput{SnapshotId: &snapshot})
	both := owner.plug(t, "/dev/sdh", ec2.CreateVolumeInput{
		Size: new(int32(4)), VolumeType: "io2", Iops: new(int32(100)), MultiAttachEnabled: new(true),
	})
	testutil.MustGet(c.AttachVolume(t.Context(),
		&ec2.AttachVolumeInput{VolumeId: &both, InstanceId: &neighbour.id, Device: new("/dev/sdh")}))(t)
	neighbour.awaitOutput(t, "[ -b "+node(both)+" ] && echo there", "there")
	for volume, want := range map[string]string{source: sum, restored: sum, both: owner.writeRandom(t, both, 0)} {
		if got := neighbour.sum(t, volume); got != want {
			t.Errorf("%s has the checksum %s in the second guest, want %s", volume, got, want)
		}
	}
}

func TestGuestKeepsItsNetworkDespiteOtherPrograms(t *testing.T) {
	c := guests(t)
	m := c.launchVM(t)
	// The tiny image has no agent that configures a new interface.
	m.do(t, `(while sleep 1; do ip addr | grep -q 'inet 172' || { killall udhcpc; /etc/init.d/network; }; done) `+
		`</dev/null >/dev/null 2>&1 &`)

	testutil.Must(t, c.Stop(t.Context()))
	t.Run("a second server leaves the network alone", func(t *testing.T) {
		second := start(t, "libvirt") // with the same prefix
		becomes(t, "the second server names the owner", "true", func() string {
			return fmt.Sprint(strings.Contains(strings.Join(second.readyz(t), ""), "belongs to another server"))
		})
	})
	out, err := c.Command("serve", "--listen", "127.0.0.1:0", "--remember=false").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "with --hypervisor libvirt") {
		t.Errorf("a server without --hypervisor ended with %v: %s; want it to name the flag", err, out)
	}
	testutil.Must(t, c.Start())
	m.do(t, "true")

	i := m.describe(t, m.id)
	eni := *i.NetworkInterfaces[0].NetworkInterfaceId
	tap, namespace := c.prefix+"t"+eni[len(eni)-(14-len(c.prefix)):], c.prefix+"-"+(*i.VpcId)[len("vpc-"):]
	testutil.MustGet(exec.Command("ip", "-n", namespace, "link", "delete", tap).Output())(t)
	m.login(t)
	if log := c.LogTail(1 << 16); !strings.Contains(log, "was lost") || !strings.Contains(log,
		"replacing the interface") {
		t.Errorf("the log is\n%s\nwant it to report the lost tap and its replacement", log)
	}
}
