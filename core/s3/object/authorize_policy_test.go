package object_test

import (
	"context"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// denying also refuses the requests that the policy of a bucket denies to everybody.
type denying struct{ lists }

func (d denying) Authorize(ctx context.Context, r iam.Request) error {
	q := policy.Request{Action: r.Action, Resource: r.Resource, Context: r.Context}
	if r.Policy.Evaluate(&q) == policy.ExplicitDeny {
		return errs.New(errs.Denied, iam.AccessDenied, "Access Denied")
	}
	return d.lists.Authorize(ctx, r)
}

func TestRestrictedPublicPolicyStillDeniesWhatAnACLGrants(t *testing.T) {
	w := newWorld(t, func(c *object.Config) { c.IAM = denying{lists{c.IAM.(*rules)}} })
	testutil.MustGet(w.Buckets.CreateBucket(ctx, alice,
		object.CreateBucketInput{Name: "bkt", Ownership: new(object.ObjectWriter)}))(t)
	for _, key := range []string{"open", "secret"} {
		w.put("bkt", key, []byte(key))
		testutil.MustGet(w.PutObjectACL(ctx, alice, "bkt", key, "", &object.ACLInput{Canned: "public-read"}))(t)
	}
	testutil.Must(t, w.Configs.PutBucketConfig(ctx, alice, "bkt", object.ConfigPolicy, []byte(`{"Statement":[
		{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/*"},
		{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/secret"}]}`)))
	testutil.Must(t, w.Configs.PutPublicAccess(ctx, alice, "bkt",
		bucketconfig.PublicAccessBlock{RestrictPublicBuckets: true}))
	for _, who := range []iam.Principal{bob, iam.Anonymous()} {
		testutil.MustGet(w.Head(ctx, who, &object.GetInput{Bucket: "bkt", Key: "open"}))(t)
		_, err := w.Head(ctx, who, &object.GetInput{Bucket: "bkt", Key: "secret"})
		wantErr(t, err, errs.Denied, iam.AccessDenied)
	}
}

// An object gets a tag that protects it, after a request has read its row for the authorization.
func TestAuthorizationCoversTheVersionThatIsChanged(t *testing.T) {
	var then func()
	w := newWorld(t, func(c *object.Config) {
		c.IAM, c.Store = denying{lists{c.IAM.(*rules)}}, interleavingStore{c.Store, &then}
	})
	w.bucket("bkt")
	testutil.Must(t, w.Configs.PutBucketConfig(ctx, alice, "bkt", object.ConfigPolicy, []byte(`{"Statement":{
		"Effect":"Deny","Principal":"*","Resource":"arn:aws:s3:::bkt/*",
		"Action":["s3:GetObject","s3:DeleteObjectTagging","s3:DeleteObjectAnnotation","s3:UpdateObjectEncryption"],
		"Condition":{"StringEquals":{"s3:ExistingObjectTag/secret":"yes"}}}}`)))
	master := testutil.MustGet(w.keys.CreateKey(ctx, kms.NewKey{Account: alice.AccountID}))(t)
	for key, change := range map[string]func(key string) error{
		"tags": func(key string) error { _, err := w.DeleteTagging(ctx, alice, "bkt", key, ""); return err },
		"name": func(key string) error {
			return w.Rename(ctx, alice, &object.RenameInput{Bucket: "bkt", Source: key, Key: "renamed"})
		},
		"annotation": func(key string) error {
			_, err := w.Annotations.DeleteAnnotation(ctx, alice,
				&object.AnnotationInput{Bucket: "bkt", Key: key, Name: "a"})
			return err
		},
		"encryption": func(key string) error {
			return w.UpdateEncryption(ctx, alice,
				&object.UpdateEncryptionInput{Bucket: "bkt", Key: key, KeyARN: master.ARN})
		},
	} {
		put := func() {
			testutil.MustGet(w.Put(ctx, alice, &object.PutInput{
				Bucket: "bkt", Key: key, Body: strings.NewReader("x"), Size: 1, Encryption: methods["SSE-S3"],
			}))(t)
			w.annotate("bkt", key, "", "a", "text")
		}
		put()
		testutil.Must(t, change(key))
		put()
		then = func() {
			testutil.MustGet(w.PutTagging(ctx, alice, "bkt", key, "", []tagging.Tag{{Key: "secret", Value: "yes"}}))(t)
		}
		err := change(key)
		t.Run(key, func(t *testing.T) { wantErr(t, err, errs.Denied, iam.AccessDenied) })
	}
}
