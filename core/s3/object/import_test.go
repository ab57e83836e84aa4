package object_test

import (
	"bytes"
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func importOf(id string, order int64) *object.ImportInput {
	return &object.ImportInput{
		VersionName: object.VersionName{Key: "key", ID: id}, Stamp: rows.Stamp{Source: 1, Content: uint64(order)},
		Action: object.ImportPut, Order: order, Modified: time.Unix(1000, 0), Account: alice.AccountID,
	}
}

func (w *world) importBody(in *object.ImportInput, body []byte) error {
	in.Size = int64(len(body))
	_, err := w.Imports.Import(ctx, "lck", in, bytes.NewReader(body))
	return err
}

func TestImportsInAnyOrderKeepTheirPositions(t *testing.T) {
	w, random := lockWorld(t), rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	ids := []string{"null", "a-uuid", "3/L4kq+rm.Sp", strings.Repeat("ab", 16)}
	orders, bodies := map[string]int64{}, map[string][]byte{}
	for step := range 300 {
		id := ids[random.IntN(len(ids))]
		in := importOf(id, 1+random.Int64N(1e15))
		switch choice := random.IntN(5); {
		case choice == 0:
			in.Action = object.ImportDelete
			testutil.Must(t, w.importBody(in, nil))
			delete(orders, id)
		case choice == 1 && orders[id] != 0:
			testutil.Must(t, w.deleteVersion("key", id, false))
			delete(orders, id)
		default:
			orders[id], bodies[id] = in.Order, bytes.Repeat([]byte{byte(step)}, []int{9, 500, 20_000}[step%3])
			if step%4 == 0 {
				in.Parts = []object.ImportPart{{Number: 2, Size: 4}, {Number: 7, Size: int64(len(bodies[id]) - 4)}}
			}
			testutil.Must(t, w.importBody(in, bodies[id]))
			testutil.Must(t, w.importBody(in, bodies[id])) // as after a lost response
		}
		var got []string
		for list, more := (object.ListVersionsInput{Bucket: "lck", MaxKeys: 1}), true; more; {
			page := testutil.MustGet(w.ListVersions(ctx, alice, &list))(t)
			for _, e := range page.Entries {
				got = append(got, e.VersionID)
				w.wantBody("lck", "key", e.VersionID, bodies[e.VersionID])
			}
			more, list.KeyMarker, list.VersionIDMarker = page.Truncated, page.NextKey, page.NextVersionID
		}
		want := slices.SortedFunc(maps.Keys(orders), func(a, b string) int { return cmp.Compare(orders[b], orders[a]) })
		usage := testutil.MustGet(w.Quotas.UsageOf(ctx, alice, "lck"))(t)
		if !slices.Equal(got, want) || usage.Versions != int64(len(want)) {
			t.Fatalf("step %d: the listing has %q and the counter %d, want %q", step, got, usage.Versions, want)
		}
	}
	for _, id := range ids {
		testutil.Must(t, w.deleteVersion("key", id, false))
	}
	if left := w.collect(0); left != 0 {
		t.Errorf("%d blobs are left of the deleted versions", left)
	}
}

func TestImportCannotUndoComplianceRetention(t *testing.T) {
	w, locked := lockWorld(t), importOf("v", 1)
	locked.Lock = lockedBy(object.LockCompliance, time.Hour)
	testutil.Must(t, w.importBody(locked, []byte("data")))
	for _, action := range []object.ImportAction{object.ImportPut, object.ImportUpdate, object.ImportDelete} {
		in := importOf("v", 1)
		in.Action, in.Metadata, in.Overwrite = action, 2, true
		wantErr(t, w.importBody(in, nil), errs.Denied, object.AccessDenied)
	}
	w.wantBody("lck", "key", "v", []byte("data"))
}

func TestImportIsRefusedBeforeItsBodyIsRead(t *testing.T) {
	w := lockWorld(t)
	testutil.Must(t, w.Quotas.SetBucketQuota(ctx, "lck", object.Quota{Bytes: 1 << 20}))
	for name, change := range map[string]func(*object.ImportInput){
		"another account's bucket":   func(in *object.ImportInput) { in.Account = "999999999999" },
		"a key that no URL can name": func(in *object.ImportInput) { in.Key = "a\x00" },
		"far beyond the quota":       func(in *object.ImportInput) { in.Size = 1 << 40 },
	} {
		in, body := importOf("v", 1), strings.NewReader("data")
		in.Size = body.Size()
		change(in)
		if _, err := w.Imports.Import(ctx, "lck", in, body); err == nil || body.Len() == 0 {
			t.Errorf("%s: got %v with %d bytes unread, want an error and an unread body", name, err, body.Len())
		}
	}
}

func TestUpdateLiftsALegalHoldOnlyIfTheSourceHasLiftedIt(t *testing.T) {
	w, in := lockWorld(t), importOf("v", 1)
	in.Lock.Hold = object.HoldOn
	testutil.Must(t, w.importBody(in, nil))
	in.Action, in.Lock = object.ImportUpdate, object.ObjectLock{}
	testutil.Must(t, w.importBody(in, nil))
	wantErr(t, w.deleteVersion("key", "v", false), errs.Denied, object.AccessDenied)
	in.Lock.Hold = object.HoldOff
	testutil.Must(t, w.importBody(in, nil))
	testutil.Must(t, w.deleteVersion("key", "v", false))
}
