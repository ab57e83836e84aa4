//go:build system

package index_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/index"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
	"github.com/aureole-cloud/aureole/storage/kv/mysql"
)

// fixture is an embedded store with one index shard, and an empty database.
type fixture struct {
	*testing.T
	server   *mysqltest.Server
	embedded *cluster.Store
	url      string
}

func newFixture(t *testing.T, server *mysqltest.Server) *fixture {
	embedded := cluster.NewStore(localtest.OpenShards(t, vfs.NewMem(), 2).(*local.Store))
	testutil.Must(t, embedded.UseBinaryVersion(t.Context()))
	return &fixture{t, server, embedded, server.NewDatabase(t)}
}

// hooked calls hook before and after each Load.
type hooked struct {
	*mysql.Store
	hook func() error
}

func (h hooked) Load(ctx context.Context, s kv.Shard, b *kv.Batch, revisions []kv.Index, floor kv.Index) error {
	if len(b.Conds) == 0 || h.hook == nil { // not a write of a mover
		return h.Store.Load(ctx, s, b, revisions, floor)
	}
	if err := h.hook(); err != nil {
		return err
	}
	return errors.Join(h.Store.Load(ctx, s, b, revisions, floor), h.hook())
}

// node returns the store of one more node, which has no database if url is empty.
func (f *fixture) node(url string, hook func() error) *index.Store {
	c := index.Config{Embedded: f.embedded, Older: mysql.ErrRolledBack, Logger: slog.New(slog.DiscardHandler)}
	c.Partial = mysql.ErrPartial
	if url != "" {
		c.Connect = func(id string) (index.Database, error) {
			db, err := mysql.Open(mysql.Config{URL: url, Cluster: id, Shards: index.Shards})
			return hooked{db, hook}, err
		}
	}
	s := testutil.MustGet(index.Open(f.Context(), c))(f)
	f.Cleanup(func() { _ = s.Close() })
	return s
}

// rows returns the revisions and values in shard 1 by key.
func (f *fixture) rows(s kv.Store) map[string]string {
	all := map[string]string{}
	testutil.Must(f, kv.Read(f.Context(), s, 1, func(v kv.View) error {
		it := v.Scan(kv.ScanOptions{Lower: []byte{1}})
		for ok := it.First(); ok; ok = it.Next() {
			all[string(it.Key())] = fmt.Sprint(it.Revision(), it.Value())
		}
		return it.Close()
	}))
	return all
}

// model is what a series of commits must have left in shard 1.
type model struct {
	rows  map[string]string
	count int64
	last  kv.Index
}

// change commits a range deletion, an addition and up to n puts.
func (m *model) change(f *fixture, s kv.Store, n int) {
	key := func(i int) []byte { return fmt.Appendf(nil, "k%04d", i) }
	b, hole := new(kv.Batch), rand.N(1500)
	b.IfRevision([]byte("count"), m.last)
	b.Add([]byte("count"), 1)
	b.DeleteRange(key(hole), key(hole+20))
	for _, i := range rand.Perm(1500)[:n] {
		if i < hole || i >= hole+20 {
			b.Put(key(i), fmt.Append(nil, rand.Int()))
		}
	}
	res := testutil.MustGet(s.Commit(f.Context(), 1, b))(f)
	if res.Index <= m.last {
		f.Errorf("commit %d follows commit %d", res.Index, m.last)
	}
	m.last, m.count = res.Index, m.count+1
	m.rows["count"] = fmt.Sprint(m.last, kv.EncodeCounter(m.count))
	for i := range 20 {
		delete(m.rows, string(key(hole+i)))
	}
	for _, o := range b.Ops[2:] {
		m.rows[string(o.Key)] = fmt.Sprint(m.last, o.Value)
	}
}

func (f *fixture) fill(s kv.Store) *model {
	m := &model{rows: map[string]string{}}
	m.change(f, s, 1500) // two pages
	return m
}

func (m *model) check(f *fixture, s kv.Store) {
	f.Helper()
	if got := f.rows(s); !maps.Equal(got, m.rows) {
		f.Errorf("the shard has %d rows, which are not the %d that were committed", len(got), len(m.rows))
	}
}

func (f *fixture) frozen() bool {
	_, err := f.embedded.Get(f.Context(), 1, []byte("\x00index"))
	return err == nil
}

func (f *fixture) wantRefused(s kv.Store, shard kv.Shard, want error) {
	f.Helper()
	b := new(kv.Batch)
	b.Put([]byte("new"), nil)
	_, get := s.Get(f.Context(), shard, []byte("new"))
	_, commit := s.Commit(f.Context(), shard, b)
	view := kv.Read(f.Context(), s, shard, func(kv.View) error { return nil })
	for call, err := range map[string]error{"Get": get, "Commit": commit, "View": view} {
		if !errors.Is(err, want) || !errors.Is(err, kv.ErrUnavailable) {
			f.Errorf("%s returned %v, want %v", call, err, want)
		}
	}
}

func TestIndex(t *testing.T) {
	server := mysqltest.Start(t)
	for name, test := range map[string]func(*fixture){
		"MoveKeepsRowsAndRevisions": testMove, "SuspendedMoverChangesNothing": testSuspendedMover,
		"CommitEndsAStalledCutover": testStalledCutover, "WrongDatabaseIsUnavailable": testWrongDatabase,
		"OlderCopyIsRefusedUntilAccepted": testOlderCopy, "ExportIsOneMoment": testExport,
		"PartialCopyIsRefusedUntilAccepted": testPartialCopy,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(newFixture(t, server)) })
	}
}

// testMove changes rows around every write of the mover, and interrupts each attempt one step later than the last.
func testMove(f *fixture) {
	writer, getter, viewer := f.node(f.url, nil), f.node(f.url, nil), f.node(f.url, nil)
	m, steps, killed := f.fill(writer), 0, errors.New("killed")
	mover := f.node(f.url, func() error {
		if !f.frozen() {
			m.change(f, writer, 10)
		}
		if steps--; steps < 0 {
			return killed
		}
		return nil
	})
	for attempt := 0; !mover.External(); attempt++ {
		steps = attempt
		if err := mover.Move(f.Context()); !errors.Is(err, killed) {
			testutil.Must(f, err)
		}
	}
	testutil.MustGet(getter.Get(f.Context(), 1, []byte("count")))(f)
	m.check(f, viewer)
	m.change(f, writer, 10)
	m.check(f, mover)
	if left := f.rows(f.embedded); len(left) > 0 {
		f.Errorf("the embedded shard still has %d rows", len(left))
	}
}

// testSuspendedMover lets another node finish the move, and write, while the first mover is suspended at each step.
func testSuspendedMover(f *fixture) {
	for at, reached := 0, true; reached; at++ {
		f := newFixture(f.T, f.server)
		other := f.node(f.url, nil)
		m, step := f.fill(other), 0
		reached = false
		err := f.node(f.url, func() error {
			if step++; step == at+1 {
				reached = true
				testutil.Must(f, other.Move(f.Context()))
				m.change(f, other, 100)
			}
			return nil
		}).Move(f.Context())
		if err != nil && !errors.Is(err, index.ErrRefused) {
			f.Errorf("the mover that was suspended at step %d returned %v, want ErrRefused", at, err)
		}
		m.check(f, other)
	}
}

func testStalledCutover(f *fixture) {
	writer := f.node(f.url, nil)
	m := f.fill(writer)
	err := f.node(f.url, func() error {
		if f.frozen() {
			m.check(f, writer)
			m.change(f, writer, 10)
		}
		return nil
	}).Move(f.Context())
	if !errors.Is(err, index.ErrRefused) {
		f.Errorf("the stalled move returned %v, want ErrRefused", err)
	}
	testutil.Must(f, writer.Move(f.Context()))
	m.check(f, writer)
}

func testWrongDatabase(f *fixture) {
	// The first attempt prepares another database, and fails just before it would record that the move has begun.
	twin := f.server.NewDatabase(f)
	var interrupt atomic.Bool
	f.embedded.SetGuard(func(_ context.Context, b *kv.Batch, commit func() (kv.Result, error)) (kv.Result, error) {
		if bytes.Contains(b.Ops[0].Value, []byte(cluster.IndexMoving)) && !interrupt.Swap(true) {
			return kv.Result{}, kv.ErrUnavailable
		}
		return commit()
	})
	if f.node(twin, nil).Move(f.Context()) == nil {
		f.Fatal("the first attempt was not interrupted")
	}
	testutil.Must(f, f.node(f.url, nil).Move(f.Context()))
	other := newFixture(f.T, f.server)
	testutil.Must(f, other.node(other.url, nil).Move(f.Context()))

	f.wantRefused(f.node("", nil), 1, index.ErrNoDatabase)
	if _, err := kv.Occupied(f.Context(), f.node("", nil), []kv.Shard{1}, kv.ScanOptions{}); err == nil {
		f.Error("a node without a database finds work in the index")
	}
	f.wantRefused(f.node(f.server.NewDatabase(f), nil), 1, mysql.ErrEmpty)
	f.wantRefused(f.node(other.url, nil), 1, mysql.ErrForeign)
	f.wantRefused(f.node(twin, nil), 200, index.ErrOlder)
	testutil.Must(f, index.Forget(f.Context(), f.embedded)) // as if a repair had lost those rows
	f.wantRefused(f.node("", nil), 1, index.ErrLocationLost)
	f.wantRefused(f.node(f.url, nil), 200, index.ErrLocationLost)
}

func testOlderCopy(f *fixture) {
	s := f.node(f.url, nil)
	m := f.fill(s)
	testutil.Must(f, s.Move(f.Context()))
	if err := s.AcceptLoss(f.Context()); !errors.Is(err, index.ErrRefused) {
		f.Errorf("AcceptLoss without a loss returned %v, want ErrRefused", err)
	}
	f.server.Exec(f, f.url, "UPDATE kv SET rev = rev - 1 WHERE shard = 1 ORDER BY k LIMIT 1")
	restarted := f.node(f.url, nil)
	f.wantRefused(restarted, 1, index.ErrOlder)
	testutil.Must(f, s.AcceptLoss(f.Context()))
	m.check(f, s)
	m.check(f, restarted)
}

func testPartialCopy(f *fixture) {
	s := f.node(f.url, nil)
	m := f.fill(s)
	testutil.Must(f, s.Move(f.Context()))
	f.server.Exec(f, f.url, "DELETE FROM kv WHERE shard = 1 AND k = CONCAT(x'03', 'count')")
	s = f.node(f.url, nil)
	f.wantRefused(s, 1, mysql.ErrPartial)
	testutil.Must(f, s.AcceptLoss(f.Context()))
	if st := s.Check(f.Context()); st.Failure != "" {
		f.Errorf("after AcceptLoss the status is %+v, want no failure", st)
	}
	delete(m.rows, "count")
	m.check(f, s)
}

// testExport counts in turns in the first shard, the last shard and the control shard. At any one moment the counters
// are in that order, and differ by at most one.
func testExport(f *fixture) {
	s := f.node(f.url, nil)
	m := f.fill(s)
	testutil.Must(f, s.Move(f.Context()))
	shards := []kv.Shard{1, index.Shards - 1, kv.Control}
	var stop atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop.Store(true)
	writer.Go(func() {
		for i := 0; !stop.Load(); i++ {
			b := new(kv.Batch)
			b.Add(fmt.Append(nil, "turn", i%3), 1)
			if _, err := s.Commit(f.Context(), shards[i%3], b); err != nil {
				f.Error(err)
				return
			}
		}
	})
	turn := func(s kv.Store, shard kv.Shard, i int) int64 {
		v := testutil.MustGet(s.Get(f.Context(), shard, fmt.Append(nil, "turn", i)))(f)
		return testutil.MustGet(kv.DecodeCounter(v.Data))(f)
	}
	to := localtest.OpenShards(f, vfs.NewMem(), 2)
	e := s.Export(to)
	defer e.Close()
	testutil.Must(f, e.Copy(f.Context()))
	m.change(f, s, 100)
	var control int64
	var once sync.Once
	testutil.Must(f, e.Cut(f.Context(), func() error {
		once.Do(func() { m.change(f, f.node(f.url, nil), 100) }) // a node that has missed the pause
		time.Sleep(50 * time.Millisecond)
		control = turn(s, kv.Control, 2)
		return nil
	}))
	want := maps.Clone(m.rows)
	m.change(f, s, 100)
	testutil.Must(f, e.Finish(f.Context()))
	if first, last := turn(to, 1, 0), turn(to, 1, 1); first < last || last < control || first > control+1 {
		f.Errorf("the counters are %d, %d and %d, which they were at no moment", first, last, control)
	}
	got := f.rows(to)
	delete(got, "turn0")
	delete(got, "turn1")
	value := func(row string) string { return strings.TrimLeft(row, "0123456789") }
	if !maps.EqualFunc(got, want, func(a, b string) bool { return value(a) == value(b) }) {
		f.Errorf("the export has %d rows, which are not the %d of the cut", len(got), len(want))
	}
}
