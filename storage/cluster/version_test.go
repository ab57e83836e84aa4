package cluster

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

// testCluster has nodes on a network and a disk in memory, for the clock of synctest. The node "a" founds it.
type testCluster struct {
	t       *testing.T
	net     peertest.Network
	disk    vfs.FS
	running map[string]*Node

	election time.Duration // of the nodes that start from now on
}

func (c *testCluster) check(what string, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s failed: %v", what, err)
	}
}

func (c *testCluster) openLocal(dir string) (*local.Store, error) {
	cfg := local.Default(dir)
	cfg.FS, cfg.Shards, cfg.CacheBytes, cfg.MemTableBytes = c.disk, 1, 2<<20, 256<<10
	return local.Open(cfg)
}

// openStore opens the state of a node as a program of some version.
func (c *testCluster) openStore(id string, program kv.Version) *Store {
	state, err := c.openLocal(id + "/state")
	c.check("open the state of "+id, err)
	s := NewStore(state)
	s.binaryVersion = program
	return s
}

// load does what a server does after it has opened its store.
func (c *testCluster) load(s *Store, single bool) error {
	if err := s.LoadVersion(c.t.Context()); err != nil || !single {
		return err
	}
	return s.UseBinaryVersion(c.t.Context())
}

// describe returns the entry of a node in the roster. The node "host" is compute-only. Nodes whose ids begin with "r"
// are also restricted.
func describe(id string) NodeInfo {
	return NodeInfo{
		ID: id, Name: id, Address: id, State: Active, ComputeOnly: id == "host" || id[0] == 'r',
		Restricted: id[0] == 'r', Key: peertest.Key(id).Public(),
	}
}

// listen opens a node as a program of some version.
func (c *testCluster) listen(id string, program kv.Version, single bool) (*Node, error) {
	p, err := c.net.Node(id, 4*c.election)
	c.check("connect "+id, err)
	n := newNode(c.openStore(id, program), Config{
		Self: describe(id), Election: c.election, Logger: slog.New(slog.DiscardHandler),
		OpenLog:     func(bool) (*local.Store, error) { return c.openLocal(id + "/log") },
		Shares:      share.Withheld("narrowed"),
		OnBootstrap: func() error { return nil },
	}, p)
	c.running[id] = n
	return n, c.load(n.store, single)
}

// restart starts a node that is in the roster, after stopping it if it runs.
func (c *testCluster) restart(id string, program kv.Version) error {
	c.stop(id)
	n, err := c.listen(id, program, false)
	if err == nil {
		err = n.Resume(c.t.Context(), map[string]string{"a": "a"})
	}
	if err == nil {
		err = n.Activate(c.t.Context())
	}
	time.Sleep(10 * time.Second) // for elections, and for the coordinator to ask the nodes
	return err
}

func (c *testCluster) upgrade(program kv.Version, ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.check("restart "+id, c.restart(id, program))
	}
}

func (c *testCluster) stop(id string) {
	if n := c.running[id]; n != nil {
		delete(c.running, id)
		c.check("stop "+id, errors.Join(n.Close(), n.store.Close()))
	}
}

func (c *testCluster) wantVersion(when string, want kv.Version) {
	c.t.Helper()
	time.Sleep(10 * time.Second)
	for id, n := range c.running {
		if got := n.store.Version(); got != want || !kv.Reached(n.store, want) || kv.Reached(n.store, want+1) {
			c.t.Fatalf("%s, node %s has cluster version %d, want %d", when, id, got, want)
		}
	}
}

// withCluster runs a test on three storing nodes and a compute-only node, which all run the same version.
func withCluster(t *testing.T, program kv.Version, test func(c *testCluster)) {
	withDelayedCluster(t, program, nil, test)
}

// withDelayedCluster is like withCluster. delay is peertest.Network.Delay.
func withDelayedCluster(t *testing.T, program kv.Version, delay func() time.Duration, test func(c *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, disk: vfs.NewMem(), running: make(map[string]*Node), election: time.Second / 2}
		c.net.Delay = delay
		t.Cleanup(func() {
			for id := range c.running {
				c.stop(id)
			}
			time.Sleep(time.Minute) // for calls that get no response
		})
		first, err := c.listen("a", program, true)
		c.check("start the first node", err)
		c.check("found the cluster", errors.Join(first.Activate(t.Context()), first.bootstrap()))
		for _, id := range []string{"b", "c", "host"} {
			m := describe(id)
			m.State = Joining
			c.check("admit "+id, ChangeRoster(t.Context(), first.store, func(r *Roster) error { return r.put(m) }))
			first.Refresh()
			c.upgrade(program, id)
		}
		c.wantVersion("at the start", program)
		test(c)
	})
}

// The versions of the programs in these tests.
const v1, v2, v3 = kv.OldestVersion, kv.OldestVersion + 1, kv.OldestVersion + 2

func TestVersionIsTheLowestOfAllNodes(t *testing.T) {
	withCluster(t, v1, func(c *testCluster) {
		c.upgrade(v3, "a", "b", "c")
		c.wantVersion("while the compute-only node runs the oldest version", v1)
		c.upgrade(v2, "host")
		c.wantVersion("after the last node was upgraded to the second version", v2)
		c.upgrade(v3, "host")
		c.wantVersion("after all nodes were upgraded to the third version", v3)
	})
}

func TestUnreachableNodeHoldsTheVersionBackUntilItIsRemoved(t *testing.T) {
	withCluster(t, v1, func(c *testCluster) {
		c.stop("host")
		c.upgrade(v2, "a", "b", "c")
		c.wantVersion("while a node is unreachable", v1)
		c.check("remove the node", ChangeRoster(c.t.Context(), c.running["b"].store, func(r *Roster) error {
			r.Find("host").State = Removed
			return nil
		}))
		c.wantVersion("after the unreachable node was removed", v2)
	})
}

func TestNodeThatWentBackHoldsTheVersionBack(t *testing.T) {
	withCluster(t, v1, func(c *testCluster) {
		c.upgrade(v2, "c")
		c.upgrade(v1, "c")
		c.upgrade(v2, "a", "b", "host")
		c.wantVersion("after a node went back to the first version", v1)
	})
}

func TestOlderProgramDoesNotStartInANewerCluster(t *testing.T) {
	withCluster(t, v3, func(c *testCluster) {
		for _, id := range []string{"c", "host"} {
			if err := c.restart(id, v2); !errors.Is(err, ErrNewerVersion) {
				c.t.Errorf("starting %s with an older version than the cluster has returned %v, want ErrNewerVersion",
					id, err)
			}
			c.upgrade(v3, id)
		}
	})
}

// A node may be restarted with its older program between its response and the commit of the new version.
func TestNodeStopsWorkingWhenItLearnsOfANewerVersion(t *testing.T) {
	withCluster(t, v2, func(c *testCluster) {
		c.upgrade(v3, "a", "b")
		c.stop("c")
		ctx := c.t.Context()
		raise := func(r *Roster) error { r.Version = v3; return nil }
		c.check("raise the version", ChangeRoster(ctx, c.running["a"].store, raise))
		if err := c.restart("c", v2); !errors.Is(err, ErrNewerVersion) {
			c.t.Errorf("starting a node that was stopped when the version rose returned %v, want ErrNewerVersion", err)
		}
		store, b := c.running["host"].store, new(kv.Batch)
		b.Put([]byte("key"), nil)
		_, err := store.Commit(ctx, kv.Control, b)
		for call, err := range map[string]error{"Commit": err, "CatchUp": store.CatchUp(ctx), "Err": store.Err()} {
			if !errors.Is(err, ErrNewerVersion) {
				c.t.Errorf("%s on a running node of the older version returned %v, want ErrNewerVersion", call, err)
			}
		}
	})
}

func TestOlderProgramIsNotAdmitted(t *testing.T) {
	for program, want := range map[kv.Version]error{0: ErrRefused, v1: ErrRefused, v2: nil, v3: nil} {
		r := &Roster{Version: v2, Invitations: []invitation{{Hash: hashOf(nil), Expires: time.Now().Add(time.Hour)}}}
		if err := new(Node).admit(r, &joinRequest{Node: describe("new"), Version: program}); !errors.Is(err, want) {
			t.Errorf("admitting version %d to a cluster of version %d returned %v, want %v", program, v2, err, want)
		}
	}
}

func TestRetiredVersionsAreRefusedAndLeftUnchanged(t *testing.T) {
	keyless := []NodeInfo{{ID: "a"}, {ID: "b"}}
	for _, tc := range []struct {
		what   string
		roster Roster
		want   error
	}{
		{"version 8", Roster{Version: 8}, kv.ErrOlderVersion},
		{"a cluster of version 1", Roster{Nodes: keyless}, kv.ErrOlderVersion},
		{"version 9", Roster{Version: 9}, nil},
		{"a cluster that has lost its version", Roster{Nodes: []NodeInfo{describe("a"), describe("b")}}, nil},
	} {
		c := &testCluster{t: t, disk: vfs.NewMem()}
		s := c.openStore("a", kv.BinaryVersion)
		c.check("write the roster", ChangeRoster(t.Context(), s, func(r *Roster) error { *r = tc.roster; return nil }))
		before := s.Index(kv.Control)
		if err := c.load(s, true); !errors.Is(err, tc.want) || err != nil && s.Index(kv.Control) != before {
			t.Errorf("loading %s returned %v, want %v, and no commit before a refusal", tc.what, err, tc.want)
		}
		c.check("close the store", s.Close())
	}
}

func TestSingleNodeHasTheVersionOfItsProgram(t *testing.T) {
	c := &testCluster{t: t, disk: vfs.NewMem()}
	for _, step := range []struct {
		program, want kv.Version
		err           error
	}{{v2, v2, nil}, {v2, v2, nil}, {v3, v3, nil}, {v2, v3, ErrNewerVersion}, {v3, v3, nil}} {
		s := c.openStore("a", step.program)
		if err := c.load(s, true); !errors.Is(err, step.err) || s.Version() != step.want {
			t.Errorf("a program of version %d loaded version %d, %v; want %d, %v",
				step.program, s.Version(), err, step.want, step.err)
		}
		c.check("close the store", s.Close())
	}
}

func TestVersionSurvivesRewritesOfTheRoster(t *testing.T) {
	c := &testCluster{t: t, disk: vfs.NewMem()}
	s := c.openStore("a", v2)
	defer s.Close()
	c.check("load the version", c.load(s, true))
	c.check("replace the roster", ChangeRoster(t.Context(), s, func(r *Roster) error {
		*r = Roster{Nodes: []NodeInfo{describe("a")}}
		return nil
	}))
	if r, err := ReadRoster(t.Context(), s); err != nil || r.Version != v2 {
		t.Errorf("after a change that sets no version, the roster is %+v, %v; want version %d", r, err, v2)
	}
}
