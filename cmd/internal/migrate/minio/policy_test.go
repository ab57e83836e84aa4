package minio

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/migrate"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestTranslatedPolicyAllowsNoMoreThanMinIO(t *testing.T) {
	const all = "Allow Action * Resource *;"
	for _, tc := range []struct{ statements, denied, allowed string }{
		{all + "Deny Action DeleteObject Resource b/*", "DeleteObjectVersion b/k", "PutObject b/k"},
		{all + "Deny Action *Object Resource b/*", "GetObjectVersion b/k", "ListBucket b"},
		{all + "Deny Action PutObjectTagging Resource b/*", "PutObjectVersionTagging b/k", "PutObject b/k"},
		{all + "Deny Action GetObjectVersion Resource b/*", "GetObject b/k", "PutObject b/k"},
		{all + "Deny Action * Resource b/*", "PutLifecycleConfiguration b", "ListBucket bb"},
		{all + "Deny Action * Resource b/k", "PutObject b/k/", "ListBucket b"},
		{all + "Deny Action * Resource b/${aws:userid}/*", "PutObject b/ann/k", "PutObject b/bob/k"},
		{all + "Deny Action PutBucketPolicy Resource b", "PutBucketAcl b", "PutBucketTagging b"},
		{all + "Deny NotAction *Version Resource b/*", "DeleteObjectVersion b/k", "PutObject c/k"},
		{all + "Deny Action * NotResource *s", "ListBucket logs", "GetObject b/logs"},
		{"Allow Action * Resource b/*", "ListBucket bb", "ListBucket b"},
		{"Allow Action * Resource *s/*", "GetObject b/logs", "ListBucket logs"},
		{"Allow Action * Resource b/k*", "GetObjectAcl b/k", "GetObject b/k"},
		{"Allow Action PutObject Resource b/*", "PutObjectTagging b/k", "PutObject b/k"},
		{"Allow NotAction DeleteObject Resource b/*", "DeleteObjectVersion b/k", "GetObjectVersion b/k"},
		{"Allow Action * NotResource b/*", "DeleteBucket b", "DeleteBucket c"},
		{"Allow Action *Version* Resource *", "DeleteObjectVersion b/k", "ListBucketVersions b"},
	} {
		var statements []string
		for s := range strings.SplitSeq(tc.statements, ";") {
			w := strings.Fields(s)
			statements = append(statements,
				fmt.Sprintf(`{"Effect":%q,%q:"s3:%s",%q:"arn:aws:s3:::%s"}`, w[0], w[1], w[2], w[3], w[4]))
		}
		text := Identities(migrate.NewRun(migrate.Options{}), map[string][]byte{
			"policies.json": []byte(`{"p":{"Statement":[` + strings.Join(statements, ",") + `]}}`),
		}, "", "").Policies["p"]
		document := testutil.MustGet(policy.Parse([]byte(text), policy.Identity))(t)
		for request, want := range map[string]bool{tc.denied: false, tc.allowed: true} {
			name, resource, _ := strings.Cut(request, " ")
			if got := document.Evaluate(&policy.Request{
				Action: "s3:" + name, Resource: "arn:aws:s3:::" + resource,
				Context: map[string][]string{"aws:username": {"ann"}},
			}); (got == policy.Allowed) != want {
				t.Errorf("%s has become %s, want %s allowed=%t", tc.statements, text, request, want)
			}
		}
	}
}

func TestKeysThatMinIORefusesGetNoRights(t *testing.T) {
	got := Identities(migrate.NewRun(migrate.Options{}), map[string][]byte{
		"users.json":         []byte(`{"ann":{"secretKey":"s"},"bob":{"secretKey":"s"}}`),
		"groups.json":        []byte(`{"g":{"status":"disabled","members":["bob"]}}`),
		"user_mappings.json": []byte(`{"ann":{"policy":"readwrite,p"},"bob":{"policy":"readwrite"}}`),
		"policies.json": []byte(`{"p":{"Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"*",
			"Condition":{"StringEquals":{"aws:username":"ann"}}}]}}`),
		"svcaccts.json": []byte(`{"of-ann":{"parent":"ann"},"of-bob":{"parent":"bob"},
			"empty":{"parent":"root","sessionPolicy":{"Version":"2012-10-17"}}}`),
	}, "root", "password")
	var active []string
	for _, u := range got.Users {
		if !u.Disabled && got.Policies[u.Boundary] != noPermissions {
			active = append(active, u.Name)
		}
	}
	if want := []string{"ann", "root"}; !slices.Equal(active, want) {
		t.Errorf("the users %v have rights, want %v", active, want)
	}
}

func TestExistingTagsAllowOnlyWhereMinIOSawThem(t *testing.T) {
	const all, tag = `"Action":"s3:*","Resource":"arn:aws:s3:::*"`, `{"s3:ExistingObjectTag/a":"b"}`
	for _, statements := range []string{
		`{"Effect":"Allow",` + all + `,"Condition":{"StringEquals":` + tag + `}}`,
		`{"Effect":"Allow",` + all + `},{"Effect":"Deny",` + all + `,"Condition":{"StringNotEquals":` + tag + `}}`,
	} {
		text := Identities(migrate.NewRun(migrate.Options{}), map[string][]byte{
			"policies.json": []byte(`{"p":{"Statement":[` + statements + `]}}`),
		}, "", "").Policies["p"]
		document := testutil.MustGet(policy.Parse([]byte(text), policy.Identity))(t)
		for request, want := range map[string]bool{
			"GetObject": true, "DeleteObjectTagging": true, "PutObjectTagging s3:requestobjecttag/a": true,
			"PutObjectTagging": false, "PutObjectAcl": false, "PutObjectRetention": false,
			"GetObjectAttributes": false, "GetObject CopyObject": false, "GetObject SelectObjectContent": false,
			"GetObject GetObjectAttributes": false, "GetObject HeadObject": true,
		} {
			name, key, _ := strings.Cut(request, " ")
			if got := document.Evaluate(&policy.Request{
				Action: "s3:" + name, Resource: "arn:aws:s3:::b/k",
				Context: map[string][]string{"s3:existingobjecttag/a": {"b"}, key: {"b"}, "aureole:s3operation": {key}},
			}); (got == policy.Allowed) != want {
				t.Errorf("%s has become %s, want %s allowed=%t", statements, text, request, want)
			}
		}
	}
}
