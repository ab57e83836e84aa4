// Package kvtest contains the tests that every engine of the metadata store must pass. They check the guarantees of
// package kv.
//
//   - [Run]: conditions, atomicity, revisions, scans, counters, ranges, views, watches, limits, cancellation and
//     closing.
//   - [RunModel]: random operation sequences, compared with a simple model in memory, with the engine being closed and
//     opened again in between.
//   - [RunLinear]: concurrent histories that must be linearizable.
//   - [RunCrash]: power failures under load. Nothing may be lost that was committed successfully or seen by a reader.
//   - [RunFaults]: errors of the device and full devices. They must not cause a panic, an exit, or a commit that
//     succeeds without being durable.
//
// The tests of an engine pass a function that opens it on a given file system. The tests use file systems in memory. If
// a random test fails, it prints the seed with which it can be repeated.
package kvtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Engine opens a store on fsys in a directory that is always the same. If there is none, it creates one with Shards
// shards. The engine must keep about KeptEvents events for watchers.
type Engine func(fsys vfs.FS) (kv.Store, error)

const (
	// Shards is the number of shards that the tests need.
	Shards = 4
	// KeptEvents is the maximum number of events that an engine under test may keep for the watchers of a shard.
	KeptEvents = 64
)

// timeout is the timeout for something that must happen, even on a busy machine.
const timeout = 5 * time.Minute

// Flags are the settings of the long tests. The test binary of an engine registers them, because a library should not
// register flags.
type Flags struct {
	Crashes  int   // power failures in RunCrash
	Programs int   // random operation sequences in RunModel
	Seed     int64 // 0 selects the test tier's default; see testutil.Seed
}

// AddFlags registers the flags -kv.crashes, -kv.programs and -kv.seed.
func AddFlags(fs *flag.FlagSet) *Flags {
	f := &Flags{}
	fs.IntVar(&f.Crashes, "kv.crashes", 25, "power cuts of the crash suite")
	fs.IntVar(&f.Programs, "kv.programs", 20, "random programs of the model suite")
	fs.Int64Var(&f.Seed, "kv.seed", 0, "seed of the random suites, 0 is the default of the tier")
	return f
}

func (f *Flags) seed(t testing.TB) uint64 { return testutil.Seed(t, uint64(f.Seed)) }

// Run runs the tests of the interface.
func Run(t *testing.T, open Engine) { run(t, fixture{open: open, maxKeyLen: kv.MaxKeyLen}) }

// RunExternal is Run for an engine whose rows are in a database server. Such an engine has no files of its own, and its
// keys have at most maxKeyLen bytes. The file system that open gets only identifies a store.
func RunExternal(t *testing.T, open Engine, maxKeyLen int) {
	run(t, fixture{open: open, maxKeyLen: maxKeyLen, external: true})
}

func run(t *testing.T, template fixture) {
	for _, tc := range []struct {
		name string
		run  func(*testing.T, *fixture)
	}{
		{"Conditions", testConditions},
		{"ConditionError", testConditionError},
		{"Atomicity", testAtomicity},
		{"Revisions", testRevisions},
		{"Ownership", testOwnership},
		{"Counters", testCounters},
		{"CounterErrors", testCounterErrors},
		{"DeleteRange", testDeleteRange},
		{"ScanOrder", testScanOrder},
		{"ScanBounds", testScanBounds},
		{"ScanSeek", testScanSeek},
		{"ShardsApart", testShardIsolation},
		{"ViewIsSnapshot", testViewIsSnapshot},
		{"ViewConcurrentReads", testViewConcurrentReads},
		{"Limits", testLimits},
		{"InvalidBatches", testInvalidBatches},
		{"Increments", testIncrements},
		{"NoStaleReads", testNoStaleReads},
		{"OneWinner", testOneWinner},
		{"Adds", testAdds},
		{"WatchOrder", testWatchOrder},
		{"WatchResume", testWatchResume},
		{"WatchCompacted", testWatchCompacted},
		{"WatchEnds", testWatchEnds},
		{"WatchRange", testWatchRange},
		{"DryRun", testDryRun},
		{"Cancelled", testCancelled},
		{"Closed", testClosed},
		{"CloseUnderLoad", testCloseUnderLoad},
		{"Reopen", testReopen},
		{"Usage", testUsage},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := new(template)
			f.T, f.fs = t, vfs.NewMem()
			f.reopen()
			t.Cleanup(func() {
				if err := f.st.Close(); err != nil {
					t.Errorf("close: %v", err)
				}
			})
			tc.run(t, f)
		})
	}
}

// fixture is a store under test. Its methods fail the test after an error.
type fixture struct {
	*testing.T
	open Engine
	fs   vfs.FS
	st   kv.Store

	maxKeyLen int
	external  bool
}

// ctx returns a context with a timeout, for calls that could block.
func (f *fixture) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	f.Cleanup(cancel)
	return ctx
}

func (f *fixture) reopen() {
	f.Helper()
	if f.st != nil {
		if err := f.st.Close(); err != nil {
			f.Fatalf("close: %v", err)
		}
	}
	st, err := f.open(f.fs)
	if err != nil {
		f.Fatalf("open: %v", err)
	}
	f.st = st
}

// batch returns a batch that a function has filled.
func batch(build func(b *kv.Batch)) *kv.Batch {
	b := &kv.Batch{}
	build(b)
	return b
}

func (f *fixture) commit(s kv.Shard, build func(b *kv.Batch)) kv.Index {
	f.Helper()
	res, err := f.st.Commit(f.ctx(), s, batch(build))
	if err != nil {
		f.Fatalf("commit: %v", err)
	}
	return res.Index
}

// refused commits a batch and fails the test unless the error is want.
func (f *fixture) refused(s kv.Shard, want error, build func(b *kv.Batch)) error {
	f.Helper()
	_, err := f.st.Commit(f.ctx(), s, batch(build))
	if !errors.Is(err, want) {
		f.Fatalf("commit: got %v, want %v", err, want)
	}
	return err
}

func (f *fixture) put(s kv.Shard, key, value string) kv.Index {
	f.Helper()
	return f.commit(s, func(b *kv.Batch) { b.Put([]byte(key), []byte(value)) })
}

// get returns the value and revision of key; "" and 0 if it does not exist.
func (f *fixture) get(s kv.Shard, key string) (string, kv.Index) {
	f.Helper()
	v, err := f.st.Get(f.ctx(), s, []byte(key))
	if errors.Is(err, kv.ErrNotFound) {
		return "", 0
	}
	if err != nil {
		f.Fatalf("get %q: %v", key, err)
	}
	if v.Revision == 0 {
		f.Fatalf("get %q: revision 0 of a key that exists", key)
	}
	return string(v.Data), v.Revision
}

func (f *fixture) want(s kv.Shard, key, value string, rev kv.Index) {
	f.Helper()
	if got, r := f.get(s, key); got != value || r != rev {
		f.Fatalf("key %q is %q at %d, want %q at %d", key, got, r, value, rev)
	}
}

func (f *fixture) counter(s kv.Shard, key string) int64 {
	f.Helper()
	v, err := f.st.Get(f.ctx(), s, []byte(key))
	if errors.Is(err, kv.ErrNotFound) {
		return 0
	}
	if err != nil {
		f.Fatalf("get counter %q: %v", key, err)
	}
	n, err := kv.DecodeCounter(v.Data)
	if err != nil {
		f.Fatalf("counter %q: %v", key, err)
	}
	return n
}

func (f *fixture) view(s kv.Shard) kv.View {
	f.Helper()
	v, err := f.st.View(f.ctx(), s)
	if err != nil {
		f.Fatalf("view: %v", err)
	}
	f.Cleanup(func() { _ = v.Close() })
	return v
}

// row is a key with its value.
type row struct {
	key, value string
	rev        kv.Index
}

// scan returns the rows of a view, forward or backward.
func scan(v kv.View, o kv.ScanOptions, backward bool) ([]row, error) {
	it := v.Scan(o)
	var rows []row
	start, step := it.First, it.Next
	if backward {
		start, step = it.Last, it.Prev
	}
	for ok := start(); ok; ok = step() {
		rows = append(rows, row{string(it.Key()), string(it.Value()), it.Revision()})
	}
	return rows, it.Close()
}

func (f *fixture) rows(s kv.Shard) []row {
	f.Helper()
	v := f.view(s)
	defer v.Close()
	rows, err := scan(v, kv.ScanOptions{}, false)
	if err != nil {
		f.Fatalf("scan: %v", err)
	}
	return rows
}

func key(parts ...any) []byte { return []byte(fmt.Sprint(parts...)) }
