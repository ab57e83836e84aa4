package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// Config configures a Node.
type Config struct {
	Self     NodeInfo
	Region   string
	Identity Identity
	// The cluster secret; nil on a restricted node (a compute-only node without the master key).
	Secret   []byte
	Files    map[string][]byte // further secrets that new nodes get, unless they are restricted
	Listener net.Listener
	Network  platform.Network
	Election time.Duration // see replicated.Config
	Copied   bool          // see replicated.Config; Resume records it in the log
	Logger   *slog.Logger

	// ProtectedRows are the prefixes of the rows that restricted nodes may not write, besides those of this package.
	ProtectedRows []string
	// Shares determines each restricted node's share: the control shard rows that it receives. HeartbeatRows is
	// remote.ServerConfig.Heartbeats.
	Shares        share.Rules
	HeartbeatRows string
	NewGuard      NewGuard // may be nil
	// MasterKeys returns the master key versions for a new node, including all that were committed before.
	MasterKeys func(context.Context) ([][]byte, error)
	Peers      []string // further addresses at which nodes that do not respond are looked for; see moved.go
	Disk       Disk     // if it is nil, a damaged store is not replaced

	// Damaged is needed with Disk. It is called once, when the node has stopped because its store is damaged. The node
	// and the metadata store must then be closed and opened again, and Resume fetches the metadata store from the other
	// nodes.
	Damaged func()
	// OpenLog opens the store that holds the Raft logs. If empty is set, it removes an existing one first.
	OpenLog func(empty bool) (*local.Store, error)
	// OnBootstrap records durably that this server is a cluster node from now on.
	OnBootstrap func() error
}

// Node is a server that listens for other nodes. It is safe for concurrent use.
type Node struct {
	*peer.Node
	cfg    Config
	store  *Store
	log    *local.Store
	roster atomic.Pointer[Roster]

	refreshing   sync.Mutex
	revision     kv.Index              // revision of roster
	moved        map[string]move       // keyed by id
	hosts        map[string]hostRecord // cached roster rows of restricted nodes, as of hostsChanged
	hostsChanged kv.Index              // revision of hostsChangedRow

	lookingUp chan struct{} // semaphore that serializes lookup
	laggard   string        // ID of the node that last blocked a cluster version upgrade

	lifetime context.Context
	cancel   context.CancelFunc
	tasks    sync.WaitGroup
}

// Listen returns a node. A standalone server founds a cluster when the first other node joins; a server that already
// belongs to a cluster must call Resume. The caller must call Close before it closes the metadata store.
func Listen(store *Store, cfg Config) (*Node, error) {
	c, err := cfg.peerConfig(store)
	if err != nil {
		return nil, err
	}
	p, err := peer.New(c)
	if err != nil {
		return nil, err
	}
	return newNode(store, cfg, p), nil
}

func newNode(store *Store, cfg Config, p *peer.Node) *Node {
	// Restricted nodes receive all of this package's rows except the per-node roster rows.
	cfg.Shares = slices.Concat(cfg.Shares, share.Withheld(hostRows), share.Broadcast(RowPrefix))
	n := &Node{Node: p, cfg: cfg, store: store, moved: make(map[string]move), lookingUp: make(chan struct{}, 1)}
	n.roster.Store(new(Roster))
	n.lifetime, n.cancel = context.WithCancel(context.Background())
	n.Handle(methodVersion, n.serveVersion)
	n.Handle(methodClock, n.serveClock)
	n.Handle(methodWorks, n.serveWorks)
	store.self.Store(&cfg.Self)
	return n
}

// Resume rejoins the cluster, and waits until the metadata store can be read. seeds are the addresses of nodes by id,
// and are used until this node has the roster. If the cluster has a version that this binary does not know, the error
// is ErrNewerVersion.
func (n *Node) Resume(ctx context.Context, seeds map[string]string) (err error) {
	defer func() { err = cmp.Or(n.store.checkVersion(), err) }()
	release := n.DeferHandshakes()
	defer release()
	n.store.setCoordinator(false)
	if n.cfg.Self.ComputeOnly { // until the node has a roster
		pings := make(map[string]peer.Pings)
		for id := range seeds {
			pings[id] = peer.AfterSilence
		}
		n.SetPings(pings)
	}
	n.SetNodes(seeds, nil)
	if len(n.cfg.Peers) > 0 {
		n.tasks.Go(n.findMoved)
	}
	if n.cfg.Self.ComputeOnly {
		n.startRemote(slices.Sorted(maps.Keys(seeds)))
	} else if n.log, err = n.cfg.OpenLog(false); err != nil {
		return err
	} else if err := n.refill(ctx); err != nil {
		return err
	} else if err := n.start(); err != nil {
		return err
	}
	n.handleJoins()
	shards := n.store.Shards()
	if n.cfg.Self.ComputeOnly { // until the node follows its share, each concurrent call costs a TLS handshake
		shards = 1
	}
	for told := time.Now(); ; {
		n.announce(ctx)
		// A timeout also ends the handshakes, so on a slow network or machine no later attempt would get further.
		err := n.check(ctx, shards, max(checkTimeout, n.cfg.Election*3/2))
		release()
		switch { // handshakes were released above, since other storage nodes may be waiting for theirs
		case err == nil && n.cfg.Self.ComputeOnly:
			if err := n.followShare(ctx); err != nil {
				return err
			}
			return n.watchRoster(ctx)
		case err == nil:
			n.Refresh()
			return nil
		case ctx.Err() != nil || !errors.Is(err, kv.ErrUnavailable) || errors.Is(err, kv.ErrFailed):
			return errors.Join(ctx.Err(), err)
		case time.Since(told) > 10*time.Second:
			n.cfg.Logger.Warn("waiting for the other nodes", "err", err)
			told = time.Now()
		}
	}
}

const checkTimeout = 800 * time.Millisecond

// Check returns nil if this node can read all shards now. It takes less than a second.
func (n *Node) Check(ctx context.Context) error { return n.check(ctx, n.store.Shards(), checkTimeout) }

// check is Check for a number of shards, beginning with the control shard.
func (n *Node) check(ctx context.Context, shards int, timeout time.Duration) error {
	if n.Removed() {
		return peer.ErrRemoved
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	failures := make([]error, shards)
	var all sync.WaitGroup
	for s := range failures {
		all.Go(func() { _, failures[s] = n.store.latest(ctx, kv.Shard(s)) })
	}
	all.Wait()
	for s, err := range failures {
		if errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("%w, or this one is behind: shard %d", kv.ErrUnavailable, s)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Activate records that this node has started. From then on it may vote.
func (n *Node) Activate(ctx context.Context) error {
	if n.cfg.Self.Restricted {
		return n.activateRestricted(ctx)
	}
	defer n.Refresh()
	return changePart(ctx, n.store, func(s *rosterRows) { s.readRelated(n.cfg.Self) },
		func(r *Roster) error { return r.activate(n.cfg.Self, n.store.Standalone()) })
}

// bootstrap turns a standalone server into a single-node cluster. Commits wait meanwhile.
func (n *Node) bootstrap() (err error) {
	if !n.store.Standalone() {
		return n.store.Err()
	}
	n.store.switching.Lock()
	defer n.store.switching.Unlock()
	if !n.store.Standalone() || n.store.Err() != nil {
		return n.store.Err()
	}
	log, err := n.cfg.OpenLog(true)
	if err != nil {
		return err
	}
	if err := replicated.Bootstrap(n.lifetime, n.store.Store, log, n.ID()); err != nil {
		return errors.Join(err, log.Close())
	}
	n.log = log
	if err = n.cfg.OnBootstrap(); err == nil {
		err = n.start()
	}
	if err != nil {
		n.store.Fail(err) // the server may restart as a cluster node, so no commit may bypass the log
		return err
	}
	n.cfg.Logger.Info("this server is now the first node of a cluster")
	return nil
}

// timeout is how long a read or a commit waits for a majority.
func (n *Node) timeout() time.Duration { return 20 * n.cfg.Election }

func (n *Node) engineConfig() replicated.Config {
	c := replicated.Default()
	c.State, c.Log, c.Node, c.Logger = n.store.Store, n.log, n.Node, n.cfg.Logger
	c.Election, c.Timeout, c.Copied = n.cfg.Election, n.timeout(), n.cfg.Copied
	c.Compress = true
	c.Refillable = n.canRefill
	return c
}

// start opens the replicated engine, registers a storage node's RPC handlers, and starts its background tasks.
func (n *Node) start() error {
	engine, err := replicated.Open(n.engineConfig())
	if err != nil {
		return err
	}
	n.store.engine.Store(engine)
	n.HandleRestricted(methodLookup, peer.Rule{Name: "roster", MaxRequest: 512 << 10, Rate: 50, Parallel: 2},
		n.serveLookup)
	n.Handle(methodSilent, n.serveSilent)
	n.tasks.Go(n.watchLiveness)
	router := share.NewRouter(n.store.Store, n.cfg.Shares)
	router.Busy = n.InConnectionStorm // in a connection storm, lease renewals take priority over sending shares
	n.tasks.Go(func() { router.Run(n.lifetime, n.cfg.Logger) })
	var guard remote.Guard
	if n.cfg.NewGuard != nil {
		guard = n.cfg.NewGuard(n.store, router)
	}
	n.store.joint.Store(new(remote.Serve(n.Node, engine, remote.ServerConfig{
		Timeout: 3 * n.cfg.Election, Protected: append([]string{RowPrefix}, n.cfg.ProtectedRows...),
		Heartbeats: n.cfg.HeartbeatRows, Router: router, Guard: guard,
	})))
	n.Refresh()
	n.tasks.Go(func() {
		for peer.Sleep(n.lifetime, peer.UntilTick(250*time.Millisecond)) {
			n.store.setCoordinator(engine.Leads(kv.Control))
			n.Refresh()
			// The router sends restricted nodes their shares, and is needed only if there are compute-only nodes.
			if slices.ContainsFunc(n.Roster().Nodes, func(m NodeInfo) bool { return m.ComputeOnly }) {
				router.Need() // so that this node is ready when another fails
			}
			if engine.NeedsRefill() {
				n.store.setCoordinator(false)
				n.cfg.Damaged()
				return
			}
		}
	})
	// These tasks run only while this node leads the control shard.
	n.tasks.Go(func() { n.store.Coordinate(n.lifetime, n.watchVersions) })
	n.tasks.Go(func() { n.store.Coordinate(n.lifetime, n.watchWorkers) })
	return nil
}

// Roster returns the roster as of the last Refresh. It must not be modified. On a compute-only node it may lack other
// such nodes.
func (n *Node) Roster() *Roster { return n.roster.Load() }

// Refresh reloads the roster (the cluster's node list) from the local replica, which needs no quorum. Refresh also runs
// several times a second.
func (n *Node) Refresh() {
	if n.cfg.Self.ComputeOnly { // see watchRoster
		return
	}
	n.refreshing.Lock()
	defer n.refreshing.Unlock()
	newer := func(row string, than kv.Index) bool {
		v, err := n.store.Store.Get(n.lifetime, kv.Control, []byte(row))
		return err == nil && v.Revision > than
	}
	if !newer(rosterRow, n.revision) && !newer(hostsChangedRow, n.hostsChanged) {
		return
	}
	s, err := readStored(n.lifetime, n.store.Store, func(s *rosterRows) { s.readHosts(n.hosts) })
	if err != nil || n.store.Standalone() {
		return
	}
	r := s.roster()
	if s.revisions[rosterRow] > n.revision {
		// After a crash the log is replayed only once there is a leader, and an election needs these addresses.
		if n.store.Sync() != nil {
			return
		}
		n.saveRoster(r)
	}
	n.adopt(r)
	n.revision, n.hostsChanged, n.hosts = s.revisions[rosterRow], s.revisions[hostsChangedRow], s.hosts
}

// adopt makes r the current roster, and passes its membership on to the peer transport and the store engine.
func (n *Node) adopt(r *Roster) {
	r.freeze()
	n.store.observeVersion(r.Version)
	addresses, removed := make(map[string]string), []string(nil)
	for _, m := range r.Nodes {
		// Restricted nodes have rows of their own. The transport learns of them through updateTrust.
		if m.State == Removed && !r.HasOwnRow(m) {
			removed = append(removed, m.ID)
		} else if !r.HasOwnRow(m) {
			addresses[m.ID] = n.addressOf(m)
		}
	}
	n.updateTrust(r)
	n.SetPings(r.pings(n.cfg.Self))
	n.SetNodes(addresses, removed)
	if e := n.store.Engine(); e != nil {
		e.SetNodes(r.roles())
	} else if store := n.store.remote.Load(); store != nil {
		store.SetServers(r.storageNodeIDs())
	}
	n.roster.Store(r)
}

// Close transfers leadership and disconnects from the other nodes.
func (n *Node) Close() error {
	if e := n.store.Engine(); e != nil {
		e.Resign(n.lifetime)
		_ = e.Close() // first, because handlers wait for it
	}
	if r := n.store.remote.Load(); r != nil {
		_ = r.Close()
	}
	n.cancel()
	n.Node.Close()
	n.tasks.Wait()
	if e := n.store.Engine(); e != nil {
		_ = e.Close() // a handler may have founded the cluster meanwhile
	}
	if n.log == nil {
		return nil
	}
	return n.log.Close()
}
