package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodTest is served by the restricted nodes of these tests.
const methodTest peer.Method = 200

// admit adds a node to the roster as a join does.
func (c *testCluster) admit(m NodeInfo) error {
	m.State = Joining
	return changePart(c.t.Context(), c.running["a"].store, func(s *rosterRows) { s.readRelated(m) },
		func(r *Roster) error { return r.put(m) })
}

func (c *testCluster) addRestricted(ids ...string) {
	for _, id := range ids {
		c.check("admit "+id, c.admit(describe(id)))
		time.Sleep(time.Second)
		c.upgrade(kv.BinaryVersion, id)
	}
}

func (c *testCluster) call(from, to string) error {
	c.running[to].HandleRestricted(methodTest, peer.Rule{Rate: 100, Parallel: 4},
		func(context.Context, *peer.Conn, []byte) ([]byte, error) {
			return nil, nil
		})
	_, err := c.running[from].Call(c.t.Context(), to, methodTest, nil)
	return err
}

func (c *testCluster) wantUp(when, id string, want bool) {
	c.t.Helper()
	time.Sleep(25 * time.Second) // an idle node hears from its server every 15 s
	for other, n := range c.running {
		if other != id && n.Up(id) != want {
			c.t.Errorf("%s, %s is up for %s: %t, want %t", when, id, other, !want, want)
		}
	}
}

func (c *testCluster) getsNarrowedRow(id string) bool {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	store := c.running[id].store
	w, err := store.Watch(ctx, kv.Control, store.Share().Index())
	c.check("watch", err)
	defer w.Close()
	var b kv.Batch
	b.Put([]byte("narrowed"), nil)
	_, err = c.running["a"].store.Commit(ctx, kv.Control, &b)
	c.check("commit", err)
	for {
		ev, err := w.Next(ctx)
		if err != nil || slices.ContainsFunc(ev.Puts, func(p kv.KV) bool { return string(p.Key) == "narrowed" }) {
			return err == nil
		}
	}
}

func TestRestrictedNodesAreKnownOnDemand(t *testing.T) {
	withCluster(t, kv.BinaryVersion, func(c *testCluster) {
		c.addRestricted("r1", "r2", "r3")
		if c.getsNarrowedRow("r1") {
			t.Error("a row that is withheld has reached a restricted node")
		}
		c.wantUp("after the start", "r3", true)
		dials := c.net.Dials("r1", "r2", "r3")
		c.wantUp("at rest", "r1", true)
		if c.net.Dials("r1", "r2", "r3") != dials {
			t.Errorf("%d connections were dialed at rest", c.net.Dials("r1", "r2", "r3")-dials)
		}
		if r := c.running["r2"]; len(r.Connected()) != 1 || r.Roster().Find("r1") != nil {
			t.Errorf("at rest a node is connected to %v and knows %v", r.Connected(), r.Roster().Nodes)
		}
		c.check("calls of strangers", errors.Join(c.call("r1", "r2"), c.call("r2", "r1"), c.call("b", "r3")))

		c.net.Partition(func(from, to string) bool { return from == "r1" || to == "r1" })
		c.wantUp("while it is cut off", "r1", false)
		c.net.Partition(nil)
		c.wantUp("after its return", "r1", true)

		c.check("look up a node", c.running["r1"].lookup(c.t.Context(), "r3"))
		c.check("remove a node", ChangeRoster(c.t.Context(), c.running["a"].store, func(r *Roster) error {
			r.Find("r1").State = Removed
			return nil
		}))
		time.Sleep(5 * time.Second)
		for _, to := range []string{"r2", "r3"} { // r3 has never heard of the node
			if err := c.call("r1", to); !errors.Is(err, peer.ErrRemoved) || !c.running["r1"].Removed() {
				t.Errorf("a removed node calls %s: %v; it knows of its removal: %t", to, err, c.running["r1"].Removed())
			}
		}

		server := c.running["r2"].store.remote.Load().Server()
		c.net.Partition(func(from, to string) bool { return from == server || to == server })
		time.Sleep(6 * time.Second)
		c.check("read while the server hangs", c.running["r2"].Check(c.t.Context()))
		c.net.Partition(nil)
	})
}

func TestConcurrentAdmissionsLeaveTheCommonPartUnchanged(t *testing.T) {
	withCluster(t, kv.BinaryVersion, func(c *testCluster) {
		a, ctx := c.running["a"], c.t.Context()
		_, before, err := readRoster(ctx, a.store, nil)
		c.check("read the roster", err)
		const hosts = FewComputeOnly + 8
		var all sync.WaitGroup
		for first := range 8 {
			all.Go(func() {
				for i := first; i < 2*hosts; i += 8 { // two nodes want each address, and all want one name
					m := NodeInfo{ID: fmt.Sprint("r", i), Name: "a", Address: fmt.Sprint("x:", i/2)}
					m.ComputeOnly, m.Restricted = true, true
					_, err := a.Invite(ctx, time.Hour)
					if err = errors.Join(err, c.admit(m)); err != nil && !errors.Is(err, ErrRefused) {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		r, after, err := readRoster(ctx, a.store, (*rosterRows).readAll)
		c.check("read the roster", err)
		names := map[string]bool{}
		for _, m := range r.Nodes {
			names[m.Name] = true
		}
		if after != before || r.Size() != hosts+4 || len(names) != r.Size() || len(r.Tokens()) != 2*hosts {
			t.Errorf("revision %d, %d nodes, %d names, %d tokens; want %d, %d, %[6]d, %d", after, r.Size(), len(names),
				len(r.Tokens()), before, hosts+4, 2*hosts)
		}
		time.Sleep(10 * time.Second)
		if len(c.running["b"].Down()) != hosts {
			t.Errorf("%d nodes are down, want the %d that have never started", len(c.running["b"].Down()), hosts)
		}
	})
}
