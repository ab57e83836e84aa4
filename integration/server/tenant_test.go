//go:build server

package server

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// tenant calls the endpoint of a server by the Go SDK, through ssh. Its guests accept ssh and pings from everywhere.
type tenant struct {
	*ec2.Client
	s3     *s3.Client
	server *machine
	image  string
	key    ssh.Signer
}

func newTenant(t *testing.T, m *machine, image string) *tenant {
	return newTenantAt(t, m, image, "127.0.0.1", m.sh(t, printKeys), &http.Transport{DialContext: m.dial})
}

const printKeys = `eval "$(aureole env)"; echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY`

// newTenantAt returns a tenant that calls the node at an address, and has its guests on m.
func newTenantAt(t *testing.T, m *machine, image, address, printedKeys string, transport *http.Transport) *tenant {
	keys := strings.Fields(printedKeys)
	transport.DisableKeepAlives = true
	cfg := aws.Config{
		Region: "us-east-1", BaseEndpoint: new("http://" + address + ":9000"), RetryMaxAttempts: 6,
		Credentials: credentials.NewStaticCredentialsProvider(keys[0], keys[1], ""),
		HTTPClient:  &http.Client{Transport: transport},
	}
	c := &tenant{Client: ec2.NewFromConfig(cfg), s3: s3.NewFromConfig(cfg), server: m, image: image}
	key := testutil.MustGet(c.CreateKeyPair(t.Context(),
		&ec2.CreateKeyPairInput{KeyName: new("test"), KeyType: types.KeyTypeEd25519}))(t)
	c.key = testutil.MustGet(ssh.ParsePrivateKey([]byte(*key.KeyMaterial)))(t)
	everywhere := []types.IpRange{{CidrIp: new("0.0.0.0/0")}}
	testutil.MustGet(c.AuthorizeSecurityGroupIngress(t.Context(), &ec2.AuthorizeSecurityGroupIngressInput{
		GroupName: new("default"), IpPermissions: []types.IpPermission{
			{IpProtocol: new("tcp"), FromPort: aws.Int32(22), ToPort: aws.Int32(22), IpRanges: everywhere},
			{IpProtocol: new("icmp"), FromPort: aws.Int32(-1), ToPort: aws.Int32(-1), IpRanges: everywhere},
		},
	}))(t)
	return c
}

// guest is an instance.
type guest struct {
	*tenant
	id, user              string
	root, private, public string // as of the last describe
	client                *ssh.Client
}

// launch launches an instance that is terminated when its guest shuts down. It does not wait for the instance.
func (c *tenant) launch(t *testing.T, changes ...func(*ec2.RunInstancesInput)) *guest {
	t.Helper()
	in := &ec2.RunInstancesInput{
		ImageId: &c.image, InstanceType: types.InstanceTypeT2Nano, MinCount: aws.Int32(1), MaxCount: aws.Int32(1),
		KeyName: new("test"), InstanceInitiatedShutdownBehavior: types.ShutdownBehaviorTerminate,
		Placement: &types.Placement{AvailabilityZone: new(zone)},
	}
	for _, change := range changes {
		change(in)
	}
	out := testutil.MustGet(c.RunInstances(t.Context(), in))(t)
	step(t, "launched %s", *out.Instances[0].InstanceId)
	return &guest{tenant: c, id: *out.Instances[0].InstanceId, user: "root"}
}

const zone = "us-east-1a"

func mirrorTag() []types.TagSpecification {
	return []types.TagSpecification{{
		ResourceType: types.ResourceTypeVolume, Tags: []types.Tag{{Key: new("aureole:mirror"), Value: new("true")}},
	}}
}

func mirrored(in *ec2.RunInstancesInput) { in.TagSpecifications = mirrorTag() }

// await waits until the instance is in a state. It ends the test if the instance is terminated instead.
func (g *guest) await(t *testing.T, state types.InstanceStateName) (i types.Instance) {
	t.Helper()
	g.server.await(t, g.id+" is "+string(state), func() error {
		out, err := g.DescribeInstances(t.Context(), &ec2.DescribeInstancesInput{InstanceIds: []string{g.id}})
		if err != nil {
			return err
		}
		if i = out.Reservations[0].Instances[0]; i.State.Name == state {
			return nil
		}
		err = fmt.Errorf("%s is %s (%s)", g.id, i.State.Name, reasonOf(i))
		if i.State.Name == types.InstanceStateNameTerminated {
			t.Fatal(err)
		}
		return err
	})
	if state == types.InstanceStateNameRunning {
		g.private, g.public, g.root = *i.PrivateIpAddress, *i.PublicIpAddress, *i.BlockDeviceMappings[0].Ebs.VolumeId
	}
	return i
}

func reasonOf(i types.Instance) string {
	if i.StateReason == nil {
		return ""
	}
	return aws.ToString(i.StateReason.Message)
}

// connect waits until the guest accepts the key, from its server. Later commands use that connection.
func (g *guest) connect(t *testing.T) *guest {
	t.Helper()
	g.await(t, types.InstanceStateNameRunning)
	g.server.await(t, g.id+" accepts ssh", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		conn, err := g.server.dial(ctx, "tcp", g.public+":22")
		if err == nil {
			g.client, err = signIn(conn, g.user, g.key)
		}
		return err
	})
	step(t, "%s accepts ssh", g.id)
	return g
}

func (g *guest) sh(t *testing.T, command string) string {
	t.Helper()
	out, err := run(g.client, "set -e\n"+command)
	if err != nil {
		g.server.mustRun(t)
		t.Fatalf("in %s: %s\n%v\nconsole:\n%s", g.id, command, err, g.console(t))
	}
	return out
}

func (g *guest) expect(t *testing.T, command, want string) {
	t.Helper()
	equal(t, "in "+g.id+": "+command, g.sh(t, command), want)
}

// console returns the end of the output of the serial console.
func (g *guest) console(t *testing.T) string {
	out, err := g.GetConsoleOutput(t.Context(), &ec2.GetConsoleOutputInput{InstanceId: &g.id, Latest: new(true)})
	if err != nil {
		return err.Error()
	}
	text, _ := base64.StdEncoding.DecodeString(aws.ToString(out.Output))
	return string(text[max(0, len(text)-3000):])
}

// bootID is a command whose output changes with every boot.
const bootID = "cat /proc/sys/kernel/random/boot_id"

// stopAndStart returns the instance as it was while it was stopped.
func (g *guest) stopAndStart(t *testing.T, hibernate bool) types.Instance {
	t.Helper()
	ids := []string{g.id}
	testutil.MustGet(g.StopInstances(t.Context(), &ec2.StopInstancesInput{InstanceIds: ids, Hibernate: &hibernate}))(t)
	stopped := g.await(t, types.InstanceStateNameStopped)
	step(t, "%s is stopped", g.id)
	testutil.MustGet(g.StartInstances(t.Context(), &ec2.StartInstancesInput{InstanceIds: ids}))(t)
	g.connect(t)
	return stopped
}

func (g *guest) terminate(t *testing.T) {
	t.Helper()
	testutil.MustGet(g.TerminateInstances(t.Context(), &ec2.TerminateInstancesInput{InstanceIds: []string{g.id}}))(t)
	g.await(t, types.InstanceStateNameTerminated)
}

func (c *tenant) awaitVolume(t *testing.T, id string, state types.VolumeState) {
	t.Helper()
	c.server.await(t, id+" is "+string(state), func() error {
		out, err := c.DescribeVolumes(t.Context(), &ec2.DescribeVolumesInput{VolumeIds: []string{id}})
		if err == nil && out.Volumes[0].State != state {
			err = fmt.Errorf("%s is %s", id, out.Volumes[0].State)
		}
		return err
	})
}

// volume is a volume that is attached to a guest of the tiny image.
type volume struct{ id, device string }

// attach creates a volume of 1 GiB, and waits until the guest has it. slot is a letter that no other volume has.
func (g *guest) attach(t *testing.T, slot rune, in ec2.CreateVolumeInput) volume {
	t.Helper()
	in.AvailabilityZone, in.Size = new(zone), aws.Int32(1)
	id := *testutil.MustGet(g.CreateVolume(t.Context(), &in))(t).VolumeId
	g.awaitVolume(t, id, types.VolumeStateAvailable)
	testutil.MustGet(g.AttachVolume(t.Context(),
		&ec2.AttachVolumeInput{InstanceId: &g.id, VolumeId: &id, Device: new("/dev/sd" + string(slot))}))(t)
	v := volume{id, "/dev/disk/by-id/virtio-" + strings.Replace(id, "-", "", 1)}
	g.sh(t, "until [ -e "+v.device+" ]; do sleep 2; done")
	return v
}

func (g *guest) detach(t *testing.T, v volume) {
	t.Helper()
	testutil.MustGet(g.DetachVolume(t.Context(), &ec2.DetachVolumeInput{VolumeId: &v.id}))(t)
	g.awaitVolume(t, v.id, types.VolumeStateAvailable)
}

func (c *tenant) snapshot(t *testing.T, volume string) string {
	t.Helper()
	id := *testutil.MustGet(c.CreateSnapshot(t.Context(), &ec2.CreateSnapshotInput{VolumeId: &volume}))(t).SnapshotId
	c.server.await(t, id+" is completed", func() error {
		out, err := c.DescribeSnapshots(t.Context(), &ec2.DescribeSnapshotsInput{SnapshotIds: []string{id}})
		if err == nil && out.Snapshots[0].State != types.SnapshotStateCompleted {
			err = fmt.Errorf("%s is %s", id, out.Snapshots[0].State)
		}
		return err
	})
	step(t, "%s of %s is completed", id, volume)
	return id
}
