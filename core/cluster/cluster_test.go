package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/cluster/health"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/supervisor"
	"github.com/aureole-cloud/aureole/integration/testutil"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// hosts stands for the compute service and the blob leases of a whole cluster. It records the calls that change
// something.
type hosts struct {
	mu    sync.Mutex
	calls map[string]bool
}

func (h *hosts) record(call string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls[call] = true
	return nil
}

func (h *hosts) called(call string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.calls[call]
}

func (*hosts) Hosts(context.Context) ([]records.HostUsage, error)               { return nil, nil }
func (*hosts) InstancesOn(context.Context, string) ([]*records.Instance, error) { return nil, nil }
func (*hosts) BalancersOn(context.Context, string) (int, error)                 { return 0, nil }
func (*hosts) NATGatewaysOn(context.Context, string) (int, error)               { return 0, nil }

func (*hosts) VolumeCounts(context.Context, ...string) (map[string]int, error)      { return nil, nil }
func (*hosts) ObsoleteVolumes(context.Context, string) (map[string]kv.Index, error) { return nil, nil }
func (*hosts) RecoveryHosts(context.Context, []*records.Instance) (map[string]string, error) {
	return nil, nil
}
func (h *hosts) CordonHost(_ context.Context, id string, _ bool) error {
	return h.record("cordon " + id)
}
func (h *hosts) DrainHost(_ context.Context, id string, _ bool) error { return h.record("drain " + id) }
func (h *hosts) RemoveHost(_ context.Context, id string) error        { return h.record("remove " + id) }
func (h *hosts) revoke(_ context.Context, id string) error            { return h.record("revoke " + id) }

type idleRepairer struct {
	counters repair.Counters
	last     atomic.Pointer[repair.PassResult]
}

func (r *idleRepairer) Counters() *repair.Counters { return &r.counters }
func (r *idleRepairer) Status() repair.Status      { return repair.Status{Last: r.last.Load()} }
func (*idleRepairer) RecordBusyNode()              {}
func (*idleRepairer) Wake()                        {}

func (*idleRepairer) AuditOnce(context.Context) (repair.AuditResult, error) {
	return repair.AuditResult{}, errors.ErrUnsupported
}

// namedAgent responds to a request for a screenshot with the name of its node and of the instance.
type namedAgent struct {
	supervisor.Agent
	name string
}

func (a namedAgent) Screenshot(_ context.Context, instance string, _ bool) ([]byte, error) {
	return []byte(a.name + " " + instance), nil
}
func (namedAgent) Down() error  { return nil }
func (namedAgent) Close() error { return nil }

// server has the parts of a server that this package works with, opened in the order of a real start.
type server struct {
	*cluster.Service
	node     *cluster.Node
	store    *membership.Store
	calls    cluster.HostCalls
	ring     *repair.Manager
	repairer idleRepairer
	path     string
}

func start(t *testing.T, name, token string, computeOnly bool, h *hosts) *server {
	t.Helper()
	ctx, log, paths := t.Context(), slog.New(slog.DiscardHandler), []string{t.TempDir()}
	onCleanup := func(close func() error) { t.Cleanup(func() { _ = close() }) }
	if token == "" {
		testutil.Must(t, datadir.Init(paths[0]))
	}
	dir := testutil.MustGet(datadir.Open(paths[0]))(t)
	onCleanup(dir.Close)
	address := "127.0.0.1:0"
	if name == "" && token == "" { // a first node without any setting of a node
		address = ""
	}
	node := testutil.MustGet(cluster.Join(ctx, cluster.NodeConfig{
		Dir: dir, DataDirs: paths, Token: token, ComputeOnly: computeOnly, Address: address, Name: name,
		Region: "r", Host: true, ElectionTimeout: time.Second, Logger: log,
		CreateSharedFiles: func() error { return nil },
	}))(t)
	onCleanup(node.CloseListener)
	testutil.Must(t, node.CreateMasterKey())
	engine := local.Default("")
	engine.Shards = 2
	store := testutil.MustGet(datadir.OpenStore(ctx, dir, datadir.StoreConfig{
		Engine: engine, DataDirs: paths, Logger: log,
	}))(t)
	onCleanup(store.Close)
	onCleanup(node.Disconnect)
	testutil.Must(t, node.Resume(ctx, store))
	if computeOnly {
		paths = nil
	}
	devices := testutil.MustGet(datadir.OpenDevices(ctx, dir, datadir.DevicesConfig{
		Store: store, DataDirs: paths, Joined: node.Joined(), Remote: node.RemoteDevice, Logger: log,
	}))(t)
	onCleanup(devices.Close)
	node.ServeDevices(devices.Manager.Pool())
	testutil.Must(t, devices.ApplyConfig(ctx))

	s := &server{node: node, store: store.KV, calls: cluster.HostCalls{Node: node, Local: new(supervisor.Supervisor)}}
	s.ring, s.path = devices.Manager, dir.Path()
	a := namedAgent{name: name}
	s.calls.Local.Start(ctx, func(context.Context) (supervisor.Agent, supervisor.Hypervisor, error) {
		return a, a, nil
	}, log)
	onCleanup(s.calls.Local.Close)
	s.calls.Serve()
	s.Service = cluster.New(cluster.Config{
		Node: node, Ring: devices.Manager, Repairer: &s.repairer, Hosts: h, RevokeBlobLeases: h.revoke,
		Version: "version of " + name, Logger: log,
		Monitor: &cluster.Monitor{Process: func() health.Process { return health.Process{} }},
	})
	s.Start(ctx)
	t.Cleanup(s.Stop)
	testutil.Must(t, node.Activate(ctx))
	return s
}

func (s *server) token(t *testing.T) string {
	t.Helper()
	in := cluster.Invitation{Valid: time.Hour}
	if s.node.Peer() == nil {
		in.Address = "127.0.0.1:0"
	}
	return testutil.MustGet(s.node.Invite(t.Context(), in))(t).Token
}

func TestSingleServerPlansAJoinAndRefusesChanges(t *testing.T) {
	s := start(t, "a", "", false, nil)
	p, err := s.ChangeNode(t.Context(), cluster.Change{Verb: "join", Plan: true})
	if err != nil || p.Replicas != 2 || p.Moves == 0 {
		t.Errorf("the plan of a join is %+v, %v; want 2 replicas and moves", p, err)
	}
	if _, err := s.ChangeNode(t.Context(),
		cluster.Change{Verb: "drain", Node: "a"}); errs.KindOf(err) != errs.Conflict {
		t.Errorf("draining a single server returned %v, want a conflict", err)
	}
	if s.node.Peer() != nil {
		t.Error("the server listens for other nodes without having issued a token")
	}
}

func TestCommandsAndCallsReachTheRightNode(t *testing.T) {
	ctx, h := t.Context(), &hosts{calls: map[string]bool{}}
	a := start(t, "a", "", false, h)
	c := start(t, "c", a.token(t), true, h)

	t.Run("a compute-only node forwards the status", func(t *testing.T) {
		testutil.EventuallySucceeds(t, "both nodes are in the status", func() error {
			status, err := c.Status(ctx)
			if err != nil || len(status.Nodes) != 2 || !status.Nodes[0].Coordinator ||
				status.Nodes[1].Version != "version of c" {
				return fmt.Errorf("status %+v, error %v", status, err)
			}
			return nil
		})
	})
	t.Run("a screenshot comes from the instance's host", func(t *testing.T) {
		for name, of := range map[string]*server{"a": a, "c": c} {
			testutil.EventuallySucceeds(t, "the screenshot comes from "+name, func() error {
				if got, err := a.calls.Screenshot(ctx, of.node.ID(), "i-1", false); string(got) != name+" i-1" {
					return fmt.Errorf("screenshot %q, error %v", got, err)
				}
				return nil
			})
		}
	})
	t.Run("a compute-only node changes no node", func(t *testing.T) {
		if _, err := c.ChangeNode(ctx, cluster.Change{Verb: "cordon", Node: "a"}); errs.KindOf(err) != errs.Conflict {
			t.Errorf("a cordon returned %v, want a conflict", err)
		}
	})

	t.Run("unsafe changes are refused with their kind", func(t *testing.T) {
		for change, want := range map[cluster.Change]errs.Kind{
			{Verb: "drain", Node: "a"}:               errs.Conflict, // the last node that votes
			{Verb: "remove", Node: "c"}:              errs.Conflict, // not drained
			{Verb: "remove", Node: "c", Force: true}: errs.Conflict, // still running
			{Verb: "drain", Node: "nobody"}:          errs.NotFound,
			{Verb: "explode", Node: "c"}:             errs.Invalid,
		} {
			if _, err := a.ChangeNode(ctx, change); errs.KindOf(err) != want {
				t.Errorf("%+v returned %v, want the kind %v", change, err, want)
			}
		}
	})
	t.Run("the coordinator finishes a change after the commit of the roster", func(t *testing.T) {
		for _, step := range []struct {
			state membership.State
			calls []string
		}{{membership.Draining, []string{"drain "}}, {membership.Removed, []string{"remove ", "revoke "}}} {
			testutil.Must(t, membership.ChangeRoster(ctx, a.store, func(r *membership.Roster) error {
				r.Find("c").State = step.state
				return nil
			}))
			for _, call := range step.calls {
				testutil.Eventually(t, "the coordinator calls "+call, func() bool {
					return h.called(call + c.node.ID())
				})
			}
		}
	})
}
