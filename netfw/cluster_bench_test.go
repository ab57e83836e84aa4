//go:build system

package netfw_test

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/tunnel"
)

// barePair connects two taps on separate simulated hosts using only the kernel's VXLAN and routes, without firewall
// rules or connection tracking.
func (r *region) barePair() *pair {
	p := &pair{}
	for k := range byte(2) {
		ns := r.machine(fmt.Sprintf("bare%d", k), netip.AddrFrom4([4]byte{10, 0, 0, 100 + k}))
		g := &guest{iface: netfw.Interface{MAC: net.HardwareAddr{2, 0, 0, 0, 0, k},
			Addresses: []netfw.Address{{IP: netip.AddrFrom4([4]byte{10, 1, 0, 10 + k})}}}}
		testutil.Must(r.t, ns.Do(func() error { g.tap = openTap(r.t, "tap"); return nil }))
		r.t.Cleanup(func() { _ = g.tap.Close() })
		shell(r.t, ns, `echo 1 > /proc/sys/net/ipv4/ip_forward; ip link set tap address %[3]s up
			ip link add vx address 02:00:00:00:01:0%[1]d up type vxlan id 1 local 10.0.0.10%[1]d remote 10.0.0.10%[2]d dstport 4789 nolearning
			ip route add 10.1.0.1%[1]d dev tap; ip neigh add 10.1.0.1%[1]d dev tap lladdr 02:00:00:00:00:0%[1]d
			ip route add 10.1.0.1%[2]d dev vx; ip neigh add 10.1.0.1%[2]d dev vx lladdr 02:00:00:00:01:0%[2]d`, k, 1-k,
			routerMAC())
		p.ends[k] = g
	}
	return p
}

// deliver writes packets of an established flow to one tap and reads them from the other. It returns the nanoseconds
// per packet.
func (p *pair) deliver(b *testing.B, size, packets int) float64 {
	buf := make([]byte, 2000)
	send := func(from, packets int) {
		src, dst := p.ends[from], p.ends[1-from]
		frame := append(make([]byte, vnetHeader),
			udp(src.iface.MAC, routerMAC(), src.ip(), dst.ip(), 9000, 9000, string(make([]byte, size)))...)
		testutil.Must(b, dst.tap.SetReadDeadline(time.Now().Add(30*time.Second)))
		for range packets {
			p.write(b, from, frame)
			for n := 0; n != len(frame); { // the router sends some frames of its own
				var err error
				if n, err = dst.tap.Read(buf); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
	send(1, 1)
	began := time.Now()
	send(0, packets)
	return float64(time.Since(began).Nanoseconds()) / float64(packets)
}

// BenchmarkBetweenHosts measures the time of a packet from a tap on one host to a tap on another, alternating with
// plain VXLAN as a baseline.
func BenchmarkBetweenHosts(b *testing.B) {
	kinds := []string{"no", "process"}
	if tunnel.InKernel() {
		kinds = append(kinds, "kernel")
	}
	for _, kind := range kinds {
		settings := Call{Masquerade: true, InProcess: kind == "process"}
		if kind != "no" {
			settings.Secret = []byte("secret")
		}
		for _, size := range []int{64, 1300} {
			b.Run(fmt.Sprintf("encrypted=%s/bytes=%d", kind, size), func(b *testing.B) {
				r := newRegion(b, settings)
				ours := &pair{
					ends: [2]*guest{
						&r.place(0, "vpc-1", "10.1.0.10", "", "sg-1").guest,
						&r.place(1, "vpc-1", "10.1.0.11", "", "sg-1").guest,
					},
				}
				pairs := [2]*pair{r.barePair(), ours}
				var took [2][]float64
				for round := 0; b.Loop(); round++ {
					for k := range pairs {
						k = (k + round) % len(pairs)
						took[k] = append(took[k], pairs[k].deliver(b, size, 100))
					}
				}
				b.ReportMetric(median(took[0]), "ns/bare")
				b.ReportMetric(median(took[1]), "ns/packet")
				b.ReportMetric(median(took[1])/median(took[0]), "times-bare")
			})
		}
	}
}

// BenchmarkMoveAddress measures how long a public address takes to move to another host, in a network of 5,000
// interfaces with public addresses. The three hosts apply the change one after the other.
func BenchmarkMoveAddress(b *testing.B) {
	r := newRegion(b, Call{Masquerade: true})
	from, to := r.guest(0, "vpc-1", "10.1.0.10", "203.0.113.5", "sg-1"), r.guest(1, "vpc-1", "10.1.0.11", "", "sg-1")
	for k := range 5000 {
		hi, lo := byte(1+k>>8), byte(k)
		r.guests = append(r.guests,
			&clusterGuest{host: r.hosts[k%3], guest: guest{netID: "vpc-1", iface: netfw.Interface{
				ID: fmt.Sprintf("eni-f%04x", k), MAC: net.HardwareAddr{2, 1, 0, 0, hi, lo}, Subnet: "subnet-2",
				Groups: []string{"sg-1"},
				Addresses: []netfw.Address{
					{IP: netip.AddrFrom4([4]byte{10, 2, hi, lo}), Public: netip.AddrFrom4([4]byte{198, 18, hi, lo})},
				}}}})
	}
	r.apply()
	for b.Loop() {
		to.iface.Addresses[0].Public, from.iface.Addresses[0].Public = from.iface.Addresses[0].Public, netip.Addr{}
		r.apply()
		seenAs(b, r.lan, "203.0.113.5:80", farAddr)
		from, to = to, from
	}
}
