package local

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The filter hides no key: neither older keys, nor keys that are written while or after the filter is built, nor
// imported keys.
func TestKeyFilterHidesNoKey(t *testing.T) {
	open := func() *pebbleStore {
		c := Default("kv")
		c.FS = vfs.NewMem()
		st := testutil.MustGet(Open(c))(t).methods.(*pebbleStore)
		t.Cleanup(func() { testutil.Must(t, st.Close()) })
		return st
	}
	// create writes 100 new keys in each way that a commit can.
	create := func(st *pebbleStore, name string, position uint64) {
		b := new(kv.Batch)
		for i := range 100 {
			key := fmt.Append(nil, name, position, "/", i)
			b.IfAbsent(key)
			if i%2 == 0 {
				b.Put(key, nil)
			} else {
				b.Add(key, 1)
			}
		}
		if position%7 == 0 {
			b.DeleteRange([]byte("x"), []byte("y"))
		}
		testutil.MustGet(st.Apply(t.Context(), kv.Control, b, position))(t)
	}
	check := func(st *pebbleStore, name string, last uint64) {
		t.Helper()
		v := testutil.MustGet(st.View(t.Context(), kv.Control))(t)
		defer v.Close()
		for n := range 100 * last {
			key := fmt.Append(nil, name, n/100+1, "/", n%100)
			_, err := st.Get(t.Context(), kv.Control, key)
			if _, viewErr := v.Get(key); err != nil || viewErr != nil {
				t.Fatalf("%s, key %d: %v, in a view: %v", name, n, err, viewErr)
			}
		}
	}
	st, other := open(), open()
	const commits = 50
	var b kv.Batch
	b.Put([]byte("x1"), nil) // create deletes it before there is a filter
	testutil.MustGet(st.Apply(t.Context(), kv.Control, &b, 0))(t)
	early := testutil.MustGet(st.View(t.Context(), kv.Control))(t)
	defer early.Close()
	for position := range uint64(commits) {
		create(st, "own", position+1)
	}
	rows := &st.shards[kv.Control].rows
	for !rows.filter.Load().ready.Load() {
		time.Sleep(time.Millisecond)
	}
	create(st, "own", commits+1)
	check(st, "own", commits+1)
	if _, err := early.Get([]byte("x1")); err != nil {
		t.Errorf("a view that is older than the filter: %v", err)
	}
	before := rows.absent.Load()
	for n := range 1000 {
		if _, err := st.Get(t.Context(), kv.Control, fmt.Append(nil, "absent", n)); !errors.Is(err, kv.ErrNotFound) {
			t.Fatal(err)
		}
	}
	if passed := rows.absent.Load() - before; passed > 10 {
		t.Errorf("%d of 1000 reads of absent keys got to Pebble", passed)
	}

	for position := range uint64(2 * commits) {
		create(other, "other", position+1)
	}
	var exported [][2]string
	testutil.Must(t, other.Export(kv.Control, func(uint64) error { return nil }, func(key, value []byte) error {
		exported = append(exported, [2]string{string(key), string(value)})
		return nil
	}))
	testutil.Must(t, st.Import(t.Context(), kv.Control, 2*commits, func() (key, value []byte, err error) {
		if len(exported) == 0 {
			return nil, nil, io.EOF
		}
		row := exported[0]
		exported = exported[1:]
		return []byte(row[0]), []byte(row[1]), nil
	}))
	check(st, "other", 2*commits)
}
