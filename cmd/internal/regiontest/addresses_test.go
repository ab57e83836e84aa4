package regiontest

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

// The only instance has a mirrored volume, so its host knows another host only if that host has the mirror.
func TestHostKnowsOnlyTheHostOfItsMirrorAndClosesAll(t *testing.T) {
	r := newRegion(t, 1, 3, agent.DefaultLease)
	instance := testutil.MustGet(r.addAccount().launch(1, mirrored))(t)
	r.awaitConsistent(1)
	h := r.hostOf(instance)
	awaitKnown := func(what string, count int) (c netfw.Cluster) {
		r.eventually(what, func() error {
			_ = h.kernel.locked(func() { c = h.kernel.cluster })
			if all := [][2]netip.Addr{{r.hosts[0].address, r.hosts[2].address}}; len(c.Hosts) != count ||
				!slices.Equal(c.Closed, all) {
				return fmt.Errorf("the host knows %v and closes %v, want %d hosts and %v", c.Hosts, c.Closed, count,
					all)
			}
			return nil
		})
		return c
	}
	change := func(verb string, of *host) {
		testutil.MustGet(r.admin.ChangeNode(t.Context(), cluster.Change{Verb: verb, Node: of.id}))(t)
	}
	others := slices.DeleteFunc(slices.Clone(r.hosts), func(o *host) bool { return o == h })
	mirror, third := others[0], others[1]
	if awaitKnown("the mirror is placed", 1).Hosts[0] == third.address {
		mirror, third = third, mirror
	}
	change("drain", third)
	change("drain", mirror)
	awaitKnown("the mirror waits for a host", 0)
	change("promote", third)
	if got := awaitKnown("the mirror is placed again", 1).Hosts[0]; got != third.address {
		t.Errorf("the mirror is on %v, want %v", got, third.address)
	}
	if keys := awaitKnown("the mirror stays", 1).Keys; len(keys) != 1 || keys[third.address] != third.tunnelKey() {
		t.Errorf("the host has the keys %v, want only the key of %v", keys, third.address)
	}
}
