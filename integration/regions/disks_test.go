package regions

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dlm"
	dlmtypes "github.com/aws/aws-sdk-go-v2/service/dlm/types"
	"github.com/aws/aws-sdk-go-v2/service/ebs"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const blockSize = 512 << 10

// diskClient has the clients for the volumes, snapshots and images of an account in one region.
type diskClient struct {
	*ec2.Client
	t      testing.TB
	region string
	ebs    *ebs.Client
	dlm    *dlm.Client
	iam    *iam.Client
}

func (p *pair[S]) disks(s S, k accessKey) *diskClient {
	c := k.config(s)
	return &diskClient{
		ec2.NewFromConfig(c), p.t, s.Target().Region, ebs.NewFromConfig(c), dlm.NewFromConfig(c), iam.NewFromConfig(c),
	}
}

// diskBlocks holds blocks by their indexes.
type diskBlocks map[int32][]byte

// write makes a snapshot of some blocks on top of a parent, which may be empty.
func (c *diskClient) write(sizeGiB int64, parent string, encrypted bool, blocks diskBlocks) string {
	t, ctx := c.t, c.t.Context()
	in := &ebs.StartSnapshotInput{VolumeSize: &sizeGiB, Encrypted: &encrypted}
	if parent != "" {
		in.ParentSnapshotId, in.Encrypted = &parent, nil
	}
	id := testutil.MustGet(c.ebs.StartSnapshot(ctx, in))(t).SnapshotId
	for index, data := range blocks {
		sum := sha256.Sum256(data)
		testutil.MustGet(c.ebs.PutSnapshotBlock(ctx, &ebs.PutSnapshotBlockInput{
			SnapshotId: id, BlockIndex: &index, BlockData: bytes.NewReader(data), DataLength: new(int32(blockSize)),
			Checksum: new(base64.StdEncoding.EncodeToString(sum[:])), ChecksumAlgorithm: "SHA256",
		}))(t)
	}
	testutil.MustGet(c.ebs.CompleteSnapshot(ctx,
		&ebs.CompleteSnapshotInput{SnapshotId: id, ChangedBlocksCount: new(int32(len(blocks)))}))(t)
	return *id
}

func (c *diskClient) read(id string) diskBlocks {
	t, ctx, all := c.t, c.t.Context(), diskBlocks{}
	for _, b := range testutil.MustGet(c.ebs.ListSnapshotBlocks(ctx,
		&ebs.ListSnapshotBlocksInput{SnapshotId: &id, MaxResults: new(int32(10000))}))(t).Blocks {
		body := testutil.MustGet(c.ebs.GetSnapshotBlock(ctx, &ebs.GetSnapshotBlockInput{
			SnapshotId: &id, BlockIndex: b.BlockIndex, BlockToken: b.BlockToken,
		}))(t).BlockData
		all[*b.BlockIndex] = testutil.MustGet(io.ReadAll(body))(t)
		body.Close()
	}
	return all
}

func (c *diskClient) wantContent(id string, want diskBlocks) {
	c.t.Helper()
	if got := c.read(id); !maps.EqualFunc(got, want, bytes.Equal) {
		c.t.Errorf("the %d blocks of %s in %s differ from the %d of its source", len(got), id, c.region, len(want))
	}
}

func (c *diskClient) wantCode(what, code string, err error) {
	c.t.Helper()
	if err == nil || testutil.ErrorCode(err) != code {
		c.t.Errorf("%s in %s: %v, want %s", what, c.region, err, code)
	}
}

func ec2Filters(pairs ...string) (all []types.Filter) {
	for ; len(pairs) > 0; pairs = pairs[2:] {
		all = append(all, types.Filter{Name: &pairs[0], Values: pairs[1:2]})
	}
	return all
}

func ec2Tag(resource types.ResourceType, key, value string) []types.TagSpecification {
	return []types.TagSpecification{{ResourceType: resource, Tags: []types.Tag{{Key: &key, Value: &value}}}}
}

// snapshots returns the account's snapshots that match filters, which are names and values.
func (c *diskClient) snapshots(filters ...string) []types.Snapshot {
	return testutil.MustGet(c.DescribeSnapshots(c.t.Context(),
		&ec2.DescribeSnapshotsInput{OwnerIds: []string{"self"}, Filters: ec2Filters(filters...)}))(c.t).Snapshots
}

// awaitSnapshots waits until exactly n snapshots match, and all of them are completed.
func (c *diskClient) awaitSnapshots(n int, filters ...string) (found []types.Snapshot) {
	c.t.Helper()
	testutil.EventuallySucceeds(c.t, fmt.Sprint("snapshots in ", c.region, " with ", filters), func() error {
		if found = c.snapshots(filters...); len(found) != n {
			return fmt.Errorf("found %d, want %d", len(found), n)
		}
		for _, s := range found {
			if s.State != "completed" {
				return fmt.Errorf("%s is %s: %s", *s.SnapshotId, s.State, aws.ToString(s.StateMessage))
			}
		}
		return nil
	})
	return found
}

func (c *diskClient) awaitImages(n int, filters ...string) (found []types.Image) {
	c.t.Helper()
	testutil.Eventually(c.t, fmt.Sprint(n, " available images in ", c.region, " with ", filters), func() bool {
		found = testutil.MustGet(c.DescribeImages(c.t.Context(), &ec2.DescribeImagesInput{
			Owners: []string{"self"}, Filters: ec2Filters(append(filters, "state", "available")...),
		}))(c.t).Images
		return len(found) == n
	})
	return found
}

func (c *diskClient) copyFrom(source *diskClient, id string) (string, error) {
	out, err := c.CopySnapshot(c.t.Context(),
		&ec2.CopySnapshotInput{SourceRegion: &source.region, SourceSnapshotId: &id})
	if err != nil {
		return "", err
	}
	return *out.SnapshotId, nil
}

func (c *diskClient) deleteSnapshot(id string) error {
	_, err := c.DeleteSnapshot(c.t.Context(), &ec2.DeleteSnapshotInput{SnapshotId: &id})
	return err
}

// launch returns a running instance.
func (c *diskClient) launch(in ec2.RunInstancesInput) string {
	in.MinCount, in.MaxCount, in.InstanceType = new(int32(1)), new(int32(1)), "t2.nano"
	id := *testutil.MustGet(c.RunInstances(c.t.Context(), &in))(c.t).Instances[0].InstanceId
	c.awaitInstance(id, "running")
	return id
}

func (c *diskClient) awaitInstance(id, state string) {
	testutil.Eventually(c.t, id+" is "+state, func() bool {
		return len(testutil.MustGet(c.DescribeInstances(c.t.Context(), &ec2.DescribeInstancesInput{
			Filters: ec2Filters("instance-id", id, "instance-state-name", state),
		}))(c.t).Reservations) == 1
	})
}

// createRole creates the role for policies, with the managed policies of "aws dlm create-default-role".
func (c *diskClient) createRole() *string {
	role := testutil.MustGet(c.iam.CreateRole(c.t.Context(), &iam.CreateRoleInput{
		RoleName: new("dlm"), AssumeRolePolicyDocument: new(`{"Version":"2012-10-17","Statement":{"Effect":"Allow",
			"Action":"sts:AssumeRole","Principal":{"Service":"dlm.amazonaws.com"}}}`),
	}))(c.t).Role
	for _, suffix := range []string{"", "ForAMIManagement"} {
		testutil.MustGet(c.iam.AttachRolePolicy(c.t.Context(), &iam.AttachRolePolicyInput{
			RoleName:  role.RoleName,
			PolicyArn: new("arn:aws:iam::aws:policy/service-role/AWSDataLifecycleManagerServiceRole" + suffix),
		}))(c.t)
	}
	return role.Arn
}

// dailyPolicy returns a policy that runs at once for what has a tag with the value true. It keeps one backup, and
// copies in site-b for two days.
func dailyPolicy(role *string, resources dlmtypes.ResourceTypeValues, tag string) *dlm.CreateLifecyclePolicyInput {
	return &dlm.CreateLifecyclePolicyInput{
		ExecutionRoleArn: role, Description: new("daily"), State: "ENABLED",
		PolicyDetails: &dlmtypes.PolicyDetails{
			ResourceTypes: []dlmtypes.ResourceTypeValues{resources},
			TargetTags:    []dlmtypes.Tag{{Key: &tag, Value: new("true")}},
			Schedules: []dlmtypes.Schedule{{
				Name: new("daily"), CopyTags: new(true), RetainRule: &dlmtypes.RetainRule{Count: new(int32(1))},
				CreateRule: &dlmtypes.CreateRule{Interval: new(int32(24)), IntervalUnit: "HOURS"},
				CrossRegionCopyRules: []dlmtypes.CrossRegionCopyRule{{
					Target: new("site-b"), Encrypted: new(true), CopyTags: new(true),
					RetainRule: &dlmtypes.CrossRegionCopyRetainRule{Interval: new(int32(2)), IntervalUnit: "DAYS"},
				}},
			}},
		},
	}
}

func (c *diskClient) createPolicy(in *dlm.CreateLifecyclePolicyInput) string {
	return *testutil.MustGet(c.dlm.CreateLifecyclePolicy(c.t.Context(), in))(c.t).PolicyId
}

// runAgain makes a policy without a time of day run at once.
func (c *diskClient) runAgain(policy string) {
	for _, state := range []dlmtypes.SettablePolicyStateValues{"DISABLED", "ENABLED"} {
		testutil.MustGet(c.dlm.UpdateLifecyclePolicy(c.t.Context(),
			&dlm.UpdateLifecyclePolicyInput{PolicyId: &policy, State: state}))(c.t)
	}
}
