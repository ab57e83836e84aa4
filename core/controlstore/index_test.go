package controlstore_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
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
