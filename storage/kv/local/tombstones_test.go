package local_test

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

func TestRangeThatAListingFoundDeletedIsCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const deleted = 6000
		st := localtest.OpenShards(t, vfs.NewMem(), 2)
		var puts, deletes kv.Batch
		for i := range deleted {
			puts.Put(fmt.Append(nil, "a", i), nil)
			deletes.Delete(fmt.Append(nil, "a", i))
		}
		puts.Put([]byte("z"), nil)
		testutil.MustGet(st.Commit(t.Context(), 1, &puts))(t)
		testutil.MustGet(st.Commit(t.Context(), 1, &deletes))(t)
		list := func() (skipped int) {
			time.Sleep(15 * time.Second)
			testutil.Must(t, kv.Read(t.Context(), st, 1, func(v kv.View) error {
				it := v.Scan(kv.ScanOptions{})
				if !it.SeekGE([]byte("a")) || string(it.Key()) != "z" {
					t.Error("the scan has not found the row behind the deleted ones")
				}
				skipped = it.(interface{ CompactSkipped([]byte) int }).CompactSkipped([]byte("a"))
				return it.Close()
			}))
			return skipped
		}
		if first, second := list(), list(); first < deleted || second > 10 {
			t.Errorf("the first scan has skipped %d records and the second %d, want all and none", first, second)
		}
	})
}
