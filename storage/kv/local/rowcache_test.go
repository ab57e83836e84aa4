package local

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// A read that comes after a write has begun, and before Pebble shows it, must not leave the old value in the cache.
// That moment is too short for a test of the whole store.
func TestReadDuringWriteCachesNoOldValue(t *testing.T) {
	db := testutil.MustGet(pebble.Open("db", &pebble.Options{FS: vfs.NewMem()}))(t)
	defer db.Close()
	r := &cachedReader{db: db, blocks: pebbledb.NewCache(new(pebble.Options), 1<<20, 0), cache: newRowCache(1 << 20)}
	key := []byte("k")
	var put kv.Batch
	put.Put(key, nil)
	for i, b := range []*kv.Batch{&put, &put, nil, &put} { // nil is an import
		want := fmt.Sprint("value ", i)
		err := r.write(b, func() error {
			_, _ = get(r, 0, key)
			return db.Set(fsm.AppendKey(nil, 0, key), append(make([]byte, fsm.RevisionLen), want...), nil)
		})
		testutil.Must(t, err)
		if v, err := get(r, 0, key); err != nil || string(v.Data) != want {
			t.Errorf("Get after write %d = %q, %v; want %q", i, v.Data, err, want)
		}
	}
}

func TestViewsOfACachedCounter(t *testing.T) {
	st := testutil.MustGet(Open(Default(t.TempDir())))(t).methods.(*pebbleStore)
	defer st.Close()
	var views []kv.View
	for range 3 {
		var b kv.Batch
		b.Add([]byte("other"), 100)
		b.Add([]byte("k"), 1)
		testutil.MustGet(st.Commit(t.Context(), 0, &b))(t)
		v := testutil.MustGet(st.View(t.Context(), 0))(t)
		defer v.Close()
		views = append(views, v)
	}
	for i, v := range views {
		got, err := v.Get([]byte("k"))
		if n, _ := kv.DecodeCounter(got.Data); err != nil || n != int64(i+1) || got.Revision != v.Index() {
			t.Errorf("view %d has %+v, %v", i, got, err)
		}
	}
}
