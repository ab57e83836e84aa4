package incarnation

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestWitnessLetsOnlyOneOfTwoClonesContinue(t *testing.T) {
	ctx, original, clone := t.Context(), localtest.Open(t, vfs.NewMem()), localtest.Open(t, vfs.NewMem())
	var stored, delayed string
	var failure error
	w := Witness{
		Name: "pool",
		Read: func(context.Context) (string, error) { return stored, nil },
		Write: func(_ context.Context, token string) error {
			if failure == nil {
				stored = token
			}
			delayed = token
			return failure
		},
	}
	want := func(what string, store kv.Store, want error) {
		t.Helper()
		before := stored
		for n, err := range []error{w.Check(ctx, store), w.Renew(ctx, store), Check(ctx, store)} {
			if !errors.Is(err, want) {
				t.Fatalf("%s: call %d returned %v, want %v", what, n, err, want)
			}
		}
		if changed := stored != before; changed != (want == nil) {
			t.Fatalf("%s: the token went from %q to %q", what, before, stored)
		}
	}
	want("a new region", original, nil)
	failure = context.DeadlineExceeded
	for range 3 * keptTokens {
		_ = w.Renew(ctx, original) // fails
	}
	late := delayed
	failure = nil
	want("after an outage", original, nil)
	stored = late
	want("after a late write", original, nil)

	var b kv.Batch
	b.Put([]byte(row), testutil.MustGet(original.Get(ctx, kv.Control, []byte(row)))(t).Data)
	testutil.MustGet(clone.Commit(ctx, kv.Control, &b))(t)
	want("the original", original, nil)
	want("the clone", clone, ErrUnconfirmed)
	testutil.MustGet(Confirm(ctx, clone))(t)
	want("the confirmed clone", clone, nil)
	want("the former original", original, ErrUnconfirmed)
	testutil.MustGet(Confirm(ctx, original))(t)
	want("the confirmed original", original, nil)
	want("the clone after losing the witness", clone, ErrUnconfirmed)
}
