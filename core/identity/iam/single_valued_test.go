package iam_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// publicIf returns a bucket policy that allows everybody everything under a condition.
func publicIf(t *testing.T, condition string) *policy.Document {
	return testutil.MustGet(policy.Parse([]byte(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*",`+
		`"Action":"*","Resource":"*","Condition":{`+condition+`}}}`), policy.Resource))(t)
}

func TestEachValueOfASingleValuedKeyIsDecidedAlone(t *testing.T) {
	type keys = map[string][]string
	const a, b = "aws:requesttag/a", "aws:requesttag/b"
	const both = `"StringLike":{"aws:RequestTag/a":"ok*","aws:RequestTag/b":"ok*"}`
	var many []string
	for i := range 500 {
		many = append(many, fmt.Sprint("ok", i))
	}
	s := fresh(t)
	for _, tc := range []struct {
		condition string
		keys      keys
		allowed   bool
	}{
		{both, keys{a: {"ok1", "ok2"}, b: {"ok1", "ok2"}}, true},
		{both, keys{a: {"ok1", "no"}, b: {"ok1", "ok2"}}, false},
		{both, keys{a: {"ok1", "ok2"}, b: {"no", "ok2"}}, false},
		{both, keys{a: {"ok1", "ok2"}, b: {"ok1", "ok2", "no"}}, false},
		{both, keys{a: many, b: {"ok"}, "aws:requesttag/unused": many}, true},
		{both, keys{a: many, b: many}, false}, // too many combinations
		{`"ForAnyValue:StringEquals":{"aws:TagKeys":"a"}`, keys{"aws:tagkeys": {"a", "b"}}, true},
		{`"ForAnyValue:StringEquals":{"id.example:amr":"a"}`, keys{"id.example:amr": {"a", "b"}}, true},
	} {
		err := s.Authorize(t.Context(), iam.Request{
			Principal: iam.Anonymous(), Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k",
			ResourceAccount: "111111111111", Policy: publicIf(t, tc.condition), Context: tc.keys,
		})
		if (err == nil) != tc.allowed || err != nil && iam.DenialOf(err) == nil {
			t.Errorf("%s with %.80s returned %v, want allowed = %v", tc.condition, fmt.Sprint(tc.keys), err, tc.allowed)
		}
	}
}

func TestExplicitDenyOfAnyValueWins(t *testing.T) {
	deny := testutil.MustGet(policy.Parse([]byte(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"*",`+
		`"Resource":"*","Condition":{"StringEquals":{"aws:RequestTag/a":"no"}}}}`), policy.Resource))(t)
	err := fresh(t).Authorize(t.Context(), iam.Request{
		Principal: iam.Anonymous(), Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k",
		ResourceAccount: "111111111111", Policy: deny, Context: map[string][]string{"aws:requesttag/a": {"ok", "no"}},
	})
	if !iam.ExplicitlyDenied(err) {
		t.Errorf("a request whose second value is denied returned %v, want an explicit deny", err)
	}
}

func TestOwnersAreTheOtherAccountsThatARequestReaches(t *testing.T) {
	s, never := fresh(t), publicIf(t, `"Bool":{"aws:SecureTransport":"true"}`)
	who := iam.Principal{AccountID: "111111111111", Root: true, Owners: &iam.Owners{Service: "sts"}}
	for _, r := range []iam.Request{
		{Action: "sts:AssumeRole", ResourceAccount: who.AccountID, Policy: never},
		{Action: "sts:AssumeRole", ResourceAccount: "222222222222"}, // nothing shows that the account exists
		{Action: "kms:Decrypt", ResourceAccount: "333333333333", Policy: never},
		{Action: "sts:AssumeRole", ResourceAccount: "444444444444", Policy: never},
		{Action: "sts:TagSession", ResourceAccount: "444444444444", Policy: never},
	} {
		r.Principal, r.Resource = who, "*"
		_ = s.Authorize(t.Context(), r) // a refused request counts too
	}
	if got, want := who.Owners.Accounts(), []string{"444444444444"}; !slices.Equal(got, want) {
		t.Errorf("the owners are %v, want %v", got, want)
	}
}
