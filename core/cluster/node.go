package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/masterkey"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/delivery"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobpool/remote"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/platform"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// defaultPort is the port for other nodes, unless the configuration has an address.
const defaultPort = "9002"

// maxTokenTTL is how long a token may be valid.
const maxTokenTTL = 7 * 24 * time.Hour

// NodeConfig describes this server as a node.
type NodeConfig struct {
	Dir      *datadir.Dir
	DataDirs []string // all data directories, which must be empty to join

	Token       string // token of the cluster to join; not needed after the first start
	ComputeOnly bool   // join without a replica of the metadata store and without devices
	// host:port for other nodes; if empty, it is derived from EndpointIP or the route to the cluster
	Address    string
	Peers      []string // addresses at which other nodes are looked for if they do not respond
	EndpointIP net.IP   // where the server listens for clients
	Network    platform.Network

	Name, Zone, Region string
	Host               bool // the node runs instances
	ElectionTimeout    time.Duration
	Logger             *slog.Logger

	Shares share.Rules // which rows each compute-only node replicates

	// NewGuard limits what compute-only nodes read and write. It may be nil.
	NewGuard membership.NewGuard

	// CreateSharedFiles is called on the first node before it reads the files that it hands to new nodes.
	CreateSharedFiles func() error
}

// Node is this server's membership in a cluster. A single server has a Node too, which stays idle until Invite is
// called.
//
// The startup methods must be called in this order, because each needs a part that is opened after the previous method:
// Join, Resume, OnConnect, Activate. The other methods are safe for concurrent use.
type Node struct {
	cfg         NodeConfig
	joined      bool // another server founded the cluster
	computeOnly bool
	passed      sync.Map            // name of an endpoint -> *proxiedListener
	identity    membership.Identity // read when the node begins to listen
	store       *datadir.Store
	keyring     *masterkey.Keyring
	damaged     chan struct{}
	peer        atomic.Pointer[membership.Node]

	mu        sync.Mutex // serializes connecting
	listener  net.Listener
	address   string
	onConnect []func(*membership.Node)

	balancerNames nameCache
}

// Join creates the Node, and listens for peers if the server is already a cluster member. If the server has a token
// instead, Join asks the cluster to admit it and writes the cluster's secrets to the data directory. The caller must
// call CloseListener.
func Join(ctx context.Context, cfg NodeConfig) (*Node, error) {
	n, m := &Node{cfg: cfg, damaged: make(chan struct{})}, cfg.Dir.Membership()
	if err := n.setRole(m); err != nil {
		return nil, err
	}
	var err error
	switch {
	// The server is already a member. Only the founding node has no seed addresses.
	case m != nil:
		n.joined = len(m.Seeds) > 0
		if err = n.listen(ctx, cmp.Or(cfg.Address, m.Address), ""); err == nil && n.address != m.Address {
			err = cfg.Dir.SetMembership(&datadir.Membership{
				Address: n.address, Seeds: m.Seeds, ComputeOnly: m.ComputeOnly,
			})
		}
	case cfg.Token != "":
		n.joined, err = true, n.requestAdmission(ctx)
	default:
		err = n.checkBootstrap(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, n.CloseListener())
	}
	return n, nil
}

// setRole finds out whether this server is compute-only. That is decided when it joins.
func (n *Node) setRole(m *datadir.Membership) error {
	// m is nil until the server is a member. After that, the stored role overrides the setting.
	n.computeOnly = m == nil && n.cfg.ComputeOnly || m != nil && m.ComputeOnly
	switch {
	case n.cfg.ComputeOnly && !n.computeOnly:
		return errors.New("compute-only: this node has a replica of the metadata store; drain and remove it, then " +
			"join with an empty directory")
	case n.cfg.ComputeOnly && m == nil && n.cfg.Token == "":
		return errors.New("compute-only: this setting is for a node that joins a cluster with an empty directory; " +
			"also specify --join")
	case n.computeOnly && len(n.cfg.DataDirs) > 1:
		return errors.New("compute-only: such a node has no devices, so it takes one --data directory")
	}
	return nil
}

// listen listens on address. If address is empty, it uses the address of the endpoint, or else the local address of the
// route to toward.
func (n *Node) listen(ctx context.Context, address, toward string) error {
	if address == "" {
		ip := n.cfg.EndpointIP
		if !ip.IsGlobalUnicast() {
			c, err := new(net.Dialer).DialContext(ctx, "udp", toward) // sends nothing
			if err != nil {
				return fmt.Errorf("the address of this host is not known; set it with --cluster-address: %w", err)
			}
			ip = c.LocalAddr().(*net.UDPAddr).IP
			_ = c.Close()
		}
		address = net.JoinHostPort(ip.String(), defaultPort)
	}
	if err := n.readIdentity(); err != nil {
		return err
	}
	l, err := n.cfg.Network.Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("cluster-address: %w", err)
	}
	host, _, _ := net.SplitHostPort(address) // already validated by Listen
	n.listener, n.address = l, net.JoinHostPort(host, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	return nil
}

func (n *Node) self() membership.NodeInfo {
	host, _ := os.Hostname()
	return membership.NodeInfo{
		ID: n.ID(), Name: cmp.Or(n.cfg.Name, host, "member"), Address: n.address, Zone: n.cfg.Zone,
		Host: n.cfg.Host, State: membership.Active, ComputeOnly: n.computeOnly, Key: n.identity.PublicKey(),
		Restricted: n.computeOnly,
	}
}

// readIdentity loads or creates this node's key. It tolerates ENOSPC, because a node must start on a full disk even
// after an upgrade to the first release that needs a key. The cluster version then cannot advance until the node
// restarts with a key.
func (n *Node) readIdentity() (err error) {
	n.identity, err = n.cfg.Dir.Identity()
	if errors.Is(err, syscall.ENOSPC) && n.cfg.Dir.Membership() != nil {
		n.cfg.Logger.Warn("this node has no key of its own yet; restart it when its disk has space", "err", err)
		return nil
	}
	return err
}

func (n *Node) requestAdmission(ctx context.Context) error {
	token, err := membership.ParseToken(n.cfg.Token)
	if err != nil {
		return fmt.Errorf("join: %w", err)
	}
	for _, path := range n.cfg.DataDirs {
		if _, err := datadir.ReadDevice(path); n.cfg.Dir.Used() || !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("join: %s holds the data of a server, which was not changed; a node must join with "+
				"empty directories", path)
		}
	}
	if err := n.listen(ctx, n.cfg.Address, token.Addresses[0]); err != nil {
		return err
	}
	a, err := membership.Join(ctx, n.cfg.Network, token, n.self(), n.cfg.Region)
	if err != nil {
		return fmt.Errorf("join: %w", err)
	}
	n.cfg.Logger.Info("admitted to the cluster; waiting for its metadata store", "address", n.address)
	n.identity.Endorsements, n.identity.Nodes = a.Endorsements, a.Nodes
	if err := n.cfg.Dir.SetIdentity(n.identity); err != nil {
		return err
	}
	m := &datadir.Membership{Address: n.address, Seeds: a.Seeds, ComputeOnly: n.computeOnly}
	return n.cfg.Dir.Join(m, a.MasterKeys, a.Files)
}

func (n *Node) resume(ctx context.Context, store *datadir.Store) error {
	n.store = store
	m := n.cfg.Dir.Membership()
	// A standalone server has no cluster to reconnect to.
	if m == nil {
		return nil
	}
	p, err := n.connect()
	if err != nil {
		return err
	}
	// A join token left in the settings must be for this cluster.
	if t, err := membership.ParseToken(n.cfg.Token); err == nil && !n.computeOnly &&
		!bytes.Equal(t.Authority, p.Authority()) {
		return fmt.Errorf("join: %s belongs to another cluster than the token", n.cfg.Dir.Path())
	}
	return p.Resume(ctx, m.Seeds)
}

// OnConnect calls f as soon as the node listens for other nodes: at once on a cluster node, and with the first token on
// a single server. Parts of the server use it to register the calls that they serve.
func (n *Node) OnConnect(f func(*membership.Node)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.Peer(); p != nil {
		f(p)
	} else {
		n.onConnect = append(n.onConnect, f)
	}
}

// Activate is the last step of startup. It tells the cluster that the node may be a Raft voter from now on.
func (n *Node) Activate(ctx context.Context) error {
	if p := n.Peer(); p != nil {
		return p.Activate(ctx)
	}
	return nil
}

// Disconnect disconnects the node from the cluster until the next start.
func (n *Node) Disconnect() error {
	if n.keyring != nil {
		n.keyring.Close()
	}
	if p := n.Peer(); p != nil {
		return p.Close()
	}
	return nil
}

// CloseListener stops listening for other nodes.
func (n *Node) CloseListener() error {
	if n.listener == nil {
		return nil
	}
	return n.listener.Close()
}

// Damaged returns a channel that is closed when the node has stopped because its store is damaged. The server must then
// be closed and opened again.
func (n *Node) Damaged() <-chan struct{} { return n.damaged }

// ID returns the id of the node, which is also its id as a host.
func (n *Node) ID() string { return n.cfg.Dir.ID() }

// Joined reports whether the node has joined a cluster that another server founded.
func (n *Node) Joined() bool { return n.joined }

// ComputeOnly reports whether the node has no metadata replica and no devices.
func (n *Node) ComputeOnly() bool { return n.computeOnly }

// Peer returns the connection to the other nodes. It is nil on a single server that has not issued a token.
func (n *Node) Peer() *membership.Node { return n.peer.Load() }

// Check returns an error if the node cannot read all shards of its cluster now.
func (n *Node) Check(ctx context.Context) error {
	if n.store.KV.Standalone() {
		return nil
	}
	return n.Peer().Check(ctx)
}

// RequireStore returns an error on a compute-only node, which has no metadata store replica.
func (n *Node) RequireStore(action string) error {
	if n.computeOnly {
		return errs.New(errs.Conflict, "",
			"a compute-only node cannot %s; run the command on a storage node", action)
	}
	return nil
}

// Invite returns a token that admits one new node. A single server begins to listen for other nodes.
func (n *Node) Invite(ctx context.Context, in Invitation) (_ Invitation, err error) {
	if n.computeOnly {
		return in, n.RequireStore("make tokens")
	}
	if in.Valid <= 0 || in.Valid > maxTokenTTL {
		return in, errs.New(errs.Invalid, "", "a token's lifetime must be more than 0 and at most 168h")
	}
	if err := CheckAddress(in.Address); err != nil {
		return in, errs.New(errs.Invalid, "", "%v", err)
	}
	if n.cfg.Dir.KeepOrphans() {
		return in, errs.New(errs.Conflict, "",
			"other nodes would remove the orphaned object data kept since a repair; see aureole repair --forget-lost")
	}
	if in, err = n.listenFor(ctx, in); err != nil {
		return in, err
	}
	in.Token, err = n.Peer().Invite(ctx, in.Valid)
	return in, controlstore.Failed("admin.cluster", err)
}

// listenFor makes the server listen for other nodes, and returns the invitation with the address.
func (n *Node) listenFor(ctx context.Context, in Invitation) (_ Invitation, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.Peer()
	if p == nil {
		const anywhere = "192.0.2.1:9" // stands for the default route
		if err := n.listen(ctx, cmp.Or(in.Address, n.cfg.Address), anywhere); err != nil {
			return in, errs.New(errs.Conflict, "", "%v", err)
		}
		if p, err = n.connect(); err != nil {
			return in, errors.Join(err, n.listener.Close())
		}
		for _, f := range n.onConnect {
			f(p)
		}
	} else if in.Address != "" && in.Address != n.address {
		return in, errs.New(errs.Conflict, "", "this server listens for nodes at %s; restart it to change that",
			n.address)
	}
	in.Address = n.address
	return in, nil
}

// CheckAddress returns an error if an address is given that other nodes cannot call.
func CheckAddress(address string) error {
	host, _, err := net.SplitHostPort(address)
	if address != "" && (err != nil || host == "" || net.ParseIP(host).IsUnspecified()) {
		return fmt.Errorf("cluster-address: %q is not the host:port by which other nodes reach this one, "+
			"such as 192.0.2.1:9002", address)
	}
	return nil
}

// connect starts to accept calls of other nodes on the listener.
func (n *Node) connect() (*membership.Node, error) {
	dir := n.cfg.Dir
	if !n.joined {
		if err := n.cfg.CreateSharedFiles(); err != nil {
			return nil, err
		}
	}
	var secret []byte
	var err error
	if !n.computeOnly {
		secret, err = dir.NodeKey()
	}
	files, ferr := dir.SharedFiles()
	if err = errors.Join(err, ferr); err != nil {
		return nil, err
	}
	p, err := membership.Listen(n.store.KV, membership.Config{
		Self: n.self(), Region: n.cfg.Region, Secret: secret, Files: files, Listener: n.listener,
		Network:  n.cfg.Network,
		Election: n.cfg.ElectionTimeout, Logger: n.cfg.Logger.With("part", "cluster"), OpenLog: n.store.OpenLog,
		Identity: n.identity, MasterKeys: n.keyring.Sync, Copied: dir.Membership() != nil && dir.Copied(),
		Peers: n.cfg.Peers, Disk: n.store, Damaged: func() { close(n.damaged) },
		ProtectedRows: []string{iam.RowPrefix, kms.RowPrefix, delivery.RowPrefix},
		Shares:        n.cfg.Shares, HeartbeatRows: records.LeasePrefix, NewGuard: n.cfg.NewGuard,
		OnBootstrap: func() error {
			defer n.store.ReplicateIdentity() // the other data directories must not start as a single server
			return dir.SetMembership(&datadir.Membership{Address: n.address})
		},
	})
	if err == nil && !n.computeOnly {
		p.HandleRestricted(methodClient,
			peer.Rule{Name: "client", MaxRequest: 4 << 10, Rate: 1000, Parallel: 1536, Streams: true}, n.serveClient)
	}
	n.peer.Store(p)
	return p, err
}

// detectCopy records in the metadata store that the data directories are copies, if they are. Only then does it mark
// them again, which erases the evidence.
func (n *Node) detectCopy(ctx context.Context) error {
	if !n.computeOnly && n.cfg.Dir.Cloned() {
		var nodes []string
		if p := n.Peer(); p != nil {
			for _, m := range p.Roster().StorageNodes() {
				nodes = append(nodes, m.ID)
			}
		}
		if err := incarnation.MarkCloned(ctx, n.store.KV, n.ID(), nodes); err != nil {
			return fmt.Errorf("record that the data directory is a copy: %w", err)
		}
	}
	if err := n.cfg.Dir.MarkOriginal(); err != nil { // a node must start on a full disk
		n.cfg.Logger.Warn("a copy of this data directory may be mistaken for the original", "err", err)
	}
	return nil
}

// RemoteDevice returns the device of another node, or nil for a device of this node.
func (n *Node) RemoteDevice(d ring.Device) blobpool.Remote {
	p := n.Peer()
	if p == nil || d.Node == n.ID() {
		return nil
	}
	if n.computeOnly {
		return remote.OpenOnDemand(p.Node, d.Node, d.ID)
	}
	p.Refresh()
	return remote.Open(p.Node, d.Node, d.ID)
}

// ServeDevices lets other nodes use the devices of this node.
func (n *Node) ServeDevices(pool *blobpool.Pool) {
	n.OnConnect(func(p *membership.Node) { remote.Serve(p.Node, pool.Acquire) })
}
