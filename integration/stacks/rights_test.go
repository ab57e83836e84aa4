package stacks

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

func short(text string) string { return parse(text).template(1) }

func policy(statements string) string {
	return `{"Version":"2012-10-17","Statement":[` + statements + `]}`
}

const everything = `{"Effect":"Allow","Action":"*","Resource":"*"}`

func (a *account) role(name, statements string) string {
	arn := a.query("iam", "CreateRole", "RoleName", name, "AssumeRolePolicyDocument", policy(`{"Effect":"Allow",
		"Action":"sts:AssumeRole","Principal":{"AWS":"`+a.id+`","Service":"cloudformation.amazonaws.com"}}`)).Text("Arn")
	a.query("iam", "PutRolePolicy", "RoleName", name, "PolicyName", "p", "PolicyDocument", policy(statements))
	return arn
}

// as returns the account as the owner of some keys sees it.
func (a *account) as(keys tenant.Body) *account {
	other := *a
	other.Client = &tenant.Client{Target: a.Target}
	other.Target.Access, other.Target.Secret = keys.Text("AccessKeyId"), keys.Text("SecretAccessKey")
	other.Target.Token = keys.Text("SessionToken")
	a.t.Cleanup(other.Close)
	return &other
}

func (a *account) wantRefused(call tenant.Call, want string) {
	a.t.Helper()
	if _, err := a.Do(call); err == nil || !strings.Contains(err.Error(), want) {
		a.t.Errorf("%s returned %v, want %s", call.Name, err, want)
	}
}

func TestStackHasOnlyTheRightsOfItsCallerOrRole(t *testing.T) {
	inVirtualTime(t, testStackHasOnlyTheRightsOfItsCallerOrRole)
}

func testStackHasOnlyTheRightsOfItsCallerOrRole(t *testing.T, s *cloudtest.Node) {
	root := newAccount(t, s)
	root.query("iam", "CreateUser", "UserName", "u")
	root.query("iam", "PutUserPolicy", "UserName", "u", "PolicyName", "p", "PolicyDocument", policy(everything))
	user := root.as(root.query("iam", "CreateAccessKey", "UserName", "u"))
	admin, weak := root.role("admin", everything),
		root.role("weak", `{"Effect":"Allow","Action":"kms:*","Resource":"*"}`)
	session := func(condition string) *account {
		return root.as(user.query("sts", "AssumeRole", "RoleArn", admin, "RoleSessionName", "test", "Policy", policy(
			`{"Effect":"Allow","Action":"cloudformation:*","Resource":"*"},{"Effect":"Allow","Resource":"*",
			"NotAction":["ec2:CreateTags","s3:TagResource","iam:PassRole"],"Condition":{`+condition+`}}`)))
	}
	via := session(`"ForAnyValue:StringEquals":{"aws:CalledVia":"cloudformation.amazonaws.com"},
		"IpAddress":{"aws:SourceIp":"203.0.113.0/24"},"Null":{"aws:TagKeys":"true"}`)
	elsewhere := session(`"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}`)
	secure := session(`"Bool":{"aws:SecureTransport":"true"}`)
	before := root.inventory()
	for _, text := range []string{"R EC2::InternetGateway:", "R S3::Bucket:", "R SQS::Queue:", "R IAM::Group:"} {
		via.delete(via.create(short(text), "CREATE_COMPLETE"))
		elsewhere.create(short(text), "ROLLBACK_COMPLETE")
		secure.create(short(text), "ROLLBACK_COMPLETE")
		user.create(short(text), "ROLLBACK_COMPLETE", "RoleARN", weak)
		user.delete(user.create(short(text), "CREATE_COMPLETE", "RoleARN", admin))
	}
	via.create(short("R EC2::InternetGateway: %tags%"), "ROLLBACK_COMPLETE")
	via.wantRefused(request("ec2", "CreateInternetGateway"), "UnauthorizedOperation")
	via.wantRefused(via.operation("CreateStack", "s", short("R S3::Bucket:"), "RoleARN", admin), "PassRole")
	root.wantInventory(before)

	bucket := "files" + root.id
	root.must(tenant.REST("s3", "PUT", "/"+bucket+"/a/t", []byte(short("R SNS::Topic:"))))
	for _, at := range []string{
		root.Target.Endpoint + "/" + bucket, "s3://" + bucket, "https://s3.us-east-1.amazonaws.com/" + bucket,
		"https://" + bucket + ".s3.us-east-1.amazonaws.com",
	} {
		via.delete(via.create(short(`N CloudFormation::Stack: TemplateURL: "`+at+`/a/t"`), "CREATE_COMPLETE"))
		elsewhere.wantRefused(elsewhere.operation("CreateStack", "s", "", "TemplateURL", at+"/a/t"), "AccessDenied")
	}
}

func TestStackLeavesAloneWhatExistedBefore(t *testing.T) {
	inVirtualTime(t, testStackLeavesAloneWhatExistedBefore)
}

func testStackLeavesAloneWhatExistedBefore(t *testing.T, s *cloudtest.Node) {
	a := newAccount(t, s)
	const statement = `PolicyDocument: {Statement: [{Effect: Allow, Action: "s3:<Get|Put>*", Resource: "*"}]}`
	named := parse(`Bucket S3::Bucket: BucketName: taken
Queue SQS::Queue: QueueName: taken
Topic SNS::Topic: TopicName: taken
Board CloudWatch::Dashboard: DashboardName: taken, DashboardBody: '{"widgets":[]}'
Group EC2::SecurityGroup: GroupName: taken, GroupDescription: d
User IAM::User: UserName: taken, Policies: [{PolicyName: p, ` + statement + `}]`)
	owner := a.create(named.template(1), "CREATE_COMPLETE")
	for _, r := range named {
		a.delete(a.create(resources{r}.template(1), "ROLLBACK_COMPLETE"))
	}
	a.create(parse("P IAM::Policy: Users: [taken], PolicyName: p, "+statement).failing().template(2),
		"ROLLBACK_COMPLETE")
	a.wantInSync(owner)

	a.must(tenant.REST("s3", "DELETE", "/taken?tagging", nil))
	if tags := a.must(tenant.REST("s3", "GET", "/taken?tagging", nil)); !strings.Contains(string(tags), owner) {
		t.Errorf("a bucket's tags are %s after their deletion, want those of its stack", tags)
	}
	a.must(tenant.REST("s3", "DELETE", "/taken", nil))
	if d := a.drifts(owner)[1]; d.StackResourceDriftStatus != "DELETED" {
		t.Errorf("a deleted bucket has the drift %v", d)
	}
	a.create(short(`T SNS::Topic: Tags: [{Key: "aws:cloudformation:stack-name", Value: forged}]`), "ROLLBACK_COMPLETE")

	stack := a.create(short(`Volume EC2::Volume Snapshot: Size: 1, AvailabilityZone: us-east-1a
Launch AutoScaling::LaunchConfiguration: ImageId: %image%, InstanceType: t3.nano
Group AutoScaling::AutoScalingGroup: LaunchConfigurationName: $Launch, MinSize: 1, MaxSize: 1,
  AvailabilityZones: [us-east-1a]`), "CREATE_COMPLETE")
	if !strings.Contains(string(a.query("ec2", "DescribeInstances")), stack) {
		t.Error("the instance of a group lacks the tags of its stack")
	}
	volume := a.ids(stack)["Volume"]
	a.delete(stack)
	if got := a.query("ec2", "DescribeSnapshots", "Owner.1", "self").Text("volumeId"); got != volume {
		t.Errorf("the policy Snapshot has left a snapshot of %q, want %s", got, volume)
	}
}
