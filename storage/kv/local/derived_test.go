package local_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// copier keeps a copy of the rows with the prefix "r" in a derived.Table.
type copier struct {
	t        *testing.T
	cfg      local.Config
	settings string
	store    *local.Store
	table    *derived.Table
	want     map[string]string
}

func newCopier(t *testing.T) *copier {
	c := &copier{t: t, cfg: local.Default("/kv"), want: map[string]string{}}
	c.cfg.FS, c.cfg.Shards, c.cfg.DerivedBytes, c.cfg.BuildID = vfs.NewCrashableMem(), 1, 500, "first"
	c.cfg.WatchBytes = 10_000
	c.open()
	c.load()
	for n := range 100 {
		c.commit(fmt.Sprint("r", n), "x", true)
	}
	t.Cleanup(c.close)
	return c
}

func (c *copier) open() {
	c.store = testutil.MustGet(local.Open(c.cfg))(c.t)
	c.table = derived.Open(c.store, "copy", c.settings)
}

func (c *copier) close() { testutil.Must(c.t, c.store.Close()) }

// commit puts a row, or deletes it by a range if value is empty. Unless follow is true, the table misses the commit.
func (c *copier) commit(key, value string, follow bool) {
	var b kv.Batch
	var data []byte
	delete(c.want, key)
	if value == "" {
		b.DeleteRange([]byte(key), []byte(key+"\x00"))
	} else {
		data, c.want[key] = []byte(value), value
		b.Put([]byte(key), data)
	}
	index := testutil.MustGet(c.store.Commit(c.t.Context(), kv.Control, &b))(c.t).Index
	if follow {
		c.table.Set(key, data)
		c.table.Advance(index)
	}
}

// deleteMany puts rows with a prefix and deletes them by a range, in commits that are too large for watchers.
func (c *copier) deleteMany(prefix string) {
	var fill, wipe kv.Batch
	for n := range c.cfg.WatchBytes / 100 {
		fill.Put(fmt.Appendf(nil, "%s%0100d", prefix, n), nil)
	}
	wipe.DeleteRange([]byte(prefix), []byte(prefix+"z"))
	for _, b := range []*kv.Batch{&fill, &wipe} {
		testutil.MustGet(c.store.Commit(c.t.Context(), kv.Control, b))(c.t)
	}
}

// load returns the number of rows that Load has read.
func (c *copier) load() (read int) {
	testutil.Must(c.t, kv.Read(c.t.Context(), c.store, kv.Control, func(v kv.View) error {
		return c.table.Load(c.t.Context(), v, derived.Source{
			Ranges: []kv.ScanOptions{derived.Prefix("r")},
			Set:    func(key []byte, v kv.Value) { read++; c.table.Set(string(key), slices.Clone(v.Data)) },
		})
	}))
	c.check("")
	return read
}

func (c *copier) check(from string) {
	var got, want []string
	for key, value := range c.table.Scan("r", from) {
		got = append(got, fmt.Sprintf("r%s=%s", key, value))
	}
	for _, key := range slices.Sorted(maps.Keys(c.want)) {
		if key >= "r"+from {
			want = append(want, key+"="+c.want[key])
		}
	}
	if one := c.table.Get("r" + from); !slices.Equal(got, want) || string(one) != c.want["r"+from] {
		c.t.Fatalf("from r%s=%s on, the table has\n%v, want\n%v", from, one, got, want)
	}
}

func TestDerivedTableReadsOnlyTheChangesAfterAPowerLoss(t *testing.T) {
	c, random := newCopier(t), rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	for round := range 30 {
		for n := range 25 {
			c.commit(fmt.Sprint("r", random.IntN(100)), []string{"", "a", "b", "c"}[random.IntN(4)], n < 20)
			if n < 20 {
				c.check(fmt.Sprint(random.IntN(100)))
			}
		}
		c.deleteMany("other")
		c.cfg.FS = c.cfg.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
		c.close()
		// The table was five commits behind, and had up to seven entries in memory.
		c.open()
		if c.load() > 5+7 {
			t.Fatalf("round %d: more than 12 rows were read", round)
		}
	}
}

func TestDerivedTableIsComputedAgainIfItMayBeWrong(t *testing.T) {
	for name, change := range map[string]func(*copier){
		"another program":                     func(c *copier) { c.cfg.BuildID = "second" },
		"other settings":                      func(c *copier) { c.settings = "other" },
		"a deletion of too many rows to name": func(c *copier) { c.deleteMany("rz") },
		"more commits than the journal has": func(c *copier) {
			for range derived.JournalLen {
				c.commit("r1", "y", false)
			}
		},
		"a checkpoint": func(c *copier) {
			c.cfg.Dir = "/copy"
			testutil.Must(c.t, c.store.Checkpoint(c.cfg.Dir))
		},
		"a repair": func(c *copier) {
			c.close()
			testutil.MustGet(local.Repair(c.cfg, local.RepairOptions{}))(c.t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCopier(t)
			c.commit("r0", "", false)
			change(c)
			for _, want := range []int{99, 0} {
				c.close()
				c.open()
				if read := c.load(); read != want {
					t.Errorf("%d rows were read, want %d", read, want)
				}
			}
		})
	}
}
