package policy_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestRepeatedVariable checks that the memory for a decision is not the product of the sizes of the policy and the
// request.
func TestRepeatedVariable(t *testing.T) {
	const repeats = 1000
	resource := "arn:aws:s3:::" + strings.Repeat("${aws:UserAgent}", repeats)
	doc := testutil.MustGet(policy.Parse(
		[]byte(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"`+resource+`"}}`),
		policy.Identity))(t)
	for size, want := range map[int]policy.Decision{
		1: policy.Allowed, 2: policy.ImplicitDeny, 20000: policy.ImplicitDeny,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := doc.Evaluate(&policy.Request{
			Action: "s3:GetObject", Resource: "arn:aws:s3:::" + strings.Repeat("x", repeats),
			Context: map[string][]string{"aws:useragent": {strings.Repeat("x", size)}},
		})
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; got != want || used > 8<<20 {
			t.Errorf("a value of %d bytes: %v with %d bytes of memory, want %v", size, got, used, want)
		}
	}
}

func TestDecisionThatNeedsTooMuchWorkDenies(t *testing.T) {
	values := strings.Repeat(`"*${aws:UserAgent}b*",`, 700) + `"none"`
	doc := testutil.MustGet(policy.Parse([]byte(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},
		{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"StringLike":{"aws:Referer":[`+values+`]}}}]}`),
		policy.Identity))(t)
	for size, want := range map[int]policy.Decision{100: policy.Allowed, 5000: policy.ExplicitDeny} {
		r := &policy.Request{Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k", Context: map[string][]string{
			"aws:useragent": {strings.Repeat("a", size)}, "aws:referer": {strings.Repeat("a", 2*size)},
		}}
		for range 10 { // earlier decisions do not count
			if got := doc.Evaluate(r); got != want {
				t.Fatalf("with a user agent of %d bytes the decision is %v, want %v", size, got, want)
			}
		}
	}
}

func TestLooksAtSeesVariablesWithSpaces(t *testing.T) {
	for variable, want := range map[string]bool{
		"${s3:ExistingObjectTag/team}": true, "${ s3:ExistingObjectTag/team}": true,
		"${  s3:ExistingObjectTag/team , 'none' }": true, "${ aws:username}": false, "s3:ExistingObjectTag/team": false,
	} {
		for _, rest := range []string{
			`"Resource":"arn:aws:s3:::bucket/` + variable + `"`,
			`"Resource":"*","Condition":{"StringEquals":{"aws:UserAgent":"` + variable + `"}}`,
		} {
			text := `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*",` + rest + `}}`
			doc := testutil.MustGet(policy.Parse([]byte(text), policy.Identity))(t)
			if got := doc.LooksAt("s3:existingobjecttag/"); got != want {
				t.Errorf("LooksAt with %s is %t, want %t", rest, got, want)
			}
		}
	}
}
