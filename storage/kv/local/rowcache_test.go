package local

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// A read that comes after a write has begun, and before Pebble shows it, must not leave the old value in the cache. That
// moment is too short for a test of the whole store.
func TestReadDuringWrite(t *testing.T) {
	db, err := pebble.Open("db", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	r := &cachedReader{db: db, cache: newRowCache(&Config{CacheBytes: 1 << 20}, nil)}
	key := []byte("k")
	var put kv.Batch
	put.Put(key, nil)
	for i, b := range []*kv.Batch{&put, &put, nil, &put} { // nil is an import
		want := fmt.Sprint("value ", i)
		err := r.write(b, func() error {
			_, _ = get(r, 0, key, false)
			return db.Set(fsm.AppendKey(nil, 0, key), append(make([]byte, fsm.RevisionLen), want...), nil)
		})
		if err != nil {
			t.Fatal(err)
		}
		if v, err := get(r, 0, key, false); err != nil || string(v.Data) != want {
			t.Errorf("Get after write %d = %q, %v; want %q", i, v.Data, err, want)
		}
	}
}

func TestViewsOfACachedCounter(t *testing.T) {
	st, err := Open(Default(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()
	var views []kv.View
	for range 3 {
		var b kv.Batch
		b.Add([]byte("other"), 100)
		b.Add([]byte("k"), 1)
		if _, err := st.Commit(t.Context(), 0, &b); err != nil {
			t.Fatal(err)
		}
		v, err := st.View(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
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

// Large rows are cached when they are read again, never outlive a change, stay within their limit, and give their memory
// back to the block cache when nobody reads them.
func TestLargeRows(t *testing.T) {
	cfg := Default(t.TempDir())
	cfg.CacheBytes, cfg.MemTableBytes = 8<<20, 1<<20
	st, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()
	const shard, rows, size = 1, 600, 10_000
	key := func(i int) []byte { return fmt.Appendf(nil, "k%03d", i) }
	commit := func(change func(b *kv.Batch, key []byte)) {
		t.Helper()
		for i := range rows {
			var b kv.Batch
			change(&b, key(i))
			if _, err := st.Commit(t.Context(), shard, &b); err != nil {
				t.Fatal(err)
			}
		}
	}
	// expect reads each row several times. want is nil if they must be absent.
	expect := func(times int, want []byte) {
		t.Helper()
		for n := range times * rows {
			peeked, perr := st.Peek(t.Context(), shard, key(n/times))
			if want == nil && !errors.Is(perr, kv.ErrNotFound) || !bytes.Equal(peeked.Data, want) {
				t.Fatalf("Peek of row %d: %.8q, %v; want %.8q", n/times, peeked.Data, perr, want)
			}
		}
	}
	cached := func() int64 { return st.rows.large.bytes.Load() }
	fill := func(with string) []byte {
		t.Helper()
		value := bytes.Repeat([]byte(with), size)
		commit(func(b *kv.Batch, key []byte) { b.Put(key, value) })
		if expect(1, value); with == "a" && cached() != 0 {
			t.Errorf("%d bytes are cached after one read of each row", cached())
		}
		if expect(3, value); cached() < 3<<20 || cached() > 4<<20+size {
			t.Errorf("%d bytes are cached, want about 4 MiB", cached())
		}
		return value
	}
	fill("a")
	value := fill("b")
	owned, _ := st.Get(t.Context(), shard, key(0))
	clear(owned.Data)
	expect(1, value)

	before := cached()
	if st.rows.sweep(); cached() != before {
		t.Errorf("a sweep has dropped %d bytes that were just read", before-cached())
	}
	if st.rows.sweep(); cached() != 0 || len(st.rows.large.releases) != 0 {
		t.Errorf("after two sweeps %d bytes are cached, and %d MiB reserved", cached(), len(st.rows.large.releases))
	}
	for _, remove := range []func(*kv.Batch, []byte){(*kv.Batch).Delete, func(b *kv.Batch, key []byte) { b.DeleteRange(key, append(key, 0)) }} {
		fill("c")
		commit(remove)
		expect(1, nil)
	}
}
