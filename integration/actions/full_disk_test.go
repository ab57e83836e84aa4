//go:build system

package actions

import (
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/faultfs"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/remedy"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const denyAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"*","Resource":"*"}]}`

// cloudOnSmallDisk returns a cloud, and a function that leaves 100 MiB free on the disk of its metadata store.
func cloudOnSmallDisk(t *testing.T) (c *cloud, fill func()) {
	dir := filepath.Join(t.TempDir(), "disk")
	faultfs.Tmpfs(t, dir, 8<<30)
	c = newCloudOn(t, harness.Start(t,
		harness.Options{Dir: dir, Standalone: true, Args: []string{"--hypervisor", "test"}}))
	return c, func() {
		var fs unix.Statfs_t
		testutil.Must(t, unix.Statfs(dir, &fs))
		size := int64(fs.Blocks-fs.Bfree)*fs.Bsize + 100<<20
		testutil.Must(t, unix.Mount("", dir, "", unix.MS_REMOUNT, fmt.Sprint("size=", size)))
		testutil.Eventually(t, "the store rejects new data", c.isFull)
	}
}

func (c *cloud) isFull() bool {
	return c.call(c.root, c.action("iam:CreateUser"), object{"UserName": c.name()}).Status >= 500
}

// createSamples creates resources of many types, and makes them the samples for later requests.
func (c *cloud) createSamples() {
	root := "arn:aws:iam::" + c.account + ":root"
	c.samples = map[string]any{
		"iam.PolicyDocument": denyAll, "AssumeRolePolicyDocument": trust(c.account), "Password": "A-long-passw0rd",
		"iam:UpdateAssumeRolePolicy.PolicyDocument": trust(c.account), "iam.Status": "Inactive", "iam.VersionId": "v1",
		"kms.KeyId": c.key, "TargetKeyId": c.key, "AliasName": "alias/sample", "GranteePrincipal": root,
		"ImageId": c.image(), "SnapshotId": c.snapshot(false), "VolumeId": c.volume(false),
		"InstanceIds": c.instance(false), "InstanceId": c.instance(false), "InstanceType": "t3.nano",
		"CidrBlock": "10.9.0.0/16", "AvailabilityZones": c.zone, "Device": "/dev/sdf", "GroupName": "sample",
		"UserName": "sample", "KeyName": "sample", "LaunchConfigurationName": "sample", "ssm.Type": "String",
		"LaunchTemplateName": "sample", "SecretString": "sample", "sns.Protocol": "sqs", "route53.Name": "sample.test",
		"Endpoint": "arn:aws:sqs:" + c.server.Region + ":" + c.account + ":sample", "Strategy": "spread",
		"TemplateBody": "Resources: {Q: {Type: 'AWS::SQS::Queue'}}", "DashboardBody": `{"widgets":[]}`,
		"ForceDelete": true, "EnableTerminationProtection": false, "deletionProtectionEnabled": false,
		"ec2.Protocol": "-1", "IpProtocol": "-1", "CidrIp": "10.0.0.0/8", "DestinationCidrBlock": "0.0.0.0/0",
		"AWSAccountIds": c.account, "sqs.Actions": "SendMessage", "AWSAccountId": c.account, "ActionName": "Publish",
		"elasticloadbalancing.Protocol": "HTTP", "LoadBalancerPort": 80, "AddressFamily": "IPv4",
		"secretsmanager.ClientRequestToken": strings.Repeat("t", 32),
	}
	// Each step is an action, and optionally a field of its response with the members that get the value.
	for step := range strings.FieldsSeq(`iam:CreateUser iam:CreateGroup iam:CreateRole iam:CreateLoginProfile
		iam:CreateInstanceProfile iam:AddRoleToInstanceProfile iam:AddUserToGroup iam:CreateAccountAlias
		iam:CreateAccessKey,AccessKeyId,AccessKeyId iam:CreatePolicy,Arn,PolicyArn,PermissionsBoundary
		kms:CreateAlias kms:CreateGrant,GrantId,GrantId sqs:CreateQueue,QueueUrl,QueueUrl sqs:AddPermission
		sqs:SendMessage sqs:ReceiveMessage,ReceiptHandle,ReceiptHandle sns:CreateTopic,TopicArn,TopicArn
		sns:AddPermission sns:Subscribe,SubscriptionArn,SubscriptionArn ssm:PutParameter secretsmanager:CreateSecret
		logs:CreateLogGroup logs:CreateLogStream cloudwatch:PutDashboard cloudformation:CreateStack
		ec2:CreateKeyPair ec2:CreatePlacementGroup ec2:AttachVolume ec2:AllocateAddress,allocationId,AllocationId
		ec2:CreateSecurityGroup ec2:AuthorizeSecurityGroupIngress ec2:CreateVpc,vpcId,VpcId
		ec2:CreateSubnet,subnetId,SubnetId ec2:CreateInternetGateway,internetGatewayId,InternetGatewayId,GatewayId
		ec2:AttachInternetGateway ec2:CreateRouteTable,routeTableId,RouteTableId
		ec2:CreateNetworkAcl,networkAclId,NetworkAclId ec2:CreateNetworkAclEntry
		ec2:CreateNatGateway,natGatewayId,NatGatewayId ec2:CreateManagedPrefixList,prefixListId,PrefixListId
		ec2:CreateNetworkInterface,networkInterfaceId,NetworkInterfaceId elasticloadbalancing:CreateLoadBalancer
		autoscaling:CreateLaunchConfiguration autoscaling:CreateAutoScalingGroup`) {
		parts := strings.Split(step, ",")
		in := c.sampleRequest(c.action(parts[0]))
		if strings.HasPrefix(step, "autoscaling:") {
			delete(in, "InstanceId")
			delete(in, "InstanceIds")
		}
		r := c.must(c.root, parts[0], in)
		for _, member := range parts[min(2, len(parts)):] {
			c.samples[member] = r.field(parts[1])
		}
	}
	c.await("cloudformation:DescribeStacks", nil, "CREATE_COMPLETE")
	c.await("autoscaling:DescribeAutoScalingGroups", nil, "InService")
}

// sampleRequest returns the required members of an action, and the optional ones that have a sample.
func (c *cloud) sampleRequest(a action) object {
	in := c.request(a, false)
	for _, m := range a.members(a.input()) {
		if c.samples[m] != nil || c.samples[a.service.name+"."+m] != nil {
			in[m] = c.value(a, m, a.Shapes[a.input()].Members[m].Shape, false)
		}
	}
	return in
}

func TestRemediesOfAllServicesWorkOnAFullDisk(t *testing.T) {
	c, fill := cloudOnSmallDisk(t)
	c.createSamples()
	fill()
	var left []action
	for _, s := range c.services {
		for _, name := range s.built {
			if remedy.Is(t, name) {
				left = append(left, action{s, name})
			}
		}
	}
	// Deletions come last, and those with longer names, which tend to be of parts, come first among them.
	rank := func(a action) int {
		if strings.HasPrefix(a.name, "Delete") || strings.HasPrefix(a.name, "Terminate") {
			return 100 - len(a.name)
		}
		return 0
	}
	slices.SortStableFunc(left, func(a, b action) int { return cmp.Compare(rank(a), rank(b)) })
	succeeded := 0
	for range 3 { // a resource can be deleted only after those that depend on it
		left = slices.DeleteFunc(left, func(a action) bool {
			r := c.call(c.root, a, c.sampleRequest(a))
			if r.Status >= 500 || strings.HasPrefix(r.code(), "Insufficient") {
				t.Errorf("%s on a full disk returned %d %s, want no rejection", a, r.Status, r.code())
			} else if r.Status >= 300 {
				return false
			}
			succeeded++
			return true
		})
	}
	t.Logf("%d actions were carried out; these had no suitable resource: %v", succeeded, left)
	if succeeded < 100 || !c.isFull() {
		t.Fatal("the test shows too little: want at least 100 actions on a disk that is still full")
	}

	// The background work of these actions completes too.
	c.awaitInstance(c.samples["InstanceIds"].(string), "terminated")
	c.await("ec2:DescribeNatGateways", nil, ">deleted<")
	for action, text := range map[string]string{
		"cloudformation:DescribeStacks": "sample", "autoscaling:DescribeAutoScalingGroups": "sample",
		"logs:DescribeLogGroups": "sample", "ec2:DescribeVolumes": c.samples["VolumeId"].(string),
	} {
		testutil.Eventually(t, action+" no longer shows "+text, func() bool {
			c.call(c.root, c.action("ec2:DeleteVolume"), object{"VolumeId": c.samples["VolumeId"]}) // after the detach
			return !strings.Contains(string(c.must(c.root, action, nil).Body), text)
		})
	}
}

func TestS3RemediesWorkOnAFullDisk(t *testing.T) {
	c, fill := cloudOnSmallDisk(t)
	s3 := func(method, target, body string) reply {
		r := &wire.Request{Method: method, Body: []byte(body)}
		r.Path, r.Query, _ = strings.Cut(target, "?")
		sum := md5.Sum(r.Body)
		r.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
		got := c.send(c.sign(c.root, "s3", r))
		if got.Status >= 300 || got.field("Code") != "" {
			t.Errorf("%s %s returned %d %s, want success", method, target, got.Status, got.Body)
		}
		return got
	}
	s3("PUT", "/empty", "")
	s3("PUT", "/disks?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	s3("PUT", "/disks/other", "data")
	upload := s3("POST", "/disks/large?uploads", "").field("UploadId")
	fill()
	s3("DELETE", "/disks/raw?tagging", "")
	s3("DELETE", "/disks/raw", "")
	s3("DELETE", "/disks/raw?versionId=null", "")
	s3("POST", "/disks?delete", "<Delete><Object><Key>other</Key></Object></Delete>")
	s3("DELETE", "/disks/large?uploadId="+upload, "")
	s3("PUT", "/disks?lifecycle", "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>"+
		"<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>")
	s3("PUT", "/disks?policy",
		`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::disks/*"}}`)
	s3("PUT", "/disks?publicAccessBlock", "<PublicAccessBlockConfiguration>"+
		"<RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>")
	s3("DELETE", "/disks?policy", "")
	s3("DELETE", "/empty", "")
}

func TestOperatorRemediesWorkOnAFullDisk(t *testing.T) {
	added := []string{t.TempDir(), t.TempDir()}
	c, fill := cloudOnSmallDisk(t)
	created := c.must(c.root, "organizations:CreateAccount", object{"AccountName": "tenant", "Email": "a@example.com"})
	fill()
	account := created.field("AccountId")
	for _, args := range [][]string{
		{"admin", "account", "close", account}, {"admin", "account", "delete", "--yes", account},
		{"ring", "add", added[0]},
	} {
		if _, err := c.server.CLI(args...); err != nil {
			t.Errorf("%v on a full disk: %v", args, err)
		}
	}
	testutil.Must(t, c.server.Stop(t.Context()))
	c.server.SetData(slices.Concat(c.server.Data, added)...)
	testutil.Must(t, c.server.Start())
	if ring := testutil.MustGet(c.server.Ring())(t); len(ring.Devices) != 3 {
		t.Errorf("the ring has %d devices, want 3", len(ring.Devices))
	}
}
