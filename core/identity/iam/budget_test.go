package iam_test

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

type leavingClient struct{ left bool }

func (c *leavingClient) Disconnected() bool { return c.left }
func (*leavingClient) Charge(string) bool   { return true }

func TestDecisionsEndSoonAfterTheClientHasLeft(t *testing.T) {
	s, client := fresh(t), new(leavingClient)
	_, root := s.Root()
	root.Principal.Budget = &iam.Budget{Client: client}
	allowed := func() (n int) {
		for range 10_000 {
			if err := s.Authorize(t.Context(), iam.Request{Principal: root.Principal,
				Action: "s3:DeleteObject"}); err == nil {
				n++
			} else if errs.KindOf(err) != errs.Canceled || errs.OfServer(err) {
				t.Fatalf("got %v, want a cancellation", err)
			}
		}
		return n
	}
	if n := allowed(); n != 10_000 {
		t.Errorf("%d of 10,000 decisions were made for a client that waits", n)
	}
	client.left = true
	if allowed() > 100 {
		t.Error("more than 100 decisions were made for a client that has left")
	}
}

// member creates an account with a user who has a policy besides one that allows everything.
func member(t *testing.T, s *iam.Service, statement string) iam.Principal {
	ctx := t.Context()
	account, _, err := s.CreateUser(ctx, "owner-"+rand.Text(), iam.CreateUserOptions{})
	testutil.Must(t, err)
	user, key, err := s.CreateUser(ctx, "ann", iam.CreateUserOptions{AccountID: account.AccountID})
	testutil.Must(t, err)
	testutil.Must(t, s.PutPolicy(ctx, user.Holder(), "p", []byte(`{"Version":"2012-10-17","Statement":[`+
		`{"Effect":"Allow","Action":"*","Resource":"*"}`+statement+`]}`)))
	return testutil.MustGet(s.Secret(ctx, key.ID))(t).Principal
}

func TestVariablesAndTrustPoliciesCountAgainstTheBudget(t *testing.T) {
	s := fresh(t)
	who := member(t, s, `,{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"StringLike":{"aws:UserAgent":[`+
		strings.Repeat(`"${aws:Referer}${x}",`, 80)+`"b"]}}}`)
	role := testutil.MustGet(s.CreateRole(t.Context(), who.AccountID, "r", trust(who.AccountID), iam.RoleOptions{}))(t)
	keys := map[string][]string{"aws:useragent": {"a"}, "aws:referer": {strings.Repeat("a", 300)}}
	for name, decide := range map[string]func() error{
		"Authorize": func() error {
			return s.Authorize(t.Context(), iam.Request{Principal: who, Action: "s3:DeleteObject", Context: keys})
		},
		"AssumeRole": func() error {
			return second(s.Sessions.AssumeRole(t.Context(),
				iam.AssumeRole{Principal: who, Role: role.ARN, Session: "ann", Seconds: 3600, Context: keys}))
		},
	} {
		who.Budget = new(iam.Budget)
		n := 0
		for n < 1000 && decide() == nil {
			n++
		}
		if n == 0 || n > 200 {
			t.Errorf("%s: one budget has lasted for %d costly decisions, want 1 to 200", name, n)
		}
	}
}

func TestClosingAnAccountEndsItsSessionsInOtherAccounts(t *testing.T) {
	s, ctx := fresh(t), t.Context()
	first := member(t, s, "")
	c := iam.Credential{Principal: first}
	for range 2 {
		role := testutil.MustGet(s.CreateRole(ctx, member(t, s, "").AccountID, "r", trust(c.Principal.AccountID),
			iam.RoleOptions{}))(t)
		testutil.Must(t, s.PutPolicy(ctx, role.Holder(), "p", document("Allow", "*")))
		c = testutil.MustGet(s.Sessions.AssumeRole(ctx,
			iam.AssumeRole{Principal: c.Principal, Role: role.ARN, Session: "ann", Seconds: 3600}))(t)
	}
	live := s.Live(&c)
	for _, closed := range []bool{false, true, false} {
		testutil.Must(t, s.SetClosed(ctx, first.AccountID, closed))
		if _, err := live.Principal(ctx); (err != nil) != closed {
			t.Errorf("with its first account closed = %t, a session at the end of a chain got %v", closed, err)
		}
	}
}
