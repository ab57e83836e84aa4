package balancer_test

import (
	"net/netip"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestTargetsCountForAQuotaOnceForEachNetworkListener(t *testing.T) {
	f := open(t)
	f.Quotas = testutil.MustGet(quota.Open(t.Context(),
		quota.Config{Store: f.Store, Defaults: quota.Limits{balancer.TargetQuota: 4}}))(t)
	t.Cleanup(func() { f.Quotas.Close() })
	f.Service = balancer.NewService(f.Config)
	subnet := testutil.MustGet(f.Network.DefaultSubnet(f.account, "ra"))(t)
	f.update(func(tx *balancer.Tx) error {
		b := testutil.MustGet(tx.NewBalancer(balancer.Network, "b", true))(t)
		g := testutil.MustGet(tx.NewGroup("g", subnet.VPC, balancer.TCP, 1))(t)
		testutil.MustGet(tx.CreateGroup(g))(t).ByIP = true
		testutil.MustGet(tx.CreateBalancer(b))(t)
		return tx.SetSubnets(b, []balancer.Subnet{{ID: subnet.ID, Address: netip.MustParseAddr("172.31.0.9")}})
	})
	for port, step := range []struct {
		change  string
		used    int64
		refusal errs.Reason
	}{
		{"register", 1, ""}, {"listen", 1, ""}, {"listen", 2, ""}, {"register", 4, ""},
		{"register", 4, "TooManyTargets"}, {"listen", 4, "TooManyTargets"}, {"unlink", 2, ""}, {"delete", 0, ""},
	} {
		err := f.Update(t.Context(), f.account, func(tx *balancer.Tx) error {
			b, g := testutil.MustGet(tx.BalancerNamed("b"))(t), testutil.MustGet(tx.GroupNamed("g"))(t)
			switch step.change {
			case "register":
				return tx.Register(g, []balancer.TargetID{{ID: "172.31.0.10", Port: port + 1}})
			case "listen":
				l := balancer.NewListener()
				l.Protocol, l.Port = balancer.TCP, port
				l.DefaultRule().Action.Forward = []balancer.WeightedGroup{{Group: g.ID}}
				b.AddListener(l)
			case "unlink":
				b.Listeners = nil
			case "delete":
				return tx.DeleteGroup(g)
			}
			return nil
		})
		used := testutil.MustGet(f.Quotas.Used(t.Context(), f.account, balancer.TargetQuota))(t)
		if used != step.used || errs.ReasonOf(err) != step.refusal {
			t.Fatalf("step %d gave %d targets and %v, want %v", port, used, err, step)
		}
	}
}
