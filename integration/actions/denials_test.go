package actions

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// as sends a request in the notation of testdata/requests.txt.
func (o *observer) as(who wire.Signer, name, text string) reply {
	return o.send(o.written(who, name, o.expand(text))[0])
}

func (o *observer) expand(text string) string {
	return os.Expand(text, func(name string) string { return o.vars[name] })
}

// The walk over the reference shows that keys have values. This test checks some of the values.
func TestDenyOfAWSStopsTheRequest(t *testing.T) {
	o := newObserver(t)
	const fleet = "{DryRun: false, $configs, " +
		"TargetCapacitySpecification: {TotalTargetCapacity: 1, DefaultTargetCapacityType: on-demand}}"
	for _, c := range [][4]string{ // action, input, resource, condition
		{"ec2:TerminateInstances", "{}", "*", `ArnEquals: {ec2:PlacementGroup: "arn:aws:ec2:$here:placement-group/sample"}`},
		{"ec2:DisassociateRouteTable", "{}", "arn:aws:ec2:$here:subnet/$subnet"},
		{"ec2:ReplaceRouteTableAssociation", "{}", "arn:aws:ec2:$here:subnet/$subnet"},
		{"ec2:CreateFleet", fleet, "*", "StringEquals: {ec2:InstanceType: t3.nano}"},
		{"ebs:StartSnapshot", "{ParentSnapshotId: $snapshot}", "*", `StringLike: {ebs:ParentSnapshot: "*/$snapshot"}`},
		{"kms:ScheduleKeyDeletion", "{}", "*", "NumericLessThan: {kms:TrailingDaysWithoutKeyUsage: 1}"},
	} {
		deny := statement("Deny", c[0])
		deny["Resource"], deny["Condition"] = o.expand(c[2]), o.parse(o.expand("{"+c[3]+"}"))
		o.setPolicy(statement("Allow", "*"), deny)
		if r := o.as(o.user, c[0], c[1]); o.decisionOf(r).Decision != "explicitDeny" {
			t.Errorf("with %v: got %d %.300s, want an explicit deny", deny, r.Status, r.Body)
		}
	}

	allow := statement("Allow", "ec2:DisassociateRouteTable")
	allow["Resource"] = "arn:aws:ec2:*:*:route-table/*"
	o.setPolicy(allow)
	if r := o.as(o.user, "ec2:DisassociateRouteTable", "{}"); r.code() != "DryRunOperation" {
		t.Errorf("a policy that names only the route table got %s, want it to keep working", r.Body)
	}
}

func TestPolicyWithAMissingKeyIsRefusedOrNamedByTheCheck(t *testing.T) {
	o := newObserver(t)
	const anybody, anything = `"Principal":{"AWS":"*"}`, `"Resource":"*"`
	const both = anybody + "," + anything
	places := [][3]string{ // action, input, elements of the statement
		{"iam:PutUserPolicy", "{PolicyDocument: '%s'}", anything},
		{"iam:CreatePolicy", "{PolicyName: new, PolicyDocument: '%s'}", anything},
		{"iam:UpdateAssumeRolePolicy", "{PolicyDocument: '%s'}", anybody},
		{"s3:PutBucketPolicy", "PUT /sample?policy %s", anybody + `,"Resource":"arn:aws:s3:::sample"`},
		{"sqs:SetQueueAttributes", "{Attributes: {Policy: '%s'}}", both},
		{"sns:SetTopicAttributes", "{AttributeName: Policy, AttributeValue: '%s'}", both},
		{"secretsmanager:PutResourcePolicy", "{ResourcePolicy: '%s'}", both},
		{"logs:PutResourcePolicy", "{policyName: p, policyDocument: '%s'}", both},
		{"ec2:ModifyVpcEndpoint", "{PolicyDocument: '%s'}", both},
		{"kms:PutKeyPolicy", "{BypassPolicyLockoutSafetyCheck: true, Policy: '%s'}", both},
	}
	for i, p := range places {
		put := func(key string) reply {
			action := map[bool]string{false: "*", true: "sts:AssumeRole"}[p[2] == anybody]
			return o.as(o.root, p[0], fmt.Sprintf(p[1], fmt.Sprintf(
				`{"Version":"2012-10-17","Statement":{"Effect":"Deny",`+
					`"Action":%q,%s,"Condition":{"StringEquals":{%q:"x","aws:SourceVpc":"x"}}}}`, action, p[2], key)))
		}
		if r := put("aws:VpceOrgID"); r.Status != 400 || !strings.Contains(string(r.Body), "aws:VpceOrgID") {
			t.Errorf("%s with an unsupported key: got %d %.300s, want an error that names the key", p[0], r.Status, r.Body)
		}
		if r := put(fmt.Sprint("kms:RecipientAttestation:PCR", i)); r.Status >= 300 {
			t.Errorf("%s with the key of a missing feature: got %s, want success", p[0], r.Body)
		}
	}
	out := testutil.MustGet(o.server.CLI("admin", "policy", "check"))(t)
	for i, p := range places {
		if !strings.Contains(out, fmt.Sprint("PCR", i, ",")) {
			t.Errorf("the check does not name the key in the policy of %s", p[0])
		}
	}
	if n := strings.Count(out, `"problem"`); n != len(places) {
		t.Errorf("the check has %d findings, want %d: %s", n, len(places), out)
	}
}

func TestServicesHaveTheOrganizationOfTheirSource(t *testing.T) {
	o := newObserver(t)
	for organization, want := range map[string]int{"o-$account": 200, "o-other": 400} {
		o.create("sqs:SetQueueAttributes", o.expand(fmt.Sprintf(`{Attributes: {Policy: '{"Statement":{"Effect":"Allow",
			"Principal":{"Service":"s3.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*","Condition":{
			"StringEquals":{"aws:SourceOrgID":"%s"},"ForAnyValue:StringLike":{"aws:SourceOrgPaths":"%[1]s/*"}}}}'}}`,
			organization)))
		o.create("s3:PutBucketNotification", "PUT /sample?notification <NotificationConfiguration/>")
		r := o.as(o.root, "s3:PutBucketNotification", "PUT /sample?notification <NotificationConfiguration>"+
			"<QueueConfiguration><Queue>arn:aws:sqs:$here:sample</Queue><Event>s3:ObjectCreated:*</Event>"+
			"</QueueConfiguration></NotificationConfiguration>")
		if r.Status != want {
			t.Errorf("a notification to a queue for %s: got %d %s, want %d", organization, r.Status, r.Body, want)
		}
	}
}

func TestDenyByEncryptionStopsReplication(t *testing.T) {
	o := newObserver(t)
	o.create("iam:UpdateAssumeRolePolicy", `{RoleName: passed, PolicyDocument:
		'{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"Service":"s3.amazonaws.com"}}}'}`)
	for _, request := range []string{
		"PUT /replicas x-amz-bucket-object-lock-enabled:true",
		`PUT /replicas?policy {"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:ReplicateObject",
			"Resource":"arn:aws:s3:::replicas/denied","Condition":{"StringEquals":{"s3:x-amz-server-side-encryption":"AES256"}}}}`,
		"PUT /sample?replication <ReplicationConfiguration><Role>$iam:role/passed</Role><Rule><Status>Enabled</Status>" +
			"<Prefix/><Destination><Bucket>arn:aws:s3:::replicas</Bucket></Destination></Rule></ReplicationConfiguration>",
	} {
		o.create("s3:*", o.expand(request))
	}
	for key, want := range map[string]string{"denied": "FAILED", "other": "COMPLETED"} {
		o.create("s3:PutObject", "PUT /sample/"+key+" x-amz-server-side-encryption:AES256 <data>")
		var got string
		testutil.Eventually(t, "the end of the replication", func() bool {
			got = o.as(o.root, "s3:GetObject", "HEAD /sample/"+key).Header.Get("X-Amz-Replication-Status")
			return got != "PENDING"
		})
		if got != want {
			t.Errorf("the replication of %s is %s, want %s", key, got, want)
		}
	}
}
