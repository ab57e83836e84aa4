package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// route reads a value of the form "SUMMARY VERB,TOPIC,TARGET ...".
func route(_, value []byte, to *Routes) error {
	words := strings.Split(string(value), " ")
	if words[0] == "unreadable" {
		return errors.ErrUnsupported
	}
	to.Summary = []byte(words[0])
	for _, word := range words[1:] {
		switch f := strings.Split(word, ","); f[0] {
		case "add":
			to.Add([]byte(f[2]), f[1])
		case "summary":
			to.AddSummary([]byte(f[2]), f[1])
		case "link":
			to.Link(f[1], f[2])
		case "cut":
			to.Suspend(f[1], f[2])
		}
	}
	return nil
}

var rules = append(Broadcast("p"), Rule{Prefix: "r", Route: route}, Rule{Prefix: "n", ByNode: true})

func startRouter(t *testing.T, store kv.Store) *Router {
	r := NewRouter(store, rules)
	var running sync.WaitGroup
	running.Go(func() { r.Run(t.Context(), slog.New(slog.DiscardHandler)) })
	t.Cleanup(running.Wait)
	return r
}

// rowsOf returns "REVISION VALUE" by key, and closes the view.
func rowsOf(t *testing.T, v kv.View) map[string]string {
	all, it := map[string]string{}, v.Scan(kv.ScanOptions{})
	for ok := it.First(); ok; ok = it.Next() {
		all[string(it.Key())] = fmt.Sprintf("%d %s", it.Revision(), it.Value())
	}
	testutil.Must(t, errors.Join(it.Close(), v.Close()))
	return all
}

var topics = []string{AllNodes, Node("0"), Node("1"), "a", "b", "c", "d", "e"}

// shareOf finds the share of a node by searching the text of all rows.
func shareOf(node string, rows map[string]string) map[string]string {
	text, reached := fmt.Sprint(rows), map[string]bool{AllNodes: true, Node(node): true}
	declared := func(verb, target string) (found bool) {
		for topic := range reached {
			found = found || strings.Contains(text, verb+","+topic+","+target) &&
				!strings.Contains(text, "cut,"+topic+","+target)
		}
		return found
	}
	for n := range len(topics) * len(topics) {
		if topic := topics[n%len(topics)]; declared("link", topic) {
			reached[topic] = true
		}
	}
	want := map[string]string{}
	for key, row := range rows {
		if summary := strings.Split(row, " ")[1]; declared("add", key) || summary == "unreadable" ||
			strings.HasPrefix(key, "n"+node+"/") {
			want[key] = row
		} else if declared("summary", key) && summary != "" {
			want[key] = "0 " + summary
		}
	}
	return want
}

func randomBatch(random *rand.Rand) *kv.Batch {
	b, pick := new(kv.Batch), func(from ...string) string { return from[random.IntN(len(from))] }
	for _, n := range random.Perm(10)[:1+random.IntN(3)] {
		key, value := fmt.Append(nil, "r", n), pick("", "x", "y")
		for range random.IntN(3) {
			value += fmt.Sprintf(" %s,%s,r%d", pick("add", "summary"), pick(topics...), random.IntN(10))
		}
		if random.IntN(2) == 0 {
			value += " cut," + pick(topics...) + "," + pick(topics[3:]...)
		}
		switch random.IntN(14) {
		case 0, 1:
			b.Delete(key)
		case 2:
			b.Put(key, []byte("unreadable"))
		case 3:
			b.Put(fmt.Append(nil, "p", n), nil)
		case 4:
			b.Delete(fmt.Append(nil, "p", n))
		case 5:
			b.Put(fmt.Appendf(nil, "n%d/%d", n%2, n), nil)
		case 6:
			b.Delete(fmt.Appendf(nil, "n%d/%d", n%2, n))
		default:
			b.Put(key, []byte(value+" link,"+pick(topics...)+","+pick(topics[3:]...)))
		}
	}
	return b
}

// Nodes fetch at random moments, change their routers, and lose responses.
func TestCopiesAndWatchersHaveExactlyTheirShares(t *testing.T) {
	ctx, store, random := t.Context(), localtest.Open(t, vfs.NewMem()), rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	routers := []*Router{startRouter(t, store), startRouter(t, store)}
	commit := func(b *kv.Batch) kv.Index { return testutil.MustGet(store.Commit(ctx, kv.Control, b))(t).Index }
	var wipe kv.Batch
	wipe.DeleteRange([]byte("a"), []byte("z"))
	index := commit(&wipe)
	var nodes [2]struct {
		*Copy
		router  *Router
		watcher kv.Watcher
		watched map[string]string
	}
	for id := range nodes {
		n := &nodes[id]
		n.Copy, n.router, n.watched = NewCopy(rules), routers[id], map[string]string{}
		n.Apply(testutil.MustGet(n.router.Resume(ctx, fmt.Sprint(id), 0, nil))(t))
		n.watcher = testutil.MustGet(n.Watch(ctx, index, true))(t)
	}
	for step := range 3000 {
		index = commit(randomBatch(random))
		at := random.IntN(len(nodes))
		n, id := &nodes[at], fmt.Sprint(at)
		_, token, _ := n.State()
		switch random.IntN(10) {
		case 0:
			n.router = routers[random.IntN(2)]
		case 1:
			testutil.MustGet(n.router.Next(ctx, id, token))(t)
		}
		var listed kv.View
		if random.IntN(10) == 0 {
			after, sums := n.Break("r")
			listed = n.Relist(testutil.MustGet(n.router.Resume(ctx, id, after, sums))(t), "r")
		} else if n.router.Unchanged(ctx, id, token, index) {
			n.Advance(token, index)
		} else {
			n.Apply(fetch(t, n.router, id, n.Copy))
		}
		for ev := (kv.Event{}); ev.Index < index; {
			ev = testutil.MustGet(n.watcher.Next(ctx))(t)
			for k, p := range ev.Puts {
				n.watched[string(p.Key)] = fmt.Sprintf("%d %s", ev.Revision(k), p.Value)
			}
			for _, key := range ev.Deletes {
				delete(n.watched, string(key))
			}
		}
		rows := rowsOf(t, testutil.MustGet(store.View(ctx, kv.Control))(t))
		want := shareOf(id, rows)
		kept := maps.Clone(want)
		if listed = cmp.Or(listed, n.CompleteView("r")); listed == nil {
			listed = n.View()
			maps.DeleteFunc(kept, func(_, row string) bool { return row[0] == '0' })
		}
		if got := rowsOf(t, listed); !maps.Equal(got, kept) {
			t.Fatalf("step %d: node %s has\n%q, want\n%q of\n%q", step, id, got, kept, rows)
		}
		maps.DeleteFunc(rows, func(key, _ string) bool { return key[0] != 'p' })
		maps.Copy(want, rows)
		if !maps.Equal(n.watched, want) {
			t.Fatalf("step %d: the watcher of node %s has\n%q, want\n%q", step, id, n.watched, want)
		}
	}
	index = commit(&wipe)
	for id := range nodes {
		testutil.Must(t, routers[0].Inspect(ctx, fmt.Sprint(id), index, func(Scope) {}))
	}
	routers[0].mu.Lock()
	defer routers[0].mu.Unlock()
	if g := routers[0].graph; len(g.topics) != 1+len(nodes) {
		t.Errorf("the router of an empty store keeps the topics %v", g.topics)
	}
	for key := range routers[0].graph.table.Scan("", "") {
		t.Errorf("the router of an empty store keeps the entry %q", key)
	}
}

// fetch returns the next delta, which must be due. After a break it must have no row that the copy has.
func fetch(t *testing.T, r *Router, node string, c *Copy) Delta {
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	_, token, _ := c.State()
	if !r.Wait(ctx, node, token) {
		t.Fatal("a change has not ended the wait")
	}
	d, err := r.Next(ctx, node, token)
	if errors.Is(err, ErrNoSession) {
		after, sums := c.Break("")
		d, err = r.Resume(ctx, node, after, sums)
		has := rowsOf(t, c.View())
		for _, change := range d.Changes {
			if has[change.Key] == fmt.Sprintf("%d %s", change.Revision, change.Data) {
				t.Fatalf("after a break, %s was sent again", change.Key)
			}
		}
	}
	testutil.Must(t, err)
	return d
}

func TestWatchersLearnThatTheyHaveMissedChanges(t *testing.T) {
	ctx, store, c := t.Context(), localtest.Open(t, vfs.NewMem()), NewCopy(rules)
	var b kv.Batch
	b.Put([]byte("passed"), nil)
	for range 2 { // before any watch, so the store keeps no events
		testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t)
	}
	c.Apply(Delta{Index: 1})
	r, w := startRouter(t, store), testutil.MustGet(c.Watch(ctx, 1, true))(t)
	ruled := testutil.MustGet(c.Watch(ctx, 1, false))(t)
	c.Apply(fetch(t, r, "0", c))
	if ev, err := ruled.Next(ctx); err != nil || ev.Index != 2 {
		t.Errorf("a watcher of rows with rules got %v, %v; want to go on", ev, err)
	}
	if _, err := w.Next(ctx); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("after a long break a watcher got %v, want ErrCompacted", err)
	}
	w = testutil.MustGet(c.Watch(ctx, 2, true))(t)
	for range keptEvents + 1 {
		testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t)
		c.Apply(fetch(t, r, "0", c))
	}
	if _, err := w.Next(ctx); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("a slow watcher got %v, want ErrCompacted", err)
	}
}

func TestOnlyWhatConcernsANodeChangesItsShare(t *testing.T) {
	ctx, store, c := t.Context(), localtest.Open(t, vfs.NewMem()), NewCopy(rules)
	r := startRouter(t, store)
	for _, step := range []struct {
		key, value string
		concerns   bool
	}{
		{"r0", "x add,node/0,r0 summary,node/0,r1", true}, {"r1", "x", true}, {"r1", "x add,node/1,r1", false},
		{"r2", "x add,a,r2 link,node/1,a", false}, {"r1", "y", true}, {"r3", "x link,node/0,a", true},
		{"r4", "x link,node/0,a", false},
	} {
		var b kv.Batch
		b.Put([]byte(step.key), []byte(step.value))
		_, token, _ := c.State()
		if r.Unchanged(ctx, "0", token, testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t).Index) == step.concerns {
			t.Fatalf("%+v: the router says the opposite", step)
		} else if step.concerns {
			c.Apply(fetch(t, r, "0", c))
		}
	}
}

// So many keys have some hashes in common.
func TestTableKeepsManyKeysApart(t *testing.T) {
	const keys = 400_000
	all, key := newTable[int](), func(n int) []byte { return fmt.Appendf(nil, "%d/%0*d", n%7, n%30, n) }
	for n := range keys {
		*all.at(all.insert(key(n))) = n
	}
	for _, n := range rand.New(rand.NewPCG(testutil.Seed(t, 0), 0)).Perm(keys) {
		r := all.find(key(n))
		if r == 0 || *all.at(r) != n || string(all.appendKey(nil, r)) != string(key(n)) {
			t.Fatalf("%s has the entry %+v", key(n), all.entries.at(r))
		}
		all.remove(r)
		if all.find(key(n)) != 0 {
			t.Fatalf("%s was not removed", key(n))
		}
	}
	if len(all.byHash)+len(all.prefixes.refs) > 0 {
		t.Errorf("an empty table keeps %v and %v", all.byHash, all.prefixes.refs)
	}
}

func TestBusyNodePutsOffReadingForALimitedTime(t *testing.T) {
	for busy, want := range map[time.Duration]time.Duration{0: 0, time.Second: time.Second,
		time.Hour: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			store := localtest.Open(t, vfs.NewMem())
			var b kv.Batch
			b.Put([]byte("r0"), []byte("x"))
			testutil.MustGet(store.Commit(t.Context(), kv.Control, &b))(t)
			r, begun := NewRouter(store, rules), time.Now()
			r.Busy = func() bool { return time.Since(begun) < busy }
			r.Need()
			testutil.Must(t, r.list(t.Context(), derived.Open(store, "test", "")))
			if time.Since(begun) != want {
				t.Errorf("a node that is busy for %v has read its rows after %v, want %v", busy, time.Since(begun),
					want)
			}
		})
	}
}
