package compute_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func (c *cloud) newNATGateway(t *testing.T) (current func() *network.NATGateway) {
	account := c.who.AccountID
	testutil.Must(t, c.nets.Ensure(t.Context(), account))
	spec := network.NATSpec{Subnet: testutil.MustGet(c.nets.DefaultSubnet(account, ""))(t).ID, Private: true}
	id := testutil.MustGet(c.nets.CreateNATGateway(t.Context(), account, spec, idempotency.Token{}))(t).ID
	return func() *network.NATGateway {
		synctest.Wait()
		all := testutil.MustGet(c.nets.Account(account))(t).NATGateways()
		return all[slices.IndexFunc(all, func(g *network.NATGateway) bool { return g.ID == id })]
	}
}

func TestNATGatewayLeavesDrainedLostAndRemovedHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openHosts(t, 1), t.Context()
		hosts, gateway := c.services.Hosting, c.newNATGateway(t)
		want := func(when, host, state string) {
			t.Helper()
			if g := gateway(); g.Host != host || g.State() != state {
				t.Fatalf("%s the gateway is %s on %q, want %s on %q", when, g.State(), g.Host, state, host)
			}
		}
		serve := func() {
			inForce := func(*network.Interface) bool { return true }
			testutil.Must(t, c.nets.ReportNATGateways(ctx, gateway().Host, inForce))
		}
		want("at once", "host-1", "pending")
		serve()
		testutil.Must(t, hosts.CordonHost(ctx, "host-1", true))
		want("after a cordon", "host-1", "available")

		testutil.Must(t, hosts.DrainHost(ctx, "host-1", false))
		want("after a drain", "host-2", "available")
		before := testutil.MustGet(hosts.NATGatewaysOn(ctx, "host-1"))(t)
		serve()
		if before != 1 || testutil.MustGet(hosts.NATGatewaysOn(ctx, "host-1"))(t) != 0 {
			t.Error("the drain does not last exactly until the new host reports the gateway")
		}

		testutil.Must(t, hosts.RenewLease(ctx, "host-2", time.Second, true))
		time.Sleep(10 * time.Second)
		want("after the end of a lease", "host-3", "available")
		serve()
		testutil.Must(t, hosts.DrainHost(ctx, "host-3", false))
		want("with all hosts draining", "host-3", "available")
		testutil.Must(t, hosts.RemoveHost(ctx, "host-3"))
		want("after a removal", "host-1", "available")
		testutil.Must(t, hosts.RemoveHost(ctx, "host-1"))

		late := c.newNATGateway(t)
		time.Sleep(time.Minute)
		want("without hosts", "", "pending")
		if g := late(); !strings.Contains(g.Failure, "No host") || c.nets.Hosts.Interface(g.Interface) != nil {
			t.Errorf("a new gateway without hosts is %+v, want it failed and without an interface", g)
		}
	})
}
