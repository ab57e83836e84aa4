package iam_test

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// signInCloud has a user with all rights, an access key and a password, and a role that trusts the account and itself.
type signInCloud struct {
	*iam.Service
	t    *testing.T
	user iam.User
	who  iam.Principal // of the access key
	role string
}

const firstPassword = "First-password-1"

func newSignInCloud(t *testing.T, s *iam.Service) *signInCloud {
	ctx := t.Context()
	_, root := s.Root()
	account := root.Principal.AccountID
	user, key, err := s.CreateUser(ctx, "ann", iam.CreateUserOptions{AccountID: account})
	testutil.Must(t, err)
	testutil.Must(t, s.PutPolicy(ctx, user.Holder(), "all", document("Allow", "*")))
	testutil.Must(t, s.SetLogin(ctx, user.Holder(), iam.Login{Create: true, Password: iam.NewSecret(firstPassword)}))
	role := testutil.MustGet(s.CreateRole(ctx, account, "ops", []byte(`{"Statement":{"Effect":"Allow",`+
		`"Principal":{"AWS":"`+account+`"},"Action":"sts:AssumeRole"}}`), iam.RoleOptions{}))(t)
	testutil.Must(t, s.PutPolicy(ctx, role.Holder(), "all", document("Allow", "*")))
	return &signInCloud{s, t, user, testutil.MustGet(s.Secret(ctx, key.ID))(t).Principal, role.ARN}
}

func (c *signInCloud) withPassword(password, newPassword string) (iam.Credential, error) {
	made, _, err := c.SignIns.WithPassword(c.t.Context(), iam.PasswordSignIn{
		Account: c.user.AccountID, User: "ann", Password: iam.NewSecret(password),
		NewPassword: iam.NewSecret(newPassword), Source: netip.IPv6Loopback(),
	})
	return made, err
}

// check returns the error that a request with the credential gets now.
func (c *signInCloud) check(made iam.Credential) error {
	return second(c.Credential(c.t.Context(), made.Principal.AccessKeyID, made.SessionToken.Reveal(), time.Now()))
}

func (c *signInCloud) assume(made iam.Credential) iam.Credential {
	return testutil.MustGet(c.Sessions.AssumeRole(c.t.Context(),
		iam.AssumeRole{Principal: made.Principal, Role: c.role, Session: "ann", Seconds: 3600}))(c.t)
}

// authorize returns the request with which a tool redeems a new authorization code.
func (c *signInCloud) authorize(made iam.Credential) iam.TokenRequest {
	r := iam.TokenRequest{ClientID: iam.CrossDeviceClient, Verifier: iam.NewSecret("verifier"), DPoPKey: []byte("key")}
	r.Code = testutil.MustGet(c.SignIns.Authorize(c.t.Context(), made.Principal, "",
		iam.Authorization{ClientID: r.ClientID, Challenge: oidc.Challenge("verifier")}))(c.t)
	return r
}

func TestNoSessionOutlastsItsSignIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), newSignInCloud(t, fresh(t))
		first := testutil.MustGet(c.SignIns.WithKey(ctx, c.who, iam.Secret{}))(t)
		for what, err := range map[string]error{
			"sign in":             second(c.SignIns.WithKey(ctx, first.Principal, iam.Secret{})),
			"make a link":         second(c.SignIns.CreateLink(ctx, first.Principal)),
			"get a session token": second(c.Sessions.SessionToken(ctx, first.Principal, 900, iam.Code{})),
		} {
			if errs.KindOf(err) != errs.Denied {
				t.Errorf("a session tries to %s: got %v, want a refusal", what, err)
			}
		}
		request, role := c.authorize(first), c.assume(first)
		tool, refresh, err := c.SignIns.Token(ctx, request)
		testutil.Must(t, err)
		request.Code, request.RefreshToken = iam.Secret{}, refresh
		for time.Until(first.Expires) > 10*time.Minute {
			time.Sleep(10 * time.Minute)
			role = c.assume(role)
			tool, _, err = c.SignIns.Token(ctx, request)
			testutil.Must(t, err)
		}
		if !tool.Principal.Issued.Equal(first.Principal.Issued) {
			t.Errorf("refreshed keys were issued at %v, want %v", tool.Principal.Issued, first.Principal.Issued)
		}
		testutil.Must(t, c.check(role))
		time.Sleep(10 * time.Minute)
		if took := time.Since(first.Principal.Issued); took != 12*time.Hour {
			t.Errorf("the sign-in has lasted %v, want 12 hours", took)
		}
		for what, made := range map[string]iam.Credential{"first": first, "chained": role, "refreshed": tool} {
			if c.check(made) == nil {
				t.Errorf("the %s session is valid after the end of its sign-in", what)
			}
		}
		if _, _, err := c.SignIns.Token(ctx, request); errs.ReasonOf(err) != iam.TokenExpired {
			t.Errorf("a refresh after the end: got %v, want %s", err, iam.TokenExpired)
		}
	})
}

func TestLinksAndCodesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), newSignInCloud(t, fresh(t))
		link := testutil.MustGet(c.SignIns.CreateLink(ctx, c.who))(t)
		request := c.authorize(testutil.MustGet(c.SignIns.WithKey(ctx, c.who, iam.Secret{}))(t))
		if _, err := c.SignIns.WithLink(ctx, request.Code, iam.Secret{}); err == nil {
			t.Error("an authorization code works as a link")
		}
		time.Sleep(5 * time.Minute)
		if _, _, err := c.SignIns.Token(ctx, request); errs.ReasonOf(err) != iam.CodeExpired {
			t.Errorf("a code after 5 minutes: got %v, want %s", err, iam.CodeExpired)
		}
		time.Sleep(10 * time.Minute)
		if _, err := c.SignIns.WithLink(ctx, link, iam.Secret{}); errs.ReasonOf(err) != iam.AuthenticationFailed {
			t.Errorf("a link after 15 minutes: got %v, want %s", err, iam.AuthenticationFailed)
		}
	})
}

func TestALinkWorksOnceAmongAllNodes(t *testing.T) {
	ctx, cloud := t.Context(), newCloud()
	store := cloud.store(t)
	c := newSignInCloud(t, open(t, cloud.config(t, store)))
	link := testutil.MustGet(c.SignIns.CreateLink(ctx, c.who))(t)
	nodes := []*iam.Service{c.Service, open(t, cloud.config(t, store))}
	var used atomic.Int32
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			if second(nodes[i%2].SignIns.WithLink(ctx, link, iam.Secret{})) == nil {
				used.Add(1)
			}
		})
	}
	all.Wait()
	if used.Load() != 1 {
		t.Errorf("the link has signed in %d times, want once", used.Load())
	}
}

func TestAnExpiredPasswordMustBeChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), newSignInCloud(t, fresh(t))
		rules := iam.PasswordPolicy{MinLength: 8, MaxAge: 1}
		testutil.Must(t, c.SetPasswordPolicy(ctx, c.user.AccountID, &rules))
		testutil.MustGet(c.withPassword(firstPassword, ""))(t)
		time.Sleep(24 * time.Hour)
		if _, err := c.withPassword(firstPassword, ""); errs.ReasonOf(err) != iam.PasswordChangeRequired {
			t.Errorf("an expired password: got %v, want %s", err, iam.PasswordChangeRequired)
		}
		testutil.Must(t, c.check(testutil.MustGet(c.withPassword(firstPassword, "second password"))(t)))
		rules.HardExpiry = true
		testutil.Must(t, c.SetPasswordPolicy(ctx, c.user.AccountID, &rules))
		time.Sleep(24 * time.Hour)
		if _, err := c.withPassword("second password", "third password"); errs.ReasonOf(err) != iam.PasswordExpired {
			t.Errorf("a password after its hard expiry: got %v, want %s", err, iam.PasswordExpired)
		}
	})
}

func TestSignInsOfAUserDisplaceOnlyTheirOwnAndExpiredRowsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cloud := t.Context(), newCloud()
		store := cloud.store(t)
		c := newSignInCloud(t, open(t, cloud.config(t, store)))
		rows := func() (n int) {
			view := testutil.MustGet(store.View(ctx, kv.Control))(t)
			defer view.Close()
			it := view.Scan(kv.ScanOptions{Lower: []byte("iam.s"), Upper: []byte("iam.t")})
			defer it.Close()
			for ok := it.First(); ok; ok = it.Next() {
				n++
			}
			return n
		}
		_, root := c.Root()
		other := testutil.MustGet(c.SignIns.WithKey(ctx, root.Principal, iam.Secret{}))(t)
		var own []iam.Credential
		for range 101 {
			time.Sleep(time.Second)
			own = append(own, testutil.MustGet(c.SignIns.WithKey(ctx, c.who, iam.Secret{}))(t))
		}
		if c.check(other) != nil || c.check(own[0]) == nil || c.check(own[1]) != nil || rows() != 101 {
			t.Errorf("after 101 sign-ins of a user there are %d rows, and more or less than the first has ended", rows())
		}
		time.Sleep(iam.SignInLifetime)
		testutil.MustGet(c.SignIns.WithKey(ctx, c.who, iam.Secret{}))(t)
		if rows() != 1 {
			t.Errorf("there are %d rows after all but one have expired", rows())
		}
	})
}

// A replication rule or an import that was set up in the console must go on.
func TestStoredWorkOutlastsSigningOut(t *testing.T) {
	ctx, c := t.Context(), newSignInCloud(t, fresh(t))
	who := testutil.MustGet(c.SignIns.WithKey(ctx, c.who, iam.Secret{}))(t).Principal
	name := c.SerializePrincipal(&who)
	testutil.Must(t, c.SignIns.SignOut(ctx, who))
	if later := testutil.MustGet(c.DeserializePrincipal(ctx, name))(t); later.ARN != c.user.ARN {
		t.Errorf("the work is done as %s, want %s", later.ARN, c.user.ARN)
	}
}
