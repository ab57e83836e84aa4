package iam

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOwnerOfImageMatchesByAliasOrByID(t *testing.T) {
	s, ctx := openRegion(t, 0), t.Context()
	_, root := s.Root()
	ann, key, err := s.CreateUser(ctx, "ann", CreateUserOptions{AccountID: root.Principal.AccountID})
	testutil.Must(t, err)
	launch := Request{
		Principal: testutil.MustGet(s.Secret(ctx, key.ID))(t).Principal, Action: "ec2:RunInstances", Resource: "*",
		Context: map[string][]string{"ec2:owner": {"amazon", "137112412989"}},
	}
	const allow, deny = `{"Effect":"Allow","Action":"*","Resource":"*"`, `{"Effect":"Deny","Action":"*","Resource":"*"`
	for owner, matches := range map[string]bool{"amazon": true, "137112412989": true, "111111111111": false} {
		when := func(operator string) string {
			return `,"Condition":{"` + operator + `":{"ec2:Owner":"` + owner + `"}}}`
		}
		for statements, want := range map[string]bool{
			allow + when("StringEquals"):                  matches,
			allow + "}," + deny + when("StringNotEquals"): matches,
			allow + when("StringNotEquals"):               !matches,
			allow + "}," + deny + when("StringEquals"):    !matches,
		} {
			text := `{"Version":"2012-10-17","Statement":[` + statements + `]}`
			testutil.Must(t, s.PutPolicy(ctx, ann.Holder(), "images", []byte(text)))
			if err := s.Authorize(ctx, launch); (err == nil) != want {
				t.Errorf("with %s: %v, want allowed: %t", statements, err, want)
			}
		}
	}
}
