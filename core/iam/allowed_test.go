package iam_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/iam"
)

func TestAlwaysAllowed(t *testing.T) {
	ctx, s := t.Context(), fresh(t)
	_, root := s.Root()
	account := root.Principal.AccountID
	user, key, err := s.CreateUser(ctx, "sam", iam.CreateUserOptions{AccountID: account})
	if err != nil {
		t.Fatal(err)
	}
	const (
		arn    = "arn:aws:s3:::"
		allow  = `{"Effect":"Allow","Action":"s3:Get*",`
		all    = allow + `"Resource":"*"}`
		secure = `"Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"true"}}}`
	)
	for i, tc := range []struct{ statements, session, boundary, want string }{
		{statements: all, want: "a/k b/ b/k b/z b/? bb/k"},
		{statements: allow + `"Resource":["@b/k*","@b/*","@c/*"]}`, want: "b/ b/k b/z b/?"},
		{statements: allow + `"Resource":["@b/","@b/?*","@b/*x"]}`},
		{statements: allow + `"NotResource":"@b/*"}`},
		{statements: allow + secure},
		{statements: all + `,{"Effect":"Deny","NotAction":"iam:*",` + secure},
		{statements: all, session: string(document("Allow", "ec2:*"))},
		{statements: all, boundary: "arn:aws:iam::aws:policy/IAMReadOnlyAccess"},
	} {
		holder := iam.Holder{Kind: iam.KindRole, Account: account, Name: fmt.Sprint("role", i)}
		var options iam.RoleOptions
		options.Boundary = tc.boundary
		role := must(s.CreateRole(ctx, account, holder.Name, trust(user.ARN), options))
		text := `{"Version":"2012-10-17","Statement":[` + strings.ReplaceAll(tc.statements, "@", arn) + "]}"
		if err := s.PutPolicy(ctx, holder, "p", []byte(text)); err != nil {
			t.Fatal(err)
		}
		in := iam.AssumeRole{Principal: must(s.Secret(ctx, key.ID)).Principal, Role: role.ARN, Session: "work", Seconds: 900}
		in.Policy = tc.session
		c := must(s.Sessions.AssumeRole(ctx, in))
		allowed := func(action, owner string) string {
			var names []string
			for _, name := range strings.Fields("a/k b/ b/k b/z b/? bb/k") {
				if c.Principal.AlwaysAllowed(action, owner, arn+name) {
					names = append(names, name)
				}
			}
			return strings.Join(names, " ")
		}
		eventually(t, func() bool { // any change of the directory, even a late notice of one, ends the fast path
			c = must(s.Credential(ctx, c.Principal.AccessKeyID, c.SessionToken.Reveal(), time.Now()))
			return allowed("s3:GetObject", account) == tc.want
		})
		if got := allowed("s3:PutObject", account) + allowed("s3:GetObject", "111122223333"); got != "" {
			t.Errorf("%s: another action or account: %s", text, got)
		}
		if err := s.PutPolicy(ctx, holder, "q", document("Deny", "s3:*")); err != nil {
			t.Fatal(err)
		}
		if got := allowed("s3:GetObject", account); got != "" {
			t.Errorf("%s: after a deny: %s", text, got)
		}
	}
}
