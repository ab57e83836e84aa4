package compute_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/hosting"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestPublicAddressesOfALostHostStayClaimedUntilItIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := openHosts(t, 1), t.Context()
		i := testutil.MustGet(c.Run(ctx, c.who, c.input(1, 1)))(t).Instances[0]
		testutil.MustGet(c.nets.DesiredFor(ctx, i.Host, slices.Values([]string{i.ID})))(t)
		testutil.Must(t, c.services.Hosting.RenewLease(ctx, i.Host, time.Second, true))
		time.Sleep(time.Minute)
		h := testutil.MustGet(c.services.Hosting.Host(ctx, i.Host))(t)
		if claims := c.nets.Claims(i.Host); !h.Expired || len(claims) != 1 {
			t.Fatalf("without renewals: lease expired %t, claims %v; want an expired lease and one claim",
				h.Expired, claims)
		}
		testutil.Must(t, c.services.Hosting.RemoveHost(ctx, i.Host))
		time.Sleep(time.Minute)
		if claims := c.nets.Claims(i.Host); len(claims) > 0 {
			t.Errorf("after the host was removed it claims %v, want nothing", claims)
		}
	})
}

func TestStatusReportsOfOtherHostsAndRunsAreIgnored(t *testing.T) {
	c, ctx := openHosts(t, 1), t.Context()
	i := testutil.MustGet(c.Run(ctx, c.who, c.input(1, 1)))(t).Instances[0]
	running := records.Observation{Kind: records.ObservedRunning, Boot: i.Boot}
	testutil.Must(t, c.services.Hosting.Report(ctx, i.Account, i.ID, running))
	current := records.StatusChecks{Host: i.Host, Boot: i.Boot, Guest: records.Check{Status: records.CheckPassed}}
	for _, checks := range []records.StatusChecks{
		current,
		{Host: "other", Boot: i.Boot},
		{Host: i.Host, Boot: i.Boot - 1},
		{Host: i.Host, Boot: i.Boot, Rebooted: 1},
	} {
		testutil.Must(t, c.services.Hosting.ReportStatus(ctx, []hosting.StatusReport{
			{Account: i.Account, Instance: "i-00000000000000000", Checks: checks},
			{Account: i.Account, Instance: i.ID, Checks: checks},
		}))
		if got := testutil.MustGet(c.Instance(ctx, i.Account, i.ID))(t).Checks; got != current {
			t.Errorf("after the report %+v the instance has the checks %+v, want %+v", checks, got, current)
		}
	}
}
