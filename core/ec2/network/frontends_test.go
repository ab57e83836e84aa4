package network

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestFrontendKeepsItsInterfacesAndLeavesNothing(t *testing.T) {
	const owner, id = "111111111111", "app/Web/0123"
	c, ctx := config(openStore(t, newFS())), t.Context()
	c.PublicDomain = "cloud.test"
	s := openWith(t, c)
	testutil.Must(t, s.Ensure(ctx, owner))
	put := func(zones ...int) (all []*Interface) {
		spec := FrontendSpec{ID: id}
		for _, k := range zones {
			sub := testutil.MustGet(s.DefaultSubnet(owner, c.Zones[k].Name))(t)
			spec.Subnets = append(spec.Subnets, FrontendSubnet{ID: sub.ID})
		}
		testutil.Must(t, s.inTx(ctx, owner, func(tx *Tx) (err error) { all, err = tx.PutFrontend(spec); return err }))
		audit(t, s)
		return all
	}
	before, after := put(0, 1), put(1)
	name := s.of(alice).DNSName(id)
	resolve := func() []netip.Addr { return testutil.MustGet(s.ResolveFrontend(ctx, name, ""))(t) }
	if got := resolve(); name != "web-0123.elb.cloud.test" || len(got) != 1 ||
		got[0] != before[1].Addresses[0].Public || must(s.AnyInterface(before[0].ID)) != nil {
		t.Errorf("after the loss of a subnet, %s resolves to %v, want only the other subnet's address", name, got)
	}
	refused(t, s.DeleteInterface(ctx, owner, after[0].ID), OperationDenied)
	testutil.Must(t, s.inTx(ctx, owner, func(tx *Tx) error { return tx.DeleteFrontend(id) }))
	audit(t, s)
	if resolve() != nil || must(s.AnyInterface(after[0].ID)) != nil {
		t.Error("the name or an interface has outlived the frontend")
	}
}

func TestNameHasTheAddressesThatServe(t *testing.T) {
	f := &Frontend{Interfaces: []string{"1", "2", "3"}, Zones: []string{"a", "b", "c"},
		SoleHost: "h", SoleServedBy: "h"}
	expect := func(when, want string) {
		t.Helper()
		if got := strings.Join(f.published("b"), ""); got != want {
			t.Errorf("%s, a client in zone b gets the interfaces %s, want %s", when, got, want)
		}
	}
	expect("with the row of an earlier version", "123")
	f = f.withHosts([]string{"other", "h", "h"})
	expect("while the first moves", "23")
	f.ZoneAffinity = 100
	expect("with affinity", "2")
	f.Placed[1].Withdrawn = true
	expect("without healthy targets in b", "3")
	f.Placed[2].Withdrawn = true
	expect("without any healthy targets", "23")
}
