package iam

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func TestImportRevivesOnlyWhatWasEnabledAgain(t *testing.T) {
	ctx, a, b, ann := t.Context(), openRegion(t, 0), openRegion(t, 0), Holder{KindUser, sharedID, "ann"}
	a.sharing = func(string) Sharing { return Sharing{Exposed: true} }
	b.sharing = a.sharing
	key, _ := fillAccount(t, a, sharedID)
	replicate := func() {
		export, _, err := a.ExportAccount(ctx, sharedID)
		testutil.Must(t, err)
		testutil.Must(t, b.ImportAccount(ctx, sharedID, export, func(*kv.Batch) error { return nil }))
	}
	want := func(s *Service, after string, valid bool) {
		t.Helper()
		testutil.Must(t, s.cache.read(sharedID, func(d *directory) {
			active, login := !d.keys[key.ID].Off, d.lookup(ann).(*userRecord).Login != nil
			if active != valid || login != valid {
				t.Errorf("after %s, the key works: %v, and the password: %v; want %v", after, active, login, valid)
			}
		}))
	}
	replicate()
	want(b, "the first import", true)
	testutil.Must(t, b.SetAccessKey(ctx, key.ID, false))
	testutil.Must(t, b.SetLogin(ctx, ann, Login{Password: NewSecret("Another-horse-2")}))
	replicate()
	want(b, "an import of the old credentials", false)
	testutil.Must(t, a.MergeRevocations(ctx, sharedID, testutil.MustGet(b.Revocations(sharedID))(t)))
	want(a, "a merge", false)

	testutil.Must(t, a.SetAccessKey(ctx, key.ID, true))
	testutil.Must(t, a.SetLogin(ctx, ann, Login{Create: true, Password: NewSecret("Correct-horse-1")}))
	replicate()
	want(b, "enabling both again", true)
}

func TestOneUserCannotPushOutTheRevocationsOfAnother(t *testing.T) {
	ctx, s := t.Context(), openRegion(t, 0)
	s.sharing = func(string) Sharing { return Sharing{Exposed: true} }
	leaked, _ := fillAccount(t, s, sharedID)
	testutil.Must(t, s.DeleteAccessKey(ctx, leaked.ID))
	_, key, err := s.CreateUser(ctx, "eve", CreateUserOptions{AccountID: sharedID})
	testutil.Must(t, err)
	for range maxRevocations + 50 {
		testutil.Must(t, s.DeleteAccessKey(ctx, key.ID))
		key = testutil.MustGet(s.CreateAccessKey(ctx, sharedID, "eve", "", Secret{}))(t)
	}
	list := mergeRevocations(testutil.MustGet(s.Revocations(sharedID))(t))
	if kept := list[keyDeleted(leaked.ID)].At > 0; !kept || len(list) != maxRevocations {
		t.Errorf("the list has %d entries, and ann's key: %v; want %d and true", len(list), kept, maxRevocations)
	}
}
