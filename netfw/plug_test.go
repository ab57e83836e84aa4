//go:build system

package netfw_test

import (
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

func TestOpenTapIsDisconnectedAndLastsUntilItIsClosed(t *testing.T) {
	restart := func(c *cloud) {
		testutil.Must(c.t, c.host.Close())
		c.open()
	}
	for name, remove := range map[string]func(*cloud, *netfw.Network){
		"without its interface":          (*cloud).apply,
		"without its interface at start": func(c *cloud, n *netfw.Network) { restart(c); c.apply(n) },
		"without its network at start":   func(c *cloud, _ *netfw.Network) { restart(c) },
		"without its network": func(c *cloud, n *netfw.Network) {
			testutil.Must(c.t, c.host.Remove(c.t.Context(), n.ID))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, ctx := newCloud(t, netfw.Config{}), t.Context()
			n := c.network("vpc-e9", "10.0.0.0/16")
			attach := func() string {
				n.Interfaces = []netfw.Interface{{ID: "eni-e9", MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1},
					Subnet: "subnet-1", Addresses: []netfw.Address{{IP: netip.MustParseAddr("10.0.0.10")}}}}
				c.apply(n)
				return testutil.MustGet(c.host.PrepareTap(ctx, n.ID, "eni-e9", 2))(t)
			}
			queue := openQueue(t, attach(), unix.IFF_MULTI_QUEUE)
			defer queue.Close()
			testutil.Must(t, c.host.Plug(ctx, n.ID, "eni-e9"))

			n.Interfaces = nil
			remove(c, n)
			testutil.MustGet(c.host.Sweep(ctx))(t)
			if left := testutil.MustGet(c.host.Leftovers(ctx))(t); len(left) > 0 {
				t.Errorf("the leftovers are %v, want none", left)
			}
			next, old := attach(), testutil.MustGet(unix.NewIfreq(""))(t)
			testutil.Must(t, unix.IoctlIfreq(int(queue.Fd()), unix.TUNGETIFF, old))
			l := testutil.MustGet(link.Find(nil, old.Name()))(t)
			if l == nil || l.Attrs().Flags&net.FlagUp != 0 || old.Name() == next {
				t.Fatalf("the host has the open tap as %+v; want it down, and another than the next tap %s", l, next)
			}
			testutil.Must(t, queue.Close())
			testutil.Eventually(t, "the end of the closed tap", func() bool {
				return testutil.MustGet(link.Find(nil, old.Name()))(t) == nil
			})
		})
	}
}
