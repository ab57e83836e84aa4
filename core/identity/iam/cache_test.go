package iam_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// observed is a store that counts the rows that are read, and can fail or delay a read.
type observed struct {
	*local.Store
	reads, failAt atomic.Int64
	afterView     atomic.Pointer[func()] // called once
	noQuorum      atomic.Bool
}

func (o *observed) read() error {
	if o.reads.Add(1) == o.failAt.Load() || o.noQuorum.Load() {
		return kv.ErrUnavailable
	}
	return nil
}

func (o *observed) Get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error) {
	if err := o.read(); err != nil {
		return kv.Value{}, err
	}
	return o.Store.Get(ctx, s, key)
}

func (o *observed) View(ctx context.Context, s kv.Shard) (kv.View, error) {
	v, err := o.Store.View(ctx, s)
	if f := o.afterView.Swap(nil); f != nil {
		(*f)()
	}
	return observedView{v, o}, err
}

type observedView struct {
	kv.View
	of *observed
}

func (v observedView) Get(key []byte) (kv.Value, error) {
	if err := v.of.read(); err != nil {
		return kv.Value{}, err
	}
	return v.View.Get(key)
}

func (v observedView) Scan(o kv.ScanOptions) kv.Iterator {
	return &observedRows{Iterator: v.View.Scan(o), of: v.of}
}

type observedRows struct {
	kv.Iterator
	of  *observed
	err error
}

func (r *observedRows) step() bool   { r.err = r.of.read(); return r.err == nil }
func (r *observedRows) First() bool  { return r.step() && r.Iterator.First() }
func (r *observedRows) Next() bool   { return r.step() && r.Iterator.Next() }
func (r *observedRows) Close() error { return errors.Join(r.err, r.Iterator.Close()) }

const (
	administrator = "arn:aws:iam::aws:policy/AdministratorAccess"
	noDeletion    = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},
{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"*"}]}`
)

// tenant is an account whose user sam may do everything except delete objects.
type tenant struct {
	iam.Account
	sam, group iam.Holder
	key, guard string // guard is the ARN of a policy with noDeletion
	session    iam.Credential
}

// region is a store with tenants.
type region struct {
	t       *testing.T
	store   *observed
	full    *iam.Service // has all accounts in memory; its reads do not count
	tenants []tenant
}

func newRegion(t *testing.T, tenants int) *region {
	r := &region{t: t, store: &observed{Store: localtest.Open(t, newCloud().fs).(*local.Store)}}
	cfg := newCloud().config(t, r.store.Store)
	cfg.CacheBytes = iam.DefaultCacheBytes
	r.full = open(t, cfg)
	ctx, s := t.Context(), r.full
	for n := range tenants {
		a := testutil.MustGet(s.CreateAccount(ctx, "tenant", fmt.Sprint(n, "@example.com"), "admin"))(t)
		sam, key, err := s.CreateUser(ctx, "sam", iam.CreateUserOptions{AccountID: a.ID})
		testutil.Must(t, err)
		group := testutil.MustGet(s.CreateGroup(ctx, a.ID, "g", ""))(t).Holder()
		guard := testutil.MustGet(s.CreateManagedPolicy(ctx, a.ID, "guard", "", []byte(noDeletion), iam.Options{}))(t)
		testutil.Must(t, errors.Join(s.AttachPolicy(ctx, sam.Holder(), administrator),
			s.AttachPolicy(ctx, group, guard.ARN), s.AddToGroup(ctx, a.ID, "g", "sam")))
		who := testutil.MustGet(s.Secret(ctx, key.ID))(t).Principal
		session := testutil.MustGet(s.Sessions.SessionToken(ctx, who, 3600, iam.Code{}))(t)
		r.tenants = append(r.tenants, tenant{a, sam.Holder(), group, key.ID, guard.ARN, session})
	}
	return r
}

func (r *region) start(cacheBytes int) *iam.Service {
	cfg := newCloud().config(r.t, r.store)
	cfg.CacheBytes = cacheBytes
	return open(r.t, cfg)
}

// settle returns once s has all earlier commits, and has dropped the accounts beyond its bound.
func (r *region) settle(s *iam.Service) {
	_, root := s.Root()
	testutil.Must(r.t, s.SetTokenVersion(r.t.Context(), root.Principal.AccountID, 1))
}

// ask authenticates and authorizes a request of sam.
func (a *tenant) ask(ctx context.Context, s *iam.Service, bySession bool, action string) error {
	key, token := a.key, ""
	if bySession {
		key, token = a.session.Principal.AccessKeyID, a.session.SessionToken.Reveal()
	}
	c, err := s.Credential(ctx, key, token, time.Now())
	if err != nil {
		return err
	}
	return s.Authorize(ctx, iam.Request{Principal: c.Principal, Action: action, Resource: "arn:aws:s3:::b/k"})
}

// describe returns what a service says about a tenant.
func (a *tenant) describe(ctx context.Context, s *iam.Service) (lines []string) {
	add := func(v any, err error) {
		text, unfit := json.Marshal(v)
		lines = append(lines, fmt.Sprint(string(text), err, unfit))
	}
	add(s.Account(ctx, a.ID))
	add(s.AccountByCanonicalID(ctx, a.CanonicalID))
	add(s.AccountByEmail(ctx, a.Email))
	add(s.InOrganization(ctx, a.ID))
	add(s.Owner(ctx, a.Account))
	add(s.DeserializePrincipal(ctx, s.SerializePrincipal(&a.session.Principal)))
	users, err := s.ListUsers(ctx, a.ID)
	add(users, err)
	for _, u := range users {
		add(s.ListPolicies(ctx, u.Holder()))
		add(s.Grants(ctx, u.Holder(), "s3"))
		add(s.ListAccessKeys(ctx, a.ID, u.Name))
	}
	add(s.ListGroups(ctx, a.ID))
	add(s.ListRoles(ctx, a.ID))
	for n := range 3 {
		name := fmt.Sprint("name", n)
		c, err := s.Secret(ctx, name)
		add(c.Principal, err)
		add(s.FindAccount(ctx, name))
		add(s.User(ctx, "", name))
	}
	add(s.ListUsers(ctx, ""))
	return lines
}

// change makes a random change, which may be refused. Some policy always keeps sam from deleting objects.
func (a *tenant) change(ctx context.Context, s *iam.Service, random *rand.Rand, other string) error {
	name := func() string { return fmt.Sprint("name", random.IntN(3)) }
	user, trust := iam.Holder{Kind: iam.KindUser, Account: a.ID, Name: name()},
		`{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::%s:user/%s"}}}`
	switch random.IntN(12) {
	case 0, 1:
		_, _, err := s.CreateUser(ctx, user.Name, iam.CreateUserOptions{AccountID: a.ID, NoAccessKey: true})
		return err
	case 2:
		return errors.Join(s.DeletePolicy(ctx, user, "p"), s.Delete(ctx, user))
	case 3:
		return s.Rename(ctx, user, name(), "")
	case 4:
		return second(s.CreateAccessKey(ctx, a.ID, user.Name, name(), iam.NewSecret("a-long-secret")))
	case 5:
		return s.DeleteAccessKey(ctx, name())
	case 6:
		return s.SetAccessKey(ctx, name(), random.IntN(2) == 0)
	case 7:
		return s.PutPolicy(ctx, user, "p", []byte(noDeletion))
	case 8:
		return s.SetAlias(ctx, a.ID, name())
	case 9:
		return s.SetTrust(ctx, a.ID, "admin", fmt.Appendf(nil, trust, other, name()))
	case 10:
		if err := s.SetBoundary(ctx, a.sam, a.guard); err != nil {
			return err
		}
		return s.DetachPolicy(ctx, a.group, a.guard)
	}
	if err := s.AttachPolicy(ctx, a.group, a.guard); err != nil {
		return err
	}
	return s.SetBoundary(ctx, a.sam, "")
}

func TestSmallCachesAgreeWithACompleteDirectory(t *testing.T) {
	ctx, r, seed := t.Context(), newRegion(t, 6), testutil.Seed(t, 0)
	nodes := []*iam.Service{r.start(1), r.start(16_000), r.full}
	empty := iam.Entries(nodes[0])
	for round := range 12 {
		var all sync.WaitGroup
		for n, a := range r.tenants {
			random := rand.New(rand.NewPCG(seed, uint64(round*len(r.tenants)+n)))
			all.Go(func() {
				for range 6 {
					err := a.change(ctx, nodes[random.IntN(3)], random, r.tenants[random.IntN(len(r.tenants))].ID)
					if errors.Is(err, iam.ErrUnreadable) {
						t.Errorf("a change has failed: %v", err)
					}
				}
			})
			all.Go(func() {
				for i := range 12 {
					s, bySession := nodes[i%2], i%4 > 1
					get, remove := a.ask(ctx, s, bySession, "s3:GetObject"), a.ask(ctx, s, bySession, "s3:DeleteObject")
					if get != nil || !iam.ExplicitlyDenied(remove) {
						t.Errorf("reading returned %v and deleting %v, want nil and an explicit deny", get, remove)
					}
				}
			})
		}
		all.Wait()
		for _, s := range nodes {
			r.settle(s)
		}
		for _, a := range r.tenants {
			want := a.describe(ctx, r.full)
			for _, s := range nodes[:2] {
				if got := a.describe(ctx, s); !slices.Equal(got, want) {
					t.Fatalf("round %d: a small cache has\n%q, want\n%q", round, got, want)
				}
			}
		}
	}
	r.settle(nodes[0])
	if iam.Entries(nodes[0]) != empty {
		t.Errorf("after dropping all tenants the cache has %d entries, want %d", iam.Entries(nodes[0]), empty)
	}
}

func TestStartReadsNoMoreRowsInALargerRegion(t *testing.T) {
	reads := func(tenants int) int64 {
		r := newRegion(t, tenants)
		r.start(16_000).Close() // builds the index
		r.store.reads.Store(0)
		r.start(16_000)
		return r.store.reads.Load()
	}
	if small, large := reads(30), reads(120); large > small || large > 60 {
		t.Errorf("a start reads %d rows of 30 accounts and %d of 120, want no growth and at most 60", small, large)
	}
}

func TestRevocationDuringALoadTakesEffect(t *testing.T) {
	ctx, r := t.Context(), newRegion(t, 8)
	s, a := r.start(16_000), r.tenants[0]
	r.store.afterView.Store(new(func() {
		testutil.Must(t, r.full.DeleteAccessKey(ctx, a.key))
		r.settle(s)
	}))
	if _, err := s.Secret(ctx, a.key); errs.ReasonOf(err) != iam.InvalidAccessKeyID {
		t.Errorf("a key that was deleted after the snapshot of its account gives %v, want an unknown key", err)
	}
}

func TestFailedReadIsNeitherADecisionNorAnAbsence(t *testing.T) {
	ctx, r := t.Context(), newRegion(t, 1)
	s, a := r.start(1), r.tenants[0]
	who := testutil.MustGet(s.Secret(ctx, a.key))(t).Principal
	for name, request := range map[string]func() error{
		"key":     func() error { return a.ask(ctx, s, false, "s3:DeleteObject") },
		"session": func() error { return a.ask(ctx, s, true, "s3:DeleteObject") },
		"dropped account": func() error {
			return s.Authorize(ctx, iam.Request{Principal: who, Action: "s3:DeleteObject", Resource: "*"})
		},
	} {
		for n, failed := int64(1), true; failed; n++ {
			r.settle(s)
			r.store.reads.Store(0)
			r.store.failAt.Store(n)
			err := request()
			r.store.failAt.Store(0)
			if failed = r.store.reads.Load() >= n; (failed || n == 1) && errs.KindOf(err) != errs.Unavailable {
				t.Errorf("%s: with a failure of read %d the result is %v, want unavailable", name, n, err)
			}
			if err := request(); !iam.ExplicitlyDenied(err) {
				t.Errorf("%s: after a failure of read %d the result is %v, want an explicit deny", name, n, err)
			}
		}
	}
}

func TestInventedIDsAndListingsLeaveTheCacheAlone(t *testing.T) {
	ctx, r := t.Context(), newRegion(t, 8)
	s, a := r.start(16_000), r.tenants[0]
	testutil.Must(t, a.ask(ctx, s, false, "s3:GetObject"))
	before, listed := iam.Entries(s), 0
	for n := range 50 {
		id := fmt.Sprintf("%012d", n)
		for _, err := range []error{
			second(s.Secret(ctx, id)), second(s.Role(ctx, id, "r")), second(s.AccountByCanonicalID(ctx, id)),
			s.SetClosed(ctx, id, true),
		} {
			if k := errs.KindOf(err); k != errs.NotFound && k != errs.Unauthenticated {
				t.Errorf("an invented id gives %v, want an absence", err)
			}
		}
	}
	for account, err := range s.Accounts(ctx, "") {
		testutil.Must(t, errors.Join(err, second(s.Owner(ctx, account))))
		listed++
	}
	if users := testutil.MustGet(s.ListUsers(ctx, ""))(t); listed != 9 || len(users) != 17 {
		t.Errorf("%d accounts and %d users are listed, want 9 and 17", listed, len(users))
	}
	r.store.reads.Store(0)
	testutil.Must(t, errors.Join(a.ask(ctx, s, false, "s3:GetObject"), a.ask(ctx, s, true, "s3:GetObject")))
	if reads, after := r.store.reads.Load(), iam.Entries(s); reads != 0 || after != before {
		t.Errorf("a cached account needs %d reads and the cache has %d entries, want 0 and %d", reads, after, before)
	}
}

func TestAccountIsLoadedWithoutAQuorum(t *testing.T) {
	r := newRegion(t, 2)
	cfg := newCloud().config(t, r.store)
	cfg.CacheBytes, cfg.Replica = 1, r.store.Store
	s := open(t, cfg)
	r.store.noQuorum.Store(true)
	for n, a := range r.tenants {
		testutil.Must(t, a.ask(t.Context(), s, n == 0, "s3:GetObject"))
	}
}

func TestDroppedAccountKeepsItsLastUseAndItsNames(t *testing.T) {
	ctx, r, at := t.Context(), newRegion(t, 2), time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s, a, other := r.start(1), r.tenants[0], r.tenants[1].ID
	testutil.Must(t, errors.Join(s.SetAlias(ctx, a.ID, "taken"), s.AddedPolicies.Put(ctx, "X", "", []byte(noDeletion)),
		s.SetBoundary(ctx, a.sam, "arn:aws:iam::aws:policy/X")))
	who := testutil.MustGet(s.Secret(ctx, a.key))(t).Principal
	who.MarkUsed("s3", at)
	r.settle(s)
	_, _, owner := s.CreateUser(ctx, a.ID, iam.CreateUserOptions{})
	for what, err := range map[string]error{
		"alias": s.SetAlias(ctx, other, "taken"), "owner": owner, "policy": s.AddedPolicies.Delete(ctx, "X"),
		"address": second(s.CreateAccount(ctx, "n", strings.ToUpper(a.Email), "admin")),
		"key":     second(s.CreateAccessKey(ctx, other, "sam", a.key, iam.NewSecret("a-long-secret"))),
	} {
		if k := errs.KindOf(err); k != errs.Exists && k != errs.Conflict {
			t.Errorf("taking the %s of a dropped account returned %v, want a refusal", what, err)
		}
	}
	for _, when := range []string{"a load", "a restart"} {
		if got := testutil.MustGet(s.LastUsed(ctx, a.ID, a.key))(t)[0].Time; !got.Equal(at) {
			t.Errorf("after %s the last use is %v, want %v", when, got, at)
		}
		r.settle(s)
		s.Close()
		s = r.start(1)
	}
}

func TestNamesInAPolicyLoadNoAccount(t *testing.T) {
	ctx, r := t.Context(), newRegion(t, 8)
	a := r.tenants[0]
	sam := testutil.MustGet(r.full.Secret(ctx, a.key))(t).Principal
	testutil.Must(t, r.full.Rename(ctx, a.sam, "samuel", ""))
	s := r.start(16_000)
	before, element := iam.Entries(s), func(name string) string { return `"AWS":"` + name + `"` }
	for id, want := range map[string]string{sam.UserID: sam.ARN + "uel", "AIDADELETED": "AIDADELETED"} {
		got := testutil.MustGet(s.WithCurrentNames(element(sam.ARN), map[string]string{sam.ARN: id}))(t)
		if after := iam.Entries(s); got != element(want) || after != before {
			t.Errorf("the policy has %s and the cache %d entries, want %s and %d", got, after, want, before)
		}
	}
}

func TestAccountIsLoadedOnlyAfterAuthentication(t *testing.T) {
	ctx, r, at := t.Context(), newRegion(t, 8), time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s, a, encode := r.start(16_000), r.tenants[0], base64.RawURLEncoding.EncodeToString
	before := iam.Entries(s)
	check := func(what string, expected bool) {
		if after := iam.Entries(s); !expected || after != before {
			t.Errorf("%s: expected result: %t, %d cache entries; want true and %d", what, expected, after, before)
			before = after
		}
	}
	c := testutil.MustGet(s.Credential(ctx, a.key, "", at))(t)
	check("key", c.Secret.Reveal() == testutil.MustGet(r.full.Secret(ctx, a.key))(t).Secret.Reveal())
	check("forged token", errors.Is(second(s.Credential(ctx, r.tenants[1].key, "x", at)), iam.ErrToken))
	_, who, err := s.SignIns.WithPassword(ctx, iam.PasswordSignIn{Account: r.tenants[2].ID, User: "SAM"})
	check("password", err != nil && who.UserName == "sam")
	check("provider", errs.KindOf(second(s.SignIns.StartWithProvider(ctx, r.tenants[3].ID, ""))) == errs.NotFound)
	token := encode([]byte(`{"alg":"RS256"}`)) + "." + encode([]byte(`{"iss":"https://example.com"}`)) + ".AAAA"
	_, _, err = s.Sessions.AssumeRoleWithWebIdentity(ctx,
		iam.AssumeRole{Role: "arn:aws:iam::" + r.tenants[4].ID + ":role/admin"}, iam.NewSecret(token))
	check("web identity", err != nil)

	c.Principal.MarkUsed("s3", at)
	if got := testutil.MustGet(s.LastUsed(ctx, a.ID, a.key))(t)[0].Time; !got.Equal(at) {
		t.Errorf("the first use is recorded as %v, want %v", got, at)
	}
}

func TestDeletedAccountLeavesNothingInMemory(t *testing.T) {
	r, ctx := newRegion(t, 0), t.Context()
	before := iam.Entries(r.full)
	owner, _, err := r.full.CreateUser(ctx, "owner", iam.CreateUserOptions{})
	testutil.Must(t, err)
	testutil.MustGet(r.full.AccountHooks().Remove(ctx, owner.AccountID))(t)
	var b kv.Batch // package closure deletes the remaining rows
	b.Delete([]byte("iam.a" + owner.AccountID))
	b.Delete([]byte("iam.oowner"))
	testutil.MustGet(r.store.Commit(ctx, kv.Control, &b))(t)
	r.settle(r.full)
	if iam.Entries(r.full) != before {
		t.Errorf("the cache has %d entries, want %d as before the account", iam.Entries(r.full), before)
	}
}

func TestChangeSparesAnEntityThatHasTakenTheAuthorizedName(t *testing.T) {
	s, ctx := fresh(t), t.Context()
	_, root := s.Root()
	h := testutil.MustGet(s.CreateGroup(ctx, root.Principal.AccountID, "g", "/guests/"))(t).Holder()
	authorized := iam.WithAuthorized(ctx, testutil.MustGet(s.Entity(ctx, h))(t))
	testutil.Must(t, s.Delete(authorized, h))
	testutil.MustGet(s.CreateGroup(ctx, h.Account, "G", "/admins/"))(t)
	if err := s.AttachPolicy(authorized, h, administrator); errs.ReasonOf(err) != iam.NoSuchEntity {
		t.Errorf("changing the new group returned %v, want NoSuchEntity", err)
	}
}
