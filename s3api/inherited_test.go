package s3api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/systembucket"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/s3api"
)

// deny lets the user walker do everything but an action, if a condition key has a value or the key is "".
func (w *walker) deny(action, key, value string) {
	condition := ""
	if key != "" {
		condition = fmt.Sprintf(`,"Condition":{"ForAnyValue:StringLike":{%q:%q}}`, key, value)
	}
	w.grant("walker", allowAll+`,{"Effect":"Deny","Action":"`+action+`","Resource":"*"`+condition+`}`)
}

// Each Deny must stop a source that has the value, and no source that lacks it.
func TestInheritedValuesAreDecidedAsIfNamed(t *testing.T) {
	w := newWalker(t)
	w.must("PUT", "/bkt", "", "x-amz-object-ownership: ObjectWriter")
	const (
		tagged, public, annotated = "x-amz-tagging: team=finance", "x-amz-acl: public-read", "annotated: true"
		granted                   = `x-amz-grant-read-acp: uri="http://acs.amazonaws.com/groups/s3/LogDelivery"`
	)
	for _, tc := range []struct {
		header, action, key, value string
		copied                     bool // a copy keeps the value too
	}{
		{tagged, "s3:PutObjectTagging", "", "", true},
		{tagged, "s3:GetObjectTagging", "", "", true},
		{tagged, "s3:PutObjectTagging", "s3:RequestObjectTag/team", "finance", true},
		{tagged, "s3:PutObject", "s3:RequestObjectTag/team", "finance", true},
		{tagged, "s3:PutObject", "s3:RequestObjectTagKeys", "team", true},
		{annotated, "s3:GetObjectAnnotation", "", "", true},
		{annotated, "s3:PutObjectAnnotation", "s3:annotation-prefix", "n", true},
		{public, "s3:PutObjectAcl", "", "", false},
		{public, "s3:PutObject", "s3:x-amz-acl", "public-read", false},
		{granted, "s3:PutObjectAcl", "s3:x-amz-grant-read-acp", "*LogDelivery*", false},
		{"x-amz-storage-class: STANDARD_IA", "s3:PutObject", "s3:x-amz-storage-class", "STANDARD_IA", false},
		{"x-amz-website-redirect-location: /x", "s3:PutObject", "s3:x-amz-website-redirect-location", "/x", false},
		{"x-amz-server-side-encryption: aws:kms", "s3:PutObject", "s3:x-amz-server-side-encryption", "aws:kms", false},
	} {
		for _, has := range []bool{true, false} {
			if !has {
				w.must("PUT", "/bkt/source", "x")
			} else {
				w.must("PUT", "/bkt/source", "x", tc.header)
				if tc.header == annotated {
					w.must("PUT", "/bkt/source?annotation&annotationName=n", "x")
				}
			}
			w.deny(tc.action, tc.key, tc.value)
			put := call{Row: s3api.Row{Method: "PUT", Signed: true}, path: "/bkt/k"}
			check := func(what string, c call, refused bool) {
				if a := w.try(c); refused && a.status != 403 || !refused && a.status != 200 {
					t.Errorf("%s, %+v, the source has the value: %t: got %d %.200s, want a refusal: %t", what, tc, has,
						a.status, a.body, refused)
				}
			}
			check("copy", put.withHeaders("x-amz-copy-source: bkt/source"), has && tc.copied)
			rename := put.withParams("renameObject=").withHeaders("x-amz-rename-source: source")
			check("rename", rename, has)
			if has {
				w.deny(tc.action, "s3:RequestObjectTag/team", "other")
				check("rename under another Deny", rename, false)
			}
		}
	}

	w.must("PUT", "/bkt/source", "x", public)
	w.must("PUT", "/bkt?publicAccessBlock",
		enclose("PublicAccessBlockConfiguration", enclose("BlockPublicAcls", "true")))
	if a := w.do("PUT", "/bkt/k?renameObject", "", "x-amz-rename-source: source"); a.status != 403 {
		t.Errorf("renaming a public object where public ACLs are blocked: got %d %s, want 403", a.status, a.body)
	}
}

// CreateStoreImageTask creates an upload for a principal whose request had no headers of S3.
func TestTagsOfAnUploadByAnotherServiceHaveConditionKeys(t *testing.T) {
	w := newWalker(t)
	w.must("PUT", "/bkt", "")
	w.deny("s3:PutObjectTagging", "s3:RequestObjectTag/team", "finance")
	who := testutil.MustGet(w.iam.Credential(t.Context(), w.keyID, "", time.Now()))(t).Principal
	for team, refused := range map[string]bool{"finance": true, "dev": false} {
		_, err := w.objects.Uploads.CreateUpload(t.Context(), who,
			&object.CreateUploadInput{Bucket: "bkt", Key: "k", Tags: []tagging.Tag{{Key: "team", Value: team}}})
		if refused && errs.KindOf(err) != errs.Denied || !refused && err != nil {
			t.Errorf("CreateUpload with team=%s: got %v, want a refusal: %t", team, err, refused)
		}
	}
}

func TestUploadByAnotherServiceIsNoConditionalWrite(t *testing.T) {
	w := newWalker(t)
	w.must("PUT", "/bkt", "")
	w.grant("walker", allowAll+`, {"Effect": "Deny", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::bkt/guarded",
		"Condition": {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}}`)
	who := testutil.MustGet(w.iam.Credential(t.Context(), w.keyID, "", time.Now()))(t).Principal
	system := testutil.MustGet(systembucket.Open(t.Context(),
		systembucket.Config{Buckets: w.objects.Buckets, Objects: w.objects, Uploads: w.objects.Uploads}))(t)
	for key, refused := range map[string]bool{"guarded": true, "other": false} {
		to := records.Location{Bucket: "bkt", Key: key, Size: 1}
		err := system.Upload(t.Context(), who, to, strings.NewReader("x"), nil)
		if refused && errs.KindOf(err) != errs.Denied || !refused && err != nil {
			t.Errorf("an upload to the key %s: got %v, want a refusal: %t", key, err, refused)
		}
	}
}
