package stacks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
)

func TestOperatorMapsForeignImages(t *testing.T) {
	inVirtualTime(t, testOperatorMapsForeignImages)
}

func testOperatorMapsForeignImages(t *testing.T, s *cloudtest.Node) {
	a, operator := newAccount(t, s), &account{Client: &tenant.Client{Target: s.Target()}, t: t}
	defer operator.Close()
	own := a.values.Replace("%image%")
	publish := func(by *account, name string) {
		by.query("ec2", "CreateTags", "ResourceId.1", own, "Tag.1.Key", "/aws/service/aureole/image-map/"+name)
	}
	body := func(kind, value string) string {
		return fmt.Sprintf(`Parameters: {Image: {Type: %q, Default: %q}}
Resources:
  Server: {Type: "AWS::EC2::Instance", Properties: {ImageId: !Ref Image, InstanceType: t2.nano}}
  Launch: {Type: "AWS::EC2::LaunchTemplate", Properties: {LaunchTemplateData: {ImageId: !Ref Image}}}`, kind, value)
	}
	publish(a, "default") // a tenant's tag maps nothing
	publish(operator, "ami-12345678")
	a.wantRefused(a.operation("CreateStack", "s", body("AWS::EC2::Image::Id", "emi-8765ABCD")), "value emi-8765ABCD ")
	a.wantEvents(a.create(body("String", "ami-87654321"), "ROLLBACK_COMPLETE"), "InvalidAMIID.NotFound")
	stack := a.create(body("AWS::EC2::Image::Id", "ami-12345678"), "CREATE_COMPLETE")
	a.wantEvents(stack, "Server CREATE_COMPLETE The image "+own+" stands for ami-12345678",
		"Launch CREATE_COMPLETE The")
	a.wantInSync(stack)

	stack = a.create(parse(`Server EC2::Instance: ImageId: ami-12345678,
  BlockDeviceMappings: [{DeviceName: /dev/xvda, Ebs: {Encrypted: true}}]`).template(1), "CREATE_COMPLETE")
	a.wantEvents(stack, "The root device /dev/sda1 stands for /dev/xvda")
	a.wantIn(string(a.query("ec2", "DescribeVolumes", "Filter.1.Name", "encrypted", "Filter.1.Value.1", "true")),
		"/dev/sda1")

	publish(operator, "default")
	const ubuntu = "/aws/service/canonical/ubuntu/server/20.04/stable/current/amd64/hvm/ebs-gp2/ami-id"
	a.create(body("AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>", ubuntu), "CREATE_COMPLETE")
	for _, name := range []string{"emi-8765ABCD", "resolve:ssm:" + ubuntu} {
		a.create(body("String", name), "CREATE_COMPLETE")
	}
}

// cdkHelpers has the custom resources as the CDK declares them.
const cdkHelpers = `Resources:
  Role:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Statement: [{Effect: Allow, Action: "sts:AssumeRole", Principal: {Service: lambda.amazonaws.com}}]
      Policies:
        - {PolicyName: p, PolicyDocument: {Statement: [{Effect: Allow, Action: ["s3:*", "ec2:*"], Resource: "*"}]}}
  CustomVpcRestrictDefaultSGCustomResourceProviderHandler1: &function
    {Type: "AWS::Lambda::Function", Properties: {Role: !GetAtt Role.Arn}}
  CustomS3AutoDeleteObjectsCustomResourceProviderHandler1: *function
  BucketNotificationsHandler050a0587b7544547bf325f094a3db8341: *function
  Vpc: {Type: "AWS::EC2::VPC", Properties: {CidrBlock: 10.0.0.0/16}}
  Bucket:
    Type: AWS::S3::Bucket
    Properties: {VersioningConfiguration: {Status: Enabled}, Tags: [{Key: "aws-cdk:auto-delete-objects", Value: true}]}
  Topic: {Type: "AWS::SNS::Topic"}
  Restrict:
    Type: Custom::VpcRestrictDefaultSG
    Properties:
      ServiceToken: !GetAtt CustomVpcRestrictDefaultSGCustomResourceProviderHandler1.Arn
      DefaultSecurityGroupId: !GetAtt Vpc.DefaultSecurityGroup
  Notify:
    Type: Custom::S3BucketNotifications
    Properties:
      ServiceToken: !GetAtt BucketNotificationsHandler050a0587b7544547bf325f094a3db8341.Arn
      BucketName: files%account%
      Managed: false
      SkipDestinationValidation: true
      NotificationConfiguration:
        TopicConfigurations:
          - {TopicArn: !Ref Topic, Events: ["s3:ObjectCreated:*"], Filter: {Key: {FilterRules: [{Name: prefix, Value: in/}]}}}
  Empty:
    Type: Custom::S3AutoDeleteObjects
    Properties: {ServiceToken: !GetAtt CustomS3AutoDeleteObjectsCustomResourceProviderHandler1.Arn, BucketName: !Ref Bucket}`

func TestServerDoesTheWorkOfTheCDKsFunctions(t *testing.T) {
	together(t, map[string]func(*account){"work": func(a *account) {
		stack := a.create(cdkHelpers, "CREATE_COMPLETE")
		ids := a.ids(stack)
		a.wantEvents(stack, "No Lambda function was created", "Restrict CREATE_COMPLETE The server emulated")
		group := a.query("ec2", "DescribeSecurityGroups", "GroupId.1", ids["Restrict"])
		if group.Text("ipProtocol") != "" {
			a.t.Errorf("the default group has rules: %s", group)
		}
		a.delete(a.create(strings.Replace(cdkHelpers, "in/", "other/", 1), "CREATE_COMPLETE"))
		got := string(a.must(tenant.REST("s3", "GET", "/files"+a.id+"?notification", nil)))
		if !strings.Contains(got, ">in/<") || strings.Contains(got, "other/") {
			a.t.Errorf("got %s, want only the notification of the stack that is left", got)
		}
		for _, key := range []string{"a", "a", "%20b%2B%3Cc%3E%20", "d%01"} {
			a.must(tenant.REST("s3", "PUT", "/"+ids["Bucket"]+"/"+key, []byte("x")))
		}
		a.must(tenant.REST("s3", "DELETE", "/"+ids["Bucket"]+"/a", nil))
		a.delete(stack)
	}, "turned off": func(a *account) {
		stack := a.create(cdkHelpers, "CREATE_COMPLETE")
		path := "/" + a.ids(stack)["Bucket"] + "/kept"
		a.must(tenant.REST("s3", "PUT", path, []byte("x")))
		rest, _, _ := strings.Cut(strings.Replace(cdkHelpers, "aws-cdk:auto", "no", 1), "  Empty:")
		a.update(stack, rest, "UPDATE_COMPLETE")
		a.must(tenant.REST("s3", "GET", path, nil))
	}, "rights": func(a *account) {
		fails := func(from, to, want string) {
			body := strings.Replace(cdkHelpers, from, to, 1)
			a.wantEvents(a.create(body, "CREATE_FAILED", "DisableRollback", "true"), want)
		}
		fails(`"s3:*", "ec2:*"`, `"sns:*"`, "UnauthorizedOperation")
		fails("lambda.amazonaws", "ec2.amazonaws", "cannot be assumed by Lambda")
		a.query("iam", "CreateUser", "UserName", "ann")
		a.query("iam", "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument",
			`{"Statement":{"Effect":"Allow","NotAction":"iam:PassRole","Resource":"*"}}`)
		key := a.query("iam", "CreateAccessKey", "UserName", "ann")
		a.Client = &tenant.Client{Target: a.Target}
		defer a.Close()
		a.Target.Access, a.Target.Secret = key.Text("AccessKeyId"), key.Text("SecretAccessKey")
		fails("", "", "iam:PassRole")
		for _, action := range []string{"lambda:CreateFunction", "lambda:InvokeFunction"} {
			a.query("iam", "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument",
				`{"Statement":{"Effect":"Allow","NotAction":"`+action+`","Resource":"*"}}`)
			a.delete(a.create(cdkHelpers, "ROLLBACK_COMPLETE"))
		}
	}})
}

func TestClassicBalancerReturnsToTheGroupThatItHadWithoutAny(t *testing.T) {
	inVirtualTime(t, testClassicBalancerReturnsToTheGroupThatItHadWithoutAny)
}

func testClassicBalancerReturnsToTheGroupThatItHadWithoutAny(t *testing.T, s *cloudtest.Node) {
	a := newAccount(t, s)
	all := parse(`Group EC2::SecurityGroup: GroupName: own, GroupDescription: d
Balancer ElasticLoadBalancing::LoadBalancer: AvailabilityZones: [us-east-1a], SecurityGroups: <|[$Group.GroupId]>,
  Listeners: [{Protocol: TCP, LoadBalancerPort: 25, InstancePort: 25}]`)
	wantGroup := func(name string) { a.wantIn(a.query("elb", "DescribeLoadBalancers").Text("GroupName"), name) }
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	wantGroup("default_elb_")
	a.update(stack, all.template(2), "UPDATE_COMPLETE")
	wantGroup("own")
	a.update(stack, all.template(1), "UPDATE_COMPLETE")
	wantGroup("default_elb_")
}
