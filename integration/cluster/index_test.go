//go:build long

package cluster

import (
	"bufio"
	"bytes"
	"context"
	"encoding/xml"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/mysqltest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

var (
	indexNodes   = flag.Int("index.nodes", 34, "nodes of TestExternalIndexTakesMoreThan32Nodes")
	indexObjects = flag.Int("index.objects", 3000, "objects of 16,000 bytes in TestLargeShardIsMovedAndBackedUp")
	indexVitess  = flag.Bool("index.vitess", false,
		"run that test on Vitess, which \"make cluster WHAT=vitess\" installs")
)

// onLoopback starts a node beside the database, without a namespace. The node joins the cluster of first, if not nil.
func onLoopback(t *testing.T, first *node, database string, args ...string) *node {
	t.Helper()
	m := &node{t: t, name: fmt.Sprint("m", nodeCount.Add(1))}
	m.opts = harness.Options{
		Dir: t.TempDir(), StartWait: waitTimeout, Env: []string{"AUREOLE_INDEX_STORE=" + database},
		Args: append([]string{"--node-name", m.name, "--cluster-address",
			fmt.Sprint("127.0.0.1:", 10_000+nodeCount.Add(1))}, args...),
	}
	if first != nil {
		m.opts.Env = append(m.opts.Env, "AUREOLE_JOIN="+first.token())
	}
	testutil.Must(t, m.serve())
	t.Cleanup(func() {
		m.Kill()
		if err := m.CheckLog(); err != nil || t.Failed() {
			t.Errorf("%v; end of the log of %s:\n%s", err, m.name, m.LogTail(2<<10))
		}
	})
	return m
}

// relaunchWith kills the node, and starts it with another database. It does not wait until the node is ready.
func (m *node) relaunchWith(database string) *node {
	m.Kill()
	m.SetEnv("AUREOLE_INDEX_STORE", database)
	testutil.Must(m.t, m.Launch())
	return m
}

func (m *node) awaitStatus(text string) {
	m.t.Helper()
	testutil.EventuallySucceeds(m.t, "the status has "+text, func() error {
		out, err := m.CLI("status")
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("it is %s", out)
		}
		return err
	})
}

func (m *node) wantRefusal(text string, args ...string) {
	m.t.Helper()
	if out, err := m.CLI(args...); err == nil || !strings.Contains(out, text) {
		m.t.Fatalf("aureole %v printed %q, want a failure with %q", args, out, text)
	}
}

func TestUnusableIndexGives503AndLosesNoBody(t *testing.T) {
	db := mysqltest.Start(t)
	own, foreign, empty := db.NewDatabase(t), db.NewDatabase(t), db.NewDatabase(t)
	onLoopback(t, nil, foreign).Kill()
	m := onLoopback(t, nil, own, "--orphan-grace", "1s", "--delete-grace", "1s")
	m.fill(0, 7)
	run := func(statements string) func() { return func() { db.Exec(t, own, statements) } }
	signal := func(s syscall.Signal) func() { return func() { testutil.Must(t, syscall.Kill(db.PID(), s)) } }
	use := func(database string) func() { return func() { m.relaunchWith(database) } }
	for _, c := range []struct {
		reason     string
		ready      bool
		begin, end func()
	}{
		{"is unreachable", true, db.Kill, func() {}},
		{"is unreachable", true, use(own), func() { db.Restart(t); m.awaitStatus("Nothing needs attention") }},
		{"no response in time", true, signal(syscall.SIGSTOP), signal(syscall.SIGCONT)},
		{"is read-only", true, run("SET GLOBAL read_only = ON"), run("SET GLOBAL read_only = OFF")},
		{"is empty", false, run("CREATE TABLE new LIKE kv; RENAME TABLE kv TO saved, new TO kv"),
			run("DROP TABLE kv; RENAME TABLE saved TO kv")},
		{"login was refused", false, use(strings.Replace(own, "//aureole", "//stranger", 1)), use(own)},
		{"another cluster", false, use(foreign), use(own)},
		{"is empty", false, use(empty), use(own)},
		{"without --index-store", false, use(""), use(own)},
	} {
		c.begin()
		m.awaitStatus(c.reason)
		health := testutil.MustGet(http.Get(m.Admin + "/readyz"))(t)
		text := testutil.MustGet(io.ReadAll(health.Body))(t)
		health.Body.Close()
		if !bytes.Contains(text, []byte(c.reason)) || (health.StatusCode == 200) != c.ready {
			t.Errorf("%s: /readyz has %s %s, want the reason and ready = %v", c.reason, health.Status, text, c.ready)
		}
		var calls sync.WaitGroup
		for _, r := range []wire.Request{
			{Method: "GET", Path: "/data/2"}, {Method: "HEAD", Path: "/data/absent"}, {Method: "GET", Path: "/data"},
			{Method: "PUT", Path: "/data/2", Body: body(4)}, {Method: "DELETE", Path: "/data/4"},
			{Method: "DELETE", Path: "/data"}, {Method: "PUT", Path: "/other"},
		} {
			calls.Go(func() {
				if reply, err := m.target().Do(&r); err != nil || reply.Status != 503 {
					t.Errorf("%s: %s %s returned %v, %v; want 503", c.reason, r.Method, r.Path, reply, err)
				}
			})
		}
		for range 3 { // an orphan must be found twice, a grace period apart
			calls.Go(func() { _, _ = m.CLI("admin", "gc") })
			time.Sleep(1100 * time.Millisecond)
		}
		_, _ = m.CLI("index", "move") // must not initialize an empty database
		m.wantRefusal("index", "backup", t.TempDir(), "--keys", "clear")
		calls.Wait()
		m.awaitStatus(c.reason)
		c.end()
	}
	m.awaitStatus("Nothing needs attention")
	m.check(7)
	m.want(200, wire.Request{Method: "PUT", Path: "/other"})

	testutil.Must(t, m.Stop(t.Context()))
	m.wantRefusal("needs a running server", "backup", t.TempDir(), "--keys", "clear")
	testutil.Must(t, m.RemoteCommand(t, nil, "repair", "--accept-loss", m.Data[0]).Run())
	m.SetEnv("AUREOLE_INDEX_PASSWORD", db.Password)
	withoutFile, _, _ := strings.Cut(own, "&password-file")
	testutil.Must(t, m.relaunchWith(withoutFile).WaitReady())
	m.collectOrphans()
	m.check(7)
	if bytes.Contains(testutil.MustGet(os.ReadFile(m.LogFile))(t), []byte(db.Password)) {
		t.Error("the log has the password")
	}
}

func TestImportThatBreaksOffLosesNoBody(t *testing.T) {
	db := mysqltest.Start(t)
	own := db.NewDatabase(t)
	m := onLoopback(t, nil, own, "--orphan-grace", "1s", "--delete-grace", "1s")
	m.fill(0, 100)
	m.Kill()
	db.Exec(t, own, `CREATE TABLE dump LIKE kv; INSERT INTO dump SELECT * FROM kv; CREATE TABLE rest LIKE kv;
		SELECT shard, k INTO @shard, @k FROM kv WHERE LEFT(k, 2) = x'034F' ORDER BY shard, k LIMIT 29, 1;
		INSERT INTO rest SELECT * FROM kv WHERE (shard, k) > (@shard, @k);
		DELETE FROM kv WHERE (shard, k) > (@shard, @k)`) // what follows the 30th object in a dump
	m.relaunchWith(own).awaitStatus("empty or incomplete")
	reply := testutil.MustGet(m.target().Do(&wire.Request{Method: "GET", Path: "/data/99"}))(t)
	if reply.Status != 503 {
		t.Errorf("GET returned %d %s, want 503", reply.Status, reply.Body)
	}
	for range 3 {
		_, _ = m.CLI("admin", "gc")
		time.Sleep(1100 * time.Millisecond)
	}
	db.Exec(t, own, "INSERT INTO kv SELECT * FROM rest") // the node may have written to the complete shards
	m.awaitStatus("Nothing needs attention")
	m.check(100)

	// A running node does not count the rows again. The number of the orphans stops it.
	db.Exec(t, own, "DELETE FROM kv WHERE LEFT(k, 2) = x'034F'")
	m.collectOrphans()
	m.awaitStatus("aureole admin release-orphans")
	db.Exec(t, own, "INSERT INTO kv SELECT * FROM dump WHERE LEFT(k, 2) = x'034F'")
	m.relaunchWith(own).awaitStatus("aureole admin release-orphans")
	m.cli("admin", "release-orphans")
	m.collectOrphans()
	m.awaitStatus("Nothing needs attention")
	m.check(100)
}

// collectOrphans needs grace periods of a second.
func (m *node) collectOrphans() {
	for range 3 {
		m.cli("admin", "gc")
		time.Sleep(1100 * time.Millisecond)
	}
}

func TestIndexMovesUnderLoadAndKills(t *testing.T) {
	db := mysqltest.Start(t)
	database, random := db.NewDatabase(t), rand.New(rand.NewPCG(testutil.Seed(t, *seed), 0))
	a := onLoopback(t, nil, "")
	all := []*node{a, onLoopback(t, a, ""), onLoopback(t, a, ""), onLoopback(t, a, "", "--compute-only")}
	a.settle()
	a.fill(0, 70)
	h := newHistory(t, a)
	a.wantRefusal("without --index-store", "index", "move")
	for _, m := range all[:2] {
		testutil.Must(t, m.relaunchWith(database).WaitReady())
	}
	a.wantRefusal("node "+all[2].name, "index", "move")
	testutil.Must(t, all[2].relaunchWith(db.NewDatabase(t)).WaitReady())
	a.wantRefusal("is empty", "index", "move")
	testutil.Must(t, all[2].relaunchWith(database).WaitReady())

	round := 0
	underLoad := func(f func()) {
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop()
		round++
		for i := range 8 {
			clients.Go(func() { h.client(all[i%len(all)]).run(ctx, round) })
		}
		time.Sleep(300 * time.Millisecond)
		f()
		time.Sleep(300 * time.Millisecond)
	}
	for done := false; !done; {
		underLoad(func() {
			at := random.IntN(3)
			move := all[at].Command("index", "move")
			out := bufio.NewReader(testutil.MustGet(move.StdoutPipe())(t))
			move.Stderr = move.Stdout
			testutil.Must(t, move.Start())
			line, _ := out.ReadString('\n')
			time.Sleep(time.Duration(random.IntN(80)) * time.Millisecond)
			t.Logf("round %d: %s", round, line)
			var victims []*node
			switch round % 5 {
			case 1:
				_ = move.Process.Kill()
			case 2:
				victims = all[at : at+1]
			case 3:
				victims = all
			case 4:
				db.Kill()
				_ = move.Process.Kill()
				db.Restart(t)
			case 0:
				all[(at+1)%3].Kill()
				_ = move.Process.Kill()
				victims = all[(at+1)%3:][:1]
			}
			for _, m := range victims {
				if m == all[3] { // a compute-only node gets no database
					m.relaunchWith("")
				} else {
					m.relaunchWith(database)
				}
			}
			for _, m := range victims {
				testutil.Must(t, m.WaitReady())
			}
			done = move.Wait() == nil
		})
		if round == 1 && !done {
			a.wantRefusal("a finished move", "backup", t.TempDir(), "--keys", "clear")
		} else if round > 60 {
			t.Fatal("the move does not end")
		}
	}
	underLoad(func() { all[1].awaitStatus("external") })
	h.verify(a)
	t.Logf("%d rounds, %d operations, %d unknown", round, h.operations, h.unknown.Load())
	for _, m := range all {
		m.check(70)
	}
}

func TestLargeShardIsMovedAndBackedUp(t *testing.T) {
	var database string
	if *indexVitess {
		database = mysqltest.StartVitess(t).URLs[0]
	} else {
		database = mysqltest.Start(t).NewDatabase(t)
	}
	a := onLoopback(t, nil, "")
	all := []*node{a, onLoopback(t, a, ""), onLoopback(t, a, "")}
	a.fill(0, 7)
	p := &putter{m: a}
	p.run(16_000, every(t.Context(), *indexObjects, 0))
	for _, m := range all {
		testutil.Must(t, m.relaunchWith(database).WaitReady())
	}
	a.settle()
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	load.Go(func() { p.run(100, every(ctx, 1<<30, 10*time.Millisecond)) }) // no PUT may fail
	begun := time.Now()
	_, err := all[1].CLI("index", "move")
	t.Logf("%d objects were moved in %v", p.count.Load(), time.Since(begun))
	backups, begun := t.TempDir(), time.Now()
	before := a.countObjects()
	if err == nil {
		_, err = a.CLI("backup", backups, "--keys", "clear", "--rate", "0")
		t.Logf("the backup took %v", time.Since(begun))
	}
	stop()
	load.Wait()
	testutil.Must(t, err)
	if got, want := all[2].countObjects(), 7+int(p.count.Load()); got != want {
		t.Errorf("the bucket has %d objects, want %d", got, want)
	}
	for _, m := range all {
		testutil.EventuallySucceeds(t, "the tables of "+m.name+" are small", func() error {
			var size int64
			tables, _ := fs.Glob(os.DirFS(m.Data[0]), "store/*.sst")
			for _, name := range tables {
				if info, err := os.Stat(filepath.Join(m.Data[0], name)); err == nil {
					size += info.Size()
				}
			}
			if size == 0 || size > 2<<20 {
				return fmt.Errorf("they have %d bytes", size)
			}
			return nil
		})
	}
	a.Kill()
	a.SetData(filepath.Join(t.TempDir(), "restored"))
	a.cli("restore", backups)
	testutil.Must(t, a.relaunchWith("").WaitReady())
	a.check(7)
	if a.countObjects() < before {
		t.Errorf("the restored bucket has %d objects, want at least %d", a.countObjects(), before)
	}
}

func (m *node) countObjects() (n int) {
	for marker := ""; ; {
		var page struct{ Contents []struct{ Key string } }
		reply := m.want(200, wire.Request{Method: "GET", Path: "/data", Query: "marker=" + marker})
		testutil.Must(m.t, xml.Unmarshal(reply.Body, &page))
		if len(page.Contents) == 0 {
			return n
		}
		n, marker = n+len(page.Contents), page.Contents[len(page.Contents)-1].Key
	}
}

// TestBackupsBetweenIndexes goes twice from an external index through a backup to an embedded index, and on to another
// database. During each backup a client creates bucket after bucket, each with one object, so a backup of one moment
// has the objects up to some number.
func TestBackupsBetweenIndexes(t *testing.T) {
	db := mysqltest.Start(t)
	database := db.NewDatabase(t)
	a := onLoopback(t, nil, database, "--orphan-grace", "1s", "--delete-grace", "1s")
	others := []*node{onLoopback(t, a, database), onLoopback(t, a, database)}
	a.settle()
	a.fill(0, 14)
	var kept []string
	for round, client := range []*node{others[0], a} {
		bucket := func(n int64) string { return fmt.Sprint("/chain", round, "-", n) }
		var count atomic.Int64
		var stop atomic.Bool
		var load sync.WaitGroup
		load.Go(func() {
			for ; !stop.Load(); time.Sleep(20 * time.Millisecond) {
				client.want(200, wire.Request{Method: "PUT", Path: bucket(count.Load())})
				client.want(200, wire.Request{Method: "PUT", Path: bucket(count.Load()) + "/key", Body: body(2)})
				count.Add(1)
			}
		})
		testutil.Eventually(t, "40 buckets exist", func() bool { return count.Load() >= 40 })
		before, backups := count.Load(), t.TempDir()
		_, err := a.CLI("backup", backups, "--keys", "clear")
		stop.Store(true)
		load.Wait()
		testutil.Must(t, err)
		admin := testutil.MustGet(db.Admin(database))(t)
		var shards int
		testutil.Must(t, admin.QueryRow("SELECT COUNT(DISTINCT shard) FROM kv WHERE k LIKE '%key'").Scan(&shards))
		admin.Close()
		if shards <= 15 {
			t.Errorf("the new buckets are in %d shards, want more than the embedded store has", shards)
		}
		for _, m := range append(others, a) {
			m.Kill()
		}

		a.SetData(filepath.Join(t.TempDir(), "restored"))
		a.cli("restore", backups)
		testutil.Must(t, a.relaunchWith("").WaitReady())
		a.cli("admin", "confirm-original")
		var have int64
		for n := range count.Load() {
			switch r := do(t, a.target(), wire.Request{Method: "GET", Path: bucket(n) + "/key"}); {
			case r.Status == 200 && n == have:
				have, kept = have+1, append(kept, bucket(n)+"/key")
			case r.Status != 404 || n < before || n > have && r.Code() != "NoSuchBucket":
				t.Fatalf("object %d has %d %s after the first %d, of which %d were acknowledged before the backup", n,
					r.Status, r.Code(), have, before)
			}
		}
		t.Logf("the backup began after %d objects, has %d, and ended after %d", before, have, count.Load())
		testutil.Must(t, a.relaunchWith(database).WaitReady())
		a.wantRefusal("another cluster", "index", "move")
		database = db.NewDatabase(t)
		testutil.Must(t, a.relaunchWith(database).WaitReady())
		a.cli("index", "move")
		a.collectOrphans()
		a.check(14)
		for _, path := range kept {
			if !bytes.Equal(a.want(200, wire.Request{Method: "GET", Path: path}).Body, body(2)) {
				t.Errorf("%s differs", path)
			}
		}
	}
}

func TestRecoverKeepsTheExternalIndex(t *testing.T) {
	database := mysqltest.Start(t).NewDatabase(t)
	a := onLoopback(t, nil, database, "--orphan-grace", "1s", "--delete-grace", "1s")
	b := onLoopback(t, a, database)
	a.settle()
	b.fill(0, 14)
	a.Kill()
	b.Kill()
	a.cli("cluster", "recover", "--accept-loss")
	a.relaunchWith("").awaitStatus("without --index-store")
	a.wantRefusal("without --index-store", "admin", "gc")
	testutil.Must(t, a.relaunchWith(database).WaitReady())
	a.collectOrphans()
	a.check(14)
}

func TestExternalIndexTakesMoreThan32Nodes(t *testing.T) {
	database := mysqltest.Start(t).NewDatabase(t)
	slow := []string{"--election-timeout", "3s", "--cache-size", "8MiB"} // all nodes share a few cores
	a := onLoopback(t, nil, database, slow...)
	all := []*node{a}
	for len(all) < *indexNodes {
		all = append(all, onLoopback(t, a, database, slow...))
	}
	testutil.MustGet(a.ClusterWhen(5*waitTimeout, harness.Cluster.Settled))(t)
	const each = 7
	for i, m := range all {
		m.fill(i*each, (i+1)*each)
	}
	status := a.settle()
	if len(status.Nodes) != len(all) {
		t.Errorf("the cluster has %d nodes, want %d", len(status.Nodes), len(all))
	}
	for _, m := range status.Nodes {
		if m.Blobs == 0 {
			t.Errorf("node %s stores no body", m.Name)
		}
	}
	a.Kill()
	all[len(all)-1].check(len(all) * each)
}
