package server_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/adminapi"
	"github.com/aureole-cloud/aureole/cmd/internal/services"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestEveryTableDeclaresItsAuthority(t *testing.T) {
	declared := services.Declaration(nil)
	for _, prefix := range declared.Prefixes {
		covers := func(rows table.AuthorityRows) bool { return strings.HasPrefix(rows.Prefix, prefix) }
		if !slices.ContainsFunc(declared.Authority, covers) {
			t.Errorf("the rows %s declare neither Authority nor NoAuthority, so a recovery may miss them", prefix)
		}
	}
}

func typesOfAuthority(all []table.Authority) string {
	var types []string
	for _, a := range all {
		kind, _, _ := strings.Cut(a.Resource, "/")
		types = append(types, kind)
	}
	slices.Sort(types)
	return strings.Join(slices.Compact(types), " ")
}

// storedWork is a kind of background work. trigger gives it something to do, and done observes the effect.
type storedWork struct {
	trigger func()
	done    func() bool
}

// storeWork needs the resources of useEveryService and exposeEverything.
func (s *cloud) storeWork(r *resident) map[string]storedWork {
	sqs := func(action, body string, args ...any) tenant.Body {
		return r.must(tenant.JSON("sqs", "AmazonSQS."+action, body, args...))
	}
	queue := func(name string) (arn string, hasMessage func() bool) {
		sqs("CreateQueue", `{"QueueName":%q,"Attributes":{"Policy":%q}}`, name,
			`{"Statement":{"Effect":"Allow","Principal":"*","Action":"sqs:*","Resource":"*"}}`)
		return "arn:aws:sqs:us-east-1:" + r.Account + ":" + name, func() bool {
			got := sqs("ReceiveMessage", `{"QueueUrl":%q,"VisibilityTimeout":0,"MaxNumberOfMessages":10}`, name)
			return strings.Contains(string(got), "confidential")
		}
	}
	subscriber, delivered := queue("subscriber")
	topic := r.must(tenant.Query("sns", "CreateTopic", "Name=leak")).Text("TopicArn")
	r.must(tenant.Query("sns", "Subscribe", "TopicArn=%s&Protocol=sqs&Endpoint=%s", topic, subscriber))

	events, notified := queue("events")
	trust := url.QueryEscape(
		`{"Statement":{"Effect":"Allow","Principal":{"Service":"s3.amazonaws.com"},"Action":"sts:AssumeRole"}}`)
	role := r.must(tenant.Query("iam", "CreateRole", "RoleName=all&AssumeRolePolicyDocument=%s", trust)).Text("Arn")
	r.must(tenant.Query("iam", "AttachRolePolicy",
		"RoleName=all&PolicyArn=arn:aws:iam::aws:policy/AdministratorAccess"))
	for _, bucket := range []string{"/source", "/replica"} {
		r.put(bucket, "")
		r.put(bucket+"?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	}
	r.put("/source?notification", "<NotificationConfiguration><QueueConfiguration><Queue>"+events+
		"</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>")
	r.put("/source?replication", "<ReplicationConfiguration><Role>"+role+"</Role><Rule><Status>Enabled</Status>"+
		"<Prefix/><Destination><Bucket>arn:aws:s3:::replica</Bucket></Destination></Rule></ReplicationConfiguration>")
	upload := func() { r.put("/source/confidential", "x") }

	watch := func(action, body string, args ...any) tenant.Body {
		return r.must(tenant.JSON("monitoring", "GraniteServiceVersion20100801."+action, body, args...))
	}
	watch("PutCompositeAlarm", `{"AlarmName":"acts","AlarmRule":"FALSE","AlarmActions":[%q]}`, topic)
	fleet := r.ec2("DescribeFleets", "Filter.1.Name=type&Filter.1.Value.1=maintain").Text("fleetId")
	hasTwo := func(call tenant.Call, mark string) func() bool {
		return func() bool { return strings.Count(string(r.must(call)), mark) == 2 }
	}
	return map[string]storedWork{
		"sns:subscription": {
			func() { r.must(tenant.Query("sns", "Publish", "TopicArn=%s&Message=confidential", topic)) }, delivered,
		},
		"s3:notifications": {upload, notified},
		"s3:replication": {upload, func() bool {
			return r.must(tenant.REST("s3", "GET", "/replica", nil)).Text("Key") != ""
		}},
		"s3:lifecycle": {func() {}, func() bool {
			return testutil.MustGet(s.admin.RunTask(r.t.Context(), "lifecycle"))(r.t).Counts["buckets"] > 0
		}},
		"cloudwatch:alarm": {
			func() { watch("SetAlarmState", `{"AlarmName":"acts","StateValue":"ALARM","StateReason":"r"}`) },
			func() bool {
				return watch("DescribeAlarmHistory", `{"AlarmName":"acts","HistoryItemType":"Action",`+
					`"AlarmTypes":["CompositeAlarm"]}`).Text("AlarmName") != ""
			},
		},
		"autoscaling:group": {func() {
			r.must(tenant.Query("autoscaling", "UpdateAutoScalingGroup", "AutoScalingGroupName=g&MinSize=2&MaxSize=2"))
		}, hasTwo(tenant.Query("autoscaling", "DescribeAutoScalingInstances", ""), "<InstanceId>")},
		"ec2:fleet": {
			func() { r.ec2("ModifyFleet", "FleetId=%s&TargetCapacitySpecification.TotalTargetCapacity=2", fleet) },
			hasTwo(tenant.Query("ec2", "DescribeFleetInstances", "FleetId=%s", fleet), "<instanceId>"),
		},
	}
}

func TestSuspendedWorkWaitsForItsOwnRelease(t *testing.T) {
	inVirtualTime(t, testSuspendedWorkWaitsForItsOwnRelease)
}

func testSuspendedWorkWaitsForItsOwnRelease(t *testing.T, s *cloud) {
	ctx := t.Context()
	r, other := s.newResident("A", 1), s.newResident("B", 1)
	r.useEveryService()
	r.exposeEverything(other)
	other.useSecrets()
	waiting := s.storeWork(r)
	r.ec2("ModifySnapshotAttribute", "SnapshotId=%s&CreateVolumePermission.Add.1.UserId=%s", r.completedSnapshot(),
		other.Account)
	key := r.must(tenant.JSON("kms", "TrentService.CreateKey", "{}")).Text("KeyId")
	r.must(tenant.JSON("kms", "TrentService.CreateGrant",
		`{"KeyId":%q,"GranteePrincipal":"arn:aws:iam::%s:root","Operations":["Decrypt"]}`, key, other.Account))
	r.must(tenant.JSON("kms", "TrentService.ScheduleKeyDeletion", `{"KeyId":%q}`, key))

	review := testutil.MustGet(s.admin.SuspendWork(ctx, r.Account))(t)
	for got, want := range map[string]string{
		typesOfAuthority(review.Suspended): "autoscaling:group cloudwatch:alarm ec2:fleet kms:key-deletion " +
			"logs:retention s3:lifecycle s3:notifications s3:replication secretsmanager:secret-deletion sns:subscription",
		typesOfAuthority(review.Grants): "autoscaling:launch-configuration ec2:instance ec2:key-pair " +
			"ec2:launch-template ec2:snapshot ec2:vpc-flow-log ec2:vpc-peering-connection " +
			"elasticloadbalancing:loadbalancer iam:access-key iam:role iam:root-user iam:user kms:grant " +
			"logs:resource-policy route53:hostedzone s3:bucket-policy s3:website sns:topic sqs:queue",
	} {
		if got != want {
			t.Errorf("the review has %s, want %s", got, want)
		}
	}
	if got := testutil.MustGet(s.admin.ReviewRecovery(ctx, other.Account))(t); len(got.Suspended) > 0 ||
		len(got.Active) == 0 {
		t.Errorf("another account has the suspended work %v and the active work %v", got.Suspended, got.Active)
	}
	for _, work := range waiting {
		work.trigger()
	}
	time.Sleep(time.Minute)               // in which work that is not suspended would be done
	for kind, released := range waiting { // in random order
		for other, work := range waiting {
			if work.done() {
				t.Fatalf("%s has acted before its release", other)
			}
		}
		var release adminapi.Release
		for _, a := range review.Suspended {
			if strings.HasPrefix(a.Resource, kind+"/") {
				release.Resources = append(release.Resources, a.Resource)
			}
		}
		testutil.Must(t, s.admin.ReleaseWork(ctx, r.Account, release))
		testutil.Eventually(t, kind+" acts after its release", released.done)
		delete(waiting, kind)
	}
}
