//go:build system

package mysql_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

// manyRows is more than Vitess allows in a result.
const manyRows = 12_000

// loadMany loads manyRows keys, with revisions from 1 on.
func loadMany(t *testing.T, s *mysql.Store, n kv.Shard, floor kv.Index) {
	var b kv.Batch
	var revisions []kv.Index
	for i := range kv.Index(manyRows) {
		b.Put(fmt.Appendf(nil, "k%06d", i), []byte{byte(i)})
		revisions = append(revisions, i+1)
	}
	testutil.Must(t, s.Load(t.Context(), n, &b, revisions, floor))
}

// revisionsOf returns the revisions of all keys of a shard, and its index.
func revisionsOf(t *testing.T, s *mysql.Store, n kv.Shard) (map[string]kv.Index, kv.Index) {
	t.Helper()
	view, revisions := testutil.MustGet(s.View(t.Context(), n))(t), map[string]kv.Index{}
	it := view.Scan(kv.ScanOptions{})
	for ok := it.First(); ok; ok = it.Next() {
		revisions[string(it.Key())] = it.Revision()
	}
	testutil.Must(t, errors.Join(it.Close(), view.Close()))
	return revisions, view.Index()
}

func TestBulk(t *testing.T) {
	t.Parallel()
	testBulk(t, server.NewDatabase(t))
}

func testBulk(t *testing.T, url string) {
	ctx, c := t.Context(), config(url)
	c.Shards = mysql.DefaultShards
	s := open(t, c)
	testutil.Must(t, s.Create(ctx))
	loadMany(t, s, 256, 5)
	loadMany(t, s, 3, 50_000)
	b := put("x", "")
	b.IfAbsent([]byte("x"))
	testutil.Must(t, s.Load(ctx, 4, b, []kv.Index{7}, 9))
	wantError(t, "a second Load", s.Load(ctx, 4, b, []kv.Index{70}, 90), kv.ErrConditionFailed)
	if v, err := s.Get(ctx, 4, []byte("x")); v.Revision != 7 {
		t.Errorf("a loaded key has revision %d, %v, want 7", v.Revision, err)
	}
	bounds := kv.ScanOptions{Lower: []byte("k"), Upper: []byte("x")}
	if got, err := s.CountRows(ctx, []kv.Shard{3, 4}, bounds); got != 12_000 {
		t.Errorf("CountRows returned %d, %v, want 12,000", got, err)
	}
	if got, err := s.Occupied(ctx, kv.IndexShards(s), bounds); !slices.Equal(got, []kv.Shard{3, 256}) {
		t.Errorf("Occupied returned %v, %v, want 3 and 256", got, err)
	}
	watcher := testutil.MustGet(open(t, c).Watch(ctx, 256, manyRows))(t)
	defer watcher.Close()
	large := put("large", string(make([]byte, kv.MaxValueLen)))
	testutil.MustGet(s.Commit(ctx, 256, large))(t)
	var all kv.Batch
	all.DeleteRange([]byte("k"), []byte("m"))
	testutil.MustGet(s.Commit(ctx, 256, &all))(t)
	testutil.MustGet(s.Commit(ctx, 3, &all))(t)
	if e, err := watcher.Next(ctx); len(e.Puts) != 1 || !bytes.Equal(e.Puts[0].Value, large.Ops[0].Value) {
		t.Errorf("another store's watcher got %d puts, %v, want the large value", len(e.Puts), err)
	}
	if e, err := watcher.Next(ctx); len(e.Deletes) != manyRows+1 {
		t.Errorf("another store's watcher got %d deletes, %v, want %d", len(e.Deletes), err, manyRows+1)
	}
	if got, err := s.Occupied(ctx, kv.IndexShards(s), kv.ScanOptions{}); !slices.Equal(got, []kv.Shard{4}) {
		t.Errorf("after the deletes, Occupied returned %v, %v, want 4", got, err)
	}
	want := make([]kv.Index, c.Shards)
	want[3], want[4], want[256] = 50_001, 9, manyRows+2
	if got, err := s.Heads(ctx); !slices.Equal(got, want) {
		t.Errorf("Heads returned %v, %v, want %v", got, err, want)
	}
}

func TestEventsEndWithTheLease(t *testing.T) {
	t.Parallel()
	ctx, url := t.Context(), server.NewDatabase(t)
	s := create(t, url)
	var watchers []kv.Watcher
	for n := range kv.Shard(2) {
		w := testutil.MustGet(s.Watch(ctx, n, 0))(t)
		defer w.Close()
		watchers = append(watchers, w)
		testutil.MustGet(s.Commit(ctx, n, put("a", "")))(t)
	}
	server.Exec(t, url, "UPDATE kv SET v = CONCAT(SUBSTRING_INDEX(v, 'until', 1), 'until 1') WHERE v LIKE '%until%'")
	testutil.MustGet(s.Commit(ctx, 0, put("b", "")))(t)
	testutil.Must(t, s.Health(ctx)) // for the idle shard
	for _, w := range watchers {
		wantError(t, "Next after the end of the lease", errorOf(w.Next(ctx)), kv.ErrCompacted)
	}
	wantError(t, "Watch for a commit without a lease", errorOf(s.Watch(ctx, 0, 1)), kv.ErrCompacted)
}

func TestReadsAcceptOverlongKeys(t *testing.T) {
	t.Parallel()
	s := create(t, server.NewDatabase(t))
	overlong := bytes.Repeat([]byte("k"), kv.MaxKeyLen)
	longest := overlong[:mysql.MaxKeyLen]
	testutil.MustGet(s.Commit(t.Context(), 1, put(string(longest), "")))(t)
	wantError(t, "Get", errorOf(s.Get(t.Context(), 1, overlong)), kv.ErrNotFound)
	view := testutil.MustGet(s.View(t.Context(), 1))(t)
	above, below := view.Scan(kv.ScanOptions{Lower: overlong}), view.Scan(kv.ScanOptions{Upper: overlong})
	if above.First() || !below.Last() {
		t.Errorf("a prefix of the bound is above it: %v, below it: %v, want only below", above.Valid(), below.Valid())
	}
	testutil.Must(t, view.Close())
}

// counted returns how much status variables of the server rise during f.
func counted(t *testing.T, pattern string, f func()) int {
	db := testutil.MustGet(server.Admin(""))(t)
	defer db.Close()
	read := func() (sum int) {
		rows := testutil.MustGet(db.Query("SHOW GLOBAL STATUS LIKE '" + pattern + "'"))(t)
		for n := 0; rows.Next(); sum += n {
			testutil.Must(t, rows.Scan(new(string), &n))
		}
		testutil.Must(t, rows.Err())
		return sum
	}
	before := read()
	f()
	return read() - before
}

func TestQueriesSeekInsteadOfScanning(t *testing.T) {
	ctx, s := t.Context(), create(t, server.NewDatabase(t))
	loadMany(t, s, 1, 0)
	read := counted(t, "Innodb_rows_read", func() {
		view := testutil.MustGet(s.View(ctx, 1))(t)
		it := view.Scan(kv.ScanOptions{})
		if !it.SeekGE([]byte("k004000")) || !it.SeekLT([]byte("k008000")) {
			t.Error("a seek has found nothing")
		}
		testutil.Must(t, view.Close())
		var b kv.Batch
		b.IfExists([]byte("k007000"))
		b.Delete([]byte("k007000"))
		b.DeleteRange([]byte("k006000"), []byte("k006005"))
		testutil.MustGet(s.Commit(ctx, 1, &b))(t)
		testutil.MustGet(s.Occupied(ctx, kv.IndexShards(s), kv.ScanOptions{}))(t)
		testutil.MustGet(s.Occupied(ctx, []kv.Shard{1}, kv.ScanOptions{}))(t)
		testutil.Must(t, s.Health(ctx))
	})
	if read == 0 || read > 500 {
		t.Errorf("MySQL has read %d of 12,000 rows, want 1 to 500", read)
	}
}

// Two stores commit batches that depend on each other. Replayed in the order of their indexes, the accepted batches
// must give the stored rows.
func TestGroupsKeepTheOrderOfTheirBatches(t *testing.T) {
	url := server.NewDatabase(t)
	stores := []*mysql.Store{create(t, url), open(t, config(url))}
	const batches = 600
	var accepted sync.Map
	commits := counted(t, "Com_commit", func() {
		var wg sync.WaitGroup
		for i := range batches {
			wg.Go(func() {
				b, key := &kv.Batch{}, []byte{byte(i % 7)}
				if i%3 == 0 {
					b.IfExists(key)
					b.DeleteRange(key, []byte{key[0] + 2})
				} else {
					b.IfAbsent(key)
					b.Put(key, nil)
				}
				if result, err := stores[i%2].Commit(t.Context(), 1, b); err != nil {
					wantError(t, "Commit", err, kv.ErrConditionFailed)
				} else if _, twice := accepted.Swap(result.Index, b.Ops[0]); twice {
					t.Errorf("two batches have index %d", result.Index)
				}
			})
		}
		wg.Wait()
	})
	if commits > batches/2 {
		t.Errorf("%d concurrent batches took %d transactions, want groups", batches, commits)
	}
	rows, head := revisionsOf(t, stores[0], 1)
	var got, want [8]kv.Index
	for key, revision := range rows {
		got[key[0]] = revision
	}
	for index := kv.Index(1); index <= head; index++ {
		value, _ := accepted.Load(index)
		switch op, found := value.(kv.Op); {
		case !found || (want[op.Key[0]] == 0) != (op.Kind == kv.OpPut):
			t.Fatalf("commit %d is %+v, which the revisions %v do not allow", index, op, want)
		case op.Kind == kv.OpPut:
			want[op.Key[0]] = index
		default:
			clear(want[op.Key[0]:op.Value[0]])
		}
	}
	if got != want {
		t.Errorf("the keys have the revisions %v, want %v", got, want)
	}
}
