//go:build long

package hosts_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// checks returns the status checks of an instance and the codes of its events.
func (g *guest) checks(t testing.TB) string {
	out := testutil.MustGet(g.region.ec2.DescribeInstanceStatus(t.Context(),
		&ec2.DescribeInstanceStatusInput{InstanceIds: []string{g.id}, IncludeAllInstances: new(true)}))(t)
	s := out.InstanceStatuses[0]
	text := fmt.Sprint(s.InstanceState.Name, " ", s.SystemStatus.Status)
	for _, e := range s.Events {
		text += " " + string(e.Code)
	}
	return text
}

// readiness returns the body of /readyz.
func (h *host) readiness(t testing.TB) string {
	resp := testutil.MustGet(http.Get(h.Admin + "/readyz"))(t)
	defer resp.Body.Close()
	text := testutil.MustGet(io.ReadAll(resp.Body))(t)
	return string(text)
}

func noRetry(o *ec2.Options) { o.RetryMaxAttempts = 1 }

// This tests the control plane with three hosts without guests, through a node that is not a host.
func TestPlaceDrainAndRemove(t *testing.T) {
	t.Parallel() // in parallel with TestGuestRecoversFromHostFailures; both mostly wait
	r := newRegion(t, 1, "off")
	for range 3 {
		r.add(t, "test")
	}
	placeDrainAndRemove(t, r)
}

// This is like TestPlaceDrainAndRemove, with compute-only hosts, through another compute-only node.
func TestComputeOnlyHosts(t *testing.T) {
	t.Parallel()
	r := new(region)
	t.Cleanup(func() { r.end(t) })
	r.addStores(t, 1)
	r.start(t, 1, "off")
	t.Cleanup(func() { r.clean(t) })
	for range 3 {
		r.add(t, "test")
	}
	placeDrainAndRemove(t, r)
}

func placeDrainAndRemove(t *testing.T, r *region) {
	ctx := t.Context()
	r.settle(t)
	table := func(t testing.TB) string { return r.cluster(t, "status") }

	_, err := r.ec2.CreatePlacementGroup(ctx, &ec2.CreatePlacementGroupInput{
		GroupName: new("apart"), Strategy: types.PlacementStrategySpread,
	})
	testutil.Must(t, err)
	apart := func(in *ec2.RunInstancesInput) { in.Placement = &types.Placement{GroupName: new("apart")} }
	on := map[*host]*guest{}
	for range 3 {
		g := r.launch(t, apart)
		if i := g.await(t, "running"); *i.Placement.GroupName != "apart" {
			t.Errorf("the placement is %+v, want the group apart", i.Placement)
		}
		on[r.hostOf(t, g.id)] = g
	}
	_, err = r.ec2.RunInstances(ctx, r.input(apart), noRetry)
	wantRefusal(t, err, "in use by the placement group (3 of 3)")
	_, err = r.ec2.DeletePlacementGroup(ctx, &ec2.DeletePlacementGroupInput{GroupName: new("apart")})
	wantRefusal(t, err, "InvalidPlacementGroup.InUse")

	// A drain respects the placement group, reports why it is waiting, and continues when a suitable host is available.
	a, b, c := r.hosts[1], r.hosts[2], r.hosts[3]
	r.cluster(t, "drain", "--instances-only", a.name)
	awaitText(t, on[a].id+" stays on "+a.name+": no other host fits", table)
	awaitText(t, "system-maintenance", on[a].checks)
	testutil.MustGet(r.ec2.StopInstances(ctx, &ec2.StopInstancesInput{InstanceIds: []string{on[b].id}}))(t)
	a.awaitEmpty(t)
	public := on[a].public
	on[a].await(t, "running")
	if r.hostOf(t, on[a].id) != b || on[a].public != public {
		t.Fatalf("after the drain: %+v, before at %s\n%s", on[a], public, table(t))
	}

	// Starting an instance moves it to another host if necessary.
	r.cluster(t, "promote", a.name)
	testutil.MustGet(r.ec2.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{on[b].id}}))(t)
	on[b].await(t, "running")
	if r.hostOf(t, on[b].id) != a {
		t.Fatalf("after the start:\n%s", table(t))
	}

	// An instance without a mirror waits for its host until the host is given up.
	c.powerCut(t)
	storing := r.hosts[0]
	if len(r.stores) > 0 { // a compute-only node does not know all hosts
		storing = r.stores[0]
	}
	awaitText(t, "node "+c.name+" at "+c.ip+":9002 does not respond", storing.readiness)
	awaitText(t, "running impaired", on[c].checks)
	r.launch(t, nil).await(t, "running")
	r.cluster(t, "remove", "--force", c.name)
	r.hosts = r.hosts[:3]
	if why := stateReason(on[c].await(t, "stopped")); !strings.Contains(why, "permanently lost") {
		t.Errorf("the state reason is %q, want it to say that the host is lost for good", why)
	}
	_, err = r.ec2.StartInstances(ctx, &ec2.StartInstancesInput{InstanceIds: []string{on[c].id}}, noRetry)
	wantRefusal(t, err, "the host that has its volumes is lost")
}
