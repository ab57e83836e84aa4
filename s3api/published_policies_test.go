package s3api_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api"
)

func TestHomeDirectoryPolicyAllowsDeleteObjects(t *testing.T) {
	f := start(t)
	b := new(f.bucket("homes"))
	sam := f.user("sam", testAccount, `{"Effect":"Allow","Action":"s3:*Object","Resource":"arn:aws:s3:::homes/t/*"},
		{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*","Condition":{"StringLike":{"s3:prefix":"t/*"}}}`)
	in := &s3.DeleteObjectsInput{Bucket: b, Delete: &types.Delete{
		Objects: []types.ObjectIdentifier{{Key: new("t/x")}, {Key: new("u/x")}},
	}}
	out := testutil.MustGet(sam.DeleteObjects(context.Background(), in))(t)
	if len(out.Deleted) != 1 || *out.Deleted[0].Key != "t/x" || len(out.Errors) != 1 {
		t.Errorf("got %d deleted keys and %d errors, want t/x deleted and u/x refused", len(out.Deleted),
			len(out.Errors))
	}
	_, err := f.party("stranger").DeleteObjects(context.Background(), in)
	wantCode(t, "DeleteObjects of another account", err, "AccessDenied")
}

func TestUploadIsDecidedWithTheKeysOfItsCreation(t *testing.T) {
	f := start(t)
	f.listed("insists", types.ObjectOwnershipObjectWriter) // with ACLs, the commit asks again
	f.do("PUT", "/insists/source", "x")
	earlier := element(f.do("POST", "/insists/k?uploads", "").body, "UploadId")
	headers := []string{
		"x-amz-server-side-encryption: AES256", "x-amz-acl: bucket-owner-full-control",
		"x-amz-storage-class: STANDARD_IA",
	}
	var statements []string
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		statements = append(statements, `{"Effect":"Deny","Principal":"*","Action":"s3:PutObject",
			"Resource":"arn:aws:s3:::insists/*","Condition":{"StringNotEquals":{"s3:`+name+`":"`+value+`"}}}`)
	}
	f.putPolicy("insists", strings.Join(statements, ","))
	if a := f.do("PUT", "/insists/k?partNumber=1&uploadId="+earlier, "x", headers...); a.status != 403 {
		t.Errorf("a part that claims what its upload lacks: got %d %s, want 403", a.status, a.body)
	}
	upload := "uploadId=" + element(f.do("POST", "/insists/k?uploads", "", headers...).body, "UploadId")
	if a := f.do("PUT", "/insists/k?partNumber=2&"+upload, "", "x-amz-copy-source: insists/source"); a.status != 200 {
		t.Errorf("UploadPartCopy: got %d %s, want 200", a.status, a.body)
	}
	part := f.do("PUT", "/insists/k?partNumber=1&"+upload, "x")
	if part.status != 200 {
		t.Fatalf("UploadPart: got %d %s, want 200", part.status, part.body)
	}
	if a := f.do("PUT", "/insists/k?partNumber=3&"+upload, "x", "Expect: 100-continue"); a.status != 100 {
		t.Errorf("UploadPart that waits: got %d %s, want 100", a.status, a.body)
	}
	parts := "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + part.header.Get("ETag") +
		"</ETag></Part></CompleteMultipartUpload>"
	for _, which := range []string{"first", "repeated"} {
		if a := f.do("POST", "/insists/k?"+upload, parts); a.status != 200 || a.code() != "" {
			t.Errorf("%s completion: got %d %s, want 200", which, a.status, a.body)
		}
	}
}

// Each request would pass its policy if the policy read the header in another way than the handler.
func TestPoliciesReadHeadersAsHandlersDo(t *testing.T) {
	f := start(t)
	f.do("PUT", "/twice", "", "x-amz-bucket-object-lock-enabled: true")
	f.do("PUT", "/twice/source", "x")
	for _, tc := range []struct {
		deny, query string
		headers     []string
	}{
		{`"Null":{"s3:x-amz-server-side-encryption":"true"}`, "", []string{"x-amz-server-side-encryption: "}},
		{`"Null":{"s3:if-none-match":"true"}`, "", []string{`If-None-Match: ""`}},
		{`"NumericGreaterThan":{"s3:object-lock-remaining-retention-days":"10"}`, "", []string{
			"x-amz-object-lock-mode: GOVERNANCE", "x-amz-object-lock-retain-until-date: 20990101T000000Z",
			md5Header(""),
		}},
		{`"StringEquals":{"s3:x-amz-object-annotation-directive":"EXCLUDE"}`,
			"?x-amz-object-annotation-directive=EXCLUDE", []string{"x-amz-copy-source: twice/source"}},
	} {
		f.putPolicy("twice", `{"Effect":"Deny","Principal":"*","Action":"s3:PutObject",
			"Resource":"arn:aws:s3:::twice/*","Condition":{`+tc.deny+`}}`)
		if a := f.do("PUT", "/twice/k"+tc.query, "", tc.headers...); a.status != 403 {
			t.Errorf("PUT %s with %q, denied if %s: got %d %s, want 403", tc.query, tc.headers, tc.deny, a.status,
				a.body)
		}
	}
}

func TestTagCountNeedsTheRightToReadTags(t *testing.T) {
	f := start(t)
	in := &s3.HeadObjectInput{Bucket: new(f.bucket("tagged")), Key: new("k")}
	f.do("PUT", "/tagged/k", "x", "x-amz-tagging: a=b")
	sam := f.user("sam", testAccount, `{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}`)
	if out := testutil.MustGet(sam.HeadObject(context.Background(), in))(t); out.TagCount != nil {
		t.Errorf("with only s3:GetObject: got a count of %d tags, want none", *out.TagCount)
	}
	f.grant("sam", `{"Effect":"Allow","Action":["s3:GetObject","s3:GetObjectTagging"],"Resource":"*"}`)
	if out := testutil.MustGet(sam.HeadObject(context.Background(), in))(t); out.TagCount == nil {
		t.Error("with s3:GetObjectTagging: got no count of tags, want 1")
	}
}

func TestOwnAccountMayWritePrivateObjectsWithoutACLs(t *testing.T) {
	f := start(t)
	b := f.listed("enforced", types.ObjectOwnershipBucketOwnerEnforced)
	const private = "x-amz-acl: private"
	for _, a := range []response{
		f.do("PUT", "/enforced/k", "x", private), f.do("POST", "/enforced/k?uploads", "", private),
		f.do("PUT", "/enforced/copy", "", private, "x-amz-copy-source: enforced/k"),
	} {
		if a.status != 200 {
			t.Errorf("a write of the owner: got %d %s, want 200", a.status, a.body)
		}
	}
	other := f.party("other")
	f.putPolicy("enforced", `{"Effect":"Allow","Principal":{"AWS":"`+other.account+
		`"},"Action":"s3:*","Resource":"arn:aws:s3:::enforced/*"}`)
	wantCode(t, "a write of another account", other.put(b, "k", "private"), "AccessControlListNotSupported")
}

func TestUnknownVirtualHostIsExplained(t *testing.T) {
	f := start(t)
	f.bucket("photos")
	const host = "Host: photos.store.example:9000"
	for _, a := range []response{
		f.do("GET", "/?list-type=2", "", host), f.do("PUT", "/a.txt", "text", host), f.do("PUT", "/marker", "", host),
		f.do("GET", "/dir/a.txt", "", host), f.do("GET", "/a_b", "", host), f.do("PUT", "/photos/k", "x", host),
	} {
		if a.status < 400 || !strings.Contains(a.body, "--domain store.example") {
			t.Errorf("got %d %s, want an error that names --domain store.example", a.status, a.body)
		}
	}
	if a := f.do("HEAD", "/marker", ""); a.status != 404 {
		t.Errorf("HEAD /marker: got %d, want 404", a.status)
	}
	// A bucket that is named like the server does not stop the writes of other accounts.
	testutil.MustGet(f.party("other").CreateBucket(context.Background(), &s3.CreateBucketInput{Bucket: new("store")}))(
		t)
	if a := f.do("PUT", "/fresh", "", "Host: store.example"); a.status != 200 {
		t.Errorf("CreateBucket at a host that begins with another account's bucket: got %d %s, want 200", a.status,
			a.body)
	}
	wantResponse(t, "PutObject at that host", f.do("PUT", "/fresh/k", "x", "Host: store.example"), 200, "")
}

func TestCallersCannotForgeAccessLogRecords(t *testing.T) {
	f := start(t, func(c *s3api.Config) { c.LogInterval = 30 * time.Millisecond })
	f.bucket("src")
	f.bucket("dst")
	f.putPolicy("dst", `{"Effect":"Allow","Principal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:PutObject",
		"Resource":"arn:aws:s3:::dst/*"}`)
	testutil.MustGet(f.client().PutBucketLogging(context.Background(), &s3.PutBucketLoggingInput{
		Bucket: new("src"), BucketLoggingStatus: &types.BucketLoggingStatus{
			LoggingEnabled: &types.LoggingEnabled{TargetBucket: new("dst"), TargetPrefix: new("")},
		},
	}))(t)
	const body = "<Delete><Object><Key>k</Key><LastModifiedTime>never</LastModifiedTime></Object></Delete>"
	if a := f.anonymous("POST", "/src?delete", body, md5Header(body)); a.status != 400 {
		t.Errorf("an anonymous DeleteObjects with only malformed entries: got %d %s, want 400", a.status, a.body)
	}
	f.anonymous("GET", "/src/k?versionId=a%0Aforged%20line", "")
	_, lines := f.logsOf("dst", "", 3)
	if all := strings.Join(lines, "\n"); strings.Contains(all, "BATCH") ||
		!strings.Contains(all, " a%0Aforged%20line ") ||
		strings.Contains(all, "forged line") {
		t.Errorf("got the records %q, want none of a key, and the version escaped", lines)
	}
}
