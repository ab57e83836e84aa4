package local_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// mostlyDeleted returns a store that has deleted nine of ten rows, and the size that its shard had before.
func mostlyDeleted(t *testing.T, disk vfs.FS) (st *local.Store, before uint64) {
	const rows = 2000
	c := local.Default(damageDir)
	c.FS, c.Shards, c.CacheBytes, c.MemTableBytes = disk, 1, 4<<20, 1<<20
	st = open(t, c)
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 4000)
	for i := range rows {
		_, _ = random.Read(value) // never fails
		put(t, st, fmt.Sprint(i), string(value))
	}
	testutil.MustGet(st.Compact(t.Context()))(t)
	before = st.Size(0, nil, nil)
	for i := range rows {
		b := new(kv.Batch)
		if i%10 != 0 {
			b.Delete(fmt.Append(nil, i))
			testutil.MustGet(st.Commit(t.Context(), 0, b))(t)
		}
	}
	return st, before
}

func TestSpaceOfDeletedRowsIsFreedByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		st, before := mostlyDeleted(t, disk)
		time.Sleep(25 * time.Second)
		if _, size := blobFiles(t, disk); size == 0 || uint64(size) > before/5 {
			t.Errorf("25 s after nine of ten rows were deleted the blob files have %d of %d bytes", size, before)
		}
		if size := st.Size(0, nil, nil); size > before/5 {
			t.Errorf("25 s after nine of ten rows were deleted the shard has %d of %d bytes, want a tenth", size,
				before)
		}
	})
}

func TestCompactFreesTheSpaceOfDeletedRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, before := mostlyDeleted(t, vfs.NewMem())
		if freed, err := st.Compact(t.Context()); err != nil || freed < before*4/5 {
			t.Errorf("Compact freed %d of %d bytes (%v), want nine tenths", freed, before, err)
		}
		if v, err := st.Get(t.Context(), 0, []byte("10")); err != nil || len(v.Data) != 4000 {
			t.Errorf("a row that was not deleted has %d bytes (%v), want 4000", len(v.Data), err)
		}
	})
}
