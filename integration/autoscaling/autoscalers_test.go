package autoscaling

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/autoscaling"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling/types"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (f *fixture) sdk() *sdk.Client {
	to := f.client.Target
	return sdk.New(sdk.Options{Region: to.Region, BaseEndpoint: &to.Endpoint, HTTPClient: cloudtest.HTTPClient(to),
		Credentials: credentials.NewStaticCredentialsProvider(to.Access, to.Secret, "")})
}

// growAndShrink makes the two changes that both autoscalers make, and leaves three members.
func (f *fixture) growAndShrink(c *sdk.Client) {
	t, ctx := f.t, f.t.Context()
	testutil.MustGet(c.SetDesiredCapacity(ctx, &sdk.SetDesiredCapacityInput{
		AutoScalingGroupName: new("web"), DesiredCapacity: aws.Int32(4), HonorCooldown: new(false)}))(t)
	id := f.settles(4)[0]
	out := testutil.MustGet(c.TerminateInstanceInAutoScalingGroup(ctx, &sdk.TerminateInstanceInAutoScalingGroupInput{
		InstanceId: &id, ShouldDecrementDesiredCapacity: new(true)}))(t)
	if left := f.settles(3); slices.Contains(left, id) || !strings.Contains(*out.Activity.Description, id) {
		t.Errorf("terminating %s began %q and left %v", id, *out.Activity.Description, left)
	}
}

// The calls are those in cloudprovider/aws of cluster-autoscaler 1.36.1, except those for EKS and for instance
// requirements. The rights are those that its README recommends.
func TestCallsOfClusterAutoscaler(t *testing.T) {
	inVirtualTime(t, testCallsOfClusterAutoscaler)
}

func testCallsOfClusterAutoscaler(t *testing.T, f *fixture) {
	ctx := t.Context()
	const tag = "k8s.io/cluster-autoscaler/"
	f.do(create+" Tags#1.Key="+tag+"enabled Tags#2.Key="+tag+"main Tags#2.Value=owned",
		create+" AutoScalingGroupName=other Tags#1.Key="+tag+"enabled",
		"CreateLaunchConfiguration LaunchConfigurationName=c ImageId={image} InstanceType=t3.small")
	u := f.user("autoscaler", allow(`autoscaling:DescribeAutoScalingGroups autoscaling:DescribeAutoScalingInstances
		autoscaling:DescribeLaunchConfigurations autoscaling:DescribeScalingActivities ec2:DescribeImages
		ec2:DescribeInstanceTypes ec2:DescribeLaunchTemplateVersions ec2:GetInstanceTypesFromInstanceRequirements
		eks:DescribeNodegroup autoscaling:SetDesiredCapacity autoscaling:TerminateInstanceInAutoScalingGroup`))
	c := u.sdk()
	f.growAndShrink(c)
	for _, in := range []sdk.DescribeAutoScalingGroupsInput{{AutoScalingGroupNames: []string{"web", "gone"}},
		{Filters: []types.Filter{{Name: new("tag-key"), Values: []string{tag + "enabled"}},
			{Name: new("tag:" + tag + "main"), Values: []string{"owned"}}}},
	} {
		in.MaxRecords = aws.Int32(100)
		found := testutil.MustGet(c.DescribeAutoScalingGroups(ctx, &in))(t).AutoScalingGroups
		if len(found) != 1 || *found[0].DesiredCapacity != 3 || len(found[0].Instances) != 3 ||
			len(found[0].AvailabilityZones) != 2 {
			t.Fatalf("found %+v, want one group with 3 instances in 2 zones", found)
		}
		u.has("ec2:DescribeLaunchTemplateVersions LaunchTemplateName="+*found[0].LaunchTemplate.LaunchTemplateName+
			" LaunchTemplateVersion.1="+*cmp.Or(found[0].LaunchTemplate.Version, new("$Default")),
			"instanceType", "t3.nano")
	}
	u.has("DescribeLaunchConfigurations LaunchConfigurationNames#1=c MaxRecords=50", "InstanceType", "t3.small")
	u.do("ec2:DescribeInstanceTypes", "ec2:DescribeImages ImageId={image}")

	// Later versions terminate several instances by one call.
	members := f.settles(3)
	u.has("TerminateInstanceInAutoScalingGroup ShouldDecrementDesiredCapacity=true InstanceIds#1="+members[0]+
		" InstanceIds#2="+members[1]+web, "StatusCode", "InProgress InProgress")
	f.settles(1)

	// The autoscaler gives up on a group whose newest activity has failed since its request.
	asked := time.Now()
	f.do("ec2:DeleteLaunchTemplate LaunchTemplateName=web", resize+"2")
	testutil.Eventually(t, "a failed activity", func() bool {
		in := &sdk.DescribeScalingActivitiesInput{AutoScalingGroupName: new("web")}
		newest := testutil.MustGet(c.DescribeScalingActivities(ctx, in))(t).Activities[0]
		return newest.StatusCode == types.ScalingActivityStatusCodeFailed && newest.StartTime.After(asked)
	})
}

// The calls and the rights are those of GitLab's fleeting-plugin-aws as of February 2024, for Linux.
func TestCallsOfGitLabRunner(t *testing.T) {
	inVirtualTime(t, testCallsOfGitLabRunner)
}

func testCallsOfGitLabRunner(t *testing.T, f *fixture) {
	f.do(create+" NewInstancesProtectedFromScaleIn=true", create+" AutoScalingGroupName=other")
	f.keep("arn", group, "AutoScalingGroupARN")
	u := f.user("runner", allow("autoscaling:DescribeAutoScalingGroups ec2:DescribeInstances"),
		statement("Allow", "autoscaling:SetDesiredCapacity autoscaling:TerminateInstanceInAutoScalingGroup", "{arn}", ""),
		statement("Allow", "ec2-instance-connect:SendSSHPublicKey", "arn:aws:ec2:us-east-1:{account}:instance/*",
			`"StringEquals":{"ec2:ResourceTag/aws:autoscaling:groupName":"web"}`))
	u.growAndShrink(u.sdk())
	u.refuses(resize+"1 AutoScalingGroupName=other", "AccessDenied", "other")
	key := append([]byte("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"), harness.Bytes(1, ed25519.PublicKeySize)...)
	f.keep("foreign", "ec2:RunInstances ImageId={image} MinCount=1 MaxCount=1", "instanceId")
	for instance, want := range map[string]string{"i": "is simulated", "foreign": "AccessDenied"} {
		_, err := u.client.Do(tenant.JSON("ec2-instance-connect", "AWSEC2InstanceConnectService.SendSSHPublicKey",
			`{"InstanceId":%q,"InstanceOSUser":"ec2-user","SSHPublicKey":"ssh-ed25519 %s"}`, f.names[instance],
			base64.StdEncoding.EncodeToString(key)))
		if err == nil || !strings.Contains(err.Error(), want) { // no guest takes the key, but the policy is asked first
			t.Errorf("sending a key to {%s} returned %v, want %s", instance, err, want)
		}
	}
}

func TestGoSDKReadsPagesAndErrors(t *testing.T) {
	inVirtualTime(t, testGoSDKReadsPagesAndErrors)
}

func testGoSDKReadsPagesAndErrors(t *testing.T, f *fixture) {
	f.do(create+" MinSize=2", create+" MinSize=3 AutoScalingGroupName=web-2")
	f.await("DescribeAutoScalingInstances", "LifecycleState", "(InService ?){5}")
	var got []string
	pages := sdk.NewDescribeAutoScalingInstancesPaginator(f.sdk(),
		&sdk.DescribeAutoScalingInstancesInput{MaxRecords: aws.Int32(1)})
	for pages.HasMorePages() {
		got = append(got, *testutil.MustGet(pages.NextPage(t.Context()))(t).AutoScalingInstances[0].InstanceId)
	}
	slices.Sort(got)
	f.has("ec2:DescribeInstances", "instanceId", strings.Join(got, " "))
	_, err := f.sdk().DeleteAutoScalingGroup(t.Context(),
		&sdk.DeleteAutoScalingGroupInput{AutoScalingGroupName: new("web")})
	if _, ok := errors.AsType[*types.ResourceInUseFault](err); !ok {
		t.Errorf("deleting a group with instances returned %v, want a ResourceInUseFault", err)
	}
}
