//go:build system

package hosts_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// guest is an instance of the tiny image.
type guest struct {
	region                    *region
	id, private, public, zone string
	jump                      *ssh.Client // leads to the private address; nil for the public one
}

func (r *region) allowSSH(t testing.TB) {
	key, err := r.ec2.CreateKeyPair(t.Context(),
		&ec2.CreateKeyPairInput{KeyName: new("test"), KeyType: types.KeyTypeEd25519})
	testutil.Must(t, err)
	r.key, err = ssh.ParsePrivateKey([]byte(*key.KeyMaterial))
	testutil.Must(t, err)
	group, err := r.ec2.CreateSecurityGroup(t.Context(),
		&ec2.CreateSecurityGroupInput{GroupName: new("ssh"), Description: new("ssh")})
	testutil.Must(t, err)
	r.group = *group.GroupId
	_, err = r.ec2.AuthorizeSecurityGroupIngress(t.Context(), &ec2.AuthorizeSecurityGroupIngressInput{
		GroupId: group.GroupId, IpProtocol: new("tcp"), FromPort: aws.Int32(22), ToPort: aws.Int32(80),
		CidrIp: new("0.0.0.0/0")})
	testutil.Must(t, err)
}

// input returns the request for one instance. Unless change chooses a network or groups, the instance admits ssh.
func (r *region) input(change func(*ec2.RunInstancesInput)) *ec2.RunInstancesInput {
	in := &ec2.RunInstancesInput{
		ImageId: &r.image, InstanceType: types.InstanceTypeT2Nano, MinCount: aws.Int32(1), MaxCount: aws.Int32(1),
		KeyName: new("test"),
	}
	if change != nil {
		change(in)
	}
	if in.SubnetId == nil && in.NetworkInterfaces == nil && in.SecurityGroupIds == nil {
		in.SecurityGroupIds = []string{r.group}
	}
	return in
}

// launch launches an instance. It does not wait for it.
func (r *region) launch(t testing.TB, change func(*ec2.RunInstancesInput)) *guest {
	t.Helper()
	out := testutil.MustGet(r.ec2.RunInstances(t.Context(), r.input(change)))(t)
	g := &guest{region: r, id: *out.Instances[0].InstanceId}
	g.describe(t)
	return g
}

// launchOn is like launch, on r.hosts[n].
func (r *region) launchOn(t testing.TB, n int, change func(*ec2.RunInstancesInput)) *guest {
	t.Helper()
	for name, s := range r.status(t) {
		if name != r.hosts[n].name && s.State == "up" && !s.Cordoned {
			r.cluster(t, "cordon", name)
			defer r.cluster(t, "promote", name)
		}
	}
	return r.launch(t, change)
}

// describe returns the instance as it is now, and notes its addresses.
func (g *guest) describe(t testing.TB) types.Instance {
	t.Helper()
	out, err := g.region.ec2.DescribeInstances(t.Context(), &ec2.DescribeInstancesInput{InstanceIds: []string{g.id}})
	testutil.Must(t, err)
	i := out.Reservations[0].Instances[0]
	g.private, g.public, g.zone = aws.ToString(i.PrivateIpAddress), aws.ToString(i.PublicIpAddress),
		*i.Placement.AvailabilityZone
	return i
}

// await waits until the instance is in a state.
func (g *guest) await(t testing.TB, state types.InstanceStateName) (i types.Instance) {
	t.Helper()
	eventually(t, g.id+" becomes "+string(state), func() error {
		if i = g.describe(t); i.State.Name != state {
			return fmt.Errorf("it is %s (%s)", i.State.Name, stateReason(i))
		}
		return nil
	})
	return i
}

func stateReason(i types.Instance) string {
	if i.StateReason == nil {
		return ""
	}
	return aws.ToString(i.StateReason.Message)
}

// dial waits until the guest accepts the key at its public address. The connection is closed at the end of the test.
func (g *guest) dial(t testing.TB) (client *ssh.Client) {
	t.Helper()
	g.await(t, types.InstanceStateNameRunning)
	dial, address := new(net.Dialer).DialContext, g.public
	if g.jump != nil {
		dial, address = g.jump.DialContext, g.private
	}
	eventually(t, "ssh to "+g.id, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		c, err := dial(ctx, "tcp", net.JoinHostPort(address, "22"))
		if err != nil {
			return err
		}
		defer time.AfterFunc(time.Minute, func() { c.Close() }).Stop()
		conn, channels, requests, err := ssh.NewClientConn(c, g.public, &ssh.ClientConfig{
			User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(g.region.key)},
			HostKeyCallback: ssh.InsecureIgnoreHostKey()})
		if err == nil {
			client = ssh.NewClient(conn, channels, requests)
		}
		return err
	})
	t.Cleanup(func() { client.Close() })
	return client
}

// sh runs a command in the guest, over a new connection, and returns its output.
func (g *guest) sh(t testing.TB, command string) string {
	t.Helper()
	client := g.dial(t)
	defer client.Close()
	defer time.AfterFunc(*waitTimeout, func() { client.Close() }).Stop()
	session := testutil.MustGet(client.NewSession())(t)
	out, err := session.CombinedOutput(command)
	if err != nil {
		t.Fatalf("the command %q failed in %s: %v: %s", command, g.id, err, out)
	}
	return strings.TrimSpace(string(out))
}

func awaitText(t testing.TB, want string, get func(testing.TB) string) {
	t.Helper()
	eventually(t, "want "+want, func() error {
		if got := get(t); !strings.Contains(got, want) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

func wantRefusal(t testing.TB, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want %s", err, want)
	}
}

// consoleOutput returns the result of GetConsoleOutput.
func (g *guest) consoleOutput(t testing.TB) string {
	out, err := g.region.ec2.GetConsoleOutput(t.Context(),
		&ec2.GetConsoleOutputInput{InstanceId: &g.id, Latest: new(true)})
	testutil.Must(t, err)
	if out.Output == nil {
		return ""
	}
	text := testutil.MustGet(base64.StdEncoding.DecodeString(*out.Output))(t)
	return string(text)
}

// bootID is a command whose output changes with every boot.
const bootID = "cat /proc/sys/kernel/random/boot_id"
