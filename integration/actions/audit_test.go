package actions

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

func start(t *testing.T, env ...string) *fixture {
	return connect(t, harness.Start(t, harness.Options{Args: []string{"--hypervisor", "off"}, Env: env}))
}

// lookup returns the records with an event name that an account finds, and the error code that ends their list.
func (f *fixture) lookup(who wire.Signer, name string) (records []string, code string) {
	in := object{"LookupAttributes": []any{object{"AttributeKey": "EventName", "AttributeValue": name}}}
	for {
		r := f.call(who, f.action("cloudtrail:LookupEvents"), in)
		var page struct {
			Events    []struct{ CloudTrailEvent string }
			NextToken string
		}
		testutil.Must(f.t, json.Unmarshal(r.Body, &page))
		for _, e := range page.Events {
			records = append(records, e.CloudTrailEvent)
		}
		in["NextToken"] = page.NextToken
		if page.NextToken == "" {
			return records, r.code()
		}
	}
}

// find returns the only record with an event name, which must contain some texts.
func (f *fixture) find(who wire.Signer, name string, texts ...string) string {
	f.t.Helper()
	records, code := f.lookup(who, name)
	if len(records) != 1 || code != "" {
		f.t.Fatalf("looking up %s returned %q %s, want one record", name, records, code)
	}
	for _, text := range texts {
		if !strings.Contains(records[0], text) {
			f.t.Errorf("the record of %s lacks %s: %s", name, text, records[0])
		}
	}
	return records[0]
}

func (f *fixture) newAccount(name string) (root wire.Signer, id string) {
	root = wire.Signer{Access: "key-of-" + name, Secret: "secret-of-" + name, Region: f.server.Region}
	testutil.MustGet(f.server.CLI("admin", "user", "create", name, "--access-key", root.Access, "--secret-key",
		root.Secret))(f.t)
	return root, f.must(root, "sts:GetCallerIdentity", nil).field("Account")
}

func TestCallAcrossAccountsIsRecordedInBoth(t *testing.T) {
	f := start(t)
	owner, ownerID := f.newAccount("owner")
	f.user = f.newUser(f.root, "walker")
	f.setPolicy(statement("Allow", "*"))
	f.must(owner, "iam:CreateRole", object{"RoleName": "r", "AssumeRolePolicyDocument": trust(f.account)})
	f.must(f.user, "sts:AssumeRole", object{
		"RoleArn": "arn:aws:iam::" + ownerID + ":role/r", "RoleSessionName": "visit",
	})
	_, shared, _ := strings.Cut(f.find(f.root, "AssumeRole", `"userName":"walker"`), `"sharedEventID"`)
	theirs := f.find(owner, "AssumeRole", `"type":"AWSAccount"`, `"accountId":"`+f.account, "visit",
		`"sharedEventID"`+shared)
	if strings.Contains(theirs, f.user.Access) || strings.Contains(theirs, "walker") {
		t.Errorf("the role's account learns the caller's name or access key: %s", theirs)
	}

	policy := `{"Statement":{"Sid":"evidence","Effect":"Allow","Action":"s3:GetBucketAcl","Resource":"arn:aws:s3:::books",` +
		`"Principal":{"AWS":"` + f.account + `"}}}`
	for _, step := range []struct {
		who    wire.Signer
		r      wire.Request
		status int
	}{
		{owner, wire.Request{Method: "PUT"}, 200},
		{f.user, wire.Request{Method: "DELETE"}, 403},
		{owner, wire.Request{Method: "PUT", Query: "policy=", Body: []byte(policy)}, 204},
		{f.user, wire.Request{Method: "GET", Query: "acl="}, 200},
	} {
		step.r.Path = "/books"
		if r := f.send(f.sign(step.who, "s3", &step.r)); r.Status != step.status {
			t.Fatalf("%s ?%s returned %d %s, want %d", step.r.Method, step.r.Query, r.Status, r.Body, step.status)
		}
	}
	for _, who := range []wire.Signer{owner, f.root} { // S3 records a call after its response
		testutil.Eventually(t, "the record of the last call", func() bool {
			records, _ := f.lookup(who, "GetBucketAcl")
			return len(records) == 1
		})
		f.find(who, "DeleteBucket", "AccessDenied")
	}
	f.find(owner, "PutBucketPolicy", `"bucketPolicy"`, "evidence")
}

func TestOwnerLearnsThatAServiceHasUsedItsKeyOrObject(t *testing.T) {
	f := start(t)
	owner, ownerID := f.newAccount("owner")
	grant := func(action, resource string) string {
		return `{"Statement":{"Effect":"Allow","Action":"` + action + `","Resource":"` + resource +
			`","Principal":{"AWS":["` + f.account + `","` + ownerID + `"]}}}`
	}
	key := f.must(owner, "kms:CreateKey", object{"Policy": grant("kms:*", "*")}).field("Arn")
	for _, r := range []wire.Request{
		{Path: "/books"}, {Path: "/books/disk", Body: make([]byte, 4096)},
		{Path: "/books", Query: "policy=", Body: []byte(grant("s3:GetObject", "arn:aws:s3:::books/*"))},
	} {
		r.Method = "PUT"
		if got := f.send(f.sign(owner, "s3", &r)); got.Status >= 300 {
			t.Fatalf("PUT %s?%s returned %d %s, want success", r.Path, r.Query, got.Status, got.Body)
		}
	}
	const private = "private-name"
	snapshot := f.must(f.root, "ebs:StartSnapshot",
		object{"VolumeSize": 1, "Encrypted": true, "KmsKeyArn": key, "Description": private}).field("SnapshotId")
	image := f.must(f.root, "ec2:RegisterImage",
		object{"Name": private, "ImageLocation": "books/disk"}).field("imageId")
	f.call(f.root, f.action("ec2:CreateStoreImageTask"), object{"ImageId": image, "Bucket": "books"})
	f.send(f.sign(f.root, "s3", &wire.Request{Method: "PUT", Path: "/" + private}))
	f.send(f.sign(f.root, "s3", &wire.Request{Method: "PUT", Path: "/" + private + "/k", Headers: []wire.Field{
		{Name: "x-amz-server-side-encryption", Value: "aws:kms"},
		{Name: "x-amz-server-side-encryption-aws-kms-key-id", Value: key},
	}}))
	testutil.Eventually(t, "the record of S3's use of the key", func() bool { // S3 records a call after its response
		records, _ := f.lookup(owner, "GenerateDataKey")
		return len(records) == 1 && !strings.Contains(records[0], private)
	})
	const caller = `"type":"AWSAccount"`
	for _, who := range []wire.Signer{f.root, owner} { // the import reads the object again, in the background
		testutil.Eventually(t, "the record of the import's read", func() bool {
			records, _ := f.lookup(who, "GetObject")
			return slices.ContainsFunc(records, func(r string) bool {
				return strings.Contains(r, `"invokedBy":"vmie.amazonaws.com"`) && strings.Contains(r, "books/disk")
			})
		})
	}
	records, _ := f.lookup(owner, "GetObject")
	read := strings.Join(records, "\n")
	if len(records) != 2 || strings.Count(read, caller) != 2 ||
		!strings.Contains(read, `"invokedBy":"ec2.amazonaws.com"`) {
		t.Errorf("the owner's records of GetObject are %s, want one of the call and one of the import", read)
	}
	used := f.find(owner, "GenerateDataKeyWithoutPlaintext", caller, `"invokedBy":"ebs.amazonaws.com"`, key)
	f.find(owner, "PutObject", caller, "books/"+image, "AccessDenied")
	for _, text := range []string{private, snapshot, f.root.Access, "errorCode"} {
		if strings.Contains(read+used, text) {
			t.Errorf("the owner's records contain %s: %s %s", text, read, used)
		}
	}
}

func TestURLIsNoImageLocationAndIsNotQuoted(t *testing.T) {
	f := start(t)
	r := f.call(f.root, f.action("ec2:RegisterImage"),
		object{"Name": "image", "ImageLocation": "http://host/books/disk?X-Amz-Signature=canary"})
	if text := string(r.Body) + f.find(f.root, "RegisterImage", "books/disk"); r.Status != 400 ||
		strings.Contains(text, "canary") {
		t.Errorf("got %d with the response and the record %s, want 400 and no signature", r.Status, text)
	}
}

func TestOperatorCommandsAreRecordedWithoutSecrets(t *testing.T) {
	f := start(t, "AUREOLE_CLUSTER_ADDRESS=127.0.0.1:0")
	owner, id := f.newAccount("owner")
	token := testutil.MustGet(f.server.Token())(t)
	testutil.MustGet(f.server.CLI("admin", "quota", "set", "--account", id, "--bytes", "1MiB"))(t)
	all := f.find(f.root, "CreateAccount", `"name":"owner"`, id, `"eventSource":"admin.aureole"`) +
		f.find(f.root, "CreateJoinToken") + f.find(f.root, "SetQuota", id, "1048576")
	if strings.Contains(all, owner.Secret) || strings.Contains(all, token[len(token)-20:]) {
		t.Errorf("the records contain the account's secret or the token: %s", all)
	}
}

func TestRefusedCallsCannotEmptyTheAudit(t *testing.T) {
	f := start(t, "AUREOLE_AUDIT_SIZE=1MiB")
	user := f.newUser(f.root, "evidence")
	long := strings.Repeat("<", 300)
	for i := range 600 {
		if i < 5 {
			f.call(user, f.action("ec2:DescribeSubnets"), object{"SubnetIds": []any{strings.Repeat("<", 100_000)}})
		}
		f.call(user, f.action("ec2:DescribeVpcs"), object{"VpcIds": []any{long, long, long, long, long, long, long}})
	}
	f.find(f.root, "CreateUser", "evidence")
	left, _ := f.lookup(f.root, "DescribeVpcs")
	lost, _, err := f.server.SumMetric("aureole_audit_lost_records_total")
	if err != nil || len(left) < 100 || len(left) == 600 || int(lost)+len(left) < 605 {
		t.Errorf("%d of 600 refused calls are left and %v are counted as lost (%v), want some lost and all counted",
			len(left), lost, err)
	}
}
