package object

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// PublicAccess returns the public access block of a bucket.
func (s *ConfigService) PublicAccess(
	ctx context.Context, who iam.Principal, bucket string,
) (bucketconfig.PublicAccessBlock, error) {
	return readConfig(ctx, s, who, bucket, ConfigPublicAccess, parseJSON[bucketconfig.PublicAccessBlock])
}

// PutPublicAccess sets the public access block of a bucket.
func (s *ConfigService) PutPublicAccess(
	ctx context.Context, who iam.Principal, bucket string, p bucketconfig.PublicAccessBlock,
) error {
	return s.putJSON(ctx, who, bucket, ConfigPublicAccess, p)
}

// PolicyIsPublic reports whether the policy of a bucket grants something to everyone.
func (s *ConfigService) PolicyIsPublic(ctx context.Context, who iam.Principal, bucket string) (bool, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, actGetPolicyStatus, bucket)
	// In this compatibility dialect, a public ACL also counts, and a missing policy is not an error.
	if err == nil && s.dialect.PolicyStatusOfACL {
		return b.settings.public || b.settings.ownership.aclsEnabled() && b.settings.acl.public(), nil
	}
	if err == nil && b.settings.policy == nil {
		r := ConfigPolicy.rule()
		err = errs.New(errs.NotFound, r.absent, "%s", r.message).On(bucket)
	}
	if err != nil {
		return false, failed("object.PolicyIsPublic", bucket, err)
	}
	return b.settings.public, nil
}

// checkPolicyOwner refuses access to the policy of a bucket to all accounts but the owner's. A policy can allow these
// actions to other accounts, but without effect. Source: S3 API reference, GetBucketPolicy, PutBucketPolicy,
// DeleteBucketPolicy ("returns a 405 Method Not Allowed error").
func checkPolicyOwner(who *iam.Principal, b *bucket, k BucketConfig) error {
	if k != ConfigPolicy || !who.Anonymous && who.AccountID == b.Owner.AccountID {
		return nil
	}
	return errs.New(errs.Invalid, PolicyOfOthers,
		"The specified method is not allowed against this resource.").On(b.Name)
}

// putPolicy stores a policy. It must be well-formed, must be about b, and must not be public if public policies are
// blocked. With ifUnchanged, it fails with errPolicyChanged unless the current policy is the one in b.
func (s *ConfigService) putPolicy(ctx context.Context, b *bucket, data []byte, ifUnchanged bool) error {
	d := s.dialect
	doc, err := policy.ParseLeniently(data, policy.Resource,
		policy.Lenience{Tenants: d.TenantPrincipals, NoResource: d.StatementsWithoutResource, SameSids: d.RepeatedSids})
	if err == nil {
		err = doc.CheckEnforceable(ctx)
	}
	if err != nil {
		return malformedPolicy(whichStatement.ReplaceAllString(err.Error(), ""))
	}
	for i := range doc.Statements {
		if err := checkStatement(b.Name, &doc.Statements[i], d.PolicyNamesUnchecked); err != nil {
			return err
		}
	}
	// Store the principals' unique IDs, so that a user or role recreated under the same name gains no access.
	named, err := s.iam.Named(ctx, doc)
	if err != nil {
		return err
	}
	ids, err := json.Marshal(named)
	if err != nil {
		return err
	}
	data = slices.Concat(data, []byte{0}, ids) // NUL is a safe separator: no policy contains one
	return s.catalog.writeBucketConfig(ctx, b, ConfigPolicy, data, func(st *bucketConfigs) error {
		if ifUnchanged && !bytes.Equal(st.docs[ConfigPolicy], b.settings.docs[ConfigPolicy]) {
			return errPolicyChanged
		}
		if st.access.BlockPublicPolicy && doc.Public() {
			return errs.New(errs.Denied, iam.AccessDenied, "Access Denied").On(b.Name)
		}
		return nil
	})
}

var errPolicyChanged = errors.New("the policy of the bucket has changed")

// AddPolicyStatement appends a statement, given as JSON, to the policy of a bucket, unless the policy has it. The
// principal must be allowed to get and to put the policy. No concurrent change of the policy is undone.
func (s *ConfigService) AddPolicyStatement(
	ctx context.Context, who iam.Principal, bucket string, statement []byte,
) error {
	err := errPolicyChanged
	for n := 0; n < controlstore.MaxAttempts && errors.Is(err, errPolicyChanged); n++ {
		err = s.addPolicyStatement(ctx, &who, bucket, statement)
	}
	return failed("object.AddPolicyStatement", bucket, err)
}

func (s *ConfigService) addPolicyStatement(ctx context.Context, who *iam.Principal, name string, added []byte) error {
	b, err := s.access.authorizeBucket(ctx, who, actPutPolicy, name, "")
	if err != nil {
		return err
	}
	text, err := s.iam.WithCurrentNames(string(b.settings.docs[ConfigPolicy]), b.settings.named)
	if err != nil {
		return err
	}
	text = cmp.Or(text, `{"Version":"2012-10-17","Statement":[]}`)
	var doc map[string]json.RawMessage
	if err := cmp.Or(s.access.allow(ctx, who, actGetPolicy, b, ""),
		checkPolicyOwner(who, b, ConfigPolicy)); err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), &doc); err != nil || strings.Contains(text, string(added)) {
		return err
	}
	var statements []json.RawMessage
	if json.Unmarshal(doc["Statement"], &statements) != nil { // a single statement needs no list
		statements = append(statements, doc["Statement"])
	}
	if doc["Statement"], err = json.Marshal(append(statements, added)); err != nil {
		return err
	}
	data, err := json.Marshal(doc)
	if err != nil {
		return err
	} else if len(data) > ConfigPolicy.rule().limit {
		return malformedPolicy("The policy would exceed its maximum size.")
	}
	return s.putPolicy(ctx, b, data, true)
}

// whichStatement matches the text that the parser puts in front of its messages. Amazon's messages do not have it.
var whichStatement = regexp.MustCompile(`^(statement \d+: )?` + policy.ErrMalformed.Error() + ": ")

func malformedPolicy(msg string) error { return errs.New(errs.Invalid, MalformedPolicy, "%s", msg) }

// existingTag is the prefix of the condition keys for tags of existing objects.
const existingTag = iam.ExistingObjectTag

// policyFor returns the policy that applies to a principal in b. The root user of the owning account can always correct
// a policy that denies it access. A restricted public policy grants nothing to other accounts, but can still deny them
// what an access control list grants.
func (b *bucket) policyFor(who *iam.Principal, action string) *policy.Document {
	st := b.settings
	if st.policy == nil {
		return nil
	}
	own := !who.Anonymous && who.AccountID == b.Owner.AccountID
	switch {
	case own && who.Root && (action == actGetPolicy || action == actPutPolicy || action == actDeletePolicy):
		return nil
	case own && who.Root && b.rootReadsDespitePolicy(action):
		return nil
	case !own && who.Service == "" && st.public && st.access.RestrictPublicBuckets:
		return st.denials
	}
	return st.policy
}

// requestTags returns the condition keys for the tags in a request.
func requestTags(tags []tagging.Tag) map[string][]string {
	if len(tags) == 0 {
		return nil
	}
	c := make(map[string][]string, len(tags)+1)
	var names []string
	for _, t := range tags {
		iam.AddTagCondition(c, "s3:requestobjecttag/", t.Key, t.Value)
		names = append(names, t.Key)
	}
	c["s3:requestobjecttagkeys"] = names
	return c
}
