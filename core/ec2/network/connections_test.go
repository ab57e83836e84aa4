package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// dualStack returns a subnet 10.N.0.0/24 with IPv6 in a new VPC.
func dualStack(t testing.TB, s *Service, account string, n int) (*VPC, *Subnet) {
	t.Helper()
	cidr := prefix(fmt.Sprintf("10.%d.0.0/24", n))
	v := testutil.MustGet(s.CreateVPC(t.Context(), account, VPCSpec{CIDR: cidr, IPv6: true}))(t)
	return v, testutil.MustGet(s.CreateSubnet(t.Context(), account,
		SubnetSpec{VPC: v.ID, CIDR: cidr, IPv6: netip.PrefixFrom(v.IPv6[0].CIDR.Addr(), 64)}))(t)
}

func request(t testing.TB, s *Service, from, to *VPC) *Peering {
	t.Helper()
	spec := PeeringSpec{VPC: from.ID, PeerVPC: to.ID, PeerAccount: to.Account}
	return testutil.MustGet(s.CreatePeering(t.Context(), from.Account, spec))(t)
}

func errOf[T any](_ T, err error) error { return err }

func TestIPv6BlocksAreUniqueAndExtendOnlyDefaultRules(t *testing.T) {
	c, ctx := config(openStore(t, newFS())), t.Context()
	c.IPv6Pool = prefix("fd00:1::/55")
	s := openWith(t, c)
	other, sub := dualStack(t, s, bob, 0)
	closed := testutil.MustGet(s.CreateGroup(ctx, alice, GroupSpec{Name: "a", Description: "a"}))(t)
	testutil.MustGet(s.Revoke(ctx, alice, closed.ID, true, nil, []string{closed.Rules[0].ID}))(t)
	v := s.of(alice).DefaultVPC()
	testutil.Must(t, s.CreateACLEntry(ctx, alice, v.DefaultACL, ACLEntry{Number: 1, Protocol: Any, CIDR: anywhere4()}))
	if got := testutil.MustGet(s.AssociateVPCIPv6(ctx, alice, v.ID))(t); got.CIDR == other.IPv6[0].CIDR {
		t.Errorf("two VPCs have %s", got.CIDR)
	}
	for id, want := range map[string]int{closed.ID: 0, v.DefaultGroup: 1, other.DefaultGroup: 1} {
		if got := countFunc(must(s.AnyGroup(id)).Rules,
			func(r Rule) bool { return r.CIDR == anywhere6() }); got != want {
			t.Errorf("%s has %d rules for ::/0, want %d", must(s.AnyGroup(id)).Name, got, want)
		}
	}
	if e := s.of(alice).ACLs()[0].Entries; len(e) != 4 || !e[3].Egress || e[3].Number != 101 ||
		e[3].CIDR != anywhere6() {
		t.Errorf("the default ACL has %v, want one more entry, outbound", e)
	}
	refused(t, errOf(s.AssociateVPCIPv6(ctx, alice, v.ID)), NoPublicAddress)
	testutil.Must(t, s.DeleteSubnet(ctx, bob, sub.ID))
	testutil.Must(t, s.DeleteVPC(ctx, bob, other.ID))
	testutil.MustGet(s.AssociateVPCIPv6(ctx, alice, v.ID))(t)
	audit(t, s)
}

func TestReservationsSteerAutomaticAssignment(t *testing.T) {
	s, ctx := open(t), t.Context()
	_, sub := dualStack(t, s, alice, 0)
	low6 := netip.PrefixFrom(sub.IPv6.CIDR.Addr(), 65)
	forPrefixes, free := prefix("10.0.0.128/26"), prefix("10.0.0.192/26")
	for cidr, explicit := range map[netip.Prefix]bool{prefix("10.0.0.0/25"): true, forPrefixes: false, low6: true} {
		r := Reservation{Subnet: sub.ID, CIDR: cidr, Explicit: explicit}
		testutil.MustGet(s.CreateReservation(ctx, alice, r, nil))(t)
	}
	testutil.Must(t, s.ModifySubnet(ctx, alice, sub.ID, SubnetChange{AssignIPv6: new(true)}))
	for range 4 {
		n := launch(t, s, InterfaceSpec{Subnet: sub.ID, Extra: ExtraAddresses{IPv4PrefixCount: 1}})
		if !free.Contains(n.Addresses[0].Private) || !covers(forPrefixes, n.Prefixes[0]) || low6.Contains(n.IPv6[0]) {
			t.Errorf("got %v, %v and %v, which ignore a reservation", n.Addresses, n.Prefixes, n.IPv6)
		}
	}
	launch(t, s, InterfaceSpec{Subnet: sub.ID, Private: addr("10.0.0.9")})
	if got, want := s.of(alice).FreeAddresses(sub), 251-4*17-1; got != want {
		t.Errorf("%d addresses are free, want %d", got, want)
	}
	audit(t, s)
}

func TestPickBlockAlwaysFindsTheFreeHalfOfASubnet(t *testing.T) {
	block, free := prefix("fd00::/64"), prefix("fd00::/65")
	for range 20_000 {
		if _, ok := pickBlock(block, 128, free.Overlaps); !ok {
			t.Fatalf("found no address of %s in %s", free, block)
		}
	}
}

func TestAStrangersRequestCostsItsTargetNothing(t *testing.T) {
	c, ctx := config(openStore(t, newFS())), t.Context()
	c.Limits.PeeringRequests, c.Limits.PeeringsPerVPC = 1, 1
	s := openWith(t, c)
	victim, sub := dualStack(t, s, alice, 0)
	stranger, _ := dualStack(t, s, bob, 0)
	for range 2 * maxEndedPeerings {
		testutil.Must(t, s.DeletePeering(ctx, bob, request(t, s, stranger, victim).ID))
	}
	p := request(t, s, stranger, victim)
	if n := len(s.of(alice).Peerings()); p.State != PeeringPending || n > maxEndedPeerings+1 {
		t.Errorf("a request that overlaps is %s, and the target lists %d, want pending and a bounded list", p.State, n)
	}
	refused(t, errOf(s.AcceptPeering(ctx, alice, p.ID)), "CidrConflict")
	own := testutil.MustGet(s.AcceptPeering(ctx, alice, request(t, s, victim, s.of(alice).DefaultVPC()).ID))(t)
	testutil.Must(t, s.DeleteSubnet(ctx, alice, sub.ID))
	refused(t, s.DeleteVPC(ctx, alice, victim.ID), DependencyViolation)
	testutil.Must(t, s.DeletePeering(ctx, alice, own.ID))
	testutil.Must(t, s.DeleteVPC(ctx, alice, victim.ID))
	refused(t, errOf(s.AcceptPeering(ctx, alice, p.ID)), "InvalidStateTransition")

	testutil.Must(t, s.Sweep(ctx, time.Now())) // frees the stranger's quota
	p = request(t, s, stranger, s.of(alice).DefaultVPC())
	testutil.Must(t, s.Sweep(ctx, p.Expires().Add(time.Second)))
	if all := s.of(alice).Peerings(); len(all) != 1 || all[0].State != PeeringExpired {
		t.Errorf("after a week the peerings are %v, want one that has expired", all)
	}
	audit(t, s)
}

func TestPeerCannotTakeTheAddressesOfOthers(t *testing.T) {
	s, ctx := open(t), t.Context()
	victim, _ := dualStack(t, s, alice, 0)
	trusted, _ := dualStack(t, s, alice, 1)
	hostile, _ := dualStack(t, s, bob, 2)
	for _, v := range []*VPC{trusted, hostile} {
		testutil.MustGet(s.AcceptPeering(ctx, alice, request(t, s, v, victim).ID))(t)
	}
	for _, block := range []netip.Prefix{trusted.CIDRs[0].CIDR, netip.MustParsePrefix("192.0.2.0/24")} {
		refused(t, errOf(s.AssociateCIDR(ctx, bob, hostile.ID, block)), "CidrConflict")
	}
	testutil.MustGet(s.AssociateCIDR(ctx, bob, hostile.ID, netip.MustParsePrefix("10.9.0.0/16")))(t)
}

func TestRulesAcrossAPeeringGoStale(t *testing.T) {
	s, ctx := open(t), t.Context()
	a, _ := dualStack(t, s, alice, 0)
	b, _ := dualStack(t, s, bob, 1)
	theirs := testutil.MustGet(s.CreateGroup(ctx, bob, GroupSpec{VPC: b.ID, Name: "a", Description: "a"}))(t)
	p, spec := request(t, s, a, b), []RuleSpec{{Protocol: "-1", Group: theirs.ID}}
	refused(t, errOf(s.Authorize(ctx, alice, a.DefaultGroup, false, spec, nil)), "InvalidGroup.NotFound")
	testutil.MustGet(s.AcceptPeering(ctx, bob, p.ID))(t)
	refused(t, s.SetPeeringDNS(ctx, alice, p.ID, nil, new(true)), OperationDenied)
	rule := testutil.MustGet(s.Authorize(ctx, alice, a.DefaultGroup, false, spec, nil))(t)[0]
	if must(s.IsStale(must(s.AnyGroup(a.DefaultGroup)), &rule)) || len(must(s.PeeringsReferringTo(theirs))) != 1 {
		t.Error("a rule across an active peering is stale or is not listed as a reference")
	}
	testutil.Must(t, s.DeleteGroup(ctx, bob, theirs.ID))
	if !must(s.IsStale(must(s.AnyGroup(a.DefaultGroup)), &rule)) {
		t.Error("a rule whose group is deleted is not stale")
	}
	testutil.MustGet(s.Revoke(ctx, alice, a.DefaultGroup, false, spec, nil))(t)
	audit(t, s)
}

func TestPrefixListsKeepVersionsAndCountTheirMaximum(t *testing.T) {
	s, ctx := open(t), t.Context()
	first := []PrefixListEntry{{CIDR: prefix("192.0.2.0/24")}}
	l := testutil.MustGet(s.CreatePrefixList(ctx, alice, PrefixList{Name: "a", MaxEntries: 59, Entries: first}, nil,
		idempotency.Token{}))(t)
	modify := func(c PrefixListChange) error { return errOf(s.ModifyPrefixList(ctx, alice, l.ID, c)) }
	group, spec := s.of(alice).DefaultVPC().DefaultGroup, []RuleSpec{{Protocol: "-1", PrefixList: l.ID}}
	testutil.MustGet(s.Authorize(ctx, alice, group, false, spec, nil))(t)
	refused(t, errOf(s.Authorize(ctx, alice, group, false, []RuleSpec{{Protocol: "-1", IPv4: "1.0.0.0/8"}}, nil)),
		LimitRules)
	refused(t, modify(PrefixListChange{MaxEntries: new(60)}), LimitRules)
	testutil.Must(t, modify(PrefixListChange{CurrentVersion: &l.Version, Remove: []netip.Prefix{first[0].CIDR}}))
	testutil.Must(t, modify(PrefixListChange{CurrentVersion: new(int64(2)), Restore: &l.Version}))
	for version, want := range map[int64][]PrefixListEntry{1: first, 2: nil, 3: first} {
		if got := testutil.MustGet(s.PrefixList(alice, l.ID, &version))(t).Entries; !slices.Equal(got, want) {
			t.Errorf("version %d has %v, want %v", version, got, want)
		}
	}
	testutil.MustGet(s.Revoke(ctx, alice, group, false, spec, nil))(t)
	testutil.MustGet(s.DeletePrefixList(ctx, alice, l.ID))(t)
	audit(t, s)
}

// Each pair of changes excludes each other. The second commits between the decision and the commit of the first.
func TestChangesThatExcludeEachOtherCannotBothCommit(t *testing.T) {
	ctx, none := t.Context(), idempotency.Token{}
	for n, pairs := 0, 1; n < 2*pairs; n++ {
		store := &overtaken{Store: openStore(t, newFS())}
		s := openWith(t, config(store))
		a, sub := dualStack(t, s, alice, 0)
		b, _ := dualStack(t, s, bob, 1)
		p, empty := request(t, s, a, b), testutil.MustGet(s.CreateVPC(ctx, alice, VPCSpec{CIDR: sub.CIDR}))(t)
		l := testutil.MustGet(s.CreatePrefixList(ctx, alice, PrefixList{Name: "a", MaxEntries: 1}, nil, none))(t)
		raw := sub.IPv6.CIDR.Addr().As16()
		raw[9] = 1
		ipv6 := netip.AddrFrom16(raw)
		nic := func(private netip.Addr, x ExtraAddresses) func() error {
			return func() error {
				return errOf(s.CreateInterface(ctx, alice, InterfaceSpec{Subnet: sub.ID, Private: private, Extra: x},
					none))
			}
		}
		rule := func() error {
			spec := []RuleSpec{{Protocol: "-1", PrefixList: l.ID}}
			return errOf(s.Authorize(ctx, alice, a.DefaultGroup, false, spec, nil))
		}
		accept := func() error { return errOf(s.AcceptPeering(ctx, bob, p.ID)) }
		deleteVPC := func() error { return s.DeleteVPC(ctx, alice, empty.ID) }
		x, y := addr("10.0.0.17"), addr("10.0.0.5")
		all := [][2]func() error{
			{nic(x, ExtraAddresses{}), nic(y, ExtraAddresses{IPv4Prefixes: []netip.Prefix{prefix("10.0.0.16/28")}})},
			{nic(x, ExtraAddresses{IPv6: []netip.Addr{ipv6}}),
				nic(y, ExtraAddresses{IPv6Prefixes: []netip.Prefix{netip.PrefixFrom(ipv6, 80)}})},
			{nic(x, ExtraAddresses{IPv6Count: new(1)}),
				func() error { return errOf(s.DisassociateSubnetIPv6(ctx, alice, sub.IPv6.ID)) }},
			{rule, func() error { return errOf(s.DeletePrefixList(ctx, alice, l.ID)) }},
			{rule, func() error {
				return errOf(s.ModifyPrefixList(ctx, alice, l.ID, PrefixListChange{MaxEntries: new(99)}))
			}},
			{accept, func() error { return errOf(s.AssociateCIDR(ctx, alice, a.ID, b.CIDRs[0].CIDR)) }},
			{accept, func() error { return s.RejectPeering(ctx, bob, p.ID) }},
			{deleteVPC, func() error { return errOf(s.CreateEgressOnlyGateway(ctx, alice, empty.ID, nil, none)) }},
			{deleteVPC, func() error {
				return errOf(s.CreateEndpoint(ctx, alice, empty.ID, EndpointChange{}, nil, none))
			}},
			{func() error { return s.DeleteSubnet(ctx, alice, sub.ID) },
				func() error {
					return errOf(s.CreateNATGateway(ctx, alice, NATSpec{Subnet: sub.ID, Private: true}, none))
				}},
		}
		pairs = len(all)
		store.by = func() { testutil.Must(t, all[n/2][1-n%2]()) }
		if err := all[n/2][n%2](); err == nil || store.by != nil || errs.KindOf(err) == errs.Unavailable {
			t.Errorf("change %d of pair %d returned %v after it was overtaken, want a refusal", n%2, n/2, err)
		}
		audit(t, s)
	}
}

// overtaken calls a function once, before the next commit.
type overtaken struct {
	kv.Store
	by func()
}

func (o *overtaken) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if by := o.by; by != nil {
		o.by = nil
		by()
	}
	return o.Store.Commit(ctx, shard, b)
}

func TestDeletedNATGatewayReleasesEverythingAndIsListedForAnHour(t *testing.T) {
	s, ctx := open(t), t.Context()
	sub, eip := small(t, s), testutil.MustGet(s.AllocateAddress(ctx, alice, nil))(t).Allocation
	g := testutil.MustGet(s.CreateNATGateway(ctx, alice, NATSpec{Subnet: sub.ID, Allocation: eip},
		idempotency.Token{}))(t)
	more := NATAddresses{Allocations: []string{testutil.MustGet(s.AllocateAddress(ctx, alice, nil))(t).Allocation}}
	_, added, err := s.AddNATAddresses(ctx, alice, g.ID, more)
	testutil.Must(t, err)
	audit(t, s)
	_, _, err = s.RemoveNATAddresses(ctx, alice, g.ID, []string{added[0].Association})
	testutil.Must(t, err)
	for range 2 {
		testutil.Must(t, s.DeleteNATGateway(ctx, alice, g.ID))
	}
	testutil.Must(t, errors.Join(s.ReleaseAddress(ctx, alice, eip), s.DeleteSubnet(ctx, alice, sub.ID)))
	for gone, after := range []time.Duration{59 * time.Minute, 61 * time.Minute} {
		testutil.Must(t, s.Sweep(ctx, time.Now().Add(after)))
		if len(s.of(alice).NATGateways()) != 1-gone {
			t.Errorf("after %s the gateways are %v, want %d", after, s.of(alice).NATGateways(), 1-gone)
		}
	}
	audit(t, s)
}

// recountConnections is the part of recount for NAT gateways, peerings, endpoints, prefix lists and IPv6.
func recountConnections(t testing.TB, st *state, want map[string]int64, claim func(what, key, id string)) {
	for id, r := range st.vpcs.rows {
		for _, block := range r.v.IPv6 {
			claim("block", block.CIDR.String(), id)
		}
	}
	for id, r := range unpacked(st).rows {
		all := slices.Clone(r.v.IPv6)
		for _, p := range r.v.Prefixes {
			all = append(all, rowsOfPrefix(p)...)
		}
		for _, a := range all {
			claim("private", privateName(r.v.Subnet, a), id)
			if a.Is6() {
				want[usersOf(st.subnets.get(r.v.Subnet).IPv6.ID)]++
			}
		}
		if r.v.NATGateway != "" {
			want[quotaOf(r.v.Account, quotaNATs+r.v.Zone)]++
		}
	}
	for _, r := range st.peerings.rows {
		if r.v.State == PeeringPending {
			want[quotaOf(r.v.Account, quotaRequests)]++
		}
	}
	for _, r := range st.endpoints.rows {
		want[quotaOf(r.v.Account, quotaEndpoints)]++
		want[usersOf(r.v.VPC)]++
	}
	for _, r := range st.prefixLists.rows {
		want[quotaOf(r.v.Account, quotaLists)]++
	}
	for id, r := range st.oldLists.rows {
		if st.prefixLists.get(r.v.ID) == nil {
			t.Errorf("the version %s has outlived its list", id)
		}
	}
}
