package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/cmd/internal/datadir"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobpool/remote"
	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// clusterPort is the port for other members, unless the settings name an address.
const clusterPort = "9002"

// membership is the server's part in a cluster. A server that is alone has no node until it is asked for a token.
type membership struct {
	node   atomic.Pointer[cluster.Node]
	joined bool // it is not the first member

	computeOnly bool

	watching  atomic.Bool  // as the coordinator it has heard all members, and none needs another replicator pass
	differing atomic.Int64 // shards whose replicas differed at the last comparison

	mu       sync.Mutex // serializes the opening of the node
	listener net.Listener
	address  string
	stop     context.CancelFunc // of duties
	duties   sync.WaitGroup
}

// listenForMembers listens on address. If that is empty, it takes the address of the endpoint, or else the one by which this
// machine reaches toward.
func (s *Server) listenForMembers(ctx context.Context, address, toward string) error {
	if address == "" {
		ip := s.listener.Addr().(*net.TCPAddr).IP
		if !ip.IsGlobalUnicast() {
			c, err := new(net.Dialer).DialContext(ctx, "udp", toward) // sends nothing
			if err != nil {
				return fmt.Errorf("the address of this machine is not known; name it by --cluster-address: %w", err)
			}
			ip = c.LocalAddr().(*net.UDPAddr).IP
			_ = c.Close()
		}
		address = net.JoinHostPort(ip.String(), clusterPort)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("cluster-address: %w", err)
	}
	host, _, _ := net.SplitHostPort(address) // Listen has accepted it
	s.member.listener, s.member.address = l, net.JoinHostPort(host, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	return nil
}

func (s *Server) self() cluster.Member {
	host, _ := os.Hostname()
	return cluster.Member{
		ID: s.dir.ID(), Name: cmp.Or(s.cfg.MemberName, host, "member"), Address: s.member.address, Zone: s.cfg.MemberZone,
		Host: s.cfg.Hypervisor != "off", State: cluster.Active, ComputeOnly: s.member.computeOnly,
	}
}

// join listens for other members if this server is one or is to become one, and asks for admission in the latter case.
func (s *Server) join(ctx context.Context) error {
	m := s.dir.Membership()
	if err := s.setRole(m); err != nil || m == nil && s.cfg.Join == "" {
		return err
	}
	s.member.joined = m == nil || len(m.Seeds) > 0
	s.onClose("listener for members", func() error {
		if s.member.listener == nil {
			return nil
		}
		return s.member.listener.Close()
	})
	if m != nil {
		if err := s.listenForMembers(ctx, cmp.Or(s.cfg.ClusterAddress, m.Address), ""); err != nil || s.member.address == m.Address {
			return err
		}
		return s.dir.SetMembership(&datadir.Membership{Address: s.member.address, Seeds: m.Seeds, ComputeOnly: m.ComputeOnly})
	}
	token, err := cluster.ParseToken(s.cfg.Join)
	if err != nil {
		return fmt.Errorf("join: %w", err)
	}
	for _, path := range s.cfg.Data {
		if _, err := datadir.ReadDevice(path); s.dir.Used() || !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("join: %s holds the data of a server, which is left as it is; a machine joins with empty folders", path)
		}
	}
	if err := s.listenForMembers(ctx, s.cfg.ClusterAddress, token.Addresses[0]); err != nil {
		return err
	}
	a, err := cluster.Join(ctx, token, s.self(), s.cfg.Region)
	if err != nil {
		return fmt.Errorf("join: %w", err)
	}
	s.log.Info("admitted to the cluster; waiting for its store", "address", s.member.address)
	return s.dir.Join(&datadir.Membership{Address: s.member.address, Seeds: a.Seeds, ComputeOnly: s.member.computeOnly}, a.Secret, a.Files)
}

// openCluster makes the store that of the cluster, if this server is a member. It waits for a majority.
func (s *Server) openCluster(ctx context.Context) error {
	s.onClose("cluster", func() error {
		if n := s.member.node.Load(); n != nil {
			return n.Close()
		}
		return nil
	})
	m := s.dir.Membership()
	if m == nil {
		return nil
	}
	n, err := s.openNode()
	if err != nil {
		return err
	}
	if t, err := cluster.ParseToken(s.cfg.Join); err == nil && !bytes.Equal(t.Authority, n.Authority()) {
		return fmt.Errorf("join: %s belongs to another cluster than the token", s.dir.Path())
	}
	if err := n.Resume(ctx, m.Seeds); err != nil {
		return err
	}
	s.markOriginal()
	return nil
}

// markOriginal only warns, because a member must start on a full disk.
func (s *Server) markOriginal() {
	if err := s.dir.MarkOriginal(); err != nil {
		s.log.Warn("a copy of this folder may not be told from it", "err", err)
	}
}

func (s *Server) openNode() (*cluster.Node, error) {
	if !s.member.joined { // so that all hosts get the same one
		if _, err := s.instanceIdentity(); err != nil {
			return nil, err
		}
	}
	secret, err := s.dir.NodeKey()
	files, ferr := s.dir.SharedFiles()
	if err = errors.Join(err, ferr); err != nil {
		return nil, err
	}
	n, err := cluster.Listen(s.store, cluster.Config{
		Self: s.self(), Region: s.cfg.Region, Secret: secret, Files: files, Listener: s.member.listener,
		Election: s.cfg.ElectionTimeout, Logger: s.log.With("part", "cluster"), OpenLog: s.openLog,
		Copied: s.dir.Membership() != nil && s.dir.Copied(),
		Founded: func() error {
			s.markOriginal()
			defer s.writeSpares() // they must not start as a single server
			return s.dir.SetMembership(&datadir.Membership{Address: s.member.address})
		},
	})
	s.member.node.Store(n)
	return n, err
}

func (s *Server) openLog(empty bool) (*local.Store, error) {
	c := local.Default(s.dir.Log())
	c.Shards, c.MustExist, c.ReserveBytes, c.OpenFiles = s.store.Shards(), !empty && s.dir.Started(), 0, 100
	c.CacheBytes, c.Logger = 8<<20, s.log.With("part", "log")
	if empty {
		if err := os.RemoveAll(c.Dir); err != nil {
			return nil, err
		}
	}
	return local.Open(c)
}

// remoteDevice returns the device of another member; nil for one of this server.
func (s *Server) remoteDevice(d ring.Device) blobpool.Remote {
	n := s.member.node.Load()
	if n == nil || d.Node == s.dir.ID() {
		return nil
	}
	n.Refresh()
	return remote.Open(n.Node, d.Node, d.ID)
}

// serveDevices lets other members use the devices of this one.
func (s *Server) serveDevices() {
	if n := s.member.node.Load(); n != nil {
		remote.Serve(n.Node, s.manager.Pool().Acquire)
	}
}

// openDuties is the last step of a start: a member begins to work for the others.
func (s *Server) openDuties(ctx context.Context) error {
	s.onClose("duties of a member", func() error {
		s.member.mu.Lock()
		defer s.member.mu.Unlock()
		if s.member.stop != nil {
			s.member.stop()
		}
		s.member.duties.Wait()
		return nil
	})
	n := s.member.node.Load()
	if n == nil {
		return nil
	}
	s.startDuties(n)
	return n.Activate(ctx)
}

func (s *Server) startDuties(n *cluster.Node) {
	n.Handle(peer.Status, s.serveReport)
	n.Handle(peer.Console, s.serveConsole)
	n.Handle(peer.Display, s.serveScreenshot)
	if !s.member.computeOnly {
		n.Handle(peer.Command, s.serveCommand)
	}
	s.serveHosts(n.Node)
	var ctx context.Context
	ctx, s.member.stop = context.WithCancel(context.Background())
	s.member.duties.Go(func() { s.store.Coordinate(ctx, s.coordinate) })
}

// noHost returns why no instances can be launched through this server; "" if it or another member runs them.
func (s *Server) noHost() string {
	other := func(m cluster.Member) bool { return m.Host && m.ID != s.dir.ID() }
	if n := s.member.node.Load(); n != nil && slices.ContainsFunc(n.Roster().Current(), other) {
		return ""
	}
	return s.machines.problem()
}
