package iam_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func trust(principal string) []byte {
	return fmt.Appendf(nil,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":%q},"Action":"sts:AssumeRole"}]}`,
		principal)
}

// A session is valid until it expires or its role is deleted, also after a restart, and only with its own token.
func TestSessionIsValidUntilExpiryOrRoleDeletion(t *testing.T) {
	ctx := t.Context()
	c := newCloud()
	st := c.store(t)
	s := open(t, c.config(t, st))
	_, root := s.Root()
	account := root.Principal.AccountID
	user, key, err := s.CreateUser(ctx, "sam", iam.CreateUserOptions{AccountID: account})
	testutil.Must(t, err)
	role := testutil.MustGet(s.CreateRole(ctx, account, "reader", trust(user.ARN), iam.RoleOptions{}))(t)
	policies := iam.Holder{Kind: iam.KindRole, Account: account, Name: "reader"}
	testutil.Must(t, s.AttachPolicy(ctx, policies, "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"))
	assume := func() iam.Credential {
		t.Helper()
		sam := testutil.MustGet(s.Secret(ctx, key.ID))(t)
		got := testutil.MustGet(s.Sessions.AssumeRole(ctx, iam.AssumeRole{
			Principal: sam.Principal, Role: role.ARN, Session: "work", Seconds: 900,
		}))(t)
		return got
	}
	one, two := assume(), assume()
	s.Close()
	testutil.Must(t, st.Close())
	s = open(t, c.config(t, c.store(t)))

	id, token, now := one.Principal.AccessKeyID, one.SessionToken.Reveal(), time.Now()
	got, err := s.Credential(ctx, id, token, now)
	if err != nil || got.Secret != one.Secret ||
		got.Principal.ARN != "arn:aws:sts::"+account+":assumed-role/reader/work" {
		t.Errorf("Credential = %+v, %v, want the secret and ARN of the session reader/work", got, err)
	}
	may := func(action string) error {
		return s.Authorize(ctx, iam.Request{Principal: got.Principal, Action: action, Resource: "arn:aws:s3:::b/k"})
	}
	if may("s3:GetObject") != nil || may("s3:PutObject") == nil {
		t.Error("the policies of the role do not decide")
	}
	for _, later := range []string{s.SerializePrincipal(&got.Principal), key.ID} {
		if p, err := s.DeserializePrincipal(ctx, later); err != nil || p.AccountID != account || p.UserID == "" {
			t.Errorf("DeserializePrincipal(%s) = %+v, %v, want a principal of the account with a user ID", later, p,
				err)
		}
	}
	chained := testutil.MustGet(s.CreateRole(ctx, account, "chained", trust(role.ARN),
		iam.RoleOptions{MaxSession: 7200}))(t)
	for seconds, want := range map[int]errs.Reason{3600: "", 3601: iam.ValidationError} {
		_, err := s.Sessions.AssumeRole(ctx, iam.AssumeRole{
			Principal: got.Principal, Role: chained.ARN, Session: "work", Seconds: seconds,
		})
		if errs.ReasonOf(err) != want {
			t.Errorf("%d seconds of a role by a role: %v", seconds, err)
		}
	}
	for name, tc := range map[string]struct {
		id, token string
		now       time.Time
		want      error
	}{
		"after its end":          {id, token, now.Add(901 * time.Second), iam.ErrExpired},
		"token of another":       {id, two.SessionToken.Reveal(), now, iam.ErrToken},
		"changed token":          {id, token[:40] + "AAAA" + token[44:], now, iam.ErrToken},
		"cut token":              {id, token[:len(token)-8], now, iam.ErrToken},
		"no token of ours":       {id, "FwoGZXIvYXdzE", now, iam.ErrToken},
		"key of a user":          {key.ID, token, now, iam.ErrToken},
		"secret of another kind": {id, s.SealMessage([]byte(`{"Key":"` + id + `"}`)), now, iam.ErrToken},
	} {
		if _, err := s.Credential(ctx, tc.id, tc.token, tc.now); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
	if _, err := s.Credential(ctx, id, "", now); errs.ReasonOf(err) != iam.InvalidAccessKeyID {
		t.Errorf("without a token: %v", err)
	}

	// The sessions of a deleted role do not become valid again when a role with the same name is created.
	if err := s.Delete(ctx,
		iam.Holder{Kind: iam.KindRole, Account: account, Name: "reader"}); errs.ReasonOf(err) != iam.DeleteConflict {
		t.Errorf("with a policy: %v", err)
	}
	err = errors.Join(s.DetachPolicy(ctx, policies, "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"),
		s.Delete(ctx, iam.Holder{Kind: iam.KindRole, Account: account, Name: "reader"}))
	testutil.Must(t, err)
	for range 2 {
		if _, err := s.Credential(ctx, id, token, now); !errors.Is(err, iam.ErrToken) {
			t.Errorf("session of a deleted role: %v", err)
		}
		if _, err := s.Principal(ctx, got.Principal.Ref()); errs.KindOf(err) != errs.Denied {
			t.Errorf("later work for a deleted role: %v", err)
		}
		if _, err := s.CreateRole(ctx, account, "reader", trust(user.ARN), iam.RoleOptions{}); err != nil &&
			errs.ReasonOf(err) != iam.EntityAlreadyExists {
			t.Fatal(err)
		}
	}
}

// To assume a role, a principal must be trusted by the role. The principal's own account must also allow the call,
// unless the role is in the same account and its trust policy names the user directly.
func TestWhoMayAssume(t *testing.T) {
	ctx := t.Context()
	s := fresh(t)
	_, root := s.Root()
	account := root.Principal.AccountID
	other, _, err := s.CreateUser(ctx, "eve", iam.CreateUserOptions{})
	testutil.Must(t, err)
	principals := map[string]iam.Principal{"root": root.Principal}
	arns := map[string]string{
		"account": "arn:aws:iam::" + account + ":root", "other account": other.Account.ID, "everybody": "*",
	}
	for name, in := range map[string]string{
		"plain": account, "may": account, "mayNot": account, "plainOther": other.Account.ID,
		"mayOther": other.Account.ID,
	} {
		u, key, err := s.CreateUser(ctx, name, iam.CreateUserOptions{AccountID: in})
		testutil.Must(t, err)
		effect := map[string]string{"may": "Allow", "mayOther": "Allow", "mayNot": "Deny"}[name]
		if effect != "" {
			testutil.Must(t, s.PutPolicy(ctx, iam.Holder{Kind: iam.KindUser, Account: in, Name: name}, "p",
				document(effect, "sts:AssumeRole")))
		}
		cred := testutil.MustGet(s.Secret(ctx, key.ID))(t)
		principals[name], arns[name] = cred.Principal, u.ARN
	}
	const denied = string(iam.AccessDenied)
	for _, tc := range []struct{ trusted, who, want string }{
		{"plain", "plain", ""},
		{"plain", "may", denied},
		{"mayNot", "mayNot", denied},
		{"account", "plain", denied},
		{"account", "may", ""},
		{"account", "mayOther", denied},
		{"account", "root", denied},
		{"other account", "mayOther", ""},
		{"other account", "plainOther", denied},
		{"other account", "may", denied},
		{"plainOther", "plainOther", denied},
		{"everybody", "plainOther", denied},
		{"everybody", "mayOther", ""},
	} {
		role := testutil.MustGet(s.CreateRole(ctx, account, "r", trust(arns[tc.trusted]), iam.RoleOptions{}))(t)
		_, err = s.Sessions.AssumeRole(ctx, iam.AssumeRole{
			Principal: principals[tc.who], Role: role.ARN, Session: "s", Seconds: 900,
		})
		if string(errs.ReasonOf(err)) != tc.want {
			t.Errorf("%s, where the role trusts %s: %v, want %q", tc.who, tc.trusted, err, tc.want)
		}
		testutil.Must(t, s.Delete(ctx, iam.Holder{Kind: iam.KindRole, Account: account, Name: "r"}))
	}
}

// A trust policy refers to the users and roles that existed when it was written, not to later ones with the same names.
func TestRecreatedPrincipalIsNotTrusted(t *testing.T) {
	ctx := t.Context()
	s := fresh(t)
	_, root := s.Root()
	account := root.Principal.AccountID
	arn := func(kind, name string) string { return "arn:aws:iam::" + account + ":" + kind + "/" + name }
	sam := func() iam.Principal {
		t.Helper()
		_, key, err := s.CreateUser(ctx, "sam", iam.CreateUserOptions{AccountID: account})
		testutil.Must(t, err)
		cred := testutil.MustGet(s.Secret(ctx, key.ID))(t)
		return cred.Principal
	}
	create := func(name, trusted string) error {
		_, err := s.CreateRole(ctx, account, name, trust(trusted), iam.RoleOptions{})
		return err
	}
	assume := func(p iam.Principal, name string) (iam.Principal, error) {
		c, err := s.Sessions.AssumeRole(ctx, iam.AssumeRole{
			Principal: p, Role: arn("role", name), Session: "work", Seconds: 900,
		})
		return c.Principal, err
	}
	for _, absent := range []string{
		arn("user", "sam"), arn("user", "root"), arn("role", "first"),
		"arn:aws:sts::" + account + ":assumed-role/first/work",
	} {
		if err := create("first", absent); errs.ReasonOf(err) != iam.MalformedPolicyDocument {
			t.Errorf("trust in %s, which does not exist: %v", absent, err)
		}
	}
	user := sam()
	testutil.Must(t, errors.Join(create("first", arn("user", "sam")), create("second", arn("role", "first")),
		create("third", "arn:aws:sts::"+account+":assumed-role/first/work")))
	check := func(user iam.Principal, want errs.Reason) {
		t.Helper()
		first, err := assume(user, "first")
		if errs.ReasonOf(err) != want {
			t.Errorf("first: %v, want %q", err, want)
		}
		if want != "" {
			return
		}
		for _, name := range []string{"second", "third"} {
			if _, err := assume(first, name); err != nil {
				t.Errorf("assuming the role %s: %v, want success", name, err)
			}
		}
	}
	check(user, "")
	testutil.Must(t, deleteUser(ctx, s, "sam"))
	user = sam()
	check(user, iam.AccessDenied)
	testutil.Must(t, s.SetTrust(ctx, account, "first", trust(arn("user", "sam"))))
	check(user, "")

	testutil.Must(t, errors.Join(s.Delete(ctx, iam.Holder{Kind: iam.KindRole, Account: account, Name: "first"}),
		create("first", arn("user", "sam"))))
	first := testutil.MustGet(assume(user, "first"))(t)
	for _, name := range []string{"second", "third"} {
		if _, err := assume(first, name); errs.ReasonOf(err) != iam.AccessDenied {
			t.Errorf("%s by a later role: %v", name, err)
		}
	}
}
