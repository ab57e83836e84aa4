package controlstore_test

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestIndexListsRowsThatWereWrittenBeforeAndAfterItWasOpened(t *testing.T) {
	ctx, store := t.Context(), localtest.Open(t, vfs.NewMem())
	write := func(rows ...string) { // key=terms, or a key to delete
		var b kv.Batch
		for _, row := range rows {
			if key, terms, put := strings.Cut(row, "="); put {
				b.Put([]byte(key), []byte(terms))
			} else {
				b.Delete([]byte(key))
			}
		}
		testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t)
	}
	byValue := func(id string, value []byte) ([]controlstore.Entry, error) {
		return []controlstore.Entry{{ID: id, Terms: strings.Fields(string(value))}}, nil
	}
	write("a.1=ann/own", "a.3=ann/shared bob/own", "a.4=anne/own", "b.9=ann/own", "c.2=ann/own")
	x := testutil.MustGet(controlstore.OpenIndex(ctx, store, slog.New(slog.DiscardHandler), "test",
		map[string]controlstore.Indexer{"a.": byValue, "c.": byValue}))(t)
	defer x.Close()
	want := func(paths, after, want string) {
		t.Helper()
		got := ""
		testutil.Must(t, controlstore.View(ctx, store, "", func(v kv.View) error {
			return x.Each(v, strings.Fields(paths), after, func(id string) (bool, error) {
				got += id
				return len(got) < 4, nil
			})
		}))
		if got != want {
			t.Errorf("the ids under %q after %q are %q, want %q", paths, after, got, want)
		}
	}
	want("ann", "", "123")
	want("ann/own", "", "12")
	want("ann bob ann/own", "1", "23")
	want("an", "", "")

	write("a.1", "a.3=bob/own", "c.5=ann/shared", "a.2=ann/own", "a.6=ann", "a.7=ann", "a.8=ann")
	want("ann", "", "2567")
	write("c.2") // another row has the same id
	want("ann/own", "", "2")
	want("bob", "", "3")
}

// damagedTables is a store whose derived tables are unreadable until they are replaced.
type damagedTables struct {
	*local.Store
	damaged atomic.Bool
}

type damagedTable struct {
	derived.Disk
	damaged *atomic.Bool
}

func (s *damagedTables) Derived(name, settings string) derived.Disk {
	return damagedTable{s.Store.Derived(name, settings), &s.damaged}
}

func (d damagedTable) Get(key string) ([]byte, error) {
	if d.damaged.Load() {
		return nil, local.ErrDamaged
	}
	return d.Disk.Get(key)
}

func (d damagedTable) Scan(prefix, from string, f func(key, value []byte) bool) error {
	if d.damaged.Load() {
		return local.ErrDamaged
	}
	return d.Disk.Scan(prefix, from, f)
}

func (d damagedTable) Write(changes iter.Seq2[string, []byte], saved kv.Index, replace bool) error {
	if replace {
		d.damaged.Store(false)
	}
	return d.Disk.Write(changes, saved, replace)
}

func TestDamagedIndexFailsAndIsComputedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &damagedTables{Store: localtest.Open(t, vfs.NewMem()).(*local.Store)}
		for start := 1; start <= 2; start++ { // the second start meets damage too
			var b kv.Batch
			for n := range 50 {
				b.Put(fmt.Append(nil, "a.", start, n), nil)
			}
			index := testutil.MustGet(store.Commit(t.Context(), kv.Control, &b))(t).Index
			store.damaged.Store(true)
			x := testutil.MustGet(controlstore.OpenIndex(t.Context(), store, slog.New(slog.DiscardHandler), "test",
				map[string]controlstore.Indexer{"a.": func(id string, _ []byte) ([]controlstore.Entry, error) {
					return []controlstore.Entry{{ID: id, Terms: []string{"all"}}}, nil
				}}))(t)
			store.damaged.Store(true)
			if ids, err := x.IDs(t.Context(), index, "all"); !errors.Is(err, local.ErrDamaged) {
				t.Errorf("a damaged index returns %d ids and %v, want the damage", len(ids), err)
			}
			time.Sleep(time.Minute) // without a commit
			if ids, err := x.IDs(t.Context(), index, "all"); len(ids) != 50*start || err != nil {
				t.Errorf("later the index returns %d ids and %v, want %d", len(ids), err, 50*start)
			}
			x.Close()
		}
	})
}
