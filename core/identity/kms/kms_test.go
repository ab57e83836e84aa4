package kms_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const (
	account = "111111111111"
	other   = "222222222222"
)

var ctx = context.Background()

func open(t *testing.T, fs vfs.FS, nodeKey byte) (*kms.Service, func()) {
	t.Helper()
	c := local.Default("kv")
	c.FS, c.CacheBytes, c.MemTableBytes, c.ReserveBytes = fs, 8<<20, 4<<20, 0
	st := testutil.MustGet(local.Open(c))(t)
	s := service(t, st, nodeKey)
	return s, func() {
		testutil.Must(t, s.Close())
		testutil.Must(t, st.Close())
	}
}

func service(t *testing.T, st kv.Store, nodeKey byte) *kms.Service {
	t.Helper()
	sealer := testutil.MustGet(iam.NewSealer(bytes.Repeat([]byte{nodeKey}, iam.KeySize)))(t)
	s := testutil.MustGet(kms.Open(ctx, kms.Config{Store: st, Sealer: sealer}))(t)
	return s
}

func TestNamesOfKeys(t *testing.T) {
	s, done := open(t, vfs.NewMem(), 1)
	defer done()
	k := testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account, Alias: "mine", Description: "for tests"}))(t)
	if k.ARN != "arn:aws:kms:us-east-1:"+account+":key/"+k.ID || len(k.ID) != 36 || !k.Enabled || k.Managed {
		t.Errorf("key = %+v, want an enabled customer key with a UUID and the matching ARN", k)
	}
	for _, name := range []string{k.ID, k.ARN, "alias/mine", "arn:aws:kms:us-east-1:" + account + ":alias/mine"} {
		if got, err := s.Resolve(ctx, account, name); err != nil || got.ID != k.ID {
			t.Errorf("Resolve(%s) = %+v, %v", name, got, err)
		}
	}
	if got, err := s.Resolve(ctx, other, k.ARN); err != nil || got.Account != account {
		t.Errorf("by ARN from another account: %+v, %v", got, err)
	}
	for _, tc := range []struct{ account, name string }{
		{other, k.ID}, {other, "alias/mine"}, {account, "min"}, {account, "alias/none"},
		{account, strings.Repeat("x", 5000)}, {account, "arn:aws:kms:us-east-1:" + other + ":key/" + k.ID},
		{account, "arn:aws:s3:::x"}, {account, "arn:"}, {account, "00000000-0000-4000-8000-000000000000"},
		{account, "alias/ä"}, {account, " "},
	} {
		if got, err := s.Resolve(ctx, tc.account, tc.name); errs.ReasonOf(err) != kms.NotFound {
			t.Errorf("Resolve(%s, %.40s) = %+v, %v", tc.account, tc.name, got, err)
		}
	}
	for _, n := range []kms.NewKey{
		{Account: account, Alias: "mine"}, {Account: account, Alias: "aws/s3"}, {Account: account, Alias: "a b"},
		{Account: "1"},
	} {
		if _, err := s.CreateKey(ctx, n); err == nil {
			t.Errorf("CreateKey(%+v) succeeded", n)
		}
	}
	shared := testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account, Alias: "everybodys", Shared: true}))(t)
	for _, name := range []string{shared.ID, shared.ARN, "alias/everybodys", "everybodys"} {
		if got, err := s.Resolve(ctx, other, name); err != nil || got.ID != shared.ID || !got.Shared {
			t.Errorf("Resolve(%s) of a shared key = %+v, %v", name, got, err)
		}
	}
	if _, err := s.CreateKey(ctx, kms.NewKey{Account: other, Alias: "alias/mine"}); err != nil {
		t.Errorf("the same alias in another account: %v", err)
	}
}

func TestKeysAreCreatedOnDemand(t *testing.T) {
	s, done := open(t, vfs.NewMem(), 1)
	defer done()
	ids := make(chan string, 16)
	for range cap(ids) {
		go func() {
			k, err := s.Resolve(ctx, account, "")
			if err != nil || !k.Managed {
				t.Errorf("default key: %+v, %v", k, err)
			}
			_, _, err = s.Generate(ctx, kms.ManagedKey, nil)
			if err != nil {
				t.Error(err)
			}
			ids <- k.ID
		}()
	}
	first := <-ids
	for range cap(ids) - 1 {
		if id := <-ids; id != first {
			t.Errorf("two default keys: %s, %s", first, id)
		}
	}
	keys, err := s.ListKeys(ctx, "")
	if err != nil || len(keys) != 2 {
		t.Errorf("keys = %+v, %v, want 2 keys", keys, err)
	}
	if _, err := s.SetEnabled(ctx, "", kms.ManagedKey, false); err == nil {
		t.Error("the store's own key can be disabled")
	}
}

func TestDataKeysOutliveRotationAndRestart(t *testing.T) {
	fs := vfs.NewMem()
	s, done := open(t, fs, 1)
	k := testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account}))(t)
	type made struct {
		key    kms.DataKey
		sealed []byte
	}
	var all []made
	for i := range 4 {
		data, sealed, err := s.Generate(ctx, k.ID, []byte("here"))
		testutil.Must(t, err)
		all = append(all, made{data, sealed})
		if i%2 == 0 {
			testutil.MustGet(s.RotateKey(ctx, account, k.ID))(t)
		}
	}
	done()
	s, done = open(t, fs, 1)
	for _, m := range all {
		if got, err := s.Open(ctx, k.ID, m.sealed, []byte("here")); err != nil || got != m.key {
			t.Errorf("after a restart: %v", err)
		}
	}
	for i := range all[0].sealed {
		bad := bytes.Clone(all[0].sealed)
		bad[i] ^= 1
		if _, err := s.Open(ctx, k.ID, bad, []byte("here")); err == nil {
			t.Errorf("opens with byte %d changed", i)
		}
	}
	if _, err := s.Open(ctx, k.ID, all[0].sealed, []byte("there")); !errors.Is(err, kms.ErrDataKey) {
		t.Errorf("opens elsewhere: %v", err)
	}
	if _, err := s.Open(ctx, k.ID, nil, nil); err == nil {
		t.Error("nothing opens")
	}
	testutil.MustGet(s.SetEnabled(ctx, account, k.ID, false))(t)
	if _, err := s.Open(ctx, k.ID, all[0].sealed, []byte("here")); errs.ReasonOf(err) != kms.Disabled {
		t.Errorf("a disabled key opens: %v", err)
	}
	if _, _, err := s.Generate(ctx, k.ID, nil); errs.ReasonOf(err) != kms.Disabled {
		t.Errorf("a disabled key seals: %v", err)
	}
	testutil.MustGet(s.SetEnabled(ctx, account, k.ID, true))(t)
	if _, err := s.Open(ctx, k.ID, all[0].sealed, []byte("here")); err != nil {
		t.Errorf("an enabled key does not open: %v", err)
	}
	done()
	s, done = open(t, fs, 2)
	defer done()
	if _, err := s.Open(ctx, k.ID, all[0].sealed, []byte("here")); !errors.Is(err, iam.ErrNodeKey) {
		t.Errorf("with another node key: %v", err)
	}
}

func TestDataKeysAreNotPrinted(t *testing.T) {
	k := kms.NewDataKey()
	for _, format := range []string{"%v", "%s", "%#v", "%+v"} {
		if got := fmt.Sprintf(format, k); got != "***" {
			t.Errorf("the format %s prints %s, want asterisks", format, got)
		}
	}
}

func TestKeysAreRotatedAndDeletedWhenDue(t *testing.T) {
	s, done := open(t, vfs.NewMem(), 1)
	defer done()
	k, err := s.CreateKey(ctx, kms.NewKey{Account: account, Alias: "mine", Shared: true})
	testutil.Must(t, err)
	blob, err := s.Encrypt(k, kms.Use{Action: "kms:Encrypt"}, []byte("text"))
	testutil.Must(t, err)
	after := func(days int) (kms.Key, error) {
		testutil.Must(t, s.Maintain(ctx, time.Now().Add(time.Duration(days)*24*time.Hour)))
		return s.Resolve(ctx, account, "alias/mine")
	}
	testutil.Must(t, s.SetRotation(ctx, k, 90))
	for _, step := range []struct{ days, versions int }{{89, 1}, {91, 2}, {92, 2}, {182, 3}} {
		if k, err := after(step.days); err != nil || k.Versions != step.versions {
			t.Errorf("after %d days: %d versions, %v", step.days, k.Versions, err)
		}
	}
	k = testutil.MustGet(s.KeyOf(ctx, blob))(t)
	if plain, err := s.Decrypt(k, kms.Use{Action: "kms:Decrypt"}, blob); err != nil || string(plain) != "text" {
		t.Errorf("after rotations: %q, %v", plain, err)
	}
	_, err = s.ScheduleDeletion(ctx, k, 7)
	testutil.Must(t, err)
	_, err = after(6)
	testutil.Must(t, err)
	if _, err = after(8); errs.ReasonOf(err) != kms.NotFound {
		t.Errorf("after the waiting period: %v", err)
	}
	if _, err = s.KeyOf(ctx, blob); errs.ReasonOf(err) != kms.NotFound {
		t.Errorf("the ciphertext of a deleted key: %v", err)
	}
	_, err = s.CreateKey(ctx, kms.NewKey{Account: account, Alias: "mine", Shared: true}) // the alias is free again
	testutil.Must(t, err)
}

// Policies deny such a use implicitly, which the audit would record as a refusal.
func TestUseOfAKeyForAllAccountsIsNotCollectedForItsOwner(t *testing.T) {
	s, done := open(t, vfs.NewMem(), 1)
	defer done()
	for _, shared := range []bool{false, true} {
		k := testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account, Shared: shared}))(t)
		who := iam.Principal{AccountID: other, Owners: new(iam.Owners)}
		testutil.Must(t, k.AuthorizeService(ctx, func(_ context.Context, r iam.Request) error {
			if collected := r.Principal.Owners != nil; collected == shared {
				t.Errorf("with shared = %t the decision is collected: %t, want the opposite", shared, collected)
			}
			return nil
		}, kms.Use{Principal: &who, Action: "kms:Decrypt", Via: "s3"}))
	}
}

func TestMaintenanceReadsNoKeyThatIsNotDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := &kvtest.Counting{Store: localtest.Open(t, vfs.NewMem())}
		s := service(t, st, 1)
		defer s.Close()
		for range 20 {
			testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account}))(t)
		}
		synctest.Wait()
		st.Rows.Store(0)
		if err := s.Maintain(ctx, time.Now()); err != nil || st.Rows.Load() != 0 {
			t.Errorf("Maintain has read %d rows, error %v; want none", st.Rows.Load(), err)
		}
	})
}

func TestNoKeyIsDeletedByAClockInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := &kvtest.Clocked{Store: localtest.Open(t, vfs.NewMem())}
		s := service(t, clock, 1)
		defer s.Close()
		k := testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account}))(t)
		testutil.MustGet(s.ScheduleDeletion(ctx, k, 7))(t)
		clock.Ahead.Store(int64(400 * 24 * time.Hour))
		for _, doubt := range []bool{true, false} {
			clock.Untrusted.Store(doubt)
			time.Sleep(61 * time.Minute)
			if _, err := s.Resolve(ctx, account, k.ID); (err == nil) != doubt {
				t.Errorf("Resolve returned %v with doubt = %v, want the key only in doubt", err, doubt)
			}
		}
	})
}

func TestKeyThatFailsDoesNotHoldUpMaintenance(t *testing.T) {
	st := localtest.Open(t, vfs.NewMem())
	s, stranger := service(t, st, 1), service(t, st, 2) // s cannot unseal the stranger's key
	defer s.Close()
	defer stranger.Close()
	bad := testutil.MustGet(stranger.CreateKey(ctx, kms.NewKey{Account: other}))(t)
	testutil.MustGet(stranger.ScheduleDeletion(ctx, bad, 7))(t)
	good := testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account}))(t)
	testutil.MustGet(s.ScheduleDeletion(ctx, good, 8))(t)
	if err := s.Maintain(ctx, time.Now().AddDate(0, 0, 9)); err == nil {
		t.Error("Maintain has not reported the key that fails")
	}
	if _, err := s.Resolve(ctx, account, good.ID); errs.ReasonOf(err) != kms.NotFound {
		t.Errorf("looking up the key that was due later: %v, want it deleted", err)
	}
}

func TestDaysWithoutUseCountFromTheLastCryptographicOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, done := open(t, vfs.NewMem(), 1)
		defer done()
		create := func() kms.Key { return testutil.MustGet(s.CreateKey(ctx, kms.NewKey{Account: account}))(t) }
		idle, forObjects, direct := create(), create(), create()
		time.Sleep(73 * time.Hour)
		_, _, err := s.Generate(ctx, forObjects.ID, nil)
		testutil.Must(t, err)
		testutil.Must(t, s.CheckUse(direct, kms.Use{Action: "kms:Encrypt"}))
		time.Sleep(time.Minute)
		for id, want := range map[string]int64{idle.ID: 2, forObjects.ID: 0, direct.ID: 0} {
			if got := s.DaysWithoutUse(testutil.MustGet(s.Resolve(ctx, account, id))(t)); got != want {
				t.Errorf("the key %s has %d days without use, want %d", id, got, want)
			}
		}
	})
}
