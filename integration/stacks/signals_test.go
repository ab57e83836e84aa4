package stacks

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/cloudtest"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (a *account) begin(name, body string) string {
	a.t.Helper()
	return a.must(a.operation("CreateStack", name, body)).Text("StackId")
}

func (a *account) wantIn(text string, parts ...string) {
	a.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			a.t.Errorf("got no %q in %s", part, text)
		}
	}
}

func (a *account) wantEvents(stack string, parts ...string) {
	a.t.Helper()
	a.wantIn(a.failures(stack, ""), parts...)
}

func (a *account) awaitID(stack, name string) (id string) {
	a.t.Helper()
	testutil.Eventually(a.t, "the id of "+name, func() bool { id = a.ids(stack)[name]; return id != "" })
	return id
}

func (a *account) signal(stack, name, id, status string) {
	a.t.Helper()
	a.query("cloudformation", "SignalResource", "StackName", stack, "LogicalResourceId", name, "UniqueId", id,
		"Status", status)
}

func (a *account) put(url, body string, want int) {
	a.t.Helper()
	r := testutil.MustGet(http.NewRequest("PUT", url, strings.NewReader(body)))(a.t)
	response := testutil.MustGet(cloudtest.HTTPClient(a.Target).Do(r))(a.t)
	response.Body.Close()
	if response.StatusCode != want {
		a.t.Fatalf("PUT of %.100s to %s: got %s, want %d", body, url, response.Status, want)
	}
}

func (a *account) firstOutput(stack string) string {
	return html.UnescapeString(a.query("cloudformation", "DescribeStacks", "StackName", stack).Text("OutputValue"))
}

func TestSignals(t *testing.T) {
	together(t, map[string]func(*account){
		"simulated": simulatedInstancesSignal, "instance": instanceWaits, "handle": handleTakesSignals,
		"percent": groupNeedsItsShare, "refusals": unknownPoliciesAreRefused, "custom": topicServesCustomResource,
		"replacing": groupIsReplaced, "schedule": scheduleKeepsSizes, "silence": silenceFailsABatch,
		"default count": defaultCountKeepsCondition,
		"rolling":       func(a *account) { groupRollsAndReturns(a, func() {}) },
	})
}

const (
	signalingInstance = `
  Server:
    Type: AWS::EC2::Instance
    CreationPolicy: {ResourceSignal: {Timeout: %s}}
    Properties: {ImageId: "%%image%%", InstanceType: t2.nano, Tags: [{Key: "aureole:signals", Value: %s}]}`
	waitCondition = `
  Handle: {Type: "AWS::CloudFormation::WaitConditionHandle"}
  Wait: {Type: "AWS::CloudFormation::WaitCondition", Properties: {Handle: !Ref Handle, Count: 2, Timeout: 3600}}
Outputs: {Data: {Value: !GetAtt Wait.Data}}`
)

func simulatedInstancesSignal(a *account) {
	stack := a.create("Resources:"+fmt.Sprintf(signalingInstance, "PT1H", "none")+`
  Vpc: {Type: "AWS::EC2::VPC", Properties: {CidrBlock: 10.0.0.0/16}}
  Agent:
    Type: AWS::EC2::VPCEndpoint
    Properties: {VpcId: !Ref Vpc, VpcEndpointType: Interface, ServiceName: com.amazonaws.us-east-1.ssmmessages}`+
		waitCondition, "CREATE_COMPLETE")
	a.wantEvents(stack, "Server CREATE_COMPLETE No signal was received", "Wait CREATE_COMPLETE No signal was received",
		"Agent CREATE_COMPLETE The endpoint has no effect")
	a.delete(stack)
}

func defaultCountKeepsCondition(a *account) {
	all := parse("Wait CloudFormation::WaitCondition: Count: <|1>, Timeout: <3600|1>")
	stack := a.begin("s", all.template(1))
	a.awaitID(stack, "Wait")
	a.signal(stack, "Wait", "a", "SUCCESS")
	a.await(stack, "CREATE_COMPLETE")
	a.update(stack, all.template(2), "UPDATE_COMPLETE")
}

func instanceWaits(a *account) {
	for status, want := range map[string]string{"SUCCESS": "CREATE_COMPLETE", "FAILURE": "ROLLBACK_COMPLETE"} {
		stack := a.begin(status, "Resources:"+fmt.Sprintf(signalingInstance, "PT1H", "manual"))
		a.signal(stack, "Server", a.awaitID(stack, "Server"), status)
		a.await(stack, want)
		a.wantEvents(stack, "Received "+status+" signal with UniqueId i-")
	}
	a.wantEvents(a.create("Resources:"+fmt.Sprintf(signalingInstance, "PT1S", "manual"), "ROLLBACK_COMPLETE"),
		"Failed to receive 1 resource signal(s)")
}

func handleTakesSignals(a *account) {
	const one, two = `{"Status":"SUCCESS","UniqueId":"a","Data":"1"}`, `{"Status":"SUCCESS","UniqueId":"b","Data":"2"}`
	stack := a.begin("good", "Resources:"+waitCondition)
	url := a.awaitID(stack, "Handle")
	for _, wrong := range []string{url[:len(url)-1], url[:len(url)-26], strings.Replace(url, "/Handle/", "/Wait/", 1)} {
		a.put(wrong, one, 403)
	}
	for _, bad := range []string{"", "[]", `{"Status":"SUCCESS"}`, one + strings.Repeat(" ", 4096)} {
		a.put(url, bad, 400)
	}
	for _, body := range []string{one, one, two} {
		a.put(url, body, 200)
	}
	a.await(stack, "CREATE_COMPLETE")
	a.wantIn(a.firstOutput(stack), `{"a":"1","b":"2"}`)
	a.delete(stack)
	a.put(url, one, 403)

	stack = a.begin("bad", "Resources:"+waitCondition)
	a.put(a.awaitID(stack, "Handle"), `{"Status":"FAILURE","UniqueId":"a","Reason":"no disk"}`, 200)
	a.await(stack, "ROLLBACK_COMPLETE")
	a.wantEvents(stack, "'no disk' for uniqueId: a")

	stack = a.begin("sly", "Resources:"+waitCondition)
	a.put(a.awaitID(stack, "Handle"), one, 200)
	a.put(a.awaitID(stack, "Handle"), strings.Replace(two, "2", "{{resolve:secretsmanager:db}}", 1), 200)
	a.await(stack, "ROLLBACK_COMPLETE")
}

func unknownPoliciesAreRefused(a *account) {
	reply, err := a.Send(a.operation("CreateStack", "s", groupTemplate(1, "none",
		"UpdatePolicy: {UseOnlineResharding: true, AutoScalingRollingUpdate: {PauseTime: 5, SuspendProcesses: [x]}}")+`
  Topic: {Type: "AWS::SNS::Topic", CreationPolicy: {ResourceSignal: {}}}
  Code: {Type: "AWS::Lambda::Function"}
  Other: {Type: "Custom::Other", Properties: {ServiceToken: "arn:aws:lambda:us-east-1:1:function:f"}}
  Empty: {Type: "Custom::S3AutoDeleteObjects", Properties: {ServiceToken: !GetAtt Code.Arn, BucketName: b}}`))
	testutil.Must(a.t, err)
	a.wantIn(string(reply.Body), "UseOnlineResharding", "PauseTime", "SuspendProcesses", "ResourceSignal",
		"AWS::Lambda::Function", "no Lambda", "own function")
}

func groupTemplate(release int, signals, policy string) string {
	return fmt.Sprintf(`Resources:
  Launch:
    Type: AWS::EC2::LaunchTemplate
    Properties: {LaunchTemplateData: {ImageId: "%%image%%", InstanceType: t2.nano, UserData: !Base64 "%d"}}
  Group:
    Type: AWS::AutoScaling::AutoScalingGroup
    Properties:
      MinSize: 2
      MaxSize: 3
      AvailabilityZones: [us-east-1a]
      LaunchTemplate: {LaunchTemplateId: !Ref Launch, Version: !GetAtt Launch.LatestVersionNumber}
      Tags: [{Key: "aureole:signals", Value: %s, PropagateAtLaunch: true}]
    %s`, release, signals, policy)
}

func (a *account) groups() tenant.Body { return a.query("autoscaling", "DescribeAutoScalingGroups") }

// serving returns the instances that are in service.
func (a *account) serving() (ids []string) {
	for part := range strings.SplitSeq(string(a.groups()), "<member>") {
		if tenant.Body(part).Text("LifecycleState") == "InService" {
			ids = append(ids, regexp.MustCompile(`\bi-\w+`).FindString(part))
		}
	}
	return slices.Sorted(slices.Values(ids))
}

func groupNeedsItsShare(a *account) {
	for status, want := range map[string]string{"SUCCESS": "CREATE_COMPLETE", "FAILURE": "ROLLBACK_COMPLETE"} {
		stack := a.begin(status, groupTemplate(1, "manual", "CreationPolicy: {ResourceSignal: {Count: 2, Timeout: PT1H}, "+
			"AutoScalingCreationPolicy: {MinSuccessfulInstancesPercent: 50}}"))
		a.awaitID(stack, "Group")
		a.signal(stack, "Group", "first", "FAILURE")
		a.signal(stack, "Group", "second", status)
		a.await(stack, want)
	}
}

// groupRollsAndReturns calls disturb before and after each signal.
func groupRollsAndReturns(a *account, disturb func()) {
	const policy = "UpdatePolicy: {AutoScalingRollingUpdate: {MinInstancesInService: 2, WaitOnResourceSignals: true, " +
		"PauseTime: PT1H, SuspendProcesses: [AZRebalance, HealthCheck]}}"
	stack := a.create(groupTemplate(1, "manual", policy), "CREATE_COMPLETE")
	a.query("autoscaling", "SuspendProcesses", "AutoScalingGroupName", a.ids(stack)["Group"],
		"ScalingProcesses.member.1", "AZRebalance")
	seen := a.serving()
	// update gives each new instance the next signal.
	update := func(release int, want string, signals ...string) {
		a.must(a.operation("UpdateStack", stack, groupTemplate(release, "manual", policy)))
		for _, status := range signals {
			var fresh []string
			testutil.Eventually(a.t, "a new instance", func() bool {
				if fresh = a.serving(); len(fresh) < 2 {
					a.t.Fatalf("only %v are in service:%s", fresh, a.failures(stack, ""))
				}
				fresh = slices.DeleteFunc(fresh, func(id string) bool { return slices.Contains(seen, id) })
				return len(fresh) > 0
			})
			a.wantIn(string(a.groups()), ">HealthCheck<")
			seen = append(seen, fresh...)
			disturb()
			a.signal(stack, "Group", fresh[0], status)
			disturb()
		}
		a.await(stack, want)
		if g := a.groups(); g.Text("DesiredCapacity") != "2" || g.Text("ProcessName") != "AZRebalance" ||
			strings.Contains(string(g), ">HealthCheck<") {
			a.t.Errorf("the update has not restored the capacity and the processes: %s", g)
		}
	}
	update(2, "UPDATE_COMPLETE", "SUCCESS", "SUCCESS")
	second := slices.Sorted(slices.Values(seen[2:]))
	update(3, "UPDATE_ROLLBACK_COMPLETE", "FAILURE")
	if got := a.serving(); !slices.Equal(got, second) {
		a.t.Errorf("after a rollback %v serve, want %v", got, second)
	}
	_, err := a.Do(a.operation("UpdateStack", stack, groupTemplate(2, "manual", policy)))
	a.wantIn(fmt.Sprint(err), "No updates are to be performed")
	update(4, "UPDATE_ROLLBACK_COMPLETE", "SUCCESS", "FAILURE", "SUCCESS")
	if got := a.serving(); len(got) != 2 || slices.Contains(got, seen[5]) || slices.Contains(got, seen[6]) {
		a.t.Errorf("after a late rollback %v serve, want two that are not %v", got, seen[5:7])
	}
}

func silenceFailsABatch(a *account) {
	body := func(release int, more string) string {
		return groupTemplate(release, "manual", "UpdatePolicy: {AutoScalingRollingUpdate: {PauseTime: PT1S, "+more+"}}")
	}
	stack := a.create(body(1, ""), "CREATE_COMPLETE")
	a.update(stack, body(2, "MinInstancesInService: 3"), "UPDATE_ROLLBACK_COMPLETE")
	a.update(stack, body(2, "MinInstancesInService: 2, WaitOnResourceSignals: true"), "UPDATE_ROLLBACK_COMPLETE")
	a.wantEvents(stack, "must be less than", "Failed to receive 1 resource signal(s) for the current batch")
	for n, more := range []string{"", "WaitOnResourceSignals: true, MinSuccessfulInstancesPercent: 0"} {
		before, began := a.serving(), time.Now()
		a.update(stack, body(3+n, "MaxBatchSize: 2, "+more), "UPDATE_COMPLETE")
		if got := a.serving(); len(got) != 2 || slices.Contains(got, before[0]) || time.Since(began) < time.Second {
			a.t.Errorf("%v have replaced %v in %v, want two new instances and a pause", got, before, time.Since(began))
		}
	}
}

func groupIsReplaced(a *account) {
	const policy = "UpdatePolicy: {AutoScalingReplacingUpdate: {WillReplace: true}}\n" +
		"    CreationPolicy: {ResourceSignal: {Count: 2, Timeout: PT1S}}"
	stack := a.create(groupTemplate(1, "none", policy), "CREATE_COMPLETE")
	name, before := a.ids(stack)["Group"], a.serving()
	a.update(stack, groupTemplate(2, "manual", policy), "UPDATE_ROLLBACK_COMPLETE")
	if got := a.serving(); !slices.Equal(got, before) {
		a.t.Errorf("after a rollback %v serve, want %v", got, before)
	}
	a.update(stack, groupTemplate(3, "none", policy), "UPDATE_COMPLETE")
	if strings.Contains(string(a.groups()), name) || len(a.serving()) != 2 {
		a.t.Errorf("got %s, want a new group in place of %s", a.groups(), name)
	}
}

func scheduleKeepsSizes(a *account) {
	const policy = "UpdatePolicy: {AutoScalingScheduledAction: {IgnoreUnmodifiedGroupSizeProperties: true}, " +
		"AutoScalingRollingUpdate: {MaxBatchSize: 2, WaitOnResourceSignals: true}}"
	stack := a.create(groupTemplate(1, "none", policy), "CREATE_COMPLETE")
	group := []string{"AutoScalingGroupName", a.ids(stack)["Group"], "MaxSize", "7"}
	a.query("autoscaling", "UpdateAutoScalingGroup", group...)
	a.query("autoscaling", "PutScheduledUpdateGroupAction",
		append(group, "ScheduledActionName", "a", "StartTime", "2099-01-01T00:00:00Z")...)
	a.update(stack, groupTemplate(2, "none", policy), "UPDATE_COMPLETE")
	a.wantIn(string(a.groups()), "<MaxSize>7<")
	a.wantEvents(stack, "Group UPDATE_COMPLETE No signal was received")
	a.update(stack, groupTemplate(3, "none", ""), "UPDATE_COMPLETE")
	a.wantIn(string(a.groups()), "<MaxSize>3<")
}

func topicServesCustomResource(a *account) {
	provider := a.ids(a.create(`Resources:
  Topic: {Type: "AWS::SNS::Topic"}
  Queue: {Type: "AWS::SQS::Queue"}
  Subscription:
    Type: AWS::SNS::Subscription
    Properties: {TopicArn: !Ref Topic, Protocol: sqs, Endpoint: !GetAtt Queue.Arn, RawMessageDelivery: true}
  Policy:
    Type: AWS::SQS::QueuePolicy
    Properties:
      Queues: [!Ref Queue]
      PolicyDocument: {Statement: [{Effect: Allow, Principal: "*", Action: "sqs:*", Resource: "*"}]}`, "CREATE_COMPLETE"))
	body := func(size, timeout int) string {
		return fmt.Sprintf(`Resources:
  Thing: {Type: "Custom::Thing", Properties: {ServiceToken: %q, Size: %d, ServiceTimeout: %d}}
  Copy: {Type: "AWS::SSM::Parameter", Properties: {Name: copy, Type: String, Value: !GetAtt Thing.Key}}`,
			provider["Topic"], size, timeout)
	}
	respond := func(status, id string, want ...string) string {
		var got struct{ Messages []struct{ Body string } }
		testutil.Eventually(a.t, "a request", func() bool {
			testutil.Must(a.t, json.Unmarshal(a.must(tenant.JSON("sqs", "AmazonSQS.ReceiveMessage",
				`{"QueueUrl":%q,"WaitTimeSeconds":1,"VisibilityTimeout":3600}`, provider["Queue"])), &got))
			return len(got.Messages) > 0
		})
		a.wantIn(got.Messages[0].Body, want...)
		url := tenant.Body(got.Messages[0].Body).Text("ResponseURL")
		a.put(url, fmt.Sprintf(`{"Status":%q,"PhysicalResourceId":%q,"Reason":"full","NoEcho":true,`+
			`"Data":{"Key":"hidden-%[2]s"}}`, status, id), 200)
		return url
	}
	stack := a.begin("s", body(1, 3600))
	spent := respond("SUCCESS", "one", `"Create"`, `"Size":"1"`)
	a.await(stack, "CREATE_COMPLETE")

	a.must(a.operation("UpdateStack", stack, body(2, 3600)))
	a.put(spent, `{"Status":"FAILED"}`, 403)
	respond("SUCCESS", "two", `"Update"`, `"one"`, `"Size":"1"`, `"Size":"2"`)
	respond("SUCCESS", "one", `"Delete"`, `"one"`, `"Size":"1"`)
	a.await(stack, "UPDATE_COMPLETE")
	a.wantIn(string(a.must(tenant.JSON("ssm", "AmazonSSM.GetParameter", `{"Name":"copy"}`))), "hidden-two")

	a.must(a.operation("UpdateStack", stack, body(3, 3600)))
	respond("FAILED", "two", `"Update"`)
	respond("SUCCESS", "two", `"Update"`)
	a.await(stack, "UPDATE_ROLLBACK_COMPLETE")
	a.must(a.operation("DeleteStack", stack, ""))
	respond("SUCCESS", "two", `"Delete"`, `"two"`, `"Size":"2"`)
	a.await(stack, "DELETE_COMPLETE")
	if events := string(a.query("cloudformation", "DescribeStackEvents", "StackName", stack)); strings.Contains(events,
		"hidden-") || !strings.Contains(events, "Message returned: full") {
		a.t.Errorf("got %s, want the reason and no data with NoEcho", events)
	}
	a.wantEvents(a.create(body(1, 1), "CREATE_FAILED", "DisableRollback", "true"), "did not receive a response")
}
