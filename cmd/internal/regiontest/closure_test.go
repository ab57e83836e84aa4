package regiontest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestComputeOnlyHostsFollowTheClosingAndDeletionOfAnAccount(t *testing.T) {
	r, ctx := newRegion(t, 1, 2, agent.DefaultLease), t.Context()
	a := r.addAccount()
	a.must("AttachInternetGateway", "InternetGatewayId=%s&VpcId=%s",
		a.must("CreateInternetGateway", "").Text("internetGatewayId"), a.vpc)
	a.must("ModifySubnetAttribute", "SubnetId=%s&MapPublicIpOnLaunch.Value=true", a.subnet)
	testutil.MustGet(a.launch(4, ""))(t)
	r.awaitConsistent(4)
	testutil.MustGet(r.admin.SetAccountClosed(ctx, a.id, true))(t)
	testutil.Must(t, r.awaitVMs(0))
	testutil.MustGet(r.admin.SetAccountClosed(ctx, a.id, false))(t)
	r.awaitConsistent(4)

	a.must("CreateNatGateway", "SubnetId=%s&AllocationId=%s", a.subnet,
		a.must("AllocateAddress", "").Text("allocationId"))
	testutil.MustGet(r.admin.SetAccountClosed(ctx, a.id, true))(t)
	testutil.Must(t, r.admin.DeleteAccount(ctx, a.id, 0))
	r.eventually("the account is deleted, and no host has anything of it", func() error {
		if d, err := r.admin.AccountDeletion(ctx, a.id); err != nil || !d.Done {
			return errors.Join(err, fmt.Errorf("the deletion is at %+v", d))
		}
		for _, h := range r.hosts {
			networks, _ := h.kernel.state()
			if vms, claims := h.running(t), h.records.Claims(h.id); len(vms)+len(networks)+len(claims) > 0 {
				return fmt.Errorf("a host has the VMs %v, %d networks and the addresses %v", vms, len(networks), claims)
			}
		}
		return nil
	})
}
