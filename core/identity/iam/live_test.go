package iam_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// credentials returns credentials from each way to get some.
func (c *signInCloud) credentials() map[string]iam.Credential {
	t, ctx := c.t, c.t.Context()
	key := testutil.MustGet(c.Secret(ctx, c.who.AccessKeyID))(t)
	password := testutil.MustGet(c.withPassword(firstPassword, ""))(t)
	tool, _, err := c.SignIns.Token(ctx, c.authorize(password))
	testutil.Must(t, err)
	link := testutil.MustGet(c.SignIns.CreateLink(ctx, c.who))(t)
	return map[string]iam.Credential{
		"key": key, "role": c.assume(key), "password": password, "tool": tool, "switched": c.assume(password),
		"signed-in": testutil.MustGet(c.SignIns.WithKey(ctx, c.who, iam.Secret{}))(t),
		"link":      testutil.MustGet(c.SignIns.WithLink(ctx, link, iam.Secret{}))(t),
		"token":     testutil.MustGet(c.Sessions.SessionToken(ctx, c.who, 900, iam.Code{}))(t),
		"federated": testutil.MustGet(c.Sessions.FederationToken(ctx, c.who, "fed", 900, iam.SessionOptions{}, nil))(t),
	}
}

func TestConnectionEndsWithItsCredentials(t *testing.T) {
	const ofKey, ofPassword = "key signed-in link token federated", "password tool switched"
	for event, ended := range map[string]string{
		"disable key": ofKey, "delete key": ofKey, "replace secret": ofKey, "delete password": ofPassword,
		"change password": ofPassword, "sign out": ofPassword, "two hours": "",
		"twelve hours": ofPassword + " signed-in link",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, c := t.Context(), newSignInCloud(t, fresh(t))
			all, connections, key := c.credentials(), map[string]*iam.Live{}, c.who.AccessKeyID
			for name, made := range all {
				connections[name] = testutil.MustGet(c.TrackPrincipal(ctx, made.Principal))(t)
			}
			var err error
			switch event {
			case "disable key":
				err = c.SetAccessKey(ctx, key, false)
			case "delete key":
				err = c.DeleteAccessKey(ctx, key)
			case "replace secret":
				err = errors.Join(c.DeleteAccessKey(ctx, key),
					second(c.CreateAccessKey(ctx, c.user.AccountID, "ann", key, iam.NewSecret("another-secret"))))
			case "delete password":
				err = c.DeleteLogin(ctx, c.user.Holder())
			case "change password":
				err = c.SetLogin(ctx, c.user.Holder(), iam.Login{Password: iam.NewSecret("Second-password-2")})
			case "sign out":
				err = c.SignIns.SignOut(ctx, all["password"].Principal)
			case "two hours":
				time.Sleep(2 * time.Hour)
			case "twelve hours":
				time.Sleep(12 * time.Hour)
			}
			testutil.Must(t, err)
			for name, connection := range connections {
				p, err := connection.Principal(ctx)
				if want := slices.Contains(strings.Fields(ended), name); want && errs.KindOf(err) != errs.Denied ||
					!want && p.ARN != all[name].Principal.ARN {
					t.Errorf("%s after %q: got %q and %v, want ended=%t", name, event, p.ARN, err, want)
				}
			}
		})
	}
}
