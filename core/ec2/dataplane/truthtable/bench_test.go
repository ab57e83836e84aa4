//go:build system

package truthtable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw/link"
)

func median(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }

// inTurns runs two measurements alternately, and reports the median of the second and that of their ratios.
func inTurns(b *testing.B, unit, ratio string, measure func(k int) float64) {
	var second, ratios []float64
	for round := 0; b.Loop(); round++ {
		var got [2]float64
		for _, k := range []int{round % 2, 1 - round%2} {
			got[k] = measure(k)
		}
		second, ratios = append(second, got[1]), append(ratios, got[1]/got[0])
	}
	b.ReportMetric(median(second), unit)
	b.ReportMetric(median(ratios), ratio)
}

// sized adds a VPC whose interfaces and routes are divided between two subnets. Each of its peers has one interface.
func (w *world) sized(interfaces, routes, peerings int) *vpc {
	v := w.open(w.addVPC(account, 0))
	for k := range interfaces {
		w.guest(v.subnets[k%2], false)
	}
	for k := range peerings {
		peer := w.open(w.addVPC(fmt.Sprintf("%012d", len(w.vpcs)), 1+k))
		w.guest(peer.subnets[0], false)
		w.addPeering(v, peer, true)
		w.addRoute(v.subnets[0], route{blocks: peer.blocks[:1], target: v.peerings[k]})
	}
	for k, s := range v.subnets[:2] {
		for n := 0; len(s.routes) < routes/2-k; n++ { // the benchmark adds the last route
			w.addRoute(s, route{blocks: manyth(n), target: pick(w, v.peerings...)})
		}
	}
	return v
}

// BenchmarkSize compares a VPC of 2,000 interfaces, 1,000 routes and 100 peerings with one of two interfaces and one
// peering. A change is timed from the request, on a store in memory, until the kernel has it.
func BenchmarkSize(b *testing.B) {
	w := newWorld(b, rand.New(rand.NewPCG(1, 1)), 1)
	vpcs := []*vpc{w.sized(2, 0, 1), w.sized(2000, 1000, 100)}
	gateways := map[*vpc]*nic{}
	for _, v := range vpcs {
		gateways[v] = w.addNAT(v.subnets[0], false)
	}
	a, ports := startAgent(w), map[*nic]port{}
	for n := range w.guests {
		ports[n] = a.plug(n)
	}
	flows := 0
	for name, target := range map[string]func(*vpc) *nic{
		"subnet":  func(v *vpc) *nic { return v.nics[1] },
		"peering": func(v *vpc) *nic { return pick(w, v.peerings...).other(v).nics[0] },
	} {
		b.Run("new flow to a "+name, func(b *testing.B) {
			inTurns(b, "ns/flow", "of-small", func(k int) float64 {
				from, to, frames := vpcs[k].nics[0], target(vpcs[k]), make([][]byte, 500)
				for n := range frames {
					flows++
					frames[n] = frame(ports[from].mac,
						packet{protocol: udp, dst: netip.AddrPortFrom(to.primary(), uint16(flows)),
							src: netip.AddrPortFrom(from.primary(), uint16(5000+flows>>16))}, 0)
				}
				began := time.Now()
				for _, f := range frames {
					if _, err := ports[from].tap.Write(f); err != nil {
						b.Fatal(err)
					}
				}
				took := time.Since(began)
				testutil.Must(b, ports[to].tap.SetDeadline(time.Now().Add(10*time.Second)))
				for range frames {
					testutil.MustGet(ports[to].tap.Read(make([]byte, 200)))(b)
				}
				return float64(took) / float64(len(frames))
			})
		})
	}
	change := func(name string, add, remove func(*vpc)) {
		b.Run(name, func(b *testing.B) {
			inTurns(b, "ms/change", "of-small", func(k int) float64 {
				began := time.Now()
				add(vpcs[k])
				a.awaitDelta(b)
				took := time.Since(began)
				remove(vpcs[k])
				a.awaitDelta(b)
				return took.Seconds() * 1000
			})
		})
	}
	rules := []network.RuleSpec{{Protocol: "tcp", From: new(80), To: new(80), IPv4: internet4}}
	change("rule",
		func(v *vpc) {
			testutil.MustGet(w.nets.Authorize(b.Context(), account, v.groups[0].id, false, rules, nil))(b)
		},
		func(v *vpc) {
			testutil.MustGet(w.nets.Revoke(b.Context(), account, v.groups[0].id, false, rules, nil))(b)
		})
	changeRoute := func(name string, spec func(*vpc) network.RouteSpec) {
		change(name,
			func(v *vpc) {
				testutil.Must(b, w.nets.CreateRoute(b.Context(), account, v.subnets[1].tableID, spec(v)))
			},
			func(v *vpc) {
				testutil.Must(b, w.nets.DeleteRoute(b.Context(), account, v.subnets[1].tableID, spec(v)))
			})
	}
	changeRoute("route", func(v *vpc) network.RouteSpec {
		return network.RouteSpec{Destination: internet(0), Peering: v.peerings[0].id}
	})
	changeRoute("default route", func(v *vpc) network.RouteSpec {
		return network.RouteSpec{Destination: anywhere(0), NATGateway: gateways[v].gateway}
	})
	b.Run("periodic comparison", func(b *testing.B) {
		began := time.Now()
		testutil.MustGet(a.Host.Verify(b.Context()))(b)
		b.ReportMetric(time.Since(began).Seconds(), "s/comparison")
	})
	b.Run("NAT gateway", func(b *testing.B) {
		inTurns(b, "ms/available", "of-small", func(k int) float64 {
			began := time.Now()
			n := a.addAvailableNAT(vpcs[k].subnets[0])
			took, allocation := time.Since(began), w.nets.Hosts.Interface(n.id).Addresses[0].Allocation
			testutil.Must(b, errors.Join(w.nets.DeleteNATGateway(b.Context(), account, n.gateway),
				w.nets.ReleaseAddress(b.Context(), account, allocation), a.network.Join(b.Context())))
			return took.Seconds() * 1000
		})
	})
}

// bareRouters returns a client whose packets reach far through a row of namespaces without a firewall. Each rule is the
// only one of its namespace.
func bareRouters(b *testing.B, far *link.Namespace, rules ...string) *link.Namespace {
	var row []*link.Namespace
	for k := range len(rules) + 1 {
		row = append(row, namespace(b, fmt.Sprintf("bare%d-%d", len(rules), k)))
	}
	row = append(row, far)
	for k, next := range row[1:] {
		subnet, in := fmt.Sprintf("10.%d.%d", 100+len(rules), k), fmt.Sprint("in", len(rules))
		shell(b, row[k], `ip link add out0 up type veth peer name %s netns %s; ip addr add %s.2/24 dev out0
			ip route add default via %[3]s.1`, in, next.Name, subnet)
		shell(b, next, `ip link set %s up; ip addr add %s.1/24 dev %[1]s; ip route add 10.%[3]d.0.0/16 via %[2]s.2`,
			in, subnet, 100+len(rules))
		if k < len(rules) && rules[k] != "" {
			shell(b, next, "nft 'table ip t { chain c { type nat hook postrouting priority 100; %s; }; }'", rules[k])
		}
	}
	return row[0]
}

// BenchmarkNAT compares a TCP stream through a NAT gateway with one through bare namespaces: a single one that
// masquerades, and four that take the steps of the gateway's packets (VPC, gateway, internet gateway, host). All
// clients are namespaces behind a veth pair.
func BenchmarkNAT(b *testing.B) {
	far := outside(b)
	one, four := bareRouters(b, far, "masquerade"), bareRouters(b, far, "", "masquerade", "masquerade", "")
	a, guests := privateGuests(b, 1)
	public := a.guest(a.vpcs[0].subnets[0], true)
	testutil.Must(b, a.network.Join(b.Context(), public.instance))
	var l net.Listener
	testutil.Must(b, far.Do(func() (err error) { l, err = net.Listen("tcp4", ":80"); return err }))
	defer l.Close()
	compare := func(name string, clients ...*link.Namespace) {
		b.Run(name, func(b *testing.B) {
			inTurns(b, "Gbit/s", "of-bare", func(k int) float64 { return stream(b, clients[k], l) })
		})
	}
	compare("gateway against one step", one, guests[0])
	compare("gateway against four steps", four, guests[0])
	compare("four bare steps against one", one, four)
	compare("public address against one step", one, a.boot(public))
}

// stream returns the speed of one TCP connection, in Gbit/s.
func stream(b *testing.B, from *link.Namespace, l net.Listener) float64 {
	var out net.Conn
	testutil.Must(b, from.Do(func() (err error) {
		out, err = net.Dial("tcp4", server+":80")
		return err
	}))
	in, began, bytes := testutil.MustGet(l.Accept())(b), time.Now(), 0
	defer in.Close()
	go func() {
		defer out.Close()
		for buf := make([]byte, 128<<10); time.Since(began) < 200*time.Millisecond; {
			_, _ = out.Write(buf)
		}
	}()
	buf := make([]byte, 128<<10)
	for n, err := in.Read(buf); err == nil; n, err = in.Read(buf) {
		bytes += n
	}
	return 8 * float64(bytes) / float64(time.Since(began))
}
