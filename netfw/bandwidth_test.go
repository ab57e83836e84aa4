//go:build system

package netfw_test

import (
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

// transferMbps sends size bytes by TCP between each pair of guests, all at once, and returns the Mbit/s of all
// together.
func transferMbps(t testing.TB, size int, pairs ...[2]*guest) float64 {
	var running sync.WaitGroup
	began := time.Now()
	for _, p := range pairs {
		var l net.Listener
		var out net.Conn
		testutil.Must(t, p[1].ns.Do(func() (err error) { l, err = net.Listen("tcp", p[1].ip()+":0"); return err }))
		defer l.Close()
		testutil.Must(t, p[0].ns.Do(func() (err error) { out, err = net.Dial("tcp", l.Addr().String()); return err }))
		defer out.Close()
		go out.Write(make([]byte, size))
		in := testutil.MustGet(l.Accept())(t)
		defer in.Close()
		testutil.Must(t, in.SetDeadline(time.Now().Add(time.Minute)))
		running.Go(func() {
			if n, err := io.CopyN(io.Discard, in, int64(size)); err != nil {
				t.Errorf("%s received %d bytes and %v, want %d bytes", p[1].ip(), n, err, size)
			}
		})
	}
	running.Wait()
	return float64(8*size*len(pairs)) / 1e6 / time.Since(began).Seconds()
}

// limitedInstance returns a network with the two interfaces of one instance, and a third guest without a limit.
func limitedInstance(c *cloud, mbps int) (n *netfw.Network, a, b, free *guest) {
	n = c.network("vpc-1", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	a, b, free = c.guest(n, "10.0.0.4", "sg-1"), c.guest(n, "10.0.0.5", "sg-1"), c.guest(n, "10.0.0.6", "sg-1")
	for k := range 2 {
		n.Interfaces[k].Instance, n.Interfaces[k].Mbps = "i-1", mbps
	}
	c.apply(n)
	return n, a.static(), b.static(), free.static()
}

func TestInterfacesOfAnInstanceShareItsBandwidth(t *testing.T) {
	const mbps, size = 16, 512 << 10
	c := newCloud(t, netfw.Config{})
	n, a, b, free := limitedInstance(c, mbps)
	holds := func(what string, pairs ...[2]*guest) {
		t.Helper()
		// An eighth of the bytes pass at once, as a burst.
		if got := transferMbps(t, size, pairs...); got > mbps*8/7.0 {
			t.Errorf("%s: %.1f Mbit/s, want at most %d", what, got, mbps)
		}
	}
	inside := func(command string) string {
		name := netfw.NamespaceName("au", n.ID)
		return string(testutil.MustGet(exec.Command("ip", "netns", "exec", name, "sh", "-ec", command).Output())(t))
	}
	sending, receiving := [][2]*guest{{a, free}, {b, free}}, [][2]*guest{{free, a}, {free, b}}
	holds("sending", sending...)
	holds("receiving", receiving...)
	for _, damage := range []string{"true", "ip link del tx-1", "tc qdisc del dev tx-1 root"} {
		inside(damage)
		if found := testutil.MustGet(c.host.Verify(t.Context()))(t); (len(found.Losses) == 0) != (damage == "true") {
			t.Fatalf("after %q, Verify found %v, want losses only after a deletion", damage, found.Losses)
		}
		c.apply(n)
		if damage != "true" {
			holds("sending after "+damage, sending...)
		}
	}

	// The firewall sees the packets that come back from the limiter.
	free.listen(80)
	n.Interfaces[0].Groups = nil
	c.apply(n)
	a.mustNotReach(free.ip() + ":80")
	wantDevices := func(when string, want int) {
		t.Helper()
		c.apply(n)
		if got := inside("ip -o link show type ifb"); strings.Count(got, "\n") != want {
			t.Errorf("%s, the namespace has the devices %q, want %d", when, got, want)
		}
		b.mustReach(free.ip() + ":80")
	}
	n.Interfaces = n.Interfaces[1:]
	n.Interfaces[1].Mbps = 600_000
	wantDevices("with two instances", 4)
	n.Interfaces[0].Mbps = 0
	wantDevices("with one limit", 2)
	testutil.Must(t, c.host.Close())
	c.open()
	n.Interfaces[1].Mbps = 0
	wantDevices("after a restart without limits", 0)
}

// BenchmarkBandwidthLimit reports the payload of TCP under a limit of 100 Mbit/s. Headers take 4 of those.
func BenchmarkBandwidthLimit(b *testing.B) {
	_, limited, _, free := limitedInstance(newCloud(b, netfw.Config{}), 100)
	for b.Loop() {
		b.ReportMetric(transferMbps(b, 32<<20, [2]*guest{limited, free}), "sent-Mbit/s")
		b.ReportMetric(transferMbps(b, 32<<20, [2]*guest{free, limited}), "received-Mbit/s")
	}
}

// BenchmarkLimiterCost compares a packet between two guests below their limits with one between guests without limits.
func BenchmarkLimiterCost(b *testing.B) {
	c := newCloud(b, netfw.Config{})
	free, limited := pairAmong(b, c, "vpc-1", "10.0.0.0/16", 2, true), pairAmong(b, c, "vpc-2", "10.0.0.0/16", 2, true)
	for k := range c.nets["vpc-2"].Interfaces {
		c.nets["vpc-2"].Interfaces[k].Mbps = 100_000
	}
	c.apply(c.nets["vpc-2"])
	var ratios []float64
	for b.Loop() {
		for range 15 {
			ratios = append(ratios, float64(limited.known(b, 5000))/float64(free.known(b, 5000)))
		}
	}
	b.ReportMetric(median(ratios), "limited/free")
}
