package stacks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestTwoStacksNeverOwnOneResource(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*account){"deleted by hand": nameStaysReservedForItsStack}
	for _, r := range parse(`Queue SQS::Queue: QueueName: one
Topic SNS::Topic: TopicName: one
Alarm CloudWatch::CompositeAlarm: AlarmName: one, AlarmRule: "FALSE"
Dashboard CloudWatch::Dashboard: DashboardName: one, DashboardBody: '{"widgets":[]}'
Bucket S3::Bucket: BucketName: one%account%
Policy S3::BucketPolicy: Bucket: files%account%,
  PolicyDocument: {Statement: [{Effect: Deny, Principal: "*", Action: "s3:PutObject", Resource: "arn:aws:s3:::files%account%/*"}]}
Records Route53::RecordSetGroup: HostedZoneName: a.test., RecordSets: [{Name: one.a.test, Type: A, TTL: 1, ResourceRecords: [192.0.2.1]}]`) {
		cases[r.name] = func(a *account) { stacksRaceFor(a, r) }
	}
	together(t, cases)
}

// stacksRaceFor creates sibling stacks, because their parent starts them in the same instant.
func stacksRaceFor(a *account, r resource) {
	zone := a.ids(a.create(short("Zone Route53::HostedZone: Name: a.test"), "CREATE_COMPLETE"))["Zone"]
	text := ""
	for n := range 4 {
		text += a.nested(fmt.Sprint("Child", n), resources{r}.template(1)) + "\n"
	}
	for range testutil.Size(3, 20) { // each round also shows that the one before has released the name
		parent := a.create(short(text), "CREATE_FAILED", "DisableRollback", "true")
		var owners []string
		for _, child := range a.ids(parent) {
			if a.await(child, "CREATE_COMPLETE", "CREATE_FAILED") == "CREATE_COMPLETE" {
				owners = append(owners, child)
			} else {
				a.wantEvents(child, "already exists")
				a.delete(child)
			}
		}
		if len(owners) != 1 {
			a.t.Fatalf("%d stacks have created the resource, want 1", len(owners))
		}
		a.wantInSync(owners[0])
		if strings.Contains(r.kind, "Route53") { // has no drift detection
			a.wantIn(a.records(zone), "one.a.test")
		}
		a.delete(parent)
	}
}

// The first stack would delete the second stack's queue.
func nameStaysReservedForItsStack(a *account) {
	body := short("Queue SQS::Queue: QueueName: one")
	first := a.create(body, "CREATE_COMPLETE")
	a.must(tenant.JSON("sqs", "AmazonSQS.DeleteQueue", `{"QueueUrl":%q}`, a.ids(first)["Queue"]))
	a.wantEvents(a.create(body, "ROLLBACK_COMPLETE"), "already exists in stack "+first)
	a.delete(first)
	a.create(body, "CREATE_COMPLETE")
}

func TestStackLeavesAResourceThatAnotherStackHasRecreated(t *testing.T) {
	t.Parallel()
	together(t, map[string]func(*account){"topic": func(a *account) {
		all := parse("Topic SNS::Topic: DisplayName: <first|changed>")
		first := a.create(all.template(1), "CREATE_COMPLETE")
		arn := a.ids(first)["Topic"]
		a.query("sns", "DeleteTopic", "TopicArn", arn)
		name := arn[strings.LastIndex(arn, ":")+1:]
		named := parse("Topic SNS::Topic: DisplayName: second, TopicName: " + name)
		second := a.create(named.template(1), "CREATE_COMPLETE")
		a.update(first, all.template(2), "UPDATE_ROLLBACK_COMPLETE")
		a.wantIn(a.failures(first, "FAILED"), second)
		a.delete(first)
		a.wantIn(string(a.query("sns", "GetTopicAttributes", "TopicArn", arn)), ">second<")
	}})
}

func TestImportRecognizesAManagedResourceInAnySpelling(t *testing.T) {
	t.Parallel()
	refused := func(text, identifier string, respell func(a *account, id string) string) func(*account) {
		return func(a *account) {
			all := parse(text)
			id := a.ids(a.create(all.template(1), "CREATE_COMPLETE"))["R"]
			const at = "ResourcesToImport.member.1."
			body, err := a.Do(a.operation("CreateChangeSet", "second", all.template(1), "ChangeSetName", "c",
				"ChangeSetType", "IMPORT", at+"LogicalResourceId", "R", at+"ResourceType", all[0].kind,
				at+"ResourceIdentifier.entry.1.key", identifier, at+"ResourceIdentifier.entry.1.value", respell(a, id)))
			if err == nil {
				body = a.query("cloudformation", "DescribeChangeSet", "ChangeSetName", body.Text("Id"))
			}
			a.wantIn(fmt.Sprint(string(body), err), "already exists in stack")
		}
	}
	together(t, map[string]func(*account){
		"queue": refused("R SQS::Queue Retain:", "QueueUrl",
			func(a *account, id string) string { return strings.Replace(id, a.Target.Host(), "localhost:9000", 1) }),
		"key": refused("R KMS::Key Retain:", "KeyId",
			func(a *account, id string) string { return "arn:aws:kms:us-east-1:" + a.id + ":key/" + id }),
		"user": refused("R IAM::User Retain: UserName: bob", "UserName",
			func(*account, string) string { return "BOB" }),
		"secret": refused("R SecretsManager::Secret Retain: Name: s", "Id",
			func(*account, string) string { return "s" }),
	})
}
