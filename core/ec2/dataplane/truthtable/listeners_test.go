//go:build system

package truthtable

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// boot is like agent.boot, on the host of the interface.
func (r *region) boot(w *world, n *nic) *link.Namespace {
	h, vpc := r.hosts[n.host], n.subnet.vpc.id
	ns := w.guestNamespace(n, h.ns.Name)
	h.do(w.t, Call{Method: "Plug", VPC: vpc, Interface: n.id})
	return ns
}

// migrate moves a guest to another host, with its connections.
func (r *region) migrate(w *world, n *nic, to int) {
	c, from := Call{Method: "Connections", VPC: n.subnet.vpc.id, Interface: n.id}, hostName(n.host)
	c.Connections = r.hosts[n.host].do(w.t, c).Connections
	shell(w.t, nil, "ip -n %s link set %s netns %s name %s", netfw.NamespaceName(from, c.VPC),
		netfw.TapName(from, n.id),
		netfw.NamespaceName(hostName(to), c.VPC), netfw.TapName(hostName(to), n.id))
	n.host, r.version = to, 0
	r.apply(w)
	for _, c.Method = range []string{"Track", "Plug"} {
		r.hosts[to].do(w.t, c)
	}
}

// serveNames responds to each byte at port 8080, by TCP and UDP, with a name and the client's address. The byte '+'
// turns a connection into an echo.
func serveNames(t testing.TB, ns *link.Namespace, name string) {
	l, udp := listenTCP(t, ns, 8080), listenUDP(t, ns, 8080)
	go func() {
		b := []byte{0}
		for _, from, err := udp.ReadFromUDP(b); err == nil; _, from, err = udp.ReadFromUDP(b) {
			udp.WriteToUDP(fmt.Append(nil, name, " ", from.IP), from)
		}
	}()
	go acceptAll(l, func(c net.Conn) {
		b := []byte{0}
		for _, err := c.Read(b); err == nil && b[0] != '+'; _, err = c.Read(b) {
			fmt.Fprint(c, name, " ", c.RemoteAddr().(*net.TCPAddr).IP)
		}
		io.Copy(c, c)
	})
}

func acceptAll(l net.Listener, serve func(net.Conn)) {
	for c, err := l.Accept(); err == nil; c, err = l.Accept() {
		go func() { serve(c); c.Close() }()
	}
}

func listenTCP(t testing.TB, ns *link.Namespace, port int) (l net.Listener) {
	testutil.Must(t, ns.Do(func() (err error) { l, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: port}); return err }))
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func dial(t testing.TB, ns *link.Namespace, protocol string, to netip.Addr, port int) (c net.Conn) {
	t.Helper()
	testutil.Must(t, ns.Do(func() (err error) {
		c, err = net.DialTimeout(protocol, fmt.Sprint(to, ":", port), 10*time.Second)
		return err
	}))
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// ask returns the response of serveNames, or nothing.
func ask(c net.Conn, timeout time.Duration) string {
	b := make([]byte, 100)
	c.SetDeadline(time.Now().Add(timeout))
	c.Write(b[:1])
	n, _ := c.Read(b)
	return string(b[:n])
}

func expectName(t testing.TB, what string, c net.Conn, want string) {
	t.Helper()
	timeout := 10 * time.Second
	if want == "" {
		timeout = 30 * time.Millisecond
	}
	if got := ask(c, timeout); got != want {
		t.Errorf("%s: %s from %s to %s gave %q, want %q", what, c.LocalAddr().Network(), c.LocalAddr(), c.RemoteAddr(),
			got, want)
	}
}

// Each of three hosts has a client and a target. The targets' subnet has no route to the outside, and their group
// admits only the group of the balancer.
func TestNetworkBalancerAcrossHosts(t *testing.T) {
	const id = "net/web/0123456789abcdef"
	r, w := newRegion(t, 3), newWorld(t, rand.New(rand.NewPCG(1, 1)), 3)
	v := w.open(w.addVPC(account, 1))
	ofClients, ofBalancer, ofTargets := v.groups[0], v.groups[1], v.groups[2]
	var clients, targets []*nic
	for k := range 3 {
		clients, targets = append(clients, w.guest(v.subnets[2], false)),
			append(targets, &nic{subnet: v.subnets[1], groups: v.groups[2:3]})
		w.launch(targets[k], network.InterfaceSpec{})
		clients[k].host, targets[k].host = k, k
	}
	var e *network.Interface
	testutil.Must(t, controlstore.Update(t.Context(), w.store, "test", func(b *kv.Batch) error {
		tx := w.nets.Begin(b, account)
		e = testutil.MustGet(tx.PutFrontend(network.FrontendSpec{ID: id, Groups: []string{ofBalancer.id},
			Subnets: []network.FrontendSubnet{{ID: v.subnets[0].id}}}))(t)[0]
		tx.Flush()
		return nil
	}, w.nets))
	private, public, everywhere := e.Addresses[0].Private, e.Addresses[0].Public, []netip.Prefix{anywhere(0)}
	setRules := func(g *group, rules ...rule) {
		w.revokeAll(g)
		for _, r := range rules {
			for _, r.protocol = range []int{tcp, udp} {
				w.authorize(g, r)
			}
		}
	}
	in, out := rule{from: 80, to: 80, blocks: everywhere}, rule{egress: true, from: 8080, to: 8081, group: ofTargets}
	restore := func() {
		setRules(ofClients, rule{egress: true, from: 80, to: 80, group: ofBalancer})
		setRules(ofBalancer, in, out)
		setRules(ofTargets, rule{from: 8080, to: 8081, group: ofBalancer})
	}
	forwardTo := func(keep bool, to ...*nic) {
		l := netfw.Listener{Interface: e.ID, Port: 80, KeepOthers: keep}
		for _, n := range to {
			l.Targets = append(l.Targets, netip.AddrPortFrom(n.primary(), 8080))
		}
		r.listeners, r.version = []netfw.Listener{l, l}, 0
		r.listeners[0].Protocol, r.listeners[1].Protocol = tcp, udp
		r.apply(w)
	}
	restore()
	r.apply(w)
	t.Cleanup(func() { r.stop(w) })
	lan := testutil.MustGet(link.OpenNamespace("lan"))(t)
	defer lan.Close()
	from := []*link.Namespace{3: lan}
	for k := range 3 {
		from[k] = r.boot(w, clients[k])
		serveNames(t, r.boot(w, targets[k]), hostName(k))
	}
	connect := func(client int, protocol string) (c net.Conn, seenAs string) {
		c = dial(t, from[client], protocol, []netip.Addr{private, public}[client/3], 80)
		return c, " " + netip.MustParseAddrPort(c.LocalAddr().String()).Addr().String()
	}

	for _, host := range []int{1, 0} {
		testutil.Must(t, w.nets.PlaceFrontend(t.Context(), w.nets.Hosts.Frontend(id), hostName(host)))
		shell(t, lan, "ip route replace %s via %s", public, hostAddr(host))
		forwardTo(true, targets...)
		for k := range 24 {
			c, seenAs := connect(k/6, []string{"tcp", "udp"}[k/3%2])
			expectName(t, "in turn", c, hostName(k%3)+seenAs)
			if k/3%2 == 0 { // larger than the MTU between hosts
				go c.Write(bytes.Repeat([]byte{'+'}, 100_001))
				testutil.MustGet(io.CopyN(io.Discard, c, 100_000))(t)
			}
		}
	}
	shell(t, &link.Namespace{Name: netfw.NamespaceName("h0", v.id)}, "nft list ruleset")

	closed := func(what string) {
		r.apply(w)
		var probes sync.WaitGroup
		for k := range 6 {
			c, _ := connect(k/3, "udp")
			probes.Go(func() { expectName(t, what, c, "") })
		}
		probes.Wait()
	}
	for what, change := range map[string]func(){
		"the client's group":        func() { setRules(ofClients, out) },
		"the balancer's group, in":  func() { setRules(ofBalancer, out, rule{from: 80, to: 80, group: ofBalancer}) },
		"the balancer's group, out": func() { setRules(ofBalancer, in) },
		"the group of the targets": func() {
			setRules(ofTargets,
				rule{from: 8080, to: 8081, blocks: v.subnets[0].blocks[:1]})
		},
	} {
		change()
		closed(what)
		restore()
	}
	open := []rule{{protocol: all, blocks: everywhere}, {egress: true, protocol: all, blocks: everywhere}}
	for _, ends := range [][2]int{{2, 0}, {0, 2}, {0, 1}, {1, 2}} { // a subnet, and the peer that its ACL sees
		for _, egress := range []bool{false, true} {
			deny := rule{deny: true, egress: egress, protocol: all, blocks: v.subnets[ends[1]].blocks[:1]}
			w.setACL(v.subnets[ends[0]], append([]rule{deny}, open...))
			closed(fmt.Sprint("the ACL ", ends, ", egress ", egress))
			w.setACL(v.subnets[ends[0]], open)
		}
	}
	w.authorize(ofClients, open[1])
	forwardTo(true, targets[1])
	expectName(t, "past the balancer", dial(t, from[0], "udp", targets[1].primary(), 8080), "")

	guest := testutil.MustGet(link.OpenNamespace(targets[1].id))(t)
	defer guest.Close()
	r.listeners[0].Targets, r.version = []netip.AddrPort{netip.AddrPortFrom(targets[1].primary(), 8081)}, 0
	r.apply(w)
	l := listenTCP(t, guest, 8081)
	near, _ := connect(2, "tcp")
	far := testutil.MustGet(l.Accept())(t)
	go io.Copy(near, near)
	for k, host := range []int{2, 0, 1, 0, 2} {
		r.migrate(w, []*nic{targets[1], clients[2]}[k/3], host)
		expectName(t, fmt.Sprint("the target sends first after migration ", k), far, "\x00")
	}
	forwardTo(true, targets[1])

	stream, seenAs := connect(3, "tcp")
	flow, _ := connect(3, "udp")
	expectName(t, "before the change", flow, "h1"+seenAs)
	for range 2 {
		forwardTo(true, targets[2])
		expectName(t, "to a former target", stream, "h1"+seenAs)
	}
	forwardTo(false, targets[2])
	expectName(t, "after draining", stream, "")
	expectName(t, "after draining", flow, "h2"+seenAs)
	forwardTo(false, targets...)
	r.listeners[1].BySource, r.version = true, 0
	r.apply(w)
	flow, _ = connect(3, "udp")
	for range 3 {
		next, _ := connect(3, "udp")
		expectName(t, "by source", next, cmp.Or(ask(flow, 10*time.Second), "any target"))
	}
}
