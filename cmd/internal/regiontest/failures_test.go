//go:build long

package regiontest

import (
	"flag"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/agent"
	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

var failureSize = flag.Int("region.failure-size", 1000, "instances in the test with failures; at least 1000")

// The leader is killed during launches. Then a fifth of the hosts lose their servers at once, and come back.
func TestRegionSurvivesItsLeaderAndManyHosts(t *testing.T) {
	size := *failureSize
	r := newRegion(t, 3, size/perHost, agent.DefaultLease)
	for range size / perAccount {
		r.addAccount()
	}
	status := func() cluster.Status { return testutil.MustGet(r.admin.Cluster(t.Context()))(t) }
	testutil.MustGet(r.stores[0].ClusterWhen(*timeout, harness.Cluster.Settled))(t)
	at := slices.IndexFunc(status().Nodes, func(n cluster.NodeStatus) bool { return n.Coordinator })
	survivor := r.stores[(at+1)%3]
	r.admin = adminOf(t, survivor.Data[0])
	var launches atomic.Int64
	testutil.Must(t, r.eachAccount(func(a *account) (err error) {
		a.client.Target.Endpoint = survivor.Endpoint
		for n, params := 0, mirrored; n < 10 && err == nil; n, params = n+1, "" {
			if launches.Add(1) == int64(5*len(r.accounts)) {
				r.stores[at].Kill()
			}
			err = testutil.Poll(*timeout, func() error { // as an SDK retries
				_, err := a.launch(perAccount/10, fmt.Sprintf("ClientToken=%d&%s", n, params))
				return err
			})
		}
		return err
	}))
	r.awaitConsistent(size)

	// Simulated guests have no fence. But a start marks an instance with mirrors as recoverable.
	for _, action := range []string{"StopInstances", "StartInstances"} {
		for _, a := range r.accounts {
			a.must(action, "%s", a.idsOfFirstLaunch())
		}
		r.awaitConsistent(map[string]int{"StopInstances": size * 9 / 10, "StartInstances": size}[action])
	}
	dead := r.hosts[:len(r.hosts)/5]
	isDead := func(id string) bool { return slices.ContainsFunc(dead, func(h *host) bool { return h.id == id }) }
	recoverable := func() (n int) {
		for _, h := range status().Hosts {
			if !isDead(h.ID) && h.State != "up" {
				t.Fatalf("the healthy host %s is %s", h.Name, h.State)
			}
			for _, i := range h.Instances {
				if isDead(h.ID) && i.RecoversOn != "" && !isDead(i.RecoversOn) {
					n++
				}
			}
		}
		return n
	}
	due, begun := recoverable(), time.Now()
	if due == 0 {
		t.Fatal("the hosts that are to die have no recoverable instance")
	}
	stop(dead)
	r.eventually("the instances are recovered", func() error {
		if left := recoverable(); left > 0 {
			return fmt.Errorf("%d of %d are left", left, due)
		}
		return nil
	})
	r.awaitConsistent(size)
	t.Logf("%d instances of %d hosts ran again after %v", due, len(dead), time.Since(begun))
	for _, h := range dead {
		h.start(t)
	}
	r.awaitConsistent(size)
}

// idsOfFirstLaunch returns the parameters that name the instances with the client token 0.
func (a *account) idsOfFirstLaunch() (params string) {
	for n, i := range testutil.MustGet(a.instances("Filter.1.Name=client-token&Filter.1.Value.1=0"))(a.region.t) {
		params += fmt.Sprintf("InstanceId.%d=%s&", n+1, i.ID)
	}
	return params
}
