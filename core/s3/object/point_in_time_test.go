package object_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// instant returns a time after all earlier writes and before all later ones.
func instant() time.Time {
	time.Sleep(2 * time.Millisecond)
	defer time.Sleep(2 * time.Millisecond)
	return time.Now()
}

// restoreTo returns the number of changes.
func (w *world) restoreTo(at time.Time, prefix string, apply bool) (changes int) {
	w.t.Helper()
	for in := (object.PointInTimeInput{Bucket: "bkt", Prefix: prefix, Time: at, Apply: apply}); ; {
		page := testutil.MustGet(w.RestoreToTime(ctx, &alice, in))(w.t)
		for _, c := range page.Changes {
			changes++
			if c.Error != "" {
				w.t.Errorf("restoring %s: %s", c.Key, c.Error)
			}
		}
		if in.After = page.Next; in.After == "" {
			return changes
		}
	}
}

// pastObject is what a client can read from a key.
type pastObject struct {
	data     []byte
	customer *object.CustomerKey
	note     string
}

func (w *world) putSomething(random *rand.Rand, key string) pastObject {
	o := pastObject{data: body(random.IntN(2), []int{0, 10, 1000, blobSize, 7 * blobSize}[random.IntN(5)])}
	in := &object.PutInput{Bucket: "bkt", Key: key, Body: bytes.NewReader(o.data), Size: int64(len(o.data))}
	switch kind := random.IntN(5); {
	case kind == 0 && len(o.data) > blobSize:
		w.putInParts(key, o.data)
		return o
	case kind == 1:
		o.customer = &object.CustomerKey{byte(random.IntN(2))}
		in.Encryption = object.Encryption{Method: object.EncryptCustomer, Customer: o.customer}
	case kind == 2:
		in.Encryption.Method = object.EncryptKMS
	}
	testutil.MustGet(w.Put(ctx, alice, in))(w.t)
	if o.customer == nil && random.IntN(3) == 0 {
		o.note = strings.Repeat("n", []int{5, 1000, blobSize}[random.IntN(3)])
		w.annotate("bkt", key, "", "note", o.note)
	}
	return o
}

func TestPointInTimeRestoreMatchesTheRecordedHistory(t *testing.T) {
	w, random := newWorld(t, smallBlobs), rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	w.versioned("bkt")
	keys, now := []string{"a", "a/1", "a/2", "b"}, map[string]pastObject{}
	verify := func() {
		for _, key := range keys {
			want, exists := now[key]
			got, _, err := w.getIn(&object.GetInput{Bucket: "bkt", Key: key, Customer: want.customer})
			if exists && (err != nil || !bytes.Equal(got, want.data)) || !exists && errs.KindOf(err) != errs.NotFound {
				t.Fatalf("%s has %d bytes, with error %v; want %d bytes, existing: %t", key, len(got), err,
					len(want.data), exists)
			}
			if want.note != "" {
				w.wantAnnotations("bkt", key, "", map[string]string{"note": want.note})
			}
		}
	}
	var times []time.Time
	var states []map[string]pastObject
	for range 200 {
		times, states = append(times, instant()), append(states, maps.Clone(now))
		switch key, step := keys[random.IntN(len(keys))], random.IntN(6); {
		case step == 0:
			w.deleteKey(key, "")
			delete(now, key)
		case step < 4:
			now[key] = w.putSomething(random, key)
		default:
			past, prefix := random.IntN(len(times)), []string{"", "a/"}[random.IntN(2)]
			versions, planned := len(w.versionsOf("bkt")), w.restoreTo(times[past], prefix, false)
			made, again := w.restoreTo(times[past], prefix, true), w.restoreTo(times[past], prefix, true)
			if added := len(w.versionsOf("bkt")) - versions; made != planned || added != planned || again != 0 {
				t.Fatalf("%d changes were previewed, %d made and %d repeated, adding %d versions", planned, made,
					again, added)
			}
			maps.DeleteFunc(now, func(key string, _ pastObject) bool { return strings.HasPrefix(key, prefix) })
			for key, o := range states[past] {
				if strings.HasPrefix(key, prefix) {
					now[key] = o
				}
			}
			verify()
		}
	}
	// The restored versions outlive their sources.
	w.restoreTo(times[len(times)/2], "", true)
	now = states[len(times)/2]
	for _, e := range testutil.MustGet(
		w.ListVersions(ctx, alice, &object.ListVersionsInput{Bucket: "bkt", MaxKeys: 1000}))(t).Entries {
		if !e.IsLatest {
			w.deleteKey(e.Key, e.VersionID)
		}
	}
	w.collect(0)
	verify()
	w.wantNothingLeft()
}

func TestPointInTimeRestoreCoversAllPagesAndMovesNoBytes(t *testing.T) {
	w := newWorld(t, smallBlobs)
	w.versioned("bkt")
	const created = 300
	w.putInParts("large", body(1, 7*blobSize))
	at := instant()
	w.put("bkt", "large", nil)
	for n := range created {
		w.put("bkt", fmt.Sprint(n), nil)
	}
	blobs := w.countBlobs()
	if changes := w.restoreTo(at, "", true); changes != created+1 || w.countBlobs() != blobs {
		t.Errorf("the restore made %d changes and %d blobs, want %d and none", changes, w.countBlobs()-blobs, created+1)
	}
	w.wantBody("bkt", "large", "", body(1, 7*blobSize))
}
