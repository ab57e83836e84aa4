package iam

import (
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/pquerna/otp/totp"
	"github.com/tinylib/msgp/msgp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const sharedID = "111111111111"

func openRegion(t *testing.T, cacheBytes int) *Service {
	s := testutil.MustGet(Open(t.Context(), Config{
		Store: localtest.Open(t, vfs.NewMem()), CacheBytes: cacheBytes,
		Sealer: testutil.MustGet(NewSealer([]byte(rand.Text() + rand.Text())[:KeySize]))(t),
	}))(t)
	t.Cleanup(s.Close)
	return s
}

// fillAccount gives an account an entity of each kind that follows. It returns the key of the user ann, and an unused
// code of her device.
func fillAccount(t *testing.T, s *Service, id string) (AccessKey, Code) {
	ctx, ann := t.Context(), Holder{KindUser, id, "ann"}
	_, _, err := s.CreateUser(ctx, "acme", CreateUserOptions{AccountID: id, Email: "it@example.org"})
	testutil.Must(t, err)
	_, key, err := s.CreateUser(ctx, "ann", CreateUserOptions{AccountID: id})
	testutil.Must(t, err)
	reads := []byte(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:Get*","Resource":"*"}}`)
	managed := testutil.MustGet(s.CreateManagedPolicy(ctx, id, "reads", "", reads, Options{}))(t)
	group := testutil.MustGet(s.CreateGroup(ctx, id, "staff", ""))(t)
	role := testutil.MustGet(s.CreateRole(ctx, id, "worker", []byte(`{"Version":"2012-10-17","Statement":{"Effect":`+
		`"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::`+id+`:user/ann"}}}`), RoleOptions{}))(t)
	profile := testutil.MustGet(s.CreateInstanceProfile(ctx, id, "worker", Options{}))(t)
	testutil.MustGet(s.CreateProvider(ctx, id, oidc.Provider{URL: "https://id.example.org/a"}, nil))(t)
	device := testutil.MustGet(s.MFA.Create(ctx, id, "ann", Options{}))(t)
	now := time.Now()
	code := func(step time.Duration) Secret {
		return NewSecret(testutil.MustGet(totp.GenerateCode(device.Seed.Reveal(), now.Add(step*30*time.Second)))(t))
	}
	for _, err := range []error{
		s.AddToGroup(ctx, id, "staff", "ann"), s.AttachPolicy(ctx, group.Holder(), managed.ARN),
		s.PutPolicy(ctx, role.Holder(), "reads", reads), s.AddRoleToProfile(ctx, profile.Holder(), "worker"),
		s.SetLogin(ctx, ann, Login{Create: true, Password: NewSecret("Correct-horse-1")}),
		s.MFA.Enable(ctx, ann, device.ARN, code(-1), code(0)), s.SetAlias(ctx, id, "acme"),
	} {
		testutil.Must(t, err)
	}
	return key, Code{device.ARN, code(1)}
}

// importChanged imports the shared account after change has edited its records.
func importChanged(t *testing.T, from, to *Service, change func(identities)) error {
	export, _, err := from.ExportAccount(t.Context(), sharedID)
	testutil.Must(t, err)
	if change != nil {
		all := testutil.MustGet(testutil.MustGet(from.parseExport(sharedID, export))(t).identitiesOf(sharedID))(t)
		change(all)
		export = nil
		for _, row := range slices.Sorted(maps.Keys(all)) {
			export = msgp.AppendBytes(msgp.AppendString(export, row), schema.Encode(all[row]))
		}
	}
	return to.ImportAccount(t.Context(), sharedID, export, func(*kv.Batch) error { return nil })
}

func TestImportedAccountEqualsItsHomeAndKeepsWhatIsRegional(t *testing.T) {
	for _, cacheBytes := range []int{0, 1} {
		home, other, ctx := openRegion(t, cacheBytes), openRegion(t, cacheBytes), t.Context()
		key, code := fillAccount(t, home, sharedID)
		testutil.Must(t, importChanged(t, home, other, nil))
		ann := testutil.MustGet(other.Secret(ctx, key.ID))(t).Principal
		testutil.Must(t, other.MFA.Verify(ctx, &ann, code))
		linked := testutil.MustGet(other.LinkedRoles.Create(ctx, sharedID, "autoscaling.amazonaws.com", "", ""))(t)

		testutil.Must(t, home.Rename(ctx, Holder{KindUser, sharedID, "ann"}, "anne", "/staff/"))
		testutil.Must(t, home.DeletePolicy(ctx, Holder{KindRole, sharedID, "worker"}, "reads"))
		testutil.Must(t, importChanged(t, home, other, nil))
		c := testutil.MustGet(other.Secret(ctx, key.ID))(t)
		testutil.Must(t, other.Authorize(ctx, Request{Principal: c.Principal, Action: "s3:GetObject", Resource: "*"}))
		testutil.MustGet(other.Role(ctx, sharedID, linked.Name))(t)
		_, want, _ := home.ExportAccount(ctx, sharedID)
		if _, got, err := other.ExportAccount(ctx, sharedID); err != nil || got != want || c.Secret != key.Secret {
			t.Errorf("the imported account differs from its home: %v", err)
		}
		if other.MFA.Verify(ctx, &c.Principal, code) == nil {
			t.Error("a code works again after an import")
		}
		before := other.Version()
		testutil.Must(t, importChanged(t, home, other, nil))
		if other.Version() != before {
			t.Error("an import without a change has made a commit")
		}
	}
}

func TestHostileExportReachesNoOtherAccount(t *testing.T) {
	const victim = "222222222222"
	home, other, ctx := openRegion(t, 0), openRegion(t, 0), t.Context()
	key, _ := fillAccount(t, home, sharedID)
	theirKey, _ := fillAccount(t, other, victim)
	theirs := testutil.MustGet(other.Secret(ctx, theirKey.ID))(t).Principal
	user := func(all identities, name string) *userRecord { return all["iam.u"+sharedID+name].(*userRecord) }
	addKeys := func(all identities, ids ...string) {
		for _, id := range ids {
			k := *all[rowKey+key.ID].(*keyRecord)
			k.ID, all[rowKey+id], user(all, "ann").Keys = id, &k, append(user(all, "ann").Keys, id)
		}
	}
	for name, change := range map[string]func(identities){
		"the row of the root": func(all identities) { all[rowRoot] = &rootRecord{sharedID, "ann", key.ID} },
		"another's user":      func(all identities) { all["iam.u"+victim+"eve"] = user(all, "ann") },
		"a key for another":   func(all identities) { all[rowKey+key.ID].(*keyRecord).Account = victim },
		"another's key":       func(all identities) { user(all, "ann").Keys = []string{theirKey.ID} },
		"another's user id":   func(all identities) { user(all, "acme").ID = theirs.UserID },
		"another's boundary":  func(all identities) { user(all, "ann").Boundary = KindPolicy.ARN(victim, "", "reads") },
		"a second root":       func(all identities) { user(all, "ann").Owner = true },
		"an empty login":      func(all identities) { user(all, "ann").Login.Hashes = nil },
		"a missing group":     func(all identities) { delete(all, "iam.g"+sharedID+"staff") },
		"no account":          func(all identities) { delete(all, rowAccount+sharedID) },
		"too many keys":       func(all identities) { addKeys(all, "SECOND", "THIRD") },
		"a user id as key": func(all identities) {
			addKeys(all, theirs.UserID)
		},
		"a broken policy": func(all identities) {
			all["iam.t"+sharedID+"worker"].(*roleRecord).Trust = []byte("{")
		},
		"a policy for another": func(all identities) {
			all[string(policyRow(Holder{KindUser, victim, "ann"}, "arn:aws:iam::aws:policy/X"))] = new(policyRecord)
		},
		"another's canonical id": func(all identities) {
			all[rowAccount+sharedID].(*accountRecord).CanonicalID = theirs.CanonicalID
		},
	} {
		before := other.Version()
		err := importChanged(t, home, other, change)
		if kind := errs.KindOf(err); kind != errs.Invalid && kind != errs.Conflict || other.Version() != before {
			t.Errorf("an export with %s: got %v, want a refusal without a commit", name, err)
		}
	}

	gone, _, err := other.CreateUser(ctx, "gone", CreateUserOptions{AccountID: victim, NoAccessKey: true})
	testutil.Must(t, err)
	testutil.Must(t, other.Delete(ctx, gone.Holder()))
	testutil.Must(t, importChanged(t, home, other, func(all identities) {
		user(all, "ann").ID, all["iam.d"+sharedID+"ann"].(*deviceRecord).User = gone.ID, gone.ID
	}))
	doc := testutil.MustGet(parseStored("bucket", []byte(`{"Statement":{"Effect":"Allow","Action":"s3:*",`+
		`"Resource":"*","Principal":{"AWS":"`+gone.ARN+`"}}}`), policy.Resource))(t)
	if other.Authorize(ctx, Request{
		Principal: testutil.MustGet(other.Secret(ctx, key.ID))(t).Principal, Action: "s3:GetObject", Resource: "*",
		ResourceAccount: victim, Policy: doc, Named: map[string]string{gone.ARN: gone.ID},
	}) == nil {
		t.Error("the id of a deleted user has given that user's rights to another account")
	}
	stored := PrincipalRef{AccountID: victim, Session: (&session{Parent: gone.ID}).encode()}
	if p, err := other.Principal(ctx, stored); errs.KindOf(err) != errs.Denied {
		t.Errorf("the stored work of a deleted user goes on as %q: %v", p.ARN, err)
	}
	byAlias := testutil.MustGet(other.FindAccount(ctx, "acme"))(t)
	byEmail := testutil.MustGet(other.AccountByEmail(ctx, "it@example.org"))(t)
	if owner := testutil.MustGet(other.cache.ownedBy("acme"))(t); byAlias.ID != victim || byEmail.ID != victim ||
		owner != victim {
		t.Errorf("alias, e-mail and root lead to %s, %s and %s, want %s", byAlias.ID, byEmail.ID, owner, victim)
	}
}

func TestCredentialsEndInAnAccountThatExceedsOneCommit(t *testing.T) {
	s, ctx := openRegion(t, 0), t.Context()
	old, _ := fillAccount(t, s, sharedID)
	const size = 1 << 19
	for range kv.MaxBatchLen/size + 1 {
		testutil.Must(t, s.update(ctx, sharedID, "fill", func(b *kv.Batch) error {
			putRecord(b, &userRecord{Login: &loginRecord{Hashes: [][]byte{{1}}}, entityRecord: entityRecord{
				kind: KindUser, Account: sharedID, Name: rand.Text(), ID: rand.Text(),
				Tags: []Tag{{"padding", strings.Repeat("x", size)}},
			}})
			return nil
		}))
	}
	fresh := testutil.MustGet(s.RevokeCredentials(ctx, sharedID))(t)
	testutil.MustGet(s.Secret(ctx, fresh.ID))(t)
	if _, err := s.Secret(ctx, old.ID); err == nil {
		t.Error("an old key still works")
	}
	testutil.Must(t, s.cache.read(sharedID, func(d *directory) {
		for _, r := range d.byID {
			if u := valueOf[userRecord](r); u.Login != nil || u.Devices != nil || r.common().kind == KindMFADevice {
				t.Errorf("%s has kept its password or device", r.common().arn)
			}
		}
	}))
}

func TestServicesGetTheirRolesAfterCredentialsWereRevoked(t *testing.T) {
	s, ctx := openRegion(t, 0), t.Context()
	key, _ := fillAccount(t, s, sharedID)
	old := testutil.MustGet(s.Sessions.AssumeRole(ctx, AssumeRole{
		Principal: testutil.MustGet(s.Secret(ctx, key.ID))(t).Principal,
		Role:      KindRole.ARN(sharedID, "/", "worker"), Session: "old", Seconds: DefaultSession,
	}))(t)
	testutil.MustGet(s.RevokeCredentials(ctx, sharedID))(t)
	if _, err := s.LinkedRoles.Assume(ctx, sharedID, "autoscaling.amazonaws.com", ""); err != nil {
		t.Errorf("Auto Scaling cannot assume its role: %v", err)
	}
	if _, err := s.Principal(ctx, old.Principal.Ref()); errs.KindOf(err) != errs.Denied {
		t.Errorf("an old session of another role: %v, want a refusal", err)
	}
}

func TestFollowingRegionChangesItsServiceLinkedRoles(t *testing.T) {
	s, ctx := openRegion(t, 0), t.Context()
	fillAccount(t, s, sharedID)
	s.sharing = func(string) Sharing { return Sharing{Home: "north"} }
	linked := testutil.MustGet(s.LinkedRoles.Create(ctx, sharedID, "autoscaling.amazonaws.com", "", ""))(t)
	tags := []Tag{{"team", "web"}}
	testutil.Must(t, s.Tag(ctx, linked.Holder(), tags))
	testutil.MustGet(s.LinkedRoles.Delete(ctx, linked.Holder()))(t)
	if err := s.Tag(ctx, Holder{KindRole, sharedID, "worker"}, tags); errs.KindOf(err) != errs.Denied {
		t.Errorf("tagging a role that follows: %v, want a refusal", err)
	}
}

func TestRenamedRootKeepsItsARN(t *testing.T) {
	d, prefix := emptyDirectory(nil), kinds[KindUser].row+sharedID
	for _, name := range []string{"old", "new"} { // the puts of a commit are applied before its deletes
		testutil.Must(t, d.put([]byte(prefix+name), schema.Encode(&userRecord{Owner: true}), 1))
	}
	d.remove([]byte(prefix + "old"))
	if d.lookup(Holder{KindUser, sharedID, "arn:aws:iam::" + sharedID + ":root"}) == nil {
		t.Error("the root is not found by its ARN")
	}
}
