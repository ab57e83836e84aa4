package share

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestChangesForManyNodesArePacedAndDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), localtest.Open(t, vfs.NewMem())
		r := startRouter(t, store)
		var d Delta
		for n := 1999; n >= 0; n-- {
			d = testutil.MustGet(r.Resume(ctx, fmt.Sprint(n), 0, nil))(t)
		}
		put := func(key, value string) kv.Index {
			var b kv.Batch
			b.Put([]byte(key), []byte(value))
			defer synctest.Wait()
			return testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t).Index
		}
		check := func(what string, want time.Duration, rows int, change func()) {
			t.Helper()
			start, woken := time.Now(), make(chan bool)
			go func() { woken <- r.Wait(ctx, "0", d.Token) }()
			synctest.Wait()
			change()
			<-woken
			d = testutil.MustGet(r.Next(ctx, "0", d.Token))(t)
			if got := time.Since(start).Round(100 * time.Millisecond); got != want || len(d.Changes) != rows {
				t.Errorf("%s: %d rows came after %v, want %d after %v", what, len(d.Changes), got, rows, want)
			}
		}
		check("a broadcast row", time.Second, 1, func() { put("p", "") })
		check("a row for all nodes", time.Second, 1, func() { put("r1", " add,*,r1") })
		check("a topic for all nodes", time.Second, 1, func() { put("r2", " add,a,r2 link,*,a") })
		check("a row for one node", 0, 2, func() { put("p", ""); put("r3", " add,node/0,r3") })
		check("a node that needs its current share", 0, 1, func() { r.Unchanged(ctx, "0", d.Token, put("p", "")) })
		time.Sleep(time.Second)
		check("the first change after a rest", 0, 1, func() { put("p", "") })
	})
}
