//go:build system

package ec2

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
	"golang.org/x/crypto/ssh"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// cloud is a server with instances, and a client of it.
type cloud struct {
	*harness.Server
	*ec2.Client
	prefix string
	pool   string // of public addresses
	image  string
	virsh  string // the URI that virsh connects to
	ownENI string // a network interface that the test has created, and that is no leak
	killed string // the instance that the kill test works on
	// tenants are the clients of further accounts, whose instances are terminated before leaks are looked for
	tenants []*ec2.Client
}

// start runs a server with its own name prefix on the host and its own public addresses.
func start(t *testing.T, hypervisor string, args ...string) *cloud {
	t.Helper()
	return startBy(t, nil, hypervisor, args...)
}

// startBy starts a server through a launcher command.
func startBy(t *testing.T, launcher []string, hypervisor string, args ...string) *cloud {
	t.Helper()
	return startNumber(t, os.Getpid(), launcher, hypervisor, args...)
}

// startNumber starts a server whose prefix and addresses follow from a number, which is usually the process id.
func startNumber(t *testing.T, pid int, launcher []string, hypervisor string, args ...string) *cloud {
	t.Helper()
	const letters = "abcdefghijklmnopqrstuvwxyz0123456789"
	c := &cloud{virsh: "qemu:///system", prefix: "t" + string(letters[pid%36]) + string(letters[pid/36%36])}
	c.pool = fmt.Sprintf("100.%d.%d.0/20", 80+pid/16%40, pid%16*16)
	c.Server = harness.Start(t, harness.Options{
		Launcher: launcher,
		Args: append([]string{
			"--hypervisor", hypervisor, "--host-prefix", c.prefix, "--public-addresses", c.pool,
		}, args...),
	})
	cfg := testutil.MustGet(config.LoadDefaultConfig(t.Context(), config.WithRegion(c.Region),
		config.WithBaseEndpoint(c.Endpoint),
		config.WithLogger(logging.Nop{}),
		config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(c.AccessKey, c.SecretKey, ""))))(t)
	c.Client = ec2.NewFromConfig(cfg)
	return c
}

// guests starts a server with real guests and imports their image. When the test ends, nothing of its instances may be
// left.
func guests(t *testing.T, args ...string) *cloud {
	t.Helper()
	c := start(t, "libvirt", args...)
	testutil.Must(t, c.tiny())
	t.Cleanup(func() { c.clean(t) })
	return c
}

// clean terminates what a test has left and checks for leaks. If that fails, it cleans the host directly, because VMs
// outlive tests just as they outlive servers.
func (c *cloud) clean(t *testing.T) {
	if !c.Running() {
		if err := c.Start(); err != nil {
			t.Errorf("a server to clean up with: %v", err)
			c.removeFromHost(t)
			return
		}
	}
	c.terminateAll(t)
	c.noLeaks(t)
	if t.Failed() {
		if left, err := c.leaks(); err != nil || len(left) > 0 {
			c.Kill()
			c.removeFromHost(t)
		}
	}
}

// removeFromHost removes everything with this server's name prefix from the host.
func (c *cloud) removeFromHost(t *testing.T) {
	var commands [][]string
	for _, name := range c.domains() {
		commands = append(commands, []string{"virsh", "-c", c.virsh, "destroy", name},
			[]string{"virsh", "-c", c.virsh, "undefine", "--nvram", name})
	}
	for _, ns := range withPrefix(list("ip", "netns", "list"), c.prefix+"-") {
		commands = append(commands, []string{"ip", "netns", "delete", ns})
	}
	for _, l := range list("ip", "-o", "link") {
		for _, tap := range tapNames(l, c.prefix) {
			commands = append(commands, []string{"ip", "link", "delete", tap})
		}
	}
	for _, l := range list("nft", "list", "tables") {
		if f := strings.Fields(l); len(f) == 3 && strings.HasPrefix(f[2], "aureole_"+c.prefix) {
			commands = append(commands, []string{"nft", "delete", "table", f[1], f[2]})
		}
	}
	for _, args := range commands {
		out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
		t.Logf("%s: %v %s", strings.Join(args, " "), err, out)
	}
}

// tiny imports the tiny image.
func (c *cloud) tiny() error {
	cache, err := testutil.Cache()
	if err != nil {
		return err
	}
	out, err := c.CLI("image", "tiny", "--force",
		"--dir", filepath.Join(cache, "tiny"), "--cmdline", harness.QuickBoot)
	c.image = strings.TrimSpace(out)
	return err
}

// run launches instances of the smallest type. It describes them again, because the response to a launch has no public
// addresses.
func (c *cloud) run(t *testing.T, change func(*ec2.RunInstancesInput)) []types.Instance {
	t.Helper()
	in := &ec2.RunInstancesInput{
		ImageId: aws.String(c.image), InstanceType: types.InstanceTypeT3Nano, MinCount: aws.Int32(1),
		MaxCount: aws.Int32(1),
	}
	if change != nil {
		change(in)
	}
	out := testutil.MustGet(c.RunInstances(t.Context(), in))(t)
	return c.described(t, out.Instances)
}

// described returns the current descriptions of instances, in the same order.
func (c *cloud) described(t *testing.T, launched []types.Instance) []types.Instance {
	t.Helper()
	out := make([]types.Instance, len(launched))
	for n := range launched {
		out[n] = c.describe(t, *launched[n].InstanceId)
	}
	return out
}

// describe returns an instance as it is now.
func (c *cloud) describe(t *testing.T, id string) types.Instance {
	t.Helper()
	out := testutil.MustGet(c.DescribeInstances(t.Context(), &ec2.DescribeInstancesInput{InstanceIds: []string{id}}))(t)
	return out.Reservations[0].Instances[0]
}

// await waits until an instance is in a state, and returns it.
func (c *cloud) await(t *testing.T, id string, state types.InstanceStateName, limit time.Duration) types.Instance {
	t.Helper()
	deadline := time.Now().Add(limit)
	for {
		i := c.describe(t, id)
		if i.State.Name == state {
			return i
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v %s is %s (%s), not %s", limit, id, i.State.Name, reasonOf(i), state)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func reasonOf(i types.Instance) string {
	if i.StateReason == nil {
		return ""
	}
	return aws.ToString(i.StateReason.Code)
}

// terminateAll terminates the instances that a test has left.
func (c *cloud) terminateAll(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	out, err := c.DescribeInstances(ctx, &ec2.DescribeInstancesInput{})
	if err != nil {
		t.Error(err)
		return
	}
	var ids []string
	for _, r := range out.Reservations {
		for _, i := range r.Instances {
			if i.State.Name != types.InstanceStateNameTerminated {
				ids = append(ids, *i.InstanceId)
			}
		}
	}
	if len(ids) == 0 {
		return
	}
	_, err = c.TerminateInstances(ctx, &ec2.TerminateInstancesInput{InstanceIds: ids, SkipOsShutdown: new(true)})
	if err != nil {
		t.Error(err)
		return
	}
	err = ec2.NewInstanceTerminatedWaiter(c.Client, func(o *ec2.InstanceTerminatedWaiterOptions) {
		o.MinDelay, o.MaxDelay = time.Second, time.Second
	}).
		Wait(ctx, &ec2.DescribeInstancesInput{InstanceIds: ids}, 2*time.Minute)
	if err != nil {
		t.Error(err)
	}
}

// consoleOf returns the state and the end of the console output of the instance at an address.
func (c *cloud) consoleOf(t *testing.T, address string) string {
	out, err := c.DescribeInstances(t.Context(), &ec2.DescribeInstancesInput{
		Filters: []types.Filter{{Name: aws.String("ip-address"), Values: []string{address}}},
	})
	if err != nil || len(out.Reservations) == 0 {
		return fmt.Sprintf("no instance has this address (any more): %v", err)
	}
	i := out.Reservations[0].Instances[0]
	console, err := c.GetConsoleOutput(t.Context(),
		&ec2.GetConsoleOutputInput{InstanceId: i.InstanceId, Latest: aws.Bool(true)})
	if err != nil {
		return err.Error()
	}
	text, err := base64.StdEncoding.DecodeString(aws.ToString(console.Output))
	return fmt.Sprintf("%s is %s (%s); console: %v\n%s", *i.InstanceId, i.State.Name, reasonOf(i), err,
		text[max(0, len(text)-2000):])
}

// shell is an ssh connection to a guest.
type shell struct{ client *ssh.Client }

// ssh waits until a guest accepts the key, and returns the connection.
func (c *cloud) ssh(t *testing.T, address string, key ssh.Signer, limit time.Duration) *shell {
	t.Helper()
	deadline := time.Now().Add(limit)
	conf := &ssh.ClientConfig{
		//nolint:gosec // a new guest's key is unknown
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey(),
		Timeout: 2 * time.Second, // with the library's default algorithms, as Terraform and Packer use
	}
	for {
		client, err := ssh.Dial("tcp", net.JoinHostPort(address, "22"), conf)
		if err == nil {
			t.Cleanup(func() { client.Close() })
			return &shell{client}
		}
		if time.Now().After(deadline) {
			t.Fatalf("no ssh to %s after %v: %v\n%s", address, limit, err, c.consoleOf(t, address))
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// do runs a command in the guest and returns its output.
func (s *shell) do(t *testing.T, command string) string {
	t.Helper()
	session := testutil.MustGet(s.client.NewSession())(t)
	defer session.Close()
	out, err := session.CombinedOutput(command)
	if err != nil {
		t.Fatalf("the command %q failed in the guest: %v: %s", command, err, out)
	}
	return strings.TrimSpace(string(out))
}

// code returns the error code of a response.
func code(err error) string {
	var e smithy.APIError
	if errors.As(err, &e) {
		return e.ErrorCode()
	}
	return fmt.Sprint(err)
}
