package table_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const alice, bob = "111111111111", "222222222222"

type note struct {
	Text   string
	Sealed []byte
	Tags   tags.Set `json:"-"`
}

var notes = table.Table[note]{
	Prefix: "test.n", Quota: quota.Define(quota.Spec{Name: "notes", Default: 3, Reason: "TooManyNotes"}),
	EC2Tags: func(n *note) *tags.Set { return &n.Tags },
	Secrets: func(n *note) []*[]byte { return []*[]byte{&n.Sealed} },
}

func open(t *testing.T) table.Store {
	store := localtest.Open(t, vfs.NewMem())
	quotas := testutil.MustGet(quota.Open(t.Context(), quota.Config{Store: store}))(t)
	t.Cleanup(func() { quotas.Close() })
	return table.Store{KV: store, Quotas: quotas}
}

// put puts notes in one commit.
func put(t *testing.T, s table.Store, account string, names ...string) error {
	return s.Update(t.Context(), account, func(tx table.Tx) error {
		for _, name := range names {
			if err := notes.Put(tx, name, &note{Text: name, Tags: tags.Set{{Key: "k", Value: name}}}); err != nil {
				return err
			}
		}
		return nil
	})
}

func list(t *testing.T, s table.Store, r table.Range) string {
	var found []string
	testutil.Must(t, s.View(t.Context(), func(v kv.View) error {
		for row, err := range notes.List(v, alice, r) {
			if err != nil {
				return err
			}
			found = append(found, row.Name+"="+row.Record.Text+"/"+row.Record.Tags[0].Value)
		}
		return nil
	}))
	return strings.Join(found, " ")
}

func TestQuotaCountsEachRecordOnce(t *testing.T) {
	s := open(t)
	wantUsed := func(after string, want int64) {
		t.Helper()
		if got := testutil.MustGet(s.Quotas.Used(t.Context(), alice, notes.Quota))(t); got != want {
			t.Errorf("after %s the account uses %d, want %d", after, got, want)
		}
	}
	testutil.Must(t, errors.Join(put(t, s, alice, "a", "a", "b"), put(t, s, alice, "b"), put(t, s, bob, "a", "b", "c")))
	wantUsed("putting two notes twice", 2)
	if err := put(t, s, alice, "c", "d"); errs.KindOf(err) != errs.Limit || errs.ReasonOf(err) != "TooManyNotes" {
		t.Errorf("two more notes in one commit: got %v, want TooManyNotes", err)
	}
	wantUsed("a refusal", 2)
	testutil.Must(t, s.Quotas.Set(t.Context(), alice, quota.Limits{notes.Quota: 0}))
	testutil.Must(t, put(t, s, alice, "a"))
	testutil.Must(t, s.Update(t.Context(), alice, func(tx table.Tx) error {
		return errors.Join(notes.Delete(tx, "a"), notes.Delete(tx, "a"), notes.Delete(tx, "absent"))
	}))
	wantUsed("deleting a note twice, beyond the quota", 1)
	testutil.Must(t, s.View(t.Context(), func(v kv.View) error {
		left, err := tags.Of(v, alice, "a")
		if left != nil {
			t.Errorf("the deleted note has the tags %v", left)
		}
		return err
	}))
}

func TestConcurrentCreationsStayWithinTheQuota(t *testing.T) {
	s := open(t)
	var created atomic.Int32
	var all sync.WaitGroup
	for n := range 20 {
		all.Go(func() {
			if err := put(t, s, alice, fmt.Sprint(n)); err == nil {
				created.Add(1)
			} else if errs.KindOf(err) != errs.Limit {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if created.Load() != 3 {
		t.Errorf("%d notes were created, want 3", created.Load())
	}
}

func TestPlanRunsAgainIfARowThatItHasLoadedChanges(t *testing.T) {
	s := open(t)
	var seen []bool
	testutil.Must(t, s.Update(t.Context(), alice, func(tx table.Tx) error {
		a, err := notes.Load(tx, "a")
		seen = append(seen, a != nil)
		if a == nil {
			err = errors.Join(err, put(t, s, alice, "a"))
		}
		return errors.Join(err, notes.Put(tx, "b", &note{}))
	}))
	if !slices.Equal(seen, []bool{false, true}) {
		t.Errorf("the attempts found the note: %v, want first not and then", seen)
	}
}

func TestListSelectsByNameWithinAnAccount(t *testing.T) {
	s := open(t)
	testutil.Must(t, errors.Join(put(t, s, alice, "b", "ab", "a"), put(t, s, bob, "aa")))
	for r, want := range map[table.Range]string{
		{}: "a=a/a ab=ab/ab b=b/b", {Prefix: "a"}: "a=a/a ab=ab/ab", {Prefix: "a", After: "a"}: "ab=ab/ab",
		{From: "ab"}: "ab=ab/ab b=b/b", {Prefix: "a", After: "z"}: "", {Prefix: "b", From: "a"}: "b=b/b",
	} {
		if got := list(t, s, r); got != want {
			t.Errorf("%+v selects %q, want %q", r, got, want)
		}
	}
}

func TestRepeatedClientTokenReturnsTheFirstRecord(t *testing.T) {
	s, token := open(t), idempotency.Token{Account: alice, Action: "Create", Token: "t", Time: time.Now()}
	for _, name := range []string{"first", "second"} {
		testutil.Must(t, s.Update(t.Context(), alice, func(tx table.Tx) error {
			got, n,
				err := notes.Create(tx, token, func() (string, *note, error) { return name, &note{Text: name}, nil })
			if err == nil && (got != "first" || n.Text != "first") {
				t.Errorf("the %s call returned %s %+v, want the first note", name, got, n)
			}
			return err
		}))
	}
}
