package autoscaling

import (
	"cmp"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Calls are written as "[service:]Action Name=value ...". {name} is a value that the fixture has remembered, and # is
// short for ".member.".
const (
	web       = " AutoScalingGroupName=web"
	template  = " LaunchTemplate.LaunchTemplateName=web"
	inSubnets = " VPCZoneIdentifier={a},{b}"
	create    = "CreateAutoScalingGroup" + web + template + inSubnets + " MinSize=0 MaxSize=9"
	update    = "UpdateAutoScalingGroup" + web
	resize    = "SetDesiredCapacity" + web + " DesiredCapacity="
	group     = "DescribeAutoScalingGroups AutoScalingGroupNames#1=web"
	history   = "DescribeScalingActivities" + web
	refreshes = "DescribeInstanceRefreshes MaxRecords=1" + web
	targets   = "elbv2:DescribeTargetHealth TargetGroupArn={targets}"
	launched  = "ec2:DescribeInstances Filter.1.Name=tag:aws:autoscaling:groupName Filter.1.Value=web"
	running   = launched + " Filter.2.Name=instance-state-name Filter.2.Value=running"
	putHook   = "PutLifecycleHook" + web + " LifecycleTransition=autoscaling:EC2_INSTANCE_"
	putAlarm  = "monitoring:PutMetricAlarm Namespace=App MetricName=Load Statistic=Average Period=60 " +
		"EvaluationPeriods=1 Threshold=50 ComparisonOperator=GreaterThanThreshold TreatMissingData=ignore AlarmName="
	raise = "monitoring:SetAlarmState StateValue=ALARM StateReason=test AlarmName="
)

// fixture makes the calls of one principal to a server.
type fixture struct {
	t       testing.TB
	s       cloudtest.Server
	process *harness.Server // the same server; nil in virtual time
	client  *tenant.Client
	names   map[string]string
}

func startServer(t testing.TB, env ...string) *harness.Server {
	return harness.Start(t, harness.Options{Env: env, Standalone: env != nil,
		Args: []string{"--hypervisor", "test", "--public-addresses", "100.64.0.0/20"}})
}

// newProcessFixture is for tests that kill or measure the server, or that run an external client.
func newProcessFixture(t testing.TB, env ...string) *fixture {
	s := startServer(t, env...)
	f := newFixture(t, s)
	f.process = s
	return f
}

// inVirtualTime runs a test with its own server, in parallel with other tests.
func inVirtualTime(t *testing.T, test func(*testing.T, *fixture)) {
	t.Parallel()
	cloudtest.Run(t, func(t *testing.T, c *cloudtest.Cloud) {
		test(t, newFixture(t, c.Start("--public-addresses", "100.64.0.0/20")))
	})
}

// newFixture creates a VPC with the subnets {a} and {b}, and the launch template "web".
func newFixture(t testing.TB, s cloudtest.Server) *fixture {
	f := &fixture{t: t, s: s, names: map[string]string{}}
	f = f.as(s.Target().Access, s.Target().Secret)
	testutil.MustGet(f.s.CLI("image", "tiny"))(t)
	f.keep("image", "ec2:DescribeImages", "imageId")
	f.keep("account", "sts:GetCallerIdentity", "Account")
	f.keep("vpc", "ec2:CreateVpc CidrBlock=10.0.0.0/16", "vpcId")
	f.keep("a", "ec2:CreateSubnet VpcId={vpc} CidrBlock=10.0.0.0/18 AvailabilityZone=us-east-1a", "subnetId")
	f.keep("b", "ec2:CreateSubnet VpcId={vpc} CidrBlock=10.0.64.0/18 AvailabilityZone=us-east-1b", "subnetId")
	f.do("ec2:CreateLaunchTemplate LaunchTemplateName=web LaunchTemplateData.ImageId={image} "+
		"LaunchTemplateData.InstanceType=t3.nano",
		"ec2:CreateLaunchTemplateVersion LaunchTemplateName=web SourceVersion=1 LaunchTemplateData.InstanceType=t3.micro")
	return f
}

func (f fixture) as(access, secret string) *fixture {
	f.client = &tenant.Client{Target: f.s.Target()}
	f.client.Target.Access, f.client.Target.Secret = access, secret
	f.t.Cleanup(f.client.Close)
	return &f
}

// user returns the fixture of a new user with the statements of a policy.
func (f *fixture) user(name string, statements ...string) *fixture {
	key := f.do("iam:CreateUser UserName="+name, "iam:CreateAccessKey UserName="+name)
	f.setPolicy(name, statements...)
	return f.as(key.Text("AccessKeyId"), key.Text("SecretAccessKey"))
}

func (f *fixture) setPolicy(user string, statements ...string) {
	f.do(`iam:PutUserPolicy PolicyName=p UserName=` + user + ` PolicyDocument={"Version":"2012-10-17","Statement":[` +
		strings.Join(statements, ",") + "]}")
}

func statement(effect, actions, resource, condition string) string {
	return fmt.Sprintf(`{"Effect":%q,"Action":["%s"],"Resource":%q,"Condition":{%s}}`, effect,
		strings.Join(strings.Fields(actions), `","`), resource, condition)
}

func allow(actions string) string { return statement("Allow", actions, "*", "") }

// addBalancer creates the target group {targets} behind an application load balancer.
func (f *fixture) addBalancer(drainSeconds string) {
	f.keep("targets", "elbv2:CreateTargetGroup Name=web Protocol=HTTP Port=80 VpcId={vpc}", "TargetGroupArn")
	f.keep("balancer", "elbv2:CreateLoadBalancer Name=web Scheme=internal Subnets#1={a} Subnets#2={b}", "LoadBalancerArn")
	f.do("elbv2:CreateListener LoadBalancerArn={balancer} Protocol=HTTP Port=80 DefaultActions#1.Type=forward " +
		"DefaultActions#1.TargetGroupArn={targets}")
	f.setDraining(drainSeconds)
}

func (f *fixture) setDraining(seconds string) {
	f.do("elbv2:ModifyTargetGroupAttributes TargetGroupArn={targets} " +
		"Attributes#1.Key=deregistration_delay.timeout_seconds Attributes#1.Value=" + seconds)
}

func (f *fixture) expand(text string) string {
	for name, value := range f.names {
		text = strings.ReplaceAll(text, "{"+name+"}", value)
	}
	return text
}

// try makes a call. Of two parameters with one name, the later counts.
func (f *fixture) try(line string) (tenant.Body, error) {
	words := strings.Fields(strings.ReplaceAll(line, "#", ".member."))
	service, action, named := strings.Cut(words[0], ":")
	if !named {
		service, action = "autoscaling", service
	}
	form := url.Values{"Action": {action}, "Version": {map[string]string{
		"autoscaling": "2011-01-01", "ec2": "2016-11-15", "iam": "2010-05-08", "sts": "2011-06-15",
		"elb": "2012-06-01", "elbv2": "2015-12-01", "monitoring": "2010-08-01",
		"sqs": "2012-11-05", "sns": "2010-03-31",
	}[service]}}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		form.Set(name, f.expand(value))
	}
	if strings.HasPrefix(service, "elb") {
		service = "elasticloadbalancing"
	}
	call := tenant.Query(service, action, "")
	call.Request.Body = []byte(form.Encode())
	return f.client.Do(call)
}

// do makes calls that must succeed, and returns the last response.
func (f *fixture) do(lines ...string) (body tenant.Body) {
	f.t.Helper()
	for _, line := range lines {
		body = testutil.MustGet(f.try(line))(f.t)
	}
	return body
}

func (f *fixture) keep(name, line, element string) {
	f.t.Helper()
	f.names[name] = f.do(line).Text(element)
}

func (f *fixture) refuses(line, code, text string) {
	f.t.Helper()
	_, err := f.try(line)
	if got := html.UnescapeString(fmt.Sprint(err)); !strings.Contains(got, "status 40") ||
		!strings.Contains(got, "<Code>"+code+"<") || !strings.Contains(got, text) {
		f.t.Errorf("%s returned %s, want %s with %q", line, got, code, text)
	}
}

// values returns the sorted texts of the elements with a name.
func values(body tenant.Body, element string) (all []string) {
	for _, rest := range strings.Split(string(body), "<"+element+">")[1:] {
		all = append(all, html.UnescapeString(rest[:strings.IndexByte(rest, '<')]))
	}
	slices.Sort(all)
	return all
}

func (f *fixture) list(line, element string) []string {
	f.t.Helper()
	return values(f.do(line), element)
}

// matches returns an error unless the sorted texts, joined by spaces, match a regular expression.
func (f *fixture) matches(line, element, want string) error {
	body, err := f.try(line)
	if got := strings.Join(values(body, element), " "); err == nil &&
		!regexp.MustCompile("^(?:"+f.expand(want)+")$").MatchString(got) {
		return fmt.Errorf("%s has the %s %q, want %q", line, element, got, f.expand(want))
	}
	return err
}

func (f *fixture) has(line, element, want string) {
	f.t.Helper()
	testutil.Must(f.t, f.matches(line, element, want))
}

func (f *fixture) await(line, element, want string) {
	f.t.Helper()
	testutil.EventuallySucceeds(f.t, "the expected response", func() error { return f.matches(line, element, want) })
}

// settles waits until the group has n members, all in service, which are exactly its running instances. It remembers
// the oldest as {i}.
func (f *fixture) settles(n int) (members []string) {
	f.t.Helper()
	testutil.EventuallySucceeds(f.t, "a settled group", func() error {
		body, err := f.try(group)
		members, f.names["i"] = values(body, "InstanceId"), body.Text("InstanceId")
		if states := values(body, "LifecycleState"); !slices.Equal(states, slices.Repeat([]string{"InService"}, n)) ||
			slices.Contains(values(body, "HealthStatus"), "Unhealthy") {
			return cmp.Or(err, fmt.Errorf("the members are %v, want %d in service", states, n))
		}
		return cmp.Or(err, f.matches(running, "instanceId", strings.Join(members, " ")))
	})
	return members
}
