package stacks

import "testing"

// These cases stand for the templates of docs/reference/cloudformation-templates.md.
func TestIdiomsOfPublicTemplates(t *testing.T) {
	deploys := func(text string) func(*account) {
		return func(a *account) {
			before := a.inventory()
			stack := a.create(parse(text).template(1), "CREATE_COMPLETE")
			a.wantInSync(stack)
			a.delete(stack)
			a.wantInventory(before)
		}
	}
	together(t, map[string]func(*account){
		"null region": deploys(`Disk EC2::Volume: Size: 1, AvailabilityZone: !Select [0, {"Fn::GetAZs": null}]`),
		"policy before its bucket": deploys(`First SNS::Topic:
Bucket S3::Bucket after=First: BucketName: late
Policy S3::BucketPolicy: Bucket: late,
  PolicyDocument: {Statement: [{Effect: Deny, Principal: "*", Action: "s3:PutObject", Resource: "arn:aws:s3:::late/*"}]}`),
		"route to an unused range": deploys(`Vpc EC2::VPC: CidrBlock: 10.0.0.0/16
Subnet EC2::Subnet: VpcId: $Vpc, CidrBlock: 10.0.0.0/24
Router EC2::NetworkInterface: SubnetId: $Subnet
Table EC2::RouteTable: VpcId: $Vpc
Route EC2::Route: RouteTableId: $Table, DestinationCidrBlock: 10.0.7.0/24, NetworkInterfaceId: $Router`),
		"group by name": instanceInSubnetNamesItsGroup, "repeated rule": ruleRepeatsAnInlineRule,
	})
}

func instanceInSubnetNamesItsGroup(a *account) {
	all := parse(`Group EC2::SecurityGroup: GroupDescription: d
Server EC2::Instance: ImageId: %image%, SecurityGroups: [$Group, <|absent>], SubnetId: ` +
		a.query("ec2", "DescribeSubnets").Text("subnetId"))
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	a.wantIn(string(a.query("ec2", "DescribeInstances")), a.ids(stack)["Group"])
	a.wantInSync(stack)
	a.update(stack, all.template(2), "UPDATE_ROLLBACK_COMPLETE")
	a.wantEvents(stack, "'absent' does not exist")
}

func ruleRepeatsAnInlineRule(a *account) {
	const rule = "IpProtocol: tcp, FromPort: 22, ToPort: 22, CidrIp: 10.0.0.0/8"
	const again = "Again EC2::SecurityGroupIngress: " + rule + ", GroupId: "
	all := parse("Group EC2::SecurityGroup: GroupDescription: d, SecurityGroupIngress: [{" + rule + "}]\n" +
		again + "$Group")
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	a.wantInSync(stack)
	a.update(stack, all[:1].template(1), "UPDATE_COMPLETE")
	a.wantEvents(a.create(parse(again+a.ids(stack)["Group"]).template(1), "ROLLBACK_COMPLETE"), "Duplicate")
	a.wantInSync(stack) // the group still has the rule
}
