//go:build long

package ec2

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestMaintainedFleetReplacesATerminatedGuest(t *testing.T) {
	m, ctx := &testVM{cloud: guests(t)}, t.Context()
	m.key, m.group = m.keyAndGroup(t, "fleet")
	testutil.MustGet(m.CreateLaunchTemplate(ctx, &ec2.CreateLaunchTemplateInput{
		LaunchTemplateName: new("fleet"), LaunchTemplateData: &types.RequestLaunchTemplateData{
			ImageId: &m.image, InstanceType: "t2.nano", KeyName: new("fleet"), SecurityGroupIds: []string{m.group},
		},
	}))(t)
	fleet := testutil.MustGet(m.CreateFleet(ctx, &ec2.CreateFleetInput{
		LaunchTemplateConfigs: []types.FleetLaunchTemplateConfigRequest{{
			LaunchTemplateSpecification: &types.FleetLaunchTemplateSpecificationRequest{
				LaunchTemplateName: new("fleet"),
			},
		}},
		TargetCapacitySpecification: &types.TargetCapacitySpecificationRequest{
			TotalTargetCapacity: aws.Int32(1), DefaultTargetCapacityType: "spot",
		},
	}))(t).FleetId
	defer func() {
		testutil.MustGet(m.DeleteFleets(ctx,
			&ec2.DeleteFleetsInput{FleetIds: []string{*fleet}, TerminateInstances: new(true)}))(t)
		m.await(t, m.id, "terminated", 3*boot)
		m.noLeaks(t)
	}()
	loginToNext := func() {
		previous := m.id
		testutil.Eventually(t, "a new instance alone in the fleet", func() bool {
			out := testutil.MustGet(m.DescribeFleetInstances(ctx, &ec2.DescribeFleetInstancesInput{FleetId: fleet}))(t)
			if len(out.ActiveInstances) == 1 {
				m.id = *out.ActiveInstances[0].InstanceId
			}
			return m.id != previous
		})
		m.login(t)
		if got := m.do(t, "imds meta-data/instance-life-cycle"); got != "spot" {
			t.Errorf("the guest reads the life cycle %q, want spot", got)
		}
	}
	loginToNext()
	testutil.MustGet(m.TerminateInstances(ctx, &ec2.TerminateInstancesInput{InstanceIds: []string{m.id}}))(t)
	loginToNext()
}
