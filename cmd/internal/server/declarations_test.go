package server_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// signingCertificate is the path whose first use makes the key of SNS.
const signingCertificate = "/SimpleNotificationService-signing.pem"

// useEveryService gives an account rows of the kinds that newResident does not, with secrets and the tag team=blue.
func (r *resident) useEveryService() {
	const secret, tag = "UserData=c2VjcmV0", "Tags.member.1.Key=team&Tags.member.1.Value=blue"
	ec2Tag := func(kind string) string {
		return "TagSpecification.1.ResourceType=" + kind +
			"&TagSpecification.1.Tag.1.Key=team&TagSpecification.1.Tag.1.Value=blue"
	}
	query := func(service, action, params string, args ...any) tenant.Body {
		return r.must(tenant.Query(service, action, "%s", fmt.Sprintf(params, args...)))
	}
	instance := query("ec2", "RunInstances", "ImageId=%s&SubnetId=%s&MinCount=1&MaxCount=1&ClientToken=t&%s&%s",
		r.Image,
		r.Subnet, secret, ec2Tag("instance")).Text("instanceId")
	query("ec2", "CreateLaunchTemplate",
		"LaunchTemplateName=web&LaunchTemplateData.ImageId=%s&LaunchTemplateData.%s&%s",
		r.Image, secret, ec2Tag("launch-template"))
	for _, kind := range []string{"instant", "maintain"} {
		query("ec2", "CreateFleet", "Type=%s&TargetCapacitySpecification.TotalTargetCapacity=1&"+
			"TargetCapacitySpecification.DefaultTargetCapacityType=on-demand&LaunchTemplateConfigs.1.Overrides.1.SubnetId=%s&"+
			"LaunchTemplateConfigs.1.LaunchTemplateSpecification.LaunchTemplateName=web&"+
			"LaunchTemplateConfigs.1.LaunchTemplateSpecification.Version=1", kind, r.Subnet)
	}
	query("ec2", "CreateNetworkInsightsPath", "Source=%s&Protocol=tcp&ClientToken=t&FilterAtSource.DestinationAddress=10.0.0.9&%s",
		instance, ec2Tag("network-insights-path"))
	query("ec2", "CreateTags", "ResourceId.1=%s&ResourceId.2=%s&Tag.1.Key=team&Tag.1.Value=blue", r.Image, r.Subnet)
	query("autoscaling", "CreateLaunchConfiguration", "LaunchConfigurationName=c&ImageId=%s&InstanceType=t3.nano&%s",
		r.Image, secret)
	query("autoscaling", "CreateAutoScalingGroup",
		"AutoScalingGroupName=g&LaunchConfigurationName=c&MinSize=1&MaxSize=1&"+
			"VPCZoneIdentifier=%s&Tags.member.1.PropagateAtLaunch=false&%s", r.Subnet, tag)
	query("iam", "CreateVirtualMFADevice", "VirtualMFADeviceName=phone&%s", tag)
	query("iam", "TagUser", "UserName=u0&%s", tag)
	query("iam", "CreatePolicy", "PolicyName=tagged&Path=/a/&PolicyDocument=%s&%s", tenant.Policy, tag)

	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
	text := func(kind string, der []byte) string {
		return url.QueryEscape(string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	query("iam", "UploadServerCertificate", "ServerCertificateName=s&CertificateBody=%s&PrivateKey=%s",
		text("CERTIFICATE",
			testutil.MustGet(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(r.t)),
		text("PRIVATE KEY", testutil.MustGet(x509.MarshalPKCS8PrivateKey(key))(r.t)))
	ecKey := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(r.t)
	block := func(kind string, der []byte) string {
		return base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	const jsonTag = `"Tags":[{"Key":"team","Value":"blue"}]`
	r.must(tenant.JSON("acm", "CertificateManager.ImportCertificate", `{"Certificate":%q,"PrivateKey":%q,%s}`,
		block("CERTIFICATE",
			testutil.MustGet(x509.CreateCertificate(rand.Reader, template, template, ecKey.Public(), ecKey))(r.t)),
		block("PRIVATE KEY", testutil.MustGet(x509.MarshalPKCS8PrivateKey(ecKey))(r.t)), jsonTag))

	query("elb", "CreateLoadBalancer", "LoadBalancerName=c&Scheme=internal&Subnets.member.1=%s&"+
		"Listeners.member.1.Protocol=TCP&"+
		"Listeners.member.1.LoadBalancerPort=1&Listeners.member.1.InstancePort=1&%s", r.Subnet, tag)
	balancer := query("elbv2", "CreateLoadBalancer", "Name=n&Type=network&Scheme=internal&Subnets.member.1=%s&%s",
		r.Subnet, tag).Text("LoadBalancerArn")
	group := query("elbv2", "DescribeTargetGroups", "").Text("TargetGroupArn")
	query("elbv2", "AddTags", "ResourceArns.member.1=%s&%s", group, tag)
	query("elbv2", "CreateListener", "LoadBalancerArn=%s&Protocol=TCP&Port=1&DefaultActions.member.1.Type=forward&"+
		"DefaultActions.member.1.TargetGroupArn=%s&%s", balancer, group, tag)
	r.must(tenant.JSON("monitoring", "GraniteServiceVersion20100801.PutMetricAlarm",
		`{"AlarmName":"a","Namespace":"N",`+
			`"MetricName":"m","Statistic":"Sum","Period":60,"EvaluationPeriods":1,"Threshold":1,`+
			`"ComparisonOperator":"GreaterThanThreshold",%s}`, jsonTag))
	r.must(tenant.JSON("monitoring", "GraniteServiceVersion20100801.PutCompositeAlarm",
		`{"AlarmName":"c","AlarmRule":"ALARM(a)"}`))
	r.must(tenant.JSON("monitoring", "GraniteServiceVersion20100801.PutDashboard",
		`{"DashboardName":"d","DashboardBody":"{\"widgets\":[]}",%s}`, jsonTag))
	r.must(tenant.JSON("kms", "TrentService.CreateKey", `{"Tags":[{"TagKey":"team","TagValue":"blue"}]}`))
	r.must(tenant.JSON("ssm", "AmazonSSM.PutParameter",
		`{"Name":"/a/b","Value":"v","Type":"SecureString",%s}`, jsonTag))
	r.useSecrets()
	body := url.QueryEscape(`{"Resources":{"G":{"Type":"AWS::Logs::LogGroup","Properties":{"LogGroupName":"stack"}}},
		"Outputs":{"O":{"Value":"v","Export":{"Name":"e"}}}}`)
	query("cloudformation", "CreateStack", "StackName=s&TemplateBody=%s", body)
	query("cloudformation", "CreateChangeSet", "StackName=c&ChangeSetName=c&ChangeSetType=CREATE&TemplateBody=%s", body)
	testutil.Eventually(r.t, "the stack", func() bool {
		return query("cloudformation", "DescribeStacks", "StackName=s").Text("StackStatus") == "CREATE_COMPLETE"
	})
	r.useZones()
	r.must(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"MessageBody":"m","QueueUrl":%q}`,
		r.must(tenant.JSON("sqs", "AmazonSQS.CreateQueue",
			`{"QueueName":"q","tags":{"team":"blue"}}`)).Text("QueueUrl")))
	r.useLogGroups()
	topic := query("sns", "CreateTopic", "Name=t&%s", tag).Text("TopicArn")
	query("sns", "Subscribe", "TopicArn=%s&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:%s:q", topic, r.Account)
	query("sns", "Publish", "TopicArn=%s&Message=m", topic)
	r.must(tenant.REST("dlm", "POST", "/policies", []byte(`{"DefaultPolicy":"VOLUME","State":"DISABLED",`+
		`"Description":"d","Tags":{"team":"blue"},"ExecutionRoleArn":"arn:aws:iam::`+r.Account+`:role/dlm"}`)))
	r.must(tenant.REST("rbin", "POST", "/rules", []byte(`{"ResourceType":"EBS_SNAPSHOT",`+jsonTag+
		`,"RetentionPeriod":{"RetentionPeriodValue":1,"RetentionPeriodUnit":"DAYS"}}`)))
	r.must(tenant.REST("s3", "PUT", "/"+r.Bucket+"?tagging",
		[]byte("<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>")))
}

// rows returns all rows of the control shard.
func (s *cloud) rows() map[string][]byte {
	store, _ := s.Cluster()
	all := map[string][]byte{}
	testutil.Must(s.t, kv.Read(s.t.Context(), store, kv.Control, func(v kv.View) error {
		it := v.Scan(kv.ScanOptions{})
		for ok := it.First(); ok; ok = it.Next() {
			all[string(it.Key())] = bytes.Clone(it.Value())
		}
		return it.Close()
	}))
	return all
}

// sealedIn returns the prefixes of the rows that have a secret which begins with head. It knows no declaration: it
// looks for those bytes, also in base64.
func sealedIn(rows map[string][]byte, head []byte) (prefixes []string) {
	for key, value := range rows {
		found := bytes.Contains(value, head)
		for text := range bytes.SplitSeq(value, []byte(`"`)) {
			decoded, _ := base64.StdEncoding.DecodeString(string(text))
			found = found || bytes.HasPrefix(decoded, head)
		}
		if found {
			prefixes = append(prefixes, key[:strings.IndexByte(key, '.')+2])
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(prefixes)))
}

func TestEverythingFollowsFromTheDeclarations(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *cloud) {
		r, other := s.newResident("A", 1), s.newResident("B", 1)
		r.useEveryService()
		checkDeclaredRows(t, s, other)
		checkDeclaredTags(t, r, other)
		checkDeclaredSecrets(t, s, r)
		checkDeclaredQuotas(t, s, r)
	})
}

func checkDeclaredRows(t *testing.T, s *cloud, other *resident) {
	declared := services.Declaration(nil)
	s.setQuota(other, "parameters", 1)
	rows := s.rows()
	for key := range rows {
		if !declared.Has(key) {
			t.Errorf("no service has declared the row %q", key)
		}
	}
	// These prefixes need hosts, other nodes, the operator's commands, or a failure.
	const rare = "scale.t elb.h elb.t elb.u stack.d stack.w stack.u stack.f stack.g " +
		"alarm.p chunk. rm.t migration.r/ migration.b/ repair.held. clock. server.age " +
		"closure.a closure.s region.p region.a region.w dlm.e backup.s cold.s dns.d queue.m spool.d scale.n topic.k " +
		"ceph.p ceph.w ceph.i ceph.b replica.l journal. " +
		"meter.i" // taken by the ledger at any moment
	for _, prefix := range declared.Prefixes {
		used := slices.ContainsFunc(slices.Collect(maps.Keys(rows)),
			func(key string) bool { return strings.HasPrefix(key, prefix) })
		if !used && !slices.Contains(strings.Fields(rare), prefix) {
			t.Errorf("useEveryService makes no row with the prefix %s, so this test does not cover its service",
				prefix)
		}
	}
}

func checkDeclaredTags(t *testing.T, r, other *resident) {
	call := func(who *resident, action, body string, args ...any) (out struct {
		ResourceTagMappingList []struct{ ResourceARN string }
		FailedResourcesMap     map[string]struct{ ErrorCode, ErrorMessage string }
	}) {
		response := who.must(tenant.JSON("tagging", "ResourceGroupsTaggingAPI_20170126."+action, body, args...))
		testutil.Must(t, json.Unmarshal(response, &out))
		return out
	}
	find := func(who *resident, key string) (arns []string) {
		for _, m := range call(who, "GetResources", `{"TagFilters":[{"Key":%q}]}`, key).ResourceTagMappingList {
			arns = append(arns, m.ResourceARN)
		}
		return arns
	}
	arns := find(r, "team")
	types := opt.Map(arns, func(text string) string {
		a, _ := arn.Parse(text)
		return a.Service + ":" + regexp.MustCompile(`^[a-zA-Z-]*`).FindString(a.Resource)
	})
	const want = "acm:certificate autoscaling:autoScalingGroup cloudwatch:dashboard cloudwatch:alarm " +
		"dlm:policy ec2:instance " +
		"ec2:launch-template ec2:network-insights-path ec2:subnet ec2:image elasticloadbalancing:listener " +
		"elasticloadbalancing:loadbalancer elasticloadbalancing:loadbalancer elasticloadbalancing:targetgroup " +
		"iam:mfa iam:policy iam:user kms:key logs:log-group " +
		"rbin:rule route53:healthcheck route53:hostedzone s3:b " +
		"secretsmanager:secret sns:t sqs:q ssm:parameter"
	if got := strings.Join(types, " "); got != want {
		t.Fatalf("found %s, want %s", got, want)
	}
	change := func(who *resident, action, member string) (failed []string) {
		for some := range slices.Chunk(arns, 20) {
			out := call(who, action, `{"ResourceARNList":%s,%s}`, testutil.MustGet(json.Marshal(some))(t), member)
			failed = slices.AppendSeq(failed, maps.Keys(out.FailedResourcesMap))
		}
		return failed
	}
	failed := change(other, "TagResources", `"Tags":{"new":"x"}`)
	if len(failed) != len(arns) || find(other, "team") != nil || find(r, "new") != nil {
		t.Errorf("another account finds or tags resources; it was refused only %v", failed)
	}
	failed = change(r, "TagResources", `"Tags":{"new":"x"}`)
	failed = append(failed, change(r, "UntagResources", `"TagKeys":["team"]`)...)
	if got, left := find(r, "new"), find(r, "team"); len(failed) > 0 || !slices.Equal(got, arns) || left != nil {
		t.Errorf("after changing the tags of all, %v have the new tag and %v the old one; failures: %v",
			got, left, failed)
	}
}

func checkDeclaredSecrets(t *testing.T, s *cloud, r *resident) {
	s.anonymous("", signingCertificate)
	head := s.Sealer().Seal("", iam.Secret{})[:5] // names the version of the master key
	const want = "compute.i elb.c fleet.f iam.d iam.e iam.k kms.k launch.v param.v scale.l secret.v " +
		"stack.r stack.t stack.v topic.k topic.s"
	if got := strings.Join(sealedIn(s.rows(), head), " "); got != want {
		t.Errorf("the rows with secrets have the prefixes %s, want %s", got, want)
	}
	testutil.MustGet(s.admin.RotateMasterKey(t.Context(), adminapi.Rotation{}))(t)
	if missed := sealedIn(s.rows(), head); missed != nil {
		t.Errorf("the rotation has missed secrets in the rows with the prefixes %v", missed)
	}
	got := r.must(tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name":"/a/b","WithDecryption":true}`))
	if got.Text("Value") != "v" {
		t.Errorf("after the rotation the parameter is %s", got)
	}
}

func checkDeclaredQuotas(t *testing.T, s *cloud, r *resident) {
	if got := testutil.MustGet(s.admin.Quota(t.Context(), "", r.Account))(t).Quotas["parameters"]; got.Used != 1 {
		t.Errorf("the quota of parameters is listed as %+v, want 1 in use", got)
	}
	s.setQuota(r, "parameters", 1)
	r.wantError(tenant.JSON("ssm", "AmazonSSM.PutParameter", `{"Name":"c","Value":"v","Type":"String"}`),
		400, "ParameterLimitExceeded")
	for _, name := range []string{"queues", "queue-bytes", "topics"} {
		s.setQuota(r, name, 1)
	}
	const overLimit = "com.amazonaws.sqs#OverLimit"
	r.wantError(tenant.JSON("sqs", "AmazonSQS.CreateQueue", `{"QueueName":"r"}`), 403, overLimit)
	r.wantError(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"QueueUrl":"q","MessageBody":"m"}`), 403, overLimit)
	r.wantError(tenant.Query("sns", "CreateTopic", "Name=u"), 403, "TopicLimitExceeded")
}

// BenchmarkReplaceMember measures the replacement of one instance in two groups of one account: the bytes of the rows
// that its commits write, and the processor time of the process.
func BenchmarkReplaceMember(b *testing.B) {
	s := startCloud(b, settings(b.TempDir()))
	r := s.newResident("A", 1)
	r.must(tenant.Query("autoscaling", "CreateLaunchConfiguration",
		"LaunchConfigurationName=c&ImageId=%s&InstanceType=t3.nano", r.Image))
	store, _ := s.Cluster()
	var written atomic.Int64
	joined, left := make(chan string, 2000), make(chan string, 2000)
	sub := kv.Subscription{
		Store: store, Logger: slog.New(slog.DiscardHandler), List: func(context.Context) error { return nil },
		Apply: func(_ context.Context, commit kv.Event) error {
			for _, p := range commit.Puts {
				written.Add(int64(len(p.Key) + len(p.Value)))
				if bytes.HasPrefix(p.Key, []byte("scale.m")) && bytes.Contains(p.Value, []byte(`"InService"`)) {
					joined <- tenant.Body(p.Value).Text("ID")
				}
			}
			for _, key := range commit.Deletes {
				written.Add(int64(len(key)))
				if bytes.HasPrefix(key, []byte("scale.m")) {
					left <- string(key)
				}
			}
			return nil
		},
	}
	testutil.Must(b, sub.Start(b.Context()))
	go sub.Run(b.Context())
	members := map[int][]string{}
	for _, size := range []int{10, 1000} {
		r.must(tenant.Query("autoscaling", "CreateAutoScalingGroup",
			"AutoScalingGroupName=g%d&LaunchConfigurationName=c&"+
				"MinSize=%[1]d&MaxSize=%[1]d&VPCZoneIdentifier=%s", size, r.Subnet))
		for range size {
			members[size] = append(members[size], <-joined)
		}
	}
	time.Sleep(20 * time.Second) // the first status checks
	cpu := func() time.Duration {
		var u syscall.Rusage
		testutil.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	for _, size := range []int{10, 1000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			bytesBefore, cpuBefore := written.Load(), cpu()
			for b.Loop() {
				r.must(tenant.Query("autoscaling", "TerminateInstanceInAutoScalingGroup",
					"InstanceId=%s&ShouldDecrementDesiredCapacity=false", members[size][0]))
				members[size] = append(members[size][1:], <-joined)
				<-left
			}
			b.ReportMetric(float64(written.Load()-bytesBefore)/float64(b.N), "written-B/op")
			b.ReportMetric(float64((cpu()-cpuBefore).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}
