package ec2api

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
)

// An image that cannot be warmed reports the reason.
func TestFailedFastLaunchReportsItsReason(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("w"))
	image := importEmpty(t, s)
	for kind, want := range map[string]string{
		"t3.nano": "have no guests", "m5.4xlarge": "at most 16384 MiB", "none": "Invalid value",
	} {
		if out, err := s.CLI("image", "warm", image, "--type", kind); err == nil ||
			!strings.Contains(out+err.Error(), want) {
			t.Errorf("image warm --type %s printed %q and returned %v, want a failure with its reason", kind, out, err)
		}
	}
	got := ok[ec2.DescribeFastLaunchImagesOutput](t)(root(s).DescribeFastLaunchImages(t.Context(), nil)).
		FastLaunchImages[0]
	same(t, image+" enabling-failed Test instances have no guests", *got.ImageId, got.State, *got.StateTransitionReason)
}

// A forced stop turns a hibernated instance into an ordinary stopped instance.
func TestForcedStopDropsMemory(t *testing.T) {
	s := startTest(t, "--host-prefix", ownPrefix("h"))
	c, ctx := root(s), t.Context()
	i := ok[ec2.RunInstancesOutput](t)(c.RunInstances(ctx, &ec2.RunInstancesInput{
		ImageId: new(importEmpty(t, s)), MinCount: aws.Int32(1), MaxCount: aws.Int32(1),
		HibernationOptions: &types.HibernationOptionsRequest{Configured: new(true)},
		BlockDeviceMappings: []types.BlockDeviceMapping{
			{DeviceName: new("/dev/sda1"), Ebs: &types.EbsBlockDevice{Encrypted: new(true)}},
		},
	})).Instances[0]
	f, all := &fixture{t: t, s: s, names: map[string]string{"it": *i.InstanceId}}, []string{*i.InstanceId}
	t.Cleanup(func() { f.terminateAll(c) })
	same(t, "true", *i.HibernationOptions.Configured)
	f.await(c, map[string]types.InstanceStateName{"it": "running"})
	ok[ec2.StopInstancesOutput](t)(
		c.StopInstances(ctx, &ec2.StopInstancesInput{InstanceIds: all, Hibernate: new(true)}))
	f.await(c, map[string]types.InstanceStateName{"it": "stopped"})
	change := &ec2.ModifyInstanceAttributeInput{
		InstanceId: i.InstanceId, InstanceType: &types.AttributeValue{Value: new("t3.micro")},
	}
	_, err := c.ModifyInstanceAttribute(ctx, change)
	refused(t, err, "IncorrectInstanceState")
	ok[ec2.StopInstancesOutput](t)(c.StopInstances(ctx, &ec2.StopInstancesInput{InstanceIds: all, Force: new(true)}))
	ok[ec2.ModifyInstanceAttributeOutput](t)(c.ModifyInstanceAttribute(ctx, change))
}
