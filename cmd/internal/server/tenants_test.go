package server_test

import (
	"context"
	"fmt"
	tagging "github.com/aureole-cloud/aureole/awsapi/tagging/model"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	acm "github.com/aureole-cloud/aureole/awsapi/acm/model"
	autoscaling "github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	cloudformation "github.com/aureole-cloud/aureole/awsapi/cloudformation/model"
	cloudtrail "github.com/aureole-cloud/aureole/awsapi/cloudtrail/model"
	cloudwatch "github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	ce "github.com/aureole-cloud/aureole/awsapi/costexplorer/model"
	elb "github.com/aureole-cloud/aureole/awsapi/elb/model"
	elbv2 "github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	iam "github.com/aureole-cloud/aureole/awsapi/iam/model"
	kms "github.com/aureole-cloud/aureole/awsapi/kms/model"
	logs "github.com/aureole-cloud/aureole/awsapi/logs/model"
	organizations "github.com/aureole-cloud/aureole/awsapi/organizations/model"
	secretsmanager "github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	sns "github.com/aureole-cloud/aureole/awsapi/sns/model"
	sqs "github.com/aureole-cloud/aureole/awsapi/sqs/model"
	ssm "github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/config"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// cloud is a server in this process with simulated instances.
type cloud struct {
	*running
	t     testing.TB
	admin *adminapi.Client
	close func()

	node    *cloudtest.Node  // nil in real time
	network platform.Network // of clients
}

func startCloud(t testing.TB, c config.Config) *cloud {
	c.Hypervisor = "test"
	s := &cloud{running: start(t, c), t: t}
	s.admin = adminapi.NewClient(func(ctx context.Context) (net.Conn, error) {
		return datadir.DialAdmin(ctx, c.Data[0])
	})
	s.close = func() {
		s.close = func() {}
		s.admin.Close()
		s.stop()
		testutil.Must(t, s.wait(t))
	}
	t.Cleanup(func() { s.close() })
	testutil.Eventually(t, "the server is ready", func() bool {
		status, _ := s.adminPage("/readyz")
		return status == http.StatusOK
	})
	return s
}

// inVirtualTime runs a test with a server of cloudtest. flags are those of "aureole serve".
func inVirtualTime(t *testing.T, test func(*testing.T, *cloud), flags ...string) {
	cloudtest.Run(t, func(t *testing.T, c *cloudtest.Cloud) { test(t, cloudOf(t, c.Start(flags...))) })
}

func cloudOf(t *testing.T, n *cloudtest.Node) *cloud {
	s := &cloud{running: &running{Server: n.Internals()}, t: t, node: n, network: n.Target().Network}
	s.admin = adminapi.NewClient(func(ctx context.Context) (net.Conn, error) {
		return n.Host.DialContext(ctx, "unix", n.Data[0])
	})
	return s
}

// restart restarts a server that runs in virtual time.
func (s *cloud) restart() {
	s.admin.Close()
	testutil.Must(s.t, s.node.Restart())
	s.Server = s.node.Internals()
}

// roundTrip sends a request without following redirects.
func (s *cloud) roundTrip(r *http.Request) (*http.Response, error) {
	return (&http.Transport{DialContext: s.network.DialContext}).RoundTrip(r)
}

func (s *cloud) adminPage(path string) (status int, text string) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp := testutil.MustGet(client.Get(s.Info().Admin + path))(s.t)
	defer resp.Body.Close()
	return resp.StatusCode, string(testutil.MustGet(io.ReadAll(resp.Body))(s.t))
}

// resident is an account with n resources of each kind.
type resident struct {
	*tenant.Client
	tenant.Holdings
	t testing.TB
}

func (s *cloud) connect(name string) *tenant.Client {
	c := &tenant.Client{Target: wire.Target{
		Endpoint: s.Info().Endpoint, Region: "us-east-1", Access: "AKID" + name, Secret: "secret-of-" + name,
		Network: s.network,
	}}
	s.t.Cleanup(c.Close)
	return c
}

func (s *cloud) newResident(name string, n int) *resident {
	c, ctx := s.connect(name), s.t.Context()
	testutil.MustGet(s.admin.CreateAccount(ctx, adminapi.NewAccount{
		Name: name, AccessKeyID: c.Target.Access, SecretAccessKey: c.Target.Secret,
	}))(s.t)
	r := &resident{c, testutil.MustGet(c.Fill(ctx, func(int) int { return n }))(s.t), s.t}
	testutil.Eventually(s.t, "all instances run", func() bool {
		return r.must(tenant.Query("ec2", "DescribeInstances",
			"Filter.1.Name=instance-state-name&Filter.1.Value.1=pending")).Text("instanceId") == ""
	})
	return r
}

func (s *cloud) setQuota(r *resident, name string, limit int64) {
	testutil.MustGet(s.admin.SetQuota(s.t.Context(), adminapi.Quota{
		AccountID: r.Account, Set: map[string]*int64{name: &limit},
	}))(s.t)
}

func (r *resident) must(call tenant.Call) tenant.Body {
	r.t.Helper()
	return testutil.MustGet(r.Do(call))(r.t)
}

func (r *resident) wantError(call tenant.Call, status int, code string) {
	r.t.Helper()
	reply := testutil.MustGet(r.Send(call))(r.t)
	body := tenant.Body(reply.Body)
	if got := body.Text("Code") + body.Text("__type"); reply.Status != status || got != code {
		r.t.Errorf("%s: got %d %.300s, want %d %s", call.Name, reply.Status, body, status, code)
	}
}

// allocations returns how many allocations a call takes in this process, whatever its outcome. It takes the least of
// some tries, because background work allocates too.
func (r *resident) allocations(call tenant.Call, tries int) uint64 {
	least := uint64(math.MaxUint64)
	for range tries {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		testutil.MustGet(r.Send(call))(r.t)
		runtime.ReadMemStats(&after)
		least = min(least, after.Mallocs-before.Mallocs)
	}
	return least
}

// allocationsDownTo is like allocations, and measures for some seconds unless a call keeps within limit. The count is
// that of the process, so background work can only add to it, but such work can outlast many quick calls.
func (r *resident) allocationsDownTo(call tenant.Call, limit uint64) uint64 {
	least := r.allocations(call, 1)
	for pause := time.Millisecond; least > limit && pause < 5*time.Second; pause *= 2 {
		time.Sleep(pause)
		least = min(least, r.allocations(call, 3))
	}
	return least
}

// readingCalls returns a call without parameters for every action that lists or reads something.
func readingCalls() (all []tenant.Call) {
	reads := func(action string) bool {
		return strings.HasPrefix(action, "Describe") || strings.HasPrefix(action, "List") ||
			strings.HasPrefix(action, "Get")
	}
	for service, actions := range map[string][]string{
		"ec2": ec2.Actions(), "iam": iam.Actions(), "elb": elb.Actions(), "elbv2": elbv2.Actions(),
		"autoscaling": autoscaling.Actions(), "sns": sns.Actions(), "cloudformation": cloudformation.Actions(),
	} {
		for _, action := range actions {
			if reads(action) {
				all = append(all, tenant.Query(service, action, ""))
			}
		}
	}
	for _, m := range []awsjson.Model{
		acm.Service(), cloudtrail.Service(), cloudwatch.Service(), kms.Service(), organizations.Service(),
		logs.Service(), secretsmanager.Service(), sqs.Service(), ssm.Service(), tagging.Service(), ce.Service(),
	} {
		for _, action := range slices.Sorted(maps.Keys(m.Operations)) {
			if reads(action) {
				all = append(all, tenant.JSON(m.SigningName, m.Target+"."+action, "{}"))
			}
		}
	}
	return append(all, tenant.REST("s3", "GET", "/", nil), tenant.REST("dlm", "GET", "/policies", nil),
		tenant.REST("route53", "GET", "/2013-04-01/hostedzone", nil),
		tenant.REST("rbin", "POST", "/list-rules", []byte(`{"ResourceType":"EBS_SNAPSHOT"}`)))
}

// Reading a row takes several allocations, so a call that reads the rows of the other account cannot stay within the
// tolerance.
func TestWorkOfACallDoesNotGrowWithWhatOtherAccountsHold(t *testing.T) {
	const held, tolerance = 50, 50
	s := startCloud(t, settings(t.TempDir()))
	b := s.newResident("B", 1)
	const unknown = "snap-0123456789abcdef0"
	calls := append(readingCalls(),
		tenant.Query("ec2", "DescribeSnapshots", "SnapshotId.1=%s", unknown),
		tenant.Query("ec2", "DescribeImages", "ImageId.1=%s", b.Image),
		tenant.Query("ec2", "CreateTags", "ResourceId.1=%s&Tag.1.Key=k", unknown),
		tenant.Query("ec2", "CreateVolume", "SnapshotId=%s&AvailabilityZone=us-east-1a", unknown),
		tenant.Query("ec2", "DeleteSnapshot", "SnapshotId=%s", b.Snapshot), // in use
		tenant.Query("ec2", "DeregisterImage", "ImageId=%s&DryRun=true", b.Image),
		tenant.Query("ec2", "EnableFastLaunch", "ImageId=%s&DryRun=true", b.Image),
		tenant.Query("ec2", "RunInstances", "ImageId=%s&MinCount=1&MaxCount=1&DryRun=true", b.Image),
		tenant.Query("ec2", "RegisterImage", "Name=other&KernelId=aki-01234567&RootDeviceName=/dev/sda1&"+
			"BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.SnapshotId=%s", b.Snapshot),
		tenant.JSON("kms", "TrentService.ListRetirableGrants", `{"RetiringPrincipal":"arn:aws:iam::%s:root"}`,
			b.Account),
		tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name":"/aws/service/none"}`))
	size := func(call tenant.Call) int { return len(testutil.MustGet(b.Send(call))(t).Body) }
	alone, sizes := make([]uint64, len(calls)), make([]int, len(calls))
	for i, call := range calls {
		sizes[i], alone[i] = size(call), b.allocations(call, 2)
	}
	s.newResident("A", held)
	for i, call := range calls {
		if got := b.allocations(call, 1); got > alone[i]+tolerance {
			got = b.allocationsDownTo(call, alone[i]+tolerance)
			// The metrics of the account's own instance appear at the next full minute, and make responses longer.
			if own := uint64(max(size(call)-sizes[i], 0) / 8); got > alone[i]+own+tolerance {
				t.Errorf("%s %s takes %d allocations beside %d resources of each kind of another account, want about "+
					"the %d that it takes alone", call.Name, call.Request.Body, got, held, alone[i])
			}
		}
	}
}

func TestPageCostsTheSameHoweverManyItemsFollow(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	few, many := s.newResident("FEW", 6), s.newResident("MANY", 40)
	for r, n := range map[*resident]int{few: 6, many: 40} {
		testutil.Must(t, r.Repeat(t.Context(), n, func(int) tenant.Call {
			return tenant.Query("ec2", "CreateLaunchTemplateVersion",
				"LaunchTemplateName=lt-n0&LaunchTemplateData.InstanceType=t3.nano")
		}))
	}
	for action, params := range map[string]string{
		"DescribeImages": "", "DescribeSnapshots": "", "DescribeVolumes": "", "DescribeVolumeStatus": "",
		"DescribeLaunchTemplates": "", "DescribeLaunchTemplateVersions": "&LaunchTemplateName=lt-n0",
	} {
		call := tenant.Query("ec2", action, "MaxResults=5%s", params)
		short := few.allocations(call, 5)
		if long := many.allocationsDownTo(call, short+300); long > short+300 {
			t.Errorf("%s: a page takes %d allocations in a list of 40 and %d in a list of 6, want about the same",
				action, long, short)
		}
	}
}

func TestHardLimitsRefuseCallsWithEachProtocolsThrottlingError(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	a, b := s.newResident("A", 1), s.newResident("B", 1)
	for _, name := range []string{"call-rate", "concurrent-calls"} {
		s.setQuota(a, name, 0)
		a.wantError(tenant.REST("s3", "GET", "/", nil), 503, "SlowDown")
		a.wantError(tenant.Query("ec2", "DescribeVpcs", ""), 503, "RequestLimitExceeded")
		a.wantError(tenant.Query("iam", "ListUsers", ""), 400, "Throttling")
		a.wantError(tenant.Query("sts", "GetCallerIdentity", ""), 400, "Throttling")
		a.wantError(tenant.JSON("kms", "TrentService.ListKeys", "{}"), 400, "ThrottlingException")
		b.must(tenant.Query("ec2", "DescribeVpcs", ""))
		s.setQuota(a, name, adminapi.Unlimited)
		a.must(tenant.Query("ec2", "DescribeVpcs", ""))
	}
	_, metrics := s.adminPage("/metrics")
	for _, limit := range []string{"rate", "concurrency"} {
		if want := fmt.Sprintf("aureole_calls_throttled_total{limit=%q} 5\n", limit); !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
	if strings.Contains(metrics, a.Account) {
		t.Error("the metrics name an account")
	}
}

func TestRecordsOfAllServicesShareABudgetThatOutlastsARestart(t *testing.T) {
	c := settings(t.TempDir())
	s := startCloud(t, c)
	a, b := s.newResident("A", 1), s.newResident("B", 1)
	used := func() int64 {
		return testutil.MustGet(s.admin.Quota(t.Context(), "", a.Account))(t).Quotas["record-bytes"].Used
	}
	blanks := func(n int) tenant.Call { // IAM's own quota does not count white space
		return tenant.Query("iam", "PutRolePolicy", "RoleName=r0&PolicyName=p%d&PolicyDocument=%s", n, url.QueryEscape(
			`{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::`+strings.Repeat(" ", 5000)+`"}}`))
	}
	a.must(blanks(0))
	a.must(tenant.REST("s3", "PUT", "/"+a.Bucket+"/kept", nil))
	full := used()
	s.setQuota(a, "record-bytes", full/2)
	s.close()
	s = startCloud(t, c)
	a.Client, b.Client = s.connect("A"), s.connect("B")
	if got := used(); got < full-1000 || got > full+1000 { // the agent may have changed a state
		t.Errorf("after a restart the records count for %d bytes, want about %d as before", got, full)
	}

	key := a.must(tenant.JSON("kms", "TrentService.ListKeys", "{}")).Text("KeyId")
	a.wantError(blanks(1), 409, "LimitExceeded")
	a.wantError(tenant.Query("iam", "CreateAccessKey", "UserName=u0"), 409, "LimitExceeded")
	for action, params := range map[string]string{
		"CreateTags":                    "Tag.1.Key=k&ResourceId.1=" + a.Image,
		"CreateLaunchTemplateVersion":   "LaunchTemplateName=lt-n0&LaunchTemplateData.InstanceType=t3.nano",
		"CreateNetworkInterface":        "SubnetId=" + a.Subnet,
		"ModifyImageAttribute":          "LaunchPermission.Add.1.UserId=" + b.Account + "&ImageId=" + a.Image,
		"AuthorizeSecurityGroupIngress": "GroupName=default&IpProtocol=tcp&FromPort=1&ToPort=1&CidrIp=10.0.0.0/8",
	} {
		a.wantError(tenant.Query("ec2", action, "%s", params), 400, "ResourceLimitExceeded")
	}
	a.wantError(tenant.JSON("kms", "TrentService.CreateGrant",
		`{"KeyId":%q,"GranteePrincipal":%q,"Operations":["Decrypt"]}`, key, b.Account), 400, "LimitExceededException")
	a.wantError(tenant.REST("ebs", "POST", "/snapshots", []byte(`{"VolumeSize":1}`)), 402,
		"ServiceQuotaExceededException")
	a.wantError(tenant.REST("s3", "PUT", "/another", nil), 403, "QuotaExceeded")
	a.wantError(tenant.REST("s3", "PUT", "/"+a.Bucket+"?website", []byte(
		"<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument></WebsiteConfiguration>")),
		403, "QuotaExceeded")
	a.must(tenant.REST("s3", "PUT", "/"+a.Bucket+"/object", nil))
	b.must(blanks(1))

	// Even far beyond its budget an account can wind down, although some of these calls add a few bytes.
	instance := a.must(tenant.Query("ec2", "DescribeInstances", "")).Text("instanceId")
	a.must(tenant.Query("ec2", "TerminateInstances", "InstanceId.1=%s", instance))
	a.must(tenant.Query("ec2", "DeregisterImage", "ImageId=%s", a.Image))
	a.must(tenant.JSON("kms", "TrentService.ScheduleKeyDeletion", `{"KeyId":%q}`, key))
	a.must(tenant.Query("iam", "DeleteRolePolicy", "RoleName=r0&PolicyName=p0"))
	s.setQuota(a, "record-bytes", full)
	a.must(tenant.Query("iam", "CreateAccessKey", "UserName=u0"))
}
