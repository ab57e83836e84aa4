package tenant

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// Policy is an identity policy, escaped for a form.
const Policy = "%7B%22Version%22:%222012-10-17%22,%22Statement%22:%7B%22Effect%22:%22Allow%22," +
	"%22Action%22:%22s3:GetObject%22,%22Resource%22:%22*%22%7D%7D"

// Holdings names some resources of a filled account.
type Holdings struct {
	Account, Subnet, Snapshot, Image string
	Bucket                           string // the first one
}

// Fill populates an empty account with the resource types whose quotas are in the hundreds or more. For each type,
// count receives the remaining default quota and returns how many to create. The server must run with --hypervisor
// test.
func (c *Client) Fill(ctx context.Context, count func(quota int) int) (h Holdings, err error) {
	text := func(call Call, name string) string {
		body, failed := c.Do(call)
		err = cmp.Or(err, failed)
		return body.Text(name)
	}
	emptySnapshot := REST("ebs", "POST", "/snapshots", []byte(`{"VolumeSize":1}`))
	emptySnapshot.Then = func(started Body) Call {
		complete := REST("ebs", "POST", "/snapshots/completion/"+started.Text("SnapshotId"), nil)
		complete.Request.Set("x-amz-ChangedBlocksCount", "0")
		return complete
	}
	register := func(name string) Call {
		return Query("ec2", "RegisterImage", "Name=%s&Architecture=x86_64&RootDeviceName=/dev/sda1&"+
			"BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.SnapshotId=%s", name, h.Snapshot)
	}
	h.Account = text(Query("sts", "GetCallerIdentity", ""), "Account")
	h.Bucket = "b" + h.Account + "-0"
	vpc := text(Query("ec2", "CreateVpc", "CidrBlock=10.0.0.0/16"), "vpcId")
	zone := c.Target.Region + "a"
	h.Subnet = text(Query("ec2", "CreateSubnet", "VpcId=%s&CidrBlock=10.0.0.0/16&AvailabilityZone=%s", vpc, zone),
		"subnetId")
	h.Snapshot = text(emptySnapshot, "SnapshotId")
	h.Image = text(register("first"), "imageId")

	trust := url.QueryEscape(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole",` +
		`"Principal":{"Service":"ec2.amazonaws.com"}}}`)
	numbered := func(service, action, params string, args ...any) func(int) Call {
		return func(n int) Call { return Query(service, action, params, append([]any{n}, args...)...) }
	}
	same := func(call Call) func(int) Call { return func(int) Call { return call } }
	for _, kind := range []struct {
		quota int
		call  func(n int) Call
	}{
		{10_000, func(n int) Call { return REST("s3", "PUT", fmt.Sprintf("/b%s-%d", h.Account, n), nil) }},
		{4999, numbered("iam", "CreateUser", "UserName=u%d")},
		{300, numbered("iam", "CreateGroup", "GroupName=g%d")},
		{1000, numbered("iam", "CreateRole", "RoleName=r%d&AssumeRolePolicyDocument=%s", trust)},
		{1000, numbered("iam", "CreateInstanceProfile", "InstanceProfileName=p%d")},
		{1500, numbered("iam", "CreatePolicy", "PolicyName=p%d&PolicyDocument=%s", Policy)},
		{10_000, same(JSON("kms", "TrentService.CreateKey", "{}"))},
		{5000, numbered("ec2", "CreateKeyPair", "KeyName=k%d&KeyType=ed25519")},
		{5000, numbered("ec2", "CreateLaunchTemplate", "LaunchTemplateName=lt-n%d&LaunchTemplateData.ImageId=%s",
			h.Image)},
		{500, numbered("ec2", "CreatePlacementGroup", "GroupName=g%d&Strategy=cluster")},
		{2499, numbered("ec2", "CreateSecurityGroup", "GroupName=g%d&GroupDescription=d&VpcId=%s", vpc)},
		{3000, numbered("elbv2", "CreateTargetGroup", "Name=g%d&Protocol=TCP&Port=1&VpcId=%s", vpc)},
		{99_900, same(emptySnapshot)}, // imports need the rest
		{49_999, func(n int) Call { return register(fmt.Sprint("image", n)) }},
		{10_000, same(Query("ec2", "CreateVolume", "Size=1&AvailabilityZone=%s", zone))},
		{10_000, same(Query("ec2", "RunInstances", "ImageId=%s&InstanceType=t3.nano&MinCount=1&MaxCount=1&SubnetId=%s&"+
			"TagSpecification.1.ResourceType=instance&TagSpecification.1.Tag.1.Key=k&TagSpecification.1.Tag.1.Value=v",
			h.Image, h.Subnet))},
	} {
		if err == nil {
			err = c.Repeat(ctx, count(kind.quota), kind.call)
		}
	}
	return h, err
}

// Repeat makes the calls with the numbers from 0 to count-1 over several connections, and stops at the first failure.
func (c *Client) Repeat(ctx context.Context, count int, call func(n int) Call) error {
	c.Close() // the server may close c's own connections, which stay idle meanwhile
	var next atomic.Int64
	all, ctx := errgroup.WithContext(ctx)
	for range min(count, 8) {
		all.Go(func() error {
			own := Client{Target: c.Target}
			defer own.Close()
			for n := int(next.Add(1)) - 1; n < count && ctx.Err() == nil; n = int(next.Add(1)) - 1 {
				if _, err := own.Do(call(n)); err != nil {
					return fmt.Errorf("call %d of %d: %w", n+1, count, err)
				}
			}
			return ctx.Err()
		})
	}
	return all.Wait()
}
