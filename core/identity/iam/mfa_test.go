package iam_test

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pquerna/otp/totp"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const step = 30 * time.Second

// phone is an authenticator app whose clock may be ahead.
type phone struct {
	t *testing.T
	iam.NewMFADevice
	ahead time.Duration
}

func (p *phone) code(later time.Duration) iam.Code {
	shown := testutil.MustGet(totp.GenerateCode(p.Seed.Reveal(), time.Now().Add(p.ahead+later)))(p.t)
	return iam.Code{Serial: p.ARN, Token: iam.NewSecret(shown)}
}

// enrol enables a new device for the user. Its present code has not been used.
func (c *signInCloud) enrol(name string) *phone {
	p := &phone{t: c.t,
		NewMFADevice: testutil.MustGet(c.MFA.Create(c.t.Context(), c.user.AccountID, name, iam.Options{}))(c.t)}
	testutil.Must(c.t, c.MFA.Enable(c.t.Context(), c.user.Holder(), p.ARN, p.code(-2*step).Token, p.code(-step).Token))
	return p
}

func TestACodeWorksOnceAmongAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cloud := t.Context(), newCloud()
		store := cloud.store(t)
		c := newSignInCloud(t, open(t, cloud.config(t, store)))
		p := c.enrol("phone")
		nodes := []*iam.Service{c.Service, open(t, cloud.config(t, store))}
		var used atomic.Int32
		var all sync.WaitGroup
		for i := range 4 {
			all.Go(func() {
				if nodes[i%2].MFA.Verify(ctx, &c.who, p.code(0)) == nil {
					used.Add(1)
				}
			})
		}
		all.Wait()
		if used.Load() != 1 {
			t.Errorf("the code has worked %d times, want once", used.Load())
		}
		if c.MFA.Verify(ctx, &c.who, p.code(-step)) == nil {
			t.Error("a code of the enrolment works again")
		}
	})
}

func TestGuessesAreLimitedAmongAllNodesAndDevices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cloud := t.Context(), newCloud()
		store := cloud.store(t)
		c := newSignInCloud(t, open(t, cloud.config(t, store)))
		phones := []*phone{c.enrol("first"), c.enrol("second")}
		nodes := []*iam.Service{c.Service, open(t, cloud.config(t, store))}
		checked := 0
		for i := range 24 * 60 {
			err := nodes[i%2].MFA.Verify(ctx, &c.who, phones[i%2].code(-time.Hour))
			if strings.Contains(fmt.Sprint(err), "invalid MFA one time pass code") {
				checked++
			}
			time.Sleep(time.Minute)
		}
		if checked < 24 || checked > 36 {
			t.Errorf("%d wrong codes were checked in a day, want about one an hour", checked)
		}
		restarted := open(t, cloud.config(t, store))
		_ = restarted.MFA.Verify(ctx, &c.who, phones[0].code(-time.Hour))
		if err := restarted.MFA.Verify(ctx, &c.who, phones[0].code(0)); !strings.Contains(fmt.Sprint(err), "too many") {
			t.Errorf("a right code during the wait: got %v, want a refusal", err)
		}
		time.Sleep(time.Hour)
		testutil.Must(t, restarted.MFA.Verify(ctx, &c.who, phones[0].code(0)))
		_ = restarted.MFA.Verify(ctx, &c.who, phones[0].code(-time.Hour))
		testutil.Must(t, restarted.MFA.Verify(ctx, &c.who, phones[1].code(0)))
	})
}

func TestResyncFollowsAClockThatIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), newSignInCloud(t, fresh(t))
		p := c.enrol("phone")
		works := func(ahead time.Duration, want bool) {
			t.Helper()
			time.Sleep(time.Hour)
			p.ahead = ahead
			if err := c.MFA.Verify(ctx, &c.who, p.code(0)); (err == nil) != want {
				t.Errorf("a code of a clock that is %v ahead: got %v, want accepted=%t", ahead, err, want)
			}
		}
		works(step, true)
		works(-step, true)
		works(2*step, false)
		works(5*time.Minute, false)
		testutil.Must(t, c.MFA.Resync(ctx, c.user.Holder(), p.ARN, p.code(-step).Token, p.code(0).Token))
		works(5*time.Minute, true)
		works(0, true)
	})
}

func TestConditionKeysOfMFA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), newSignInCloud(t, fresh(t))
		all := c.credentials()
		p := c.enrol("phone")
		all["token with a code"] = testutil.MustGet(c.Sessions.SessionToken(ctx, c.who, 900, p.code(0)))(t)
		time.Sleep(step)
		all["sign-in with a code"] = testutil.MustGet(c.SignIns.WithKey(ctx, c.who, p.code(0).Token))(t)
		time.Sleep(step)
		all["role with a code"] = testutil.MustGet(c.Sessions.AssumeRole(ctx,
			iam.AssumeRole{Principal: c.who, Role: c.role, Session: "ann", Seconds: 900, Code: p.code(0)}))(t)
		all["role after a code"] = c.assume(all["token with a code"])
		tool, _, err := c.SignIns.Token(ctx, c.authorize(all["sign-in with a code"]))
		all["tool after a code"] = testutil.MustGet(tool, err)(t)
		probe := testutil.MustGet(policy.Parse([]byte(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"*",`+
			`"Resource":"*","Condition":{"BoolIfExists":{"aws:MultiFactorAuthPresent":["true","false"]},`+
			`"NumericLessThanIfExists":{"aws:MultiFactorAuthAge":"9999"}}}}`), policy.Resource))(t)
		for name, made := range all {
			want := cmp.Or(map[string]string{
				"key": "[] []", "token with a code": "[true] [60]", "role after a code": "[true] [60]",
				"sign-in with a code": "[true] [30]", "tool after a code": "[true] [30]",
			}[name], "[false] []")
			keys := iam.DenialOf(c.Authorize(ctx,
				iam.Request{Principal: made.Principal, Action: "s3:GetObject", Resource: "*", Policy: probe})).Context
			if got := fmt.Sprint(keys["aws:multifactorauthpresent"], keys["aws:multifactorauthage"]); got != want {
				t.Errorf("%s: MultiFactorAuthPresent and MultiFactorAuthAge are %s, want %s", name, got, want)
			}
		}
	})
}
