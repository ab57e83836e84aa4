//go:build system

package truthtable

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/rpc"
	"os"
	"os/exec"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/ec2/dataplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/services/balancer/proxy"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// roleVar tells a child process what it is: "tests", or the name of a host.
const roleVar = "TRUTHTABLE_ROLE"

// TestMain runs the tests in namespaces of their own, so that nothing is left when the process ends.
func TestMain(m *testing.M) {
	proxy.Main()
	var err error
	switch role := os.Getenv(roleVar); role {
	case "":
		cmd := exec.Command("unshare", append([]string{"--net", "--mount", "sh", "-ec",
			`mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns; ip link set lo up; exec "$@"`, "sh"}, os.Args...)...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), roleVar+"=tests"), os.Stdout, os.Stderr
		err = cmd.Run()
	case "tests":
		m.Run()
	default:
		err = serveHost(role)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Host exposes a netfw.Host that runs in its own process, in the namespace of a simulated host.
type Host struct{ host *netfw.Host }

// Call holds the arguments and results of Host.Do.
type Call struct {
	Method, VPC, Interface string

	Cluster netfw.Cluster
	Network netfw.Network
	Delta   netfw.Delta
	Flows   map[string]netfw.InterfaceFlows

	Connections []netfw.Connection
}

func serveHost(name string) error {
	h, err := netfw.Open(context.Background(), netfw.Config{Prefix: name,
		Pool: []netip.Prefix{netip.MustParsePrefix(publicPool), netip.MustParsePrefix(ipv6Pool)}})
	s := rpc.NewServer()
	if err := errors.Join(err, s.Register(&Host{h})); err != nil {
		return err
	}
	s.ServeConn(os.NewFile(3, "calls"))
	return h.Close()
}

func (h *Host) Do(c Call, out *Call) (err error) {
	ctx := context.Background()
	switch c.Method {
	case "ApplyCluster":
		return h.host.ApplyCluster(ctx, c.Cluster)
	case "Apply":
		return h.host.Apply(ctx, c.Network)
	case "Update":
		return h.host.Update(ctx, c.VPC, c.Delta)
	case "Remove":
		return h.host.Remove(ctx, c.VPC)
	case "Plug":
		return h.host.Plug(ctx, c.VPC, c.Interface)
	case "PrepareTap":
		_, err = h.host.PrepareTap(ctx, c.VPC, c.Interface, 1)
	case "Connections":
		out.Connections, err = h.host.Connections(ctx, c.VPC, c.Interface)
	case "Track":
		return h.host.Track(ctx, c.VPC, c.Interface, c.Connections)
	case "Flows":
		out.Flows, err = h.host.Flows(ctx, c.VPC)
	case "Verify":
		var found netfw.Findings
		if found, err = h.host.Verify(ctx); len(found.Losses) > 0 {
			err = fmt.Errorf("losses: %v", found.Losses)
		}
	}
	return err
}

func hostName(k int) string { return fmt.Sprint("h", k) }

func hostAddr(k int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + k)}) }

type host struct {
	ns     *link.Namespace
	client *rpc.Client
	plans  map[string]*dataplane.Plan
}

func (h *host) do(t testing.TB, c Call) (out Call) {
	t.Helper()
	if err := h.client.Call("Host.Do", c, &out); err != nil {
		t.Fatalf("%s on %s: %v", c.Method, h.ns.Name, err)
	}
	return out
}

// region is some hosts on a bridge. Their router sends the pools to the first host, and all else to a tap: the
// internet.
type region struct {
	hosts     []*host
	version   uint64 // of the network service, as last applied
	deltas    int    // how often a host got a delta
	listeners []netfw.Listener
	wire
}

func namespace(t testing.TB, name string) *link.Namespace {
	ns := testutil.MustGet(link.EnsureNamespace(name))(t)
	t.Cleanup(func() {
		ns.Close()
		testutil.Must(t, link.RemoveNamespace(name))
	})
	shell(t, ns, `ip link set lo up; cd /proc/sys/net; echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding
		echo 0 | tee ipv4/conf/*/rp_filter ipv6/conf/*/accept_dad`)
	return ns
}

// shell runs a script. A nil namespace means that of the process.
func shell(t testing.TB, ns *link.Namespace, format string, args ...any) {
	t.Helper()
	script := fmt.Sprintf(format, args...)
	cmd := exec.Command("sh", "-ec", script)
	if ns != nil {
		cmd = exec.Command("nsenter", "--net="+link.Dir+"/"+ns.Name, "sh", "-ec", script)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func newRegion(t testing.TB, hosts int) *region {
	r, lan := &region{wire: wire{ports: map[*nic]port{}, arrivals: make(chan arrival, 1<<16)}}, namespace(t, "lan")
	r.connect(t, nil, openTap(t, lan, "internet"), net.HardwareAddr{2, 0, 0, 0, 0, 1})
	shell(t, lan, `ip link add br0 address 02:00:00:00:00:02 up type bridge mcast_snooping 0
		ip addr add 192.0.2.254/24 dev br0; ip addr add 2001:db8::254/64 dev br0
		ip route add %s via 192.0.2.1; ip route add %s via 2001:db8::1
		ip link set internet address %s arp off up; ip route add default dev internet
		ip -6 route add default dev internet`, publicPool, ipv6Pool, net.HardwareAddr(link.RouterMAC[:]))
	for k := range hosts {
		h := &host{ns: namespace(t, hostName(k)), plans: map[string]*dataplane.Plan{}}
		shell(t, lan, "ip link add name %s up master br0 type veth peer name eth0 netns %[1]s", h.ns.Name)
		shell(t, h.ns, `ip link set eth0 up; ip addr add 192.0.2.%d/24 dev eth0; ip addr add 2001:db8::%[1]d/64 dev eth0
			ip route add default via 192.0.2.254; ip route add default via 2001:db8::254`, 1+k)
		ends := testutil.MustGet(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK,
			0))(t)
		cmd := exec.Command("nsenter", "--net="+link.Dir+"/"+h.ns.Name, testutil.MustGet(os.Executable())(t))
		cmd.Env, cmd.Stderr = append(os.Environ(), roleVar+"="+h.ns.Name), os.Stderr
		cmd.ExtraFiles = []*os.File{os.NewFile(uintptr(ends[1]), "calls")}
		testutil.Must(t, errors.Join(cmd.Start(), cmd.ExtraFiles[0].Close()))
		h.client = rpc.NewClient(os.NewFile(uintptr(ends[0]), "calls"))
		t.Cleanup(func() { testutil.Must(t, errors.Join(h.client.Close(), cmd.Wait())) })
		r.hosts = append(r.hosts, h)
	}
	return r
}

// desired returns the network of a host.
func (w *world) desired(host int) (network.Desired, netfw.Cluster) {
	var here []string
	elsewhere, others := map[network.Key]netip.Addr{}, map[string]netip.Addr{}
	for n := range w.guests {
		if n.host == host {
			here = append(here, n.instance)
		} else {
			elsewhere[network.KeyOf(n.instance)] = hostAddr(n.host)
		}
	}
	d := testutil.MustGet(w.nets.DesiredFor(w.t.Context(), hostName(host), slices.Values(here)))(w.t)
	c := netfw.Cluster{Self: hostAddr(host)}
	for k := range w.hosts {
		if k != host {
			others[hostName(k)], c.Hosts = hostAddr(k), append(c.Hosts, hostAddr(k))
		}
	}
	if w.hosts > 1 {
		w.nets.Hosts.AddRemote(&d, func(k network.Key) netip.Addr { return elsewhere[k] },
			func(id string) netip.Addr { return others[id] })
	}
	c.Public = d.Public
	return d, c
}

// guests yields the interfaces of the running instances.
func (w *world) guests(yield func(*nic) bool) {
	for _, v := range w.vpcs {
		for _, n := range v.nics {
			if n.gateway == "" && !n.stopped && !yield(n) {
				return
			}
		}
	}
}

// apply gives the hosts the state of a world, as their agents would: by deltas where possible.
func (r *region) apply(w *world) {
	deltas, onlyRules := w.nets.Hosts.DeltasSince(r.version)
	for k, h := range r.hosts {
		d, c := w.desired(k)
		if len(c.Hosts) > 0 {
			h.do(w.t, Call{Method: "ApplyCluster", Cluster: c})
		}
		before := h.plans
		h.plans = map[string]*dataplane.Plan{}
		for _, v := range d.VPCs {
			id := v.VPC.ID
			plan := before[id]
			if onlyRules && deltas[id] != nil {
				delta := plan.Update(deltas[id])
				if h.client.Call("Host.Do", Call{Method: "Update", VPC: id, Delta: delta}, &Call{}) == nil {
					h.plans[id], r.deltas = plan, r.deltas+1
					continue
				}
			}
			h.plans[id] = dataplane.Translate(w.nets, &v, nil)
			for k := range v.Interfaces {
				h.plans[id].Network.Interfaces[k].FlowLog = true
			}
			h.plans[id].Network.Listeners = r.listeners
			h.do(w.t, Call{Method: "Apply", Network: h.plans[id].Network})
		}
		for id := range before {
			if h.plans[id] == nil {
				h.do(w.t, Call{Method: "Remove", VPC: id})
			}
		}
	}
	r.version = w.nets.Version()
}

// start puts a world on the hosts until its test ends.
func (r *region) start(w *world) {
	r.version = 0
	w.t.Cleanup(func() { r.stop(w) })
	r.apply(w)
	for n := range w.guests {
		h, c := r.hosts[n.host], Call{Method: "PrepareTap", VPC: n.subnet.vpc.id, Interface: n.id}
		h.do(w.t, c)
		mac := testutil.MustGet(net.ParseMAC(w.nets.Hosts.Interface(n.id).MAC))(w.t)
		r.connect(w.t, n, openTap(w.t, h.ns, netfw.TapName(h.ns.Name, n.id)), mac)
		c.Method = "Plug"
		h.do(w.t, c)
	}
}

// stop removes a world from the hosts.
func (r *region) stop(w *world) {
	for _, h := range r.hosts {
		h.do(w.t, Call{Method: "Verify"})
		for id := range h.plans {
			h.do(w.t, Call{Method: "Remove", VPC: id})
		}
		clear(h.plans)
		if left := testutil.MustGet(link.Namespaces(h.ns.Name + "-"))(w.t); len(left) > 0 {
			w.t.Errorf("the namespaces %v are left", left)
		}
	}
}
