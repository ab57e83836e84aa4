package regions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dlm"
	dlmtypes "github.com/aws/aws-sdk-go-v2/service/dlm/types"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const policyFilter, runFilter = "tag:aws:dlm:lifecycle-policy-id", "tag:aws:dlm:run"

// createVolume returns an available volume that has a tag with the value true.
func (c *diskClient) createVolume(tag string) string {
	t, ctx := c.t, c.t.Context()
	id := *testutil.MustGet(c.CreateVolume(ctx, &ec2.CreateVolumeInput{
		Size: new(int32(1)), TagSpecifications: ec2Tag("volume", tag, "true"),
		AvailabilityZone: testutil.MustGet(c.DescribeAvailabilityZones(ctx, nil))(t).AvailabilityZones[0].ZoneName,
	}))(t).VolumeId
	testutil.Eventually(t, "an available volume", func() bool {
		in := &ec2.DescribeVolumesInput{VolumeIds: []string{id}}
		return testutil.MustGet(c.DescribeVolumes(ctx, in))(t).Volumes[0].State == "available"
	})
	return id
}

// awaitPolicy waits until the state and the status message of a policy contain a text.
func (c *diskClient) awaitPolicy(id, want string) {
	c.t.Helper()
	testutil.EventuallySucceeds(c.t, "a policy with "+want, func() error {
		p := testutil.MustGet(c.dlm.GetLifecyclePolicy(c.t.Context(), &dlm.GetLifecyclePolicyInput{PolicyId: &id}))(c.t)
		if got := fmt.Sprint(p.Policy.State, " ", *p.Policy.StatusMessage); !strings.Contains(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

func TestPolicyKeepsABacklogAndLocksItsCopies(t *testing.T) {
	t.Parallel()
	p, ctx := startPair(t, "--hypervisor", "test"), t.Context()
	a, b := p.disks(p.a, p.root), p.disks(p.b, p.root)
	volume, other := a.createVolume("backup"), a.createVolume("other")
	a.createVolume("scratch")
	policy := a.createPolicy(dailyPolicy(new("arn:aws:iam::"+p.account+":role/dlm"), "VOLUME", "backup"))
	a.awaitPolicy(policy, "ERROR ExecutionRoleArn")
	p.link.Cut()
	role := a.createRole()
	a.awaitSnapshots(1, "volume-id", volume, "tag:backup", "true")
	a.runAgain(policy)
	a.awaitPolicy(policy, "backups without a copy (2): The paired region is unavailable")
	p.a.Kill()
	p.link.Restore()
	testutil.Must(t, p.a.Start())
	a.awaitSnapshots(1, runFilter, "2", "tag:aws:dlm:copy", "snap-*")
	a.awaitSnapshots(1)
	a.awaitPolicy(policy, "ENABLED ENABLED")
	id := b.awaitSnapshots(2, "tag:aws:dlm:target", volume, "tag:backup", "true", "encrypted", "true")[0].SnapshotId

	b.wantCode("DeleteSnapshot", "SnapshotLocked", b.deleteSnapshot(*id))
	_, err := b.UnlockSnapshot(ctx, &ec2.UnlockSnapshotInput{SnapshotId: id})
	b.wantCode("UnlockSnapshot", "UnauthorizedOperation", err)
	for _, mode := range []types.LockMode{"governance", "compliance"} {
		_, err = b.LockSnapshot(ctx,
			&ec2.LockSnapshotInput{SnapshotId: id, LockMode: mode, LockDuration: new(int32(1))})
		b.wantCode("a shorter lock", "SnapshotLocked", err)
	}

	// A default policy leaves out what is excluded, and what has a recent snapshot.
	all := &dlm.CreateLifecyclePolicyInput{
		DefaultPolicy: "VOLUME", ExecutionRoleArn: role, Description: new("all"), State: "ENABLED",
		Exclusions: &dlmtypes.Exclusions{
			ExcludeTags: []dlmtypes.Tag{{Key: new("scratch"), Value: new("true")}},
		},
		CrossRegionCopyTargets: []dlmtypes.CrossRegionCopyTarget{{TargetRegion: &b.region}},
	}
	b.awaitSnapshots(1, policyFilter, a.createPolicy(all), "tag:aws:dlm:target", other)
	a.awaitSnapshots(2)
	_, err = a.dlm.CreateLifecyclePolicy(ctx, all, func(o *dlm.Options) { o.RetryMaxAttempts = 1 })
	a.wantCode("a second default policy", "LimitExceededException", err)

	for want, change := range map[string]func(*dlmtypes.Schedule){
		"Interval of 1":     func(s *dlmtypes.Schedule) { s.CreateRule.Interval = new(int32(5)) },
		"A CreateRule":      func(s *dlmtypes.Schedule) { s.CreateRule = nil },
		"A RetainRule":      func(s *dlmtypes.Schedule) { s.RetainRule.Count = new(int32(0)) },
		"can go to site-b":  func(s *dlmtypes.Schedule) { s.CrossRegionCopyRules[0].Target = &a.region },
		"support Deprecate": func(s *dlmtypes.Schedule) { s.DeprecateRule = &dlmtypes.DeprecateRule{} },
	} {
		in := dailyPolicy(role, "VOLUME", "backup")
		change(&in.PolicyDetails.Schedules[0])
		_, err := a.dlm.CreateLifecyclePolicy(ctx, in)
		a.wantCode(want, "InvalidRequestException", err)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("an invalid policy got %v, want a message with %q", err, want)
		}
	}
	user := p.disks(p.a, p.createUser(p.a, "ann", "PowerUserAccess"))
	_, err = user.dlm.UpdateLifecyclePolicy(ctx, &dlm.UpdateLifecyclePolicyInput{PolicyId: &policy, State: "DISABLED"})
	a.wantCode("a change without iam:PassRole", "AccessDeniedException", err)
	listed := testutil.MustGet(user.dlm.GetLifecyclePolicies(ctx,
		&dlm.GetLifecyclePoliciesInput{TargetTags: []string{"x=y", "backup=true"}, State: "ENABLED"}))(t).Policies
	if len(listed) != 1 || *listed[0].PolicyId != policy {
		t.Errorf("the listing by target tags has %d policies, want only %s", len(listed), policy)
	}
}

func TestPoliciesForInstances(t *testing.T) {
	inVirtualTime(t, testPoliciesForInstances)
}

func testPoliciesForInstances(t *testing.T, p *virtualPair) {
	a, b := p.disks(p.a, p.root), p.disks(p.b, p.root)
	const consent = "aureole:freeze-file-systems"
	role, disk := a.createRole(), &types.EbsBlockDevice{VolumeSize: new(int32(1))}
	a.launch(ec2.RunInstancesInput{
		ImageId:           testutil.MustGet(a.DescribeImages(t.Context(), nil))(t).Images[0].ImageId,
		TagSpecifications: ec2Tag("instance", consent, "true"),
		BlockDeviceMappings: []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sdf"), Ebs: disk}, {DeviceName: new("/dev/sdg"), Ebs: disk},
		},
	})
	in := dailyPolicy(role, "INSTANCE", consent)
	in.PolicyDetails.Parameters = &dlmtypes.Parameters{ExcludeBootVolume: new(true)}
	sets := a.createPolicy(in)
	in.PolicyDetails.Parameters, in.PolicyDetails.PolicyType = nil, "IMAGE_MANAGEMENT"
	images := a.createPolicy(in)
	b.awaitSnapshots(2, policyFilter, sets)
	first := b.awaitImages(1, runFilter, "1")[0]
	a.runAgain(sets)
	a.runAgain(images)
	second := b.awaitImages(1, runFilter, "2", "tag:"+consent, "true", "source-image-region", a.region)[0]
	b.awaitSnapshots(10)
	a.awaitImages(1)
	a.awaitSnapshots(5, "tag:aws:aureole:file-systems-frozen", "false") // a simulated guest has no agent
	if *first.KernelId != *second.KernelId || *second.SourceImageRegion != a.region {
		t.Errorf("the copies from %s have the kernels %s and %s, want one kernel", *second.SourceImageRegion,
			*first.KernelId, *second.KernelId)
	}
	_, err := b.DeregisterImage(t.Context(), &ec2.DeregisterImageInput{ImageId: first.ImageId})
	b.wantCode("DeregisterImage of a locked copy", "OperationNotPermitted", err)
	b.launch(ec2.RunInstancesInput{ImageId: second.ImageId})
}
