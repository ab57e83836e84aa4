package policy_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The messages, and which of several faults is reported, are those in LocalStack's recordings of CreatePolicy at AWS.
func TestGrammarHasIAMsMessageForEachFault(t *testing.T) {
	const (
		syntax, legacy = "Syntax errors in policy.", "The policy failed legacy parsing"
		version        = "Policy document must be version 2012-10-17 or greater."
		deny           = `"Effect":"Deny",`
		ok             = deny + `"Action":"s3:*","Resource":"*"`
	)
	of := func(statements ...string) string {
		return `{"Version":"2012-10-17","Statement":[{` + strings.Join(statements, "},{") + `}]}`
	}
	action := func(a string) string { return of(deny + `"Resource":"*","NotAction":` + a) }
	resource := func(r string) string { return of(deny + `"Action":"*","Resource":` + r) }
	condition := func(c string) string { return of(ok + `,"Condition":` + c) }
	date := func(d string) string { return condition(`{"DateLessThan":{"aws:CurrentTime":"` + d + `"}}`) }
	for want, documents := range map[string][]string{
		syntax: {
			"", "null", "[]", "text", of(ok) + "{}", `{"Version":"2012-10-17"}`, `{"Statement":[]}`,
			`{"Statement":["text"]}`, `{"Version":"2026-01-01","Statement":{` + ok + `}}`,
			`{"Id":7,"Statement":{` + ok + `}}`, `{"statement":{` + ok + `}}`, of(ok + `,"Comment":""`),
			of(ok + `,"Sid":null`), of(ok + `,"Effect":"Allow"`), of(ok + `,"NotAction":[]`),
			of(ok + `,"NotResource":"*"`), of(`"Effect":"Perhaps"`), of(`"Action":"*","Resource":"*"`),
			action(`[["*"]]`), resource(`["books",{}]`), condition(`[]`), condition(`{"Bool":true}`),
			condition(`{"Boolean":{"a":true}}`), condition(`{"Bool":{"a":{}}}`), condition(`{"Bool":{"a":null}}`),
		},
		version: {`{"Statement":{"Effect":"deny"}}`, `{"Version":"2008-10-17","Statement":{` + ok + `}}`},
		legacy: {
			of(`"Effect":"deny"`), of(deny + `"Resource":"arn:aws:s3::books/*"`), resource(`"arn:aws::::books"`),
			date("soon"), date("2026-13"), date("2026-01-02T3:04+1"), date("99999999999999999999"),
		},
		"Policy document should not specify a principal.":        {of(ok + `,"NotPrincipal":"*"`)},
		"Statement IDs (SID) in a single policy must be unique.": {of(ok+`,"Sid":"a"`, deny+`"Sid":"a"`)},
		"Statement IDs (SID) must be alpha-numeric.":             {of(ok + `,"Sid":"a b"`)},
		"Policy statement must contain actions.":                 {of(ok, `"Effect":"Deny"`), action(`[]`)},
		"Policy statement must contain resources.":               {of(deny + `"Action":"Get"`), resource(`[]`)},
		"Actions/Conditions must be prefaced by a vendor, e.g.,": {action(`"GetObject"`), action(`""`)},
		"Actions/Condition can contain only one colon.":          {action(`"s3::GetObject"`)},
		"Vendor s 3 is not valid":                                {action(`"s 3:GetObject"`)},
		`Resource books must be in ARN format or "*".`:           {of(deny + `"Action":"Get","Resource":"books"`)},
		`Resource *books must be in ARN format or "*".`:          {resource(`"*books"`)},
		"Resource vendor must be fully qualified and cannot":     {resource(`"arn:aws"`), resource(`"arn:aws:*:::a"`)},

		`Partition "awz" is not valid for resource "arn:awz:s3:::books".`: {resource(`"arn:awz:s3:::books"`)},
		`Partition "s3" is not valid for resource "arn:s3:::books:*".`:    {resource(`"aws:s3:::books"`)},
		"Resource arn:aws:s3:a::b can not contain region information.":    {resource(`"arn:aws:s3:a::b"`)},
		`IAM resource path must either be "*", root, or start with user/`: {
			resource(`"arn:aws:iam::*:users/*"`), resource(`"arn:aws:iam::*:role"`),
		},
		"": {
			of(ok+`,"Sid":""`, ok+`,"Sid":""`), action(`"new.service:some-action"`), action(`"*:*"`),
			resource(`["arn:aws:iam::*:root","arn:aws:iam::*:*","arn:*:iam::*:user/${aws:username}"]`),
			condition(`{"Unknown":{}}`), condition(`{"DateGreaterThan":{"aws:CurrentTime":[]}}`),
			date("2026-05"), date("2026-01-02t3:04:05.6+07"), date("-1"), date("${aws:TokenIssueTime}"),
		},
	} {
		for _, text := range documents {
			err := policy.CheckGrammar([]byte(text), true)
			if err == nil {
				_, err = policy.ParseLeniently([]byte(text), policy.Identity, policy.Lenience{IAM: true})
			}
			if (err == nil) != (want == "") ||
				err != nil && (!errors.Is(err, policy.ErrMalformed) || !strings.Contains(err.Error(), ": "+want)) {
				t.Errorf("%s: got %v, want %q", text, err, want)
			}
		}
	}
	if err := policy.CheckGrammar([]byte(`{"Statement":{`+ok+`}}`), false); err != nil {
		t.Errorf("an inline policy without a version: got %v, want no error", err)
	}
}

func TestConditionsThatOnlyIAMAcceptsHaveAMeaning(t *testing.T) {
	for condition, want := range map[string]bool{
		`"StringEquals":{"time":[]}`: false, `"StringNotEquals":{"time":[]}`: true, `"Null":{"time":[]}`: false,
		`"Null":{"absent":[]}`: false, `"Unknown":{}`: true,
		`"DateEquals":{"time":"2026-05"}`: true, `"DateEquals":{"time":"2026-5-1T2:30+0230"}`: true,
		`"DateEquals":{"time":"2026-5-1T2:30"}`: false,
	} {
		text := `{"Statement":{"Effect":"Allow","Action":"*","Resource":"*","Condition":{` + condition + `}}}`
		doc := testutil.MustGet(policy.ParseLeniently([]byte(text), policy.Identity, policy.Lenience{IAM: true}))(t)
		r := policy.Request{Action: "s3:GetObject", Context: map[string][]string{"time": {"2026-05-01T00:00:00Z"}}}
		if got := doc.Evaluate(&r) == policy.Allowed; got != want {
			t.Errorf("%s: got %t, want %t", condition, got, want)
		}
	}
}

func TestATagInAnotherCaseGainsNothing(t *testing.T) {
	const all = `"Action":"*","Resource":"*"`
	for _, statements := range []string{
		`{"Effect":"Allow",` + all + `,"Condition":{"StringEquals":{"aws:ResourceTag/team":"dev"}}}`,
		`{"Effect":"Allow",` + all + `},{"Effect":"Deny",` + all +
			`,"Condition":{"StringNotEquals":{"aws:ResourceTag/team":"dev"}}}`,
	} {
		text := []byte(`{"Statement":[` + statements + `]}`)
		doc := testutil.MustGet(policy.ParseLeniently(text, policy.Identity, policy.Lenience{IAM: true}))(t)
		for _, values := range [][]string{{"dev", "dev"}, {"finance", "dev"}, {"dev", "finance"}} {
			r := policy.Request{Action: "s3:GetObject", Context: map[string][]string{"aws:resourcetag/team": values}}
			if got, want := doc.Evaluate(&r) == policy.Allowed, values[0] == values[1]; got != want {
				t.Errorf("%s for the values %q: allowed = %t, want %t", statements, values, got, want)
			}
		}
	}
}
