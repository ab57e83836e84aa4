//go:build terraform || automation

package ec2api

import (
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
)

// everything returns the ids of all resources that a configuration could leave behind.
func everything(t *testing.T, c *ec2.Client) []string {
	t.Helper()
	var out []string
	ctx := t.Context()
	for _, g := range ok[ec2.DescribeSecurityGroupsOutput](t)(
		c.DescribeSecurityGroups(ctx, &ec2.DescribeSecurityGroupsInput{})).SecurityGroups {
		out = append(out, *g.GroupId)
	}
	for _, r := range ok[ec2.DescribeSecurityGroupRulesOutput](t)(
		c.DescribeSecurityGroupRules(ctx, &ec2.DescribeSecurityGroupRulesInput{})).SecurityGroupRules {
		out = append(out, *r.SecurityGroupRuleId)
	}
	for _, k := range ok[ec2.DescribeKeyPairsOutput](t)(c.DescribeKeyPairs(ctx, &ec2.DescribeKeyPairsInput{})).
		KeyPairs {
		out = append(out, *k.KeyPairId)
	}
	for _, n := range ok[ec2.DescribeNetworkInterfacesOutput](t)(
		c.DescribeNetworkInterfaces(ctx, &ec2.DescribeNetworkInterfacesInput{})).NetworkInterfaces {
		out = append(out, *n.NetworkInterfaceId)
	}
	for _, v := range ok[ec2.DescribeVolumesOutput](t)(c.DescribeVolumes(ctx, &ec2.DescribeVolumesInput{})).Volumes {
		out = append(out, *v.VolumeId)
	}
	for _, r := range ok[ec2.DescribeInstancesOutput](t)(c.DescribeInstances(ctx, &ec2.DescribeInstancesInput{})).
		Reservations {
		for _, i := range r.Instances {
			if i.State.Name != types.InstanceStateNameTerminated {
				out = append(out, *i.InstanceId)
			}
		}
	}
	for _, x := range ok[ec2.DescribeAddressesOutput](t)(c.DescribeAddresses(ctx, nil)).Addresses {
		out = append(out, *x.AllocationId)
	}
	for _, x := range ok[ec2.DescribeManagedPrefixListsOutput](t)(c.DescribeManagedPrefixLists(ctx, nil)).PrefixLists {
		out = append(out, *x.PrefixListId)
	}
	for _, x := range ok[ec2.DescribeFlowLogsOutput](t)(c.DescribeFlowLogs(ctx, nil)).FlowLogs {
		out = append(out, *x.FlowLogId)
	}
	for _, x := range ok[ec2.DescribeInternetGatewaysOutput](t)(c.DescribeInternetGateways(ctx, nil)).InternetGateways {
		out = append(out, *x.InternetGatewayId)
	}
	slices.Sort(out)
	return out
}
