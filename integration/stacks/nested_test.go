package stacks

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

func TestNestedStacks(t *testing.T) {
	together(t, map[string]func(*account){
		"life": nestedStackFollowsItsParent, "failure": failedChildLeavesNothing, "secret": secretIsPassedDown,
		"skip": rollbackSkipsNestedResource,
	})
}

// upload returns a TemplateURL.
func (a *account) upload(body string) string {
	path := "/files" + a.id + "/" + rand.Text()
	a.must(tenant.REST("s3", "PUT", path, []byte(a.values.Replace(body))))
	return "https://s3.amazonaws.com" + path
}

// nested returns the short form of a nested stack.
func (a *account) nested(name, body string) string {
	return fmt.Sprintf("%s CloudFormation::Stack: TemplateURL: %q", name, a.upload(body))
}

func nestedStackFollowsItsParent(a *account) {
	// The update changes Value, replaces Vpc, which the parent uses, and exchanges one topic for another.
	parent := func(version int) resources {
		child := parse(fmt.Sprintf("%s\nVpc EC2::VPC: CidrBlock: 10.0.0.0/<16|17>\nTopic%d SNS::Topic:", value, version))
		return parse(a.nested("Child", child.template(version)+"Outputs: {Vpc: {Value: !Ref Vpc}}") +
			"\nSubnet EC2::Subnet: VpcId: $Child.Outputs.Vpc, CidrBlock: 10.0.0.0/24")
	}
	empty := a.inventory()
	stack := a.create(parent(1).template(1), "CREATE_COMPLETE")
	child := a.ids(stack)["Child"]
	a.wantIn(string(a.query("cloudformation", "DescribeStacks", "StackName", child)),
		"<ParentId>"+stack, "<RootId>"+stack)
	before, full := a.ids(child), a.inventory()

	a.update(stack, parent(2).failing().template(1), "UPDATE_ROLLBACK_COMPLETE")
	a.await(child, "UPDATE_ROLLBACK_COMPLETE")
	a.wantEvents(child, "Topic2 CREATE_COMPLETE")
	if after := a.ids(child); !maps.Equal(after, before) {
		a.t.Errorf("after the rollback the child has %v, want %v", after, before)
	}
	a.wantValue("old")
	a.wantInSync(child)
	a.wantInventory(full)

	a.update(stack, parent(2).template(1), "UPDATE_COMPLETE")
	a.await(child, "UPDATE_COMPLETE")
	a.wantValue("new")
	a.wantIn(string(a.query("ec2", "DescribeSubnets", "SubnetId.1", a.ids(stack)["Subnet"])), a.ids(child)["Vpc"])
	a.wantRefusal(request("ec2", "DescribeVpcs", "VpcId.1", before["Vpc"]), "NotFound")
	a.wantInventory(full)

	a.delete(stack)
	a.await(child, "DELETE_COMPLETE")
	a.wantInventory(empty)
}

func failedChildLeavesNothing(a *account) {
	twoDeep := func(body string) string {
		return parse(a.nested("Child", parse(a.nested("Grandchild", body)).template(1))).template(1)
	}
	empty, bad := a.inventory(), twoDeep(parse(value).failing().template(2))
	a.wantEvents(a.create(bad, "ROLLBACK_COMPLETE"), "Child CREATE_FAILED Embedded stack")
	a.wantInventory(empty)

	stack := a.create(twoDeep(parse(value).template(1)), "CREATE_COMPLETE")
	a.update(stack, bad, "UPDATE_ROLLBACK_COMPLETE")
	a.await(a.ids(a.ids(stack)["Child"])["Grandchild"], "UPDATE_ROLLBACK_COMPLETE")
	a.wantValue("old")
}

// The child does not declare NoEcho, and gives the secret back as an output.
func secretIsPassedDown(a *account) {
	body := parse("Inner SSM::Parameter: Type: String, Value: $Word").template(1) +
		"Parameters: {Word: {Type: String}}\n"
	stack := a.create(parse(a.nested("Child", body+"Outputs: {Word: {Value: !Ref Word}}")+`, Parameters: {Word: $Word}
Value SSM::Parameter: Name: value, Type: String, Value: $Child.Outputs.Word`).template(1)+
		"Parameters: {Word: {Type: String, NoEcho: true}}", "CREATE_COMPLETE",
		"Parameters.member.1.ParameterKey", "Word", "Parameters.member.1.ParameterValue", "hunter2")
	a.wantValue("hunter2")
	for _, id := range []string{stack, a.ids(stack)["Child"]} {
		a.wantIn(a.query("cloudformation", "DescribeStacks", "StackName", id).Text("ParameterValue"), "****")
		a.drifts(id)
		for _, action := range []string{"DescribeStackEvents", "DescribeStackResourceDrifts"} {
			if got := string(a.query("cloudformation", action, "StackName", id)); strings.Contains(got, "hunter2") {
				a.t.Errorf("%s shows the secret: %s", action, got)
			}
		}
	}
}

func rollbackSkipsNestedResource(a *account) {
	stack := a.create(parse(a.nested("Child", parse(queueAndValue).template(1))).template(1), "CREATE_COMPLETE")
	child := a.ids(stack)["Child"]
	a.breakRollback(stack, parse(a.nested("Child", parse(queueAndValue).template(2))), a.ids(child)["Queue"])
	a.must(a.operation("ContinueUpdateRollback", stack, "", "ResourcesToSkip.member.1",
		strings.Split(child, "/")[1]+".Queue"))
	a.await(stack, "UPDATE_ROLLBACK_COMPLETE")
	a.await(child, "UPDATE_ROLLBACK_COMPLETE")
	a.wantValue("old")
	a.delete(stack)
}

func TestNestingDoesNotChangeFailuresOrDeletionPolicies(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*account){}
	for depth := range 3 {
		for name, test := range map[string]func(*account, int){
			"retry": retryKeepsWhatWasCreated, "policies": rollbackFollowsDeletionPolicies,
			"overwritten": rollbackRestoresOverwrittenPolicy,
		} {
			cases[fmt.Sprint(name, " at depth ", depth)] = func(a *account) { test(a, depth) }
		}
	}
	together(t, cases)
}

// nestedIn wraps resources in some levels of nested stacks.
func (a *account) nestedIn(depth int, all resources) resources {
	for range depth {
		all = parse(a.nested("Child", all.template(1)))
	}
	return all
}

func retryKeepsWhatWasCreated(a *account, depth int) {
	all := parse("Queue SQS::Queue: QueueName: kept")
	failing := a.nestedIn(depth, all.failing()).template(1)
	stack := a.create(failing, "CREATE_FAILED", "DisableRollback", "true")
	queue := a.must(tenant.JSON("sqs", "AmazonSQS.GetQueueUrl", `{"QueueName":"kept"}`)).Text("QueueUrl")
	a.must(tenant.JSON("sqs", "AmazonSQS.SendMessage", `{"QueueUrl":%q,"MessageBody":"precious"}`, queue))
	a.update(stack, failing, "UPDATE_FAILED")
	a.update(stack, a.nestedIn(depth, all).template(1), "UPDATE_COMPLETE")
	a.wantIn(string(a.must(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage", `{"QueueUrl":%q}`, queue))), "precious")
	a.delete(stack)
}

func rollbackFollowsDeletionPolicies(a *account, depth int) {
	wantTopics := func(want ...string) {
		a.t.Helper()
		var got []string
		for _, arn := range elements(a.query("sns", "ListTopics"), "TopicArn") {
			got = append(got, strings.Split(arn, ":")[5])
			a.query("sns", "DeleteTopic", "TopicArn", arn)
		}
		if !slices.Equal(got, want) {
			a.t.Errorf("the topics %v are left, want %v", got, want)
		}
	}
	all := parse("A SNS::Topic Retain: TopicName: a\nB SNS::Topic RetainExceptOnCreate: TopicName: b\nC SNS::Topic:")
	for _, failing := range []resources{a.nestedIn(depth, all.failing()), a.nestedIn(depth, all).failing()} {
		a.create(failing.template(1), "ROLLBACK_COMPLETE")
		wantTopics("a")
		a.create(failing.template(1), "ROLLBACK_COMPLETE", "RetainExceptOnCreate", "true")
		wantTopics()
	}
	a.delete(a.create(a.nestedIn(depth, all).template(1), "CREATE_COMPLETE", "RetainExceptOnCreate", "true"))
	wantTopics("a", "b")
}

func rollbackRestoresOverwrittenPolicy(a *account, depth int) {
	a.role("r", `{"Effect":"Deny","Action":"s3:*","Resource":"*"}`)
	all := parse("Policy IAM::Policy: Roles: [r], PolicyName: p, PolicyDocument: " + policy(everything))
	a.create(a.nestedIn(depth, all).failing().template(1), "ROLLBACK_COMPLETE")
	a.wantIn(a.query("iam", "GetRolePolicy", "RoleName", "r", "PolicyName", "p").Text("PolicyDocument"), "Deny")
}
