//go:build system

package truthtable

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// agent is the real network agent of a host, in the namespace of this process.
type agent struct {
	*world
	*netfw.Host
	network *hostnet.Network
	updated chan struct{} // gets a value for a delta that is in force
}

func (a *agent) Update(ctx context.Context, id string, d netfw.Delta) error {
	err := a.Host.Update(ctx, id, d)
	if err == nil && len(a.updated) == 0 {
		a.updated <- struct{}{}
	}
	return err
}

// Verify does nothing, so that the periodic comparison with the kernel does not fall into measurements.
func (a *agent) Verify(context.Context) (netfw.Findings, error) { return netfw.Findings{}, nil }

func (a *agent) awaitDelta(t testing.TB) {
	select {
	case <-a.updated:
	case <-time.After(30 * time.Second):
		t.Fatal("the change did not reach the host as a delta")
	}
}

func startAgent(w *world) *agent {
	t := w.t
	a := &agent{world: w, updated: make(chan struct{}, 1),
		Host: testutil.MustGet(netfw.Open(t.Context(), netfw.Config{}))(t)}
	a.network = hostnet.New(t.Context(), a, hostnet.Config{
		Host: hostName(0), Network: w.nets, Logger: slog.Default(), Unplugged: func(string) {},
	})
	var instances []string
	for n := range w.guests {
		instances = append(instances, n.instance)
	}
	testutil.Must(t, a.network.Join(t.Context(), instances...))
	var running sync.WaitGroup
	running.Go(func() { a.network.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		testutil.Must(t, a.network.Close())
		for _, name := range testutil.MustGet(link.Namespaces("au-"))(t) { // faster than Remove, for many taps
			testutil.Must(t, link.RemoveNamespace(name))
		}
	})
	return a
}

// plug gives an interface a tap, which nobody reads.
func (a *agent) plug(n *nic) port {
	tap := openTap(a.t, nil, testutil.MustGet(a.PrepareTap(a.t.Context(), n.subnet.vpc.id, n.id, 1))(a.t))
	testutil.Must(a.t, a.Plug(a.t.Context(), n.subnet.vpc.id, n.id))
	return port{tap, testutil.MustGet(net.ParseMAC(a.nets.Hosts.Interface(n.id).MAC))(a.t)}
}

// boot makes a namespace the guest of an interface. A veth pair takes the place of the tap.
func (a *agent) boot(n *nic) *link.Namespace {
	ns := a.guestNamespace(n, "au")
	testutil.Must(a.t, a.Plug(a.t.Context(), n.subnet.vpc.id, n.id))
	return ns
}

func (w *world) guestNamespace(n *nic, prefix string) *link.Namespace {
	ns := namespace(w.t, n.id)
	shell(w.t, ns, `ip link add eth0 address %s up type veth peer name %s netns %s
		ip addr add %s/20 dev eth0; ip route add default via %s`, w.nets.Hosts.Interface(n.id).MAC,
		netfw.TapName(prefix, n.id), netfw.NamespaceName(prefix, n.subnet.vpc.id), n.primary(),
		n.subnet.blocks[0].Addr().Next())
	return ns
}

// server is the address of a namespace outside.
const server = "198.51.100.2"

// outside connects a namespace with the host.
func outside(t testing.TB) *link.Namespace {
	ns := namespace(t, "outside")
	shell(t, nil, `ip link add ext0 up type veth peer name eth0 netns outside
		ip addr add 198.51.100.1/24 dev ext0; ip route add default via %s`, server)
	shell(t, ns, "ip link set eth0 up; ip addr add %s/24 dev eth0; ip route add default via 198.51.100.1", server)
	t.Cleanup(func() { testutil.Must(t, link.DeleteLink(nil, "ext0")) })
	return ns
}

// addAvailableNAT adds a NAT gateway, and waits until its host has reported it.
func (a *agent) addAvailableNAT(s *subnet) *nic {
	n := a.addNAT(s, false)
	for {
		changed := a.nets.Changed()
		if !slices.ContainsFunc(a.nets.Hosts.NATGateways(),
			func(g *network.NATGateway) bool { return g.State() != "available" }) {
			return n
		}
		<-changed
	}
}

// privateGuests returns guests behind a NAT gateway.
func privateGuests(t testing.TB, count int) (a *agent, guests []*link.Namespace) {
	w := newWorld(t, rand.New(rand.NewPCG(1, 1)), 1)
	v := w.open(w.addVPC(account, 1))
	w.addRoute(v.subnets[1], route{blocks: []netip.Prefix{anywhere(0)}, target: w.addNAT(v.subnets[0], false)})
	for range count {
		w.guest(v.subnets[1], false)
	}
	a = startAgent(w)
	for n := range w.guests {
		guests = append(guests, a.boot(n))
	}
	return a, guests
}

func listenUDP(t testing.TB, ns *link.Namespace, port int) (c *net.UDPConn) {
	testutil.Must(t, ns.Do(func() (err error) { c, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port}); return err }))
	t.Cleanup(func() { _ = c.Close() })
	testutil.Must(t, c.SetDeadline(time.Now().Add(2*time.Minute)))
	return c
}

// Two guests use the same ports, so that the gateway cannot keep them.
//
// Linux tries at most 248 ports for a new flow (nf_nat_l4proto_unique_tuple), and drops the packet if all are taken.
// That happens once in about 35 runs of this test, when more than half of the ports are in use. The flow's next packet
// gets another 248 tries.
func TestNATGatewayCarries50000Flows(t *testing.T) {
	far, to := listenUDP(t, outside(t), 53), netip.MustParseAddrPort(server+":53")
	a, guests := privateGuests(t, 2)
	gateway, seen, buf := a.vpcs[0].nics[0], map[netip.AddrPort]bool{}, make([]byte, 1)
	shell(t, &link.Namespace{Name: netfw.NamespaceName("au", gateway.id)},
		"echo 600 >/proc/sys/net/netfilter/nf_conntrack_udp_timeout") // so that no port is free again on a slow machine
	const losslessFlows, maxResent = 25000, 4
	resent := 0
	send := func(c *net.UDPConn) (netip.AddrPort, error) {
		_, err := c.Write(buf)
		err = errors.Join(err, far.SetDeadline(time.Now().Add(10*time.Second)))
		_, from, readErr := far.ReadFromUDPAddrPort(buf)
		return from, errors.Join(err, readErr)
	}
	exchange := func(port int) error {
		c, err := net.DialUDP("udp4", &net.UDPAddr{Port: port}, net.UDPAddrFromAddrPort(to))
		if err != nil {
			return err
		}
		defer c.Close()
		from, err := send(c)
		if errors.Is(err, os.ErrDeadlineExceeded) && len(seen) >= losslessFlows && resent < maxResent {
			resent++
			t.Logf("the first packet of flow %d was dropped", len(seen)+1)
			from, err = send(c)
		}
		seen[from] = true
		if err != nil || from.Addr() != gateway.public {
			return fmt.Errorf("flow %d came from %s: %w", len(seen), from, err)
		}
		_, err = far.WriteToUDPAddrPort(buf, from)
		err = errors.Join(err, c.SetDeadline(time.Now().Add(10*time.Second)))
		_, readErr := c.Read(buf)
		return errors.Join(err, readErr)
	}
	for _, g := range guests {
		testutil.Must(t, g.Do(func() (err error) {
			for port := 2000; port < 27000 && err == nil; port++ {
				err = exchange(port)
			}
			return err
		}))
	}
	if len(seen) != 50000 {
		t.Errorf("the server saw %d different ports, want 50000", len(seen))
	}
}

func TestFlowFollowsItsRouteFromANATGatewayToTheInternetGateway(t *testing.T) {
	far := listenUDP(t, outside(t), 53)
	a, guests := privateGuests(t, 1)
	gateway, n, c := a.vpcs[0].nics[0], a.vpcs[0].nics[1], listenUDP(t, guests[0], 0)
	own := testutil.MustGet(a.nets.AllocateAddress(t.Context(), account, nil))(t)
	testutil.MustGet(a.nets.AssociateAddress(t.Context(), account,
		network.AssociateSpec{Allocation: own.Allocation, Interface: n.id}))(t)
	a.addRoute(n.subnet, route{blocks: manyth(0), target: internetGateway{}})
	arrivesFrom := func(want netip.Addr) {
		testutil.Must(t, a.network.Join(t.Context()))
		testutil.Eventually(t, "the flow comes from "+want.String(), func() bool {
			testutil.MustGet(c.WriteToUDPAddrPort([]byte{0}, netip.MustParseAddrPort(server+":53")))(t)
			testutil.Must(t, far.SetDeadline(time.Now().Add(50*time.Millisecond)))
			_, from, _ := far.ReadFromUDPAddrPort(make([]byte, 1))
			return from.Addr() == want
		})
	}
	arrivesFrom(gateway.public)
	a.addRoute(n.subnet, route{blocks: []netip.Prefix{internet(0)}, target: internetGateway{}})
	arrivesFrom(own.Public)
}
