package ec2api

import "testing"

const attachmentOf = "DescribeNetworkInterfaceAttribute&Attribute=attachment&NetworkInterfaceId="

func TestInterfacesAreAttachedAndDetached(t *testing.T) {
	f := newLaunchFixture(t)
	for name, zone := range map[string]string{"a": "a", "b": "a", "far": "b"} {
		subnet := f.made(f.owner, "DescribeSubnets&Filter.Name=availability-zone&Filter.Value=us-east-1"+zone, "subnetId")
		f.names[name] = f.made(f.owner, "CreateNetworkInterface&SubnetId="+subnet, "networkInterfaceId")
	}
	f.names["i"] = f.made(f.owner, fromTemplate+"&Placement."+inZone, "instanceId")
	const attach = "AttachNetworkInterface&InstanceId={i}&NetworkInterfaceId="
	const instance = "DescribeInstances&InstanceId={i}"
	f.shows(f.owner, instance, "name", "running")
	f.failsWith(f.owner, attach+"{far}&DeviceIndex=1", "InvalidParameterCombination")
	detach := "DetachNetworkInterface&AttachmentId=" + f.made(f.owner, attach+"{a}&DeviceIndex=1", "attachmentId")
	for _, resource := range []string{"instance/<i>", "network-interface/<a>"} {
		f.policy(t, allow("ec2:*", "*"), deny("ec2:*", "ARN:"+resource))
		f.failsWith(f.nobody, detach, "UnauthorizedOperation")
	}
	f.steps([]diskStep{
		{f.owner, attachmentOf + "{a}", "status=attached"},
		{f.owner, attach + "{b}&DeviceIndex=2", "AttachmentLimitExceeded"},
		{f.owner, "DeleteNetworkInterface&NetworkInterfaceId={a}", "InvalidParameterValue"},
		{f.owner, detach, ""},
		{f.owner, attachmentOf + "{a}", "status="},
		{f.owner, detach, "InvalidAttachmentID.NotFound"},
		{f.owner, "StopInstances&InstanceId={i}", ""},
		{f.owner, instance, "name=stopped"},
	})
	id := f.made(f.owner, attach+"{b}&DeviceIndex=1", "attachmentId")
	f.returns(f.owner, attachmentOf+"{b}", "status=attached")
	f.steps([]diskStep{
		{f.owner, "DetachNetworkInterface&AttachmentId=" + id, ""},
		{f.owner, attach + "{a}&DeviceIndex=1", ""},
		{f.owner, "TerminateInstances&InstanceId={i}", ""},
		{f.owner, attachmentOf + "{a}", "status="},
	})
}
