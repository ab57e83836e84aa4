package regiontest

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var failureSize = flag.Int("region.failure-size", 0, "instances in the test with failures, at least 1000; 0 is quick")

// The leader is killed during launches. Then a fifth of the hosts lose their servers at once, and come back. Their
// guests go on meanwhile, as behind a broken switch, so only the fence keeps a recovered instance from running twice.
func TestRegionSurvivesItsLeaderAndManyHosts(t *testing.T) {
	size, hosts, lease, quick := *failureSize, hostsFor(*failureSize), agent.DefaultLease, *failureSize == 0
	if quick {
		size, hosts, lease = 300, 5, 3*time.Second
	}
	r, dead, begun := newStores(t, 3), hosts/5, time.Now()
	note := func(format string, args ...any) {
		t.Helper()
		leases := r.leases(dead)
		t.Logf("%.0f s: %s (so far, healthy hosts had %.1f s of their leases left, and racks stalled for %.1f s)",
			time.Since(begun).Seconds(), fmt.Sprintf(format, args...), leases.Margin.Seconds(), leases.Stall.Seconds())
	}
	testutil.MustGet(r.front.ClusterWhen(*timeout, harness.Cluster.Settled))(t)
	r.spawnRacks(hosts, RackConfig{Lease: lease, Large: !quick, History: true, LogLevel: slog.LevelError})
	r.startHosts(hosts)
	r.addAccounts(size / perAccount)
	note("%d hosts have joined, and %d accounts exist", hosts, len(r.accounts))
	r.launchWhileLeaderDies(quick)
	testutil.Must(t, r.awaitVMs(size))
	before := r.awaitConsistent(size)
	note("%d instances run after the leader was killed; %d calls were repeated", size, r.retries.Load())

	numbers, paused, due := map[string]int{}, map[string]stranded{}, 0
	for n, h := range before.hosts {
		numbers[h.ID] = n
	}
	for m := range before.mirrors {
		if on := numbers[m.Host]; on < dead && numbers[m.MirrorHost] < dead { // has to wait for either host
			paused[m.Instance] = stranded{on, numbers[m.MirrorHost]}
		} else if on < dead {
			due++
		}
	}
	if due == 0 {
		t.Fatal("the hosts that are to die have no recoverable instance")
	}
	askRacks[bool](r, "Stop", dead)
	note("%d hosts have died; %d instances can be recovered, and %d have lost both copies", dead, due, len(paused))
	testutil.Must(t, r.awaitVMs(size+due)) // the fenced VMs are still there
	note("these instances run again")
	testutil.MustGet(r.settle(size, paused))(t)
	note("all live hosts agree with the store, and have new mirrors")

	r.startHosts(dead)
	if after := r.awaitConsistent(size); len(after.mirrors) != len(before.mirrors) {
		t.Errorf("%d volumes have a mirror, want %d", len(after.mirrors), len(before.mirrors))
	}
	note("the hosts are back, and agree with the store")
	// The short lease of the quick run need not outlast an election on a busy machine.
	if lapses, lost := r.leases(dead).Lapses, r.lostHosts(); !quick && (lapses > 0 || lost != dead) {
		t.Errorf("%d leases of healthy hosts have ended, and %d hosts were lost; want 0 and %d", lapses, lost, dead)
	}
}

// launchWhileLeaderDies fills all accounts, and kills the leader halfway. A tenth of the instances are mirrored, or
// all.
func (r *region) launchWhileLeaderDies(allMirrored bool) {
	t := r.t
	nodes := testutil.MustGet(r.admin.Cluster(t.Context()))(t).Nodes
	nodes = slices.DeleteFunc(nodes, func(n cluster.NodeStatus) bool { return n.ComputeOnly })
	at := slices.IndexFunc(nodes, func(n cluster.NodeStatus) bool { return n.Coordinator })
	r.front = r.stores[(at+1)%len(r.stores)]
	r.admin = adminOf(t, r.front.Data[0])
	var launches, launched atomic.Int64
	testutil.Must(t, inParallel(len(r.accounts), func(n int) (err error) {
		a, params := r.accounts[n], mirrored
		defer a.disconnect()
		a.client.Target.Endpoint = r.front.Endpoint
		for call := 0; call < 10 && err == nil; call++ {
			if launches.Add(1) == int64(5*len(r.accounts)) {
				r.stores[at].Kill()
			}
			_, err = a.launch(perAccount/10, params)
			if !allMirrored {
				params = ""
			}
		}
		launched.Add(perAccount)
		return cmp.Or(err, r.awaitRacks(&launched))
	}))
}
