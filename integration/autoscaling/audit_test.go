package autoscaling

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// awaitServiceCall waits for the record of a service's call on an instance, and checks who has made the call.
func (f *fixture) awaitServiceCall(service, action, instance, caller string) {
	f.t.Helper()
	testutil.EventuallySucceeds(f.t, "a record of "+action, func() error {
		body, err := f.client.Do(tenant.JSON("cloudtrail", "CloudTrail_20131101.LookupEvents",
			`{"LookupAttributes":[{"AttributeKey":"ResourceName","AttributeValue":%q}]}`, instance))
		var page struct {
			Events []struct{ CloudTrailEvent string }
		}
		if err := cmp.Or(err, json.Unmarshal(body, &page)); err != nil {
			return err
		}
		for _, e := range page.Events {
			var r struct {
				EventName, ErrorCode, SourceIPAddress string
				UserIdentity                          struct{ ARN, InvokedBy string }
			}
			testutil.Must(f.t, json.Unmarshal([]byte(e.CloudTrailEvent), &r))
			if by := service + ".amazonaws.com"; r.EventName == action && r.ErrorCode == "" &&
				r.UserIdentity.InvokedBy == by && r.SourceIPAddress == by && strings.Contains(r.UserIdentity.ARN,
				caller) {
				return nil
			}
		}
		return fmt.Errorf("the records of %s are %s, want one by %s for %s", instance, body, service, caller)
	})
}

func TestWorkInSomebodysNameIsInTheAudit(t *testing.T) {
	inVirtualTime(t, testWorkInSomebodysNameIsInTheAudit)
}

func testWorkInSomebodysNameIsInTheAudit(t *testing.T, f *fixture) {
	f.do(create, resize+"1")
	member := f.settles(1)[0]
	f.awaitServiceCall("autoscaling", "RunInstances", member, "assumed-role/AWSServiceRoleForAutoScaling")
	f.do(resize + "0")
	f.awaitServiceCall("autoscaling", "TerminateInstances", member, "assumed-role/AWSServiceRoleForAutoScaling")

	const target = " TargetCapacitySpecification.TotalTargetCapacity="
	const ofFleet = "ec2:DescribeInstances Filter.1.Name=tag:aws:ec2:fleet-id Filter.1.Value={fleet} " +
		"Filter.2.Name=instance-state-name Filter.2.Value=running"
	alice := f.user("alice", allow("ec2:* cloudwatch:*"))
	alice.keep("fleet", "ec2:CreateFleet TargetCapacitySpecification.DefaultTargetCapacityType=on-demand"+target+"1 "+
		"LaunchTemplateConfigs.1.LaunchTemplateSpecification.LaunchTemplateName=web "+
		"LaunchTemplateConfigs.1.LaunchTemplateSpecification.Version=1", "fleetId")
	f.await(ofFleet, "instanceId", `i-\w+`)
	f.keep("i", ofFleet, "instanceId")
	f.awaitServiceCall("ec2fleet", "RunInstances", f.names["i"], "user/alice")

	alice.do(putAlarm+"load Dimensions#1.Name=InstanceId Dimensions#1.Value={i} "+
		"AlarmActions#1=arn:aws:automate:us-east-1:ec2:reboot", raise+"load")
	f.awaitServiceCall("cloudwatch", "RebootInstances", f.names["i"], "user/alice")
	alice.do("ec2:ModifyFleet FleetId={fleet}" + target + "0")
	f.awaitServiceCall("ec2fleet", "TerminateInstances", f.names["i"], "user/alice")
}
