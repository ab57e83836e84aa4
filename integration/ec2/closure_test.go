//go:build long

package ec2

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// processesOf returns the command lines of the processes in the cgroup of an account.
func processesOf(account string) (all []string) {
	files, _ := filepath.Glob("/proc/[0-9]*/cgroup")
	for _, file := range files {
		groups, _ := os.ReadFile(file) // the process may have ended
		if line, _ := os.ReadFile(filepath.Join(filepath.Dir(file), "cmdline")); len(line) > 0 &&
			regexp.MustCompile(`machine.aureole\w+_`+account).Match(groups) {
			all = append(all, strings.ReplaceAll(string(line), "\x00", " "))
		}
	}
	return all
}

// An account with a guest, a load balancer, a NAT gateway and stored bytes is closed, reopened and deleted. The server
// is killed after each of these commands.
func TestAccountWithAGuestIsClosedReopenedAndDeleted(t *testing.T) {
	c, ctx := guests(t, "--delete-grace", "1s", harness.NoJournal), t.Context()
	testutil.MustGet(c.ModifyImageAttribute(ctx, &ec2.ModifyImageAttributeInput{
		ImageId: &c.image, LaunchPermission: &types.LaunchPermissionModifications{
			Add: []types.LaunchPermission{{Group: types.PermissionGroupAll}},
		},
	}))(t)
	bodies := func() string {
		testutil.MustGet(c.CLI("admin", "gc"))(t)
		return fmt.Sprint(testutil.MustGet(c.Scrub())(t).Copies, c.stored(t))
	}
	before := bodies()

	var keys struct{ Account, AccessKey, SecretKey string }
	testutil.Must(t, json.Unmarshal([]byte(testutil.MustGet(c.CLI("admin", "account", "create", "gone"))(t)), &keys))
	own, api := *c, tenant.Client{Target: c.Target()}
	own.Client = ec2.New(c.Options(), func(o *ec2.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(keys.AccessKey, keys.SecretKey, "")
	})
	api.Target.Access, api.Target.Secret = keys.AccessKey, keys.SecretKey
	must := func(call tenant.Call) tenant.Body {
		defer api.Close()
		return testutil.MustGet(api.Do(call))(t)
	}
	m := own.launchVM(t)
	i := m.describe(t, m.id)
	must(tenant.Query("ec2", "ModifyInstanceAttribute",
		"InstanceId=%s&InstanceInitiatedShutdownBehavior.Value=terminate", m.id))
	m.do(t, "echo kept >/root/file; sync")
	m.awaitSnapshot(t, m.snapshot(t, *i.BlockDeviceMappings[0].Ebs.VolumeId))
	must(tenant.REST("s3", "PUT", "/gone", nil))
	must(tenant.REST("s3", "PUT", "/gone/large", make([]byte, 1<<20)))
	must(tenant.Query("ec2", "CreateNatGateway", "SubnetId=%s&AllocationId=%s", *i.SubnetId,
		must(tenant.Query("ec2", "AllocateAddress", "")).Text("allocationId")))
	balancer := must(tenant.Query("elb", "CreateLoadBalancer", "LoadBalancerName=b&Subnets.member.1=%s&"+
		"SecurityGroups.member.1=%s&Listeners.member.1.Protocol=HTTP&Listeners.member.1.LoadBalancerPort=22&"+
		"Listeners.member.1.InstancePort=80", *i.SubnetId, m.group)).Text("DNSName")
	state := func() string {
		conn, err := net.DialTimeout("tcp", balancer+":22", time.Second)
		if err == nil {
			conn.Close()
		}
		return fmt.Sprintf("%d VMs, %d processes, balancer %t", len(c.domains()), len(processesOf(keys.Account)),
			err == nil)
	}
	const running, stopped = "1 VMs, 2 processes, balancer true", "0 VMs, 0 processes, balancer false"
	becomes(t, "the open account", running, state)
	crash := func() {
		c.Kill()
		testutil.Must(t, c.Start())
	}

	testutil.MustGet(c.CLI("admin", "account", "close", keys.Account))(t)
	crash()
	becomes(t, "the closed account", stopped, state)
	testutil.MustGet(c.CLI("admin", "account", "reopen", keys.Account))(t)
	crash()
	becomes(t, "the reopened account", running, state)
	m.login(t)
	if got := m.do(t, "cat /root/file"); got != "kept" {
		t.Errorf("after reopening, the guest's file has %q, want what the guest wrote before", got)
	}

	testutil.MustGet(c.CLI("admin", "account", "close", keys.Account))(t)
	deletion := c.Command("admin", "account", "delete", keys.Account, "--yes")
	progress := testutil.MustGet(deletion.StderrPipe())(t)
	testutil.Must(t, deletion.Start())
	line, _ := bufio.NewReader(progress).ReadString('\n')
	c.Kill()
	t.Logf("the server was killed at %q, and the command ended with %v", line, deletion.Wait())
	testutil.Must(t, c.Start())
	becomes(t, "the account's existence", "false", func() string {
		return fmt.Sprint(strings.Contains(testutil.MustGet(c.CLI("admin", "account", "list"))(t), keys.Account))
	})
	becomes(t, "the deleted account", stopped, state)
	crash()      // a host removes saved consoles at its start, and otherwise once a minute
	c.noLeaks(t) // VMs, namespaces, taps, rules and files
	becomes(t, "the stored bodies", before, bodies)
	becomes(t, "the routes to public addresses, and the cgroups", "[] []", func() string {
		groups, _ := filepath.Glob("/sys/fs/cgroup/*/machine/*" + keys.Account + "*")
		return fmt.Sprint(list("ip", "route", "show", "root", c.pool, "type", "unicast"), groups)
	})
	api.Target = c.Target()
	audit := must(tenant.JSON("cloudtrail", "com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101.LookupEvents",
		`{"LookupAttributes":[{"AttributeKey":"EventName","AttributeValue":"DeleteAccount"}]}`))
	if !bytes.Contains(audit, []byte(keys.Account)) {
		t.Errorf("the audit has no record of the deletion: %s", audit)
	}
}
