package stacks

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOperations(t *testing.T) {
	together(t, map[string]func(*account){
		"change set": changeSetNamesItsCauses, "cancel": cancelledUpdateRollsBack, "skip": rollbackSkipsResource,
		"protection": protectedStackStays, "topic": topicGetsEvents, "trigger": alarmRollsBack,
		"bucket": bucketNotifies,
	})
}

const (
	value         = "Value SSM::Parameter: Name: value, Type: String, Value: <old|new>"
	queueAndValue = "Queue SQS::Queue: DelaySeconds: <1|2>\n" + value
	// subscribedQueue is a topic and a queue that gets its messages. Buckets may send to both.
	subscribedQueue = `Queue SQS::Queue:
Topic SNS::Topic:
Subscribed SNS::Subscription: TopicArn: $Topic, Protocol: sqs, Endpoint: $Queue.Arn, RawMessageDelivery: true
ToQueue SQS::QueuePolicy: Queues: [$Queue], PolicyDocument: {Statement: [{Effect: Allow, Action: "sqs:SendMessage",
  Resource: $Queue.Arn, Principal: {Service: [sns.amazonaws.com, s3.amazonaws.com]}}]}
ToTopic SNS::TopicPolicy: Topics: [$Topic], PolicyDocument: {Statement: [{Effect: Allow, Action: "sns:Publish",
  Resource: $Topic, Principal: {Service: s3.amazonaws.com}}]}`
)

func (a *account) wantValue(want string) {
	a.t.Helper()
	if got := a.must(tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name":"value"}`)).Text("Value"); got != want {
		a.t.Errorf("the parameter is %q, want %q", got, want)
	}
}

func (a *account) wantRefusal(call tenant.Call, want string) {
	a.t.Helper()
	_, err := a.Do(call)
	a.wantIn(fmt.Sprint(err), want)
}

// awaitMessages reads a queue until all parts have come.
func (a *account) awaitMessages(queue string, parts ...string) {
	a.t.Helper()
	got := ""
	testutil.EventuallySucceeds(a.t, "the messages", func() error {
		got += string(a.must(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage", `{"QueueUrl":%q}`, queue)))
		if slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(got, part) }) {
			return fmt.Errorf("got %s, want %q", got, parts)
		}
		return nil
	})
}

// holdUpdate updates all resources to version 2, and leaves the stack waiting for a signal.
func (a *account) holdUpdate(stack string, all resources) {
	all = all.failing()
	last := &all[len(all)-1]
	last.name, last.kind, last.properties = "Wait", "AWS::CloudFormation::WaitCondition", "Timeout: 3600"
	a.must(a.operation("UpdateStack", stack, all.template(2)))
	a.awaitID(stack, "Wait")
}

// breakRollback deletes a queue during an update that then has to roll the queue back.
func (a *account) breakRollback(stack string, all resources, queue string) {
	a.holdUpdate(stack, all)
	a.must(tenant.JSON("sqs", "AmazonSQS.DeleteQueue", `{"QueueUrl":%q}`, queue))
	a.must(a.operation("CancelUpdateStack", stack, ""))
	a.await(stack, "UPDATE_ROLLBACK_FAILED")
}

func changeSetNamesItsCauses(a *account) {
	body := func(version int, word string) string {
		return parse(fmt.Sprintf(`Vpc EC2::VPC: CidrBlock: 10.0.0.0/<16|17>
Table EC2::RouteTable: VpcId: $Vpc
Block SSM::Parameter: Type: String, Value: $Vpc.CidrBlock
Value SSM::Parameter: Name: value, Type: String, Value: $Word
Same SNS::Topic:
Topic%d SNS::Topic:`, version)).template(version) + "Parameters: {Word: {Type: String, Default: " + word + "}}"
	}
	stack := a.create(body(1, "old"), "CREATE_COMPLETE")
	id := a.must(a.operation("CreateChangeSet", stack, body(2, "new"), "ChangeSetName", "c")).Text("Id")
	a.must(a.operation("CreateChangeSet", stack, body(2, "other"), "ChangeSetName", "stale"))
	var set struct {
		Changes []struct {
			LogicalID           string `xml:"LogicalResourceId"`
			Action, Replacement string

			Details []struct {
				Target                                  struct{ Name, RequiresRecreation string }
				Evaluation, ChangeSource, CausingEntity string
			} `xml:"Details>member"`
		} `xml:"DescribeChangeSetResult>Changes>member>ResourceChange"`
	}
	testutil.Must(a.t, xml.Unmarshal(a.query("cloudformation", "DescribeChangeSet", "ChangeSetName", id), &set))
	want := []string{
		"{Block Modify False [{{Value Never} Static ResourceAttribute Vpc.CidrBlock}]}",
		"{Table Modify True [{{VpcId Always} Static ResourceReference Vpc}]}",
		"{Topic1 Remove  []}", "{Topic2 Add  []}",
		"{Value Modify False [{{Value Never} Static ParameterReference Word} {{Value Never} Dynamic DirectModification }]}",
		"{Vpc Modify True [{{CidrBlock Always} Static DirectModification }]}",
	}
	if fmt.Sprint(set.Changes) != fmt.Sprint(want) {
		a.t.Errorf("got the changes\n%v, want\n%v", set.Changes, want)
	}
	a.wantIn(string(a.query("cloudformation", "DescribeChangeSet", "ChangeSetName", id,
		"IncludePropertyValues", "true")),
		"<BeforeValue>old<", "<AfterValue>new<")
	a.wantValue("old")
	a.must(a.operation("ExecuteChangeSet", stack, "", "ChangeSetName", id))
	a.await(stack, "UPDATE_COMPLETE")
	a.wantRefusal(a.operation("ExecuteChangeSet", stack, "", "ChangeSetName", "stale"), "ChangeSetNotFound")
	a.wantValue("new")
}

func cancelledUpdateRollsBack(a *account) {
	stack := a.create(parse(value).template(1), "CREATE_COMPLETE")
	before := a.inventory()
	a.wantRefusal(a.operation("CancelUpdateStack", stack, ""), "cannot be called from current stack status")
	a.holdUpdate(stack, parse(queueAndValue))
	a.wantValue("new")
	a.must(a.operation("CancelUpdateStack", stack, ""))
	a.await(stack, "UPDATE_ROLLBACK_COMPLETE")
	a.wantValue("old")
	a.wantInventory(before)
}

func rollbackSkipsResource(a *account) {
	stack := a.create(parse(queueAndValue).template(1), "CREATE_COMPLETE")
	a.breakRollback(stack, parse(queueAndValue), a.ids(stack)["Queue"])
	a.wantRefusal(a.operation("UpdateStack", stack, parse(value).template(2)), "can not be updated")
	a.must(a.operation("ContinueUpdateRollback", stack, ""))
	a.await(stack, "UPDATE_ROLLBACK_FAILED")
	a.wantRefusal(a.operation("ContinueUpdateRollback", stack, "", "ResourcesToSkip.member.1", "Value"),
		"UPDATE_FAILED")
	a.must(a.operation("ContinueUpdateRollback", stack, "", "ResourcesToSkip.member.1", "Queue"))
	a.await(stack, "UPDATE_ROLLBACK_COMPLETE")
	a.wantEvents(stack, "Queue UPDATE_COMPLETE Resource skipped")
	a.wantValue("old")
	a.update(stack, parse(value).template(2), "UPDATE_COMPLETE")
	a.delete(stack)
}

func protectedStackStays(a *account) {
	stack := a.create(parse(a.nested("Child", parse(value).template(1))).template(1), "CREATE_COMPLETE",
		"EnableTerminationProtection", "true")
	child := a.ids(stack)["Child"]
	unprotect := func(id string) tenant.Call {
		return request("cloudformation", "UpdateTerminationProtection", "StackName", id,
			"EnableTerminationProtection", "false")
	}
	a.wantRefusal(unprotect(child), "nested")
	a.wantRefusal(a.operation("DeleteStack", stack, ""), "TerminationProtection")
	a.wantRefusal(a.operation("DeleteStack", child, ""), "TerminationProtection")
	a.wantValue("old")
	a.update(stack, parse("Topic SNS::Topic:").template(1), "UPDATE_COMPLETE") // an update may remove the child
	a.await(child, "DELETE_COMPLETE")
	a.must(unprotect(stack))
	a.delete(stack)
}

func topicGetsEvents(a *account) {
	ids := a.ids(a.create(parse(subscribedQueue).template(1), "CREATE_COMPLETE"))
	stack := a.create(parse(a.nested("Child", parse(value).template(1))).template(1), "CREATE_COMPLETE",
		"NotificationARNs.member.1", ids["Topic"])
	a.delete(stack)
	want := []string{"LogicalResourceId='Value'", "ResourceStatus='DELETE_COMPLETE'"}
	for _, rest := range strings.Split(string(a.query("cloudformation", "DescribeStackEvents", "StackName", stack)),
		"<EventId>")[1:] {
		id, _, _ := strings.Cut(rest, "<")
		want = append(want, "EventId='"+id+"'")
	}
	a.awaitMessages(ids["Queue"], want...)
}

func alarmRollsBack(a *account) {
	a.create(parse(`Alarm CloudWatch::Alarm: AlarmName: errors, Namespace: a, MetricName: m, Statistic: Sum, Period: 60,
  EvaluationPeriods: 1, Threshold: 1, ComparisonOperator: GreaterThanThreshold, TreatMissingData: ignore`).template(1),
		"CREATE_COMPLETE")
	const trigger = "RollbackConfiguration.RollbackTriggers.member.1."
	watch := func(minutes string) []string {
		return []string{trigger + "Arn", "arn:aws:cloudwatch:us-east-1:" + a.id + ":alarm:errors",
			trigger + "Type", "AWS::CloudWatch::Alarm", "RollbackConfiguration.MonitoringTimeInMinutes", minutes}
	}
	stack := a.create(parse(value).template(1), "CREATE_COMPLETE", watch("0")...)
	a.must(a.operation("UpdateStack", stack, parse(value).template(2), watch("60")...))
	testutil.Eventually(a.t, "the update of the value",
		func() bool { return a.failures(stack, "UPDATE_COMPLETE") != "" })
	a.wantValue("new")
	a.must(tenant.JSON("monitoring", "GraniteServiceVersion20100801.SetAlarmState",
		`{"AlarmName":"errors","StateValue":"ALARM","StateReason":"test"}`))
	a.await(stack, "UPDATE_ROLLBACK_COMPLETE")
	a.wantEvents(stack, "were in ALARM state")
	a.wantValue("old")
}

func bucketNotifies(a *account) {
	const created = `Event: "s3:ObjectCreated:*", Filter: {S3Key: {Rules: [{Name: prefix, Value: `
	all := parse(subscribedQueue + `
Bucket S3::Bucket after=ToQueue,ToTopic: NotificationConfiguration: <{
  QueueConfigurations: [{Queue: $Queue.Arn, ` + created + `q}]}}}],
  TopicConfigurations: [{Topic: $Topic, ` + created + `t}]}}}]}|>`)
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
	a.wantInSync(stack)
	ids := a.ids(stack)
	for _, key := range []string{"queued-key", "topical-key"} {
		a.must(tenant.REST("s3", "PUT", "/"+ids["Bucket"]+"/"+key, []byte("x")))
		a.awaitMessages(ids["Queue"], key)
	}
	a.update(stack, all.template(2), "UPDATE_COMPLETE")
	if got := a.must(tenant.REST("s3", "GET", "/"+ids["Bucket"]+"?notification", nil)); got.Text("Event") != "" {
		a.t.Errorf("got %s, want no notifications", got)
	}
}
