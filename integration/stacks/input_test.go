package stacks

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestStackChecksItsInput(t *testing.T) {
	inVirtualTime(t, testStackChecksItsInput)
}

func testStackChecksItsInput(t *testing.T, s *cloudtest.Node) {
	a := newAccount(t, s)
	bad := short(`Vpc EC2::VPC: Ipv4IpamPoolId: p, Typo: 1
Bucket S3::Bucket: VersioningConfiguration: Enabled, NotificationConfiguration: {LambdaConfigurations: [{Event: e}]}
Table EC2::RouteTable:`)
	for _, want := range []string{"Ipv4IpamPoolId", "Typo", "LambdaConfigurations", "must have members", "required"} {
		reply := testutil.MustGet(a.Send(a.operation("CreateStack", "s", bad)))(t)
		if !strings.Contains(string(reply.Body), want) {
			t.Errorf("a template with five faults got %s, want an error with %q", reply.Body, want)
		}
	}

	volume := parse("V EC2::Volume: Size: 1, AvailabilityZone: us-east-1<a|b>")
	stack := a.create(volume.template(1), "CREATE_COMPLETE")
	for range 2 {
		a.update(stack, volume.template(2), "UPDATE_ROLLBACK_COMPLETE")
	}

	subnet := a.query("ec2", "DescribeSubnets").Text("subnetId")
	typed := func(value string) string {
		return short("T SNS::Topic:") + `Parameters: {S: {Type: "AWS::EC2::Subnet::Id", Default: "` + value + `"}}
Rules: {R: {Assertions: [{Assert: {"Fn::Contains": [{"Fn::RefAll": "AWS::EC2::VPC::Id"}, {"Fn::ValueOf": [S, VpcId]}]}}]}}`
	}
	a.create(typed(subnet), "CREATE_COMPLETE")
	for _, value := range []string{"", "subnet-00000000"} {
		a.wantRefused(a.operation("CreateStack", "s", typed(value)), "does not exist")
	}

	alarm := "arn:aws:cloudwatch:us-east-1:" + a.id + ":alarm:on"
	a.create(short("A CloudWatch::CompositeAlarm: AlarmName: 'on', AlarmRule: 'TRUE'"), "CREATE_COMPLETE")
	const trigger = "RollbackConfiguration.RollbackTriggers.member.1."
	stack = a.create(short("T SNS::Topic:"), "ROLLBACK_COMPLETE", trigger+"Arn", alarm,
		trigger+"Type", "AWS::CloudWatch::CompositeAlarm", "RollbackConfiguration.MonitoringTimeInMinutes", "60")
	if reason := a.failures(stack, "ROLLBACK_IN_PROGRESS"); !strings.Contains(reason, "ALARM") {
		t.Errorf("a stack with a trigger was rolled back for %s, want the alarm", reason)
	}
}

func TestStackKeepsSecretsOutOfTheAudit(t *testing.T) {
	inVirtualTime(t, testStackKeepsSecretsOutOfTheAudit)
}

func testStackKeepsSecretsOutOfTheAudit(t *testing.T, s *cloudtest.Node) {
	a := newAccount(t, s)
	const secret = "open-sesame"
	a.must(tenant.JSON("ssm", "AmazonSSM.PutParameter", `{"Name":"p","Type":"SecureString","Value":%q}`, secret))
	a.create(short(`T SNS::Topic: DisplayName: "{{resolve:ssm:p}}"`), "ROLLBACK_COMPLETE")
	a.wantEvents(a.create(short(`T SNS::Topic: DisplayName: "{{resolve:ssm-secure:p}}"`), "ROLLBACK_COMPLETE"),
		"SSM Secure reference is not supported in: [AWS::SNS::Topic/Properties/DisplayName]")
	a.createSecret("p", secret)
	stack := a.create(short(`K EC2::KeyPair: KeyName: k, KeyType: ed25519
U IAM::User: Tags: [{Key: a, Value: "{{resolve:secretsmanager:p}}"}],
  LoginProfile: {Password: "A1{{resolve:ssm-secure:p}}"}
Q SQS::Queue: Tags: [{Key: a, Value: "{{resolve:secretsmanager:p}}"}]
B S3::Bucket after=K,U,Q: WebsiteConfiguration: {IndexDocument: "{{resolve:secretsmanager:p}}"}`), "CREATE_COMPLETE")
	if got := a.must(tenant.REST("s3", "GET", "/"+a.ids(stack)["B"]+"?website", nil)).Text("Suffix"); got != secret {
		t.Errorf("the reference has become %q, want %q", got, secret)
	}
	var audit string
	testutil.Eventually(t, "the stack's calls in the audit", func() bool {
		audit = string(a.must(tenant.JSON("cloudtrail", "CloudTrail_20131101.LookupEvents", "{}")))
		return strings.Contains(audit, "PutBucketWebsite")
	})
	if strings.Contains(audit, secret) || strings.Contains(audit, "PRIVATE KEY") {
		t.Errorf("the audit has a secret: %s", audit)
	}
}
