package iam_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestSessionLimitsHoldOnOtherNodes shows that the limits of a session hold on another node, and in work that the
// server does for it later.
func TestSessionLimitsHoldOnOtherNodes(t *testing.T) {
	ctx, c := t.Context(), newCloud()
	st := c.store(t)
	s := open(t, c.config(t, st))
	_, root := s.Root()
	account := root.Principal.AccountID
	limit := testutil.MustGet(
		s.CreateManagedPolicy(ctx, account, "limit", "", document("Allow", "s3:Get*"), iam.Options{}))(t)
	other := open(t, c.config(t, st))
	made := testutil.MustGet(
		s.Sessions.FederationToken(ctx, root.Principal, "guest", 7200,
			iam.SessionOptions{PolicyARNs: []string{limit.ARN}}, nil))(t)
	if left := time.Until(made.Expires); left > time.Hour {
		t.Errorf("a session of the root lasts %v, want at most an hour", left)
	}
	p := testutil.MustGet(other.Credential(ctx, made.Principal.AccessKeyID, made.SessionToken.Reveal(), time.Now()))(t).
		Principal
	if strings.Contains(other.SerializePrincipal(&p), made.Secret.Reveal()) {
		t.Error("the stored form of a session has its secret")
	}
	may := func(p iam.Principal, action string) bool {
		return other.Authorize(ctx, iam.Request{Principal: p, Action: action, Resource: "arn:aws:s3:::b/k"}) == nil
	}
	for name, p := range map[string]iam.Principal{
		"token": p, "reference": testutil.MustGet(other.Principal(ctx, p.Ref()))(t),
		"name": testutil.MustGet(other.DeserializePrincipal(ctx, other.SerializePrincipal(&p)))(t),
	} {
		if get, put := may(p, "s3:GetObject"), may(p, "s3:PutObject"); !get || put {
			t.Errorf("by its %s the session may get: %t, put: %t; want only get", name, get, put)
		}
	}
	testutil.MustGet(s.CreatePolicyVersion(ctx, account, limit.ARN, document("Allow", "ec2:*"), true))(t)
	testutil.Eventually(t, "the change takes effect", func() bool { return !may(p, "s3:GetObject") })
}

func TestLastUseSurvivesRestart(t *testing.T) {
	c := newCloud()
	st := c.store(t)
	s := open(t, c.config(t, st))
	id, root := s.Root()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	root.Principal.MarkUsed("s3", at.Add(-time.Hour))
	root.Principal.MarkUsed("ec2", at)
	s.Close()
	got := testutil.MustGet(open(t, c.config(t, st)).LastUsed(t.Context(), root.Principal.AccountID, id))(t)[0]
	if got.Service != "ec2" || !got.Time.Equal(at) {
		t.Errorf("last use after a restart: got %v, want ec2 at %v", got, at)
	}
}

func TestServiceRoles(t *testing.T) {
	ctx, s := t.Context(), fresh(t)
	_, root := s.Root()
	own := root.Principal.AccountID
	const ec2 = `{"Service":"ec2.amazonaws.com"}`
	for i, tc := range []struct {
		trusted, account string
		want             errs.Reason
	}{
		{ec2, own, ""},
		{ec2, "222222222222", iam.AccessDenied},
		{`{"Service":"s3.amazonaws.com"}`, own, iam.AccessDenied},
		{`{"AWS":"*"}`, own, iam.AccessDenied},
		{ec2 + `,"Condition":{"StringEquals":{"aws:SourceAccount":"` + own + `"}}`, own, ""},
		{ec2 + `,"Condition":{"StringEquals":{"aws:SourceAccount":"222222222222"}}`, own, iam.AccessDenied},
	} {
		text := `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":` + tc.trusted + "}}"
		role := testutil.MustGet(s.CreateRole(ctx, own, fmt.Sprint("r", i), []byte(text), iam.RoleOptions{}))(t)
		_, err := s.AssumeServiceRole(ctx, iam.ServiceRole{
			Service: "ec2.amazonaws.com", Account: tc.account, Role: role.ARN, Session: "i-1",
		})
		if errs.ReasonOf(err) != tc.want || (err == nil) != (tc.want == "") {
			t.Errorf("EC2 of %s assumes a role for %s: got %v, want %q", tc.account, tc.trusted, err, tc.want)
		}
	}
}

func TestNewSecretOfTheRootEndsItsSessions(t *testing.T) {
	c, ctx := newCloud(), t.Context()
	cfg := c.config(t, c.store(t))
	cfg.Root.AccessKeyID, cfg.Root.Secret = "AKIAROOTROOTROOTROOT", iam.NewSecret("the/first/secret/of/the/root")
	s := open(t, cfg)
	_, root := s.Root()
	made := testutil.MustGet(s.Sessions.FederationToken(ctx, root.Principal, "guest", 900, iam.SessionOptions{}, nil))(
		t)
	cfg.Root.Secret = iam.NewSecret("the/second/secret/of/the/root")
	_, err := open(t, cfg).Credential(ctx, made.Principal.AccessKeyID, made.SessionToken.Reveal(), time.Now())
	if !errors.Is(err, iam.ErrToken) {
		t.Errorf("a session from before the new secret: got %v, want %v", err, iam.ErrToken)
	}
}

func TestSimulationKnowsTheOrganization(t *testing.T) {
	s := fresh(t)
	_, root := s.Root()
	account := root.Principal.AccountID
	sim := testutil.MustGet(s.Simulator(t.Context(), iam.Simulation{Account: account, Policies: []string{
		`{"Statement":{"Effect":"Allow","Action":"*","Resource":"*",
			"Condition":{"StringEquals":{"aws:PrincipalOrgID":"` + s.Organization(account) + `"}}}}`,
	}}))(t)
	if got := testutil.MustGet(sim.Decide("s3:GetObject", "*"))(t).Decision; got != policy.Allowed {
		t.Errorf("a member of the organization got the decision %v, want %v", got, policy.Allowed)
	}
}
