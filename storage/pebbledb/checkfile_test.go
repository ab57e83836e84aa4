package pebbledb_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// TestCheckFile checks that a flipped bit in any block of a table or blob file is found without opening the store.
func TestCheckFile(t *testing.T) {
	dir := t.TempDir()
	c := local.Default(dir)
	c.ReserveBytes = 0
	for range 3 { // the next start writes the log to a table
		st := testutil.MustGet(local.Open(c))(t)
		b := new(kv.Batch)
		for i := range 500 {
			b.Put([]byte{byte(i >> 8), byte(i)}, make([]byte, 100+i%10*300))
		}
		testutil.MustGet(st.Commit(t.Context(), 1, b))(t)
		testutil.Must(t, st.Close())
	}
	for _, pattern := range []string{"*.sst", "*.blob"} {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil || len(files) == 0 {
			t.Fatalf("no files %s: %v", pattern, err)
		}
		if err := pebbledb.CheckFile(t.Context(), nil, files[0]); err != nil {
			t.Errorf("a good file: %v", err)
		}
		good := testutil.MustGet(os.ReadFile(files[0]))(t)
		for at := 0; at < len(good); at += len(good)/40 + 1 {
			good[at] ^= 16
			testutil.Must(t, os.WriteFile(files[0], good, 0o600))
			if err := pebbledb.CheckFile(t.Context(), nil, files[0]); !errors.Is(err, pebbledb.ErrDamaged) {
				t.Errorf("a bit of byte %d of %d of %s was flipped: %v", at, len(good), files[0], err)
			}
			good[at] ^= 16
		}
	}
}
