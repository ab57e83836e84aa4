package network

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
)

// hookedViews calls a function after it has taken a snapshot.
type hookedViews struct {
	kv.Store
	taken func() error
}

func (s hookedViews) View(ctx context.Context, shard kv.Shard) (kv.View, error) {
	v, err := s.Store.View(ctx, shard)
	if err != nil {
		return nil, err
	}
	if err := s.taken(); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

// openCaching opens a second Service on the store of full. That Service calls onLoad during each load.
func openCaching(t *testing.T, full *Service, limit int, onLoad func() error) *Service {
	c := full.conf
	c.CachedRecords, c.Replica = limit, hookedViews{full.store, onLoad}
	return openWith(t, c)
}

func launchFor(ctx context.Context, s *Service, account string) (nic *Interface, err error) {
	if err := s.Ensure(ctx, account); err != nil {
		return nil, err
	}
	at := &Attach{Instance: ids.New(ids.Instance), DeleteOnTermination: true}
	err = s.inTx(ctx, account, func(tx *Tx) (err error) {
		nic, err = tx.CreateInterface(InterfaceSpec{Attach: at})
		return err
	})
	return nic, err
}

func terminateHolder(ctx context.Context, s *Service, nic *Interface) error {
	return s.inTx(ctx, nic.Account, func(tx *Tx) error { return tx.ReleaseInstance(nic.Attachment.Instance) })
}

func encodeAll(nics ...*Interface) (rows []string) {
	for _, nic := range nics {
		rows = append(rows, string(schema.Encode(nic)))
	}
	return rows
}

func TestEachReadLoadsItsAccountAtMostOnce(t *testing.T) {
	full := openComplete(t)
	nic := launch(t, full, InterfaceSpec{SecondaryN: 2})
	testutil.MustGet(launchFor(t.Context(), full, bob))(t)
	for name, read := range map[string]func(*Service) any{
		"by id":       func(s *Service) any { return encodeAll(must(s.AnyInterface(nic.ID))) },
		"of account":  func(s *Service) any { return encodeAll(s.of(alice).InterfacesAfter("", 0)...) },
		"of instance": func(s *Service) any { return encodeAll(s.of(alice).AttachedTo(nic.Attachment.Instance)...) },
		"in group":    func(s *Service) any { return s.of(alice).InterfaceIDs(InGroup, nic.Groups[0]) },
		"in subnet":   func(s *Service) any { return s.of(alice).InterfaceIDs(InSubnet, nic.Subnet) },
		"in VPC":      func(s *Service) any { return s.of(alice).InterfaceIDs(InVPC, nic.VPC) },
		"holders":     func(s *Service) any { return s.of(alice).AttachedInstances(nic.ID) },
		"free": func(s *Service) any {
			return s.of(alice).FreeAddresses(must(find(s, nic.Subnet,
				subnetTable)))
		},
		"public":  func(s *Service) any { return must(s.VPCAt(nic.Addresses[0].Public)) },
		"route":   func(s *Service) any { return s.of(alice).TargetExists(nic.VPC, &Route{Interface: nic.ID}) },
		"desired": func(s *Service) any { return must(s.Desired([]string{nic.ID})).VPCs[0].Groups[0].Members },
		"attachment": func(s *Service) any {
			return encodeAll(testutil.MustGet(s.InterfaceOfAttachment(alice, nic.Attachment.ID))(t))
		},
		"private": func(s *Service) any {
			_, found := s.of(alice).Locate(nic.VPC, nic.Addresses[1].Private)
			return encodeAll(found)
		},
	} {
		loads := 0
		s := openCaching(t, full, 100, func() error { loads++; return nil })
		for range 2 {
			if got, want := fmt.Sprint(read(s)), fmt.Sprint(read(full)); got != want {
				t.Errorf("%s: read %q, want %q", name, got, want)
			}
		}
		want := 1
		if name == "by id" || name == "public" { // any tenant can name these
			want = 0
		}
		if n := len(s.mu.state.nics.byID); loads != want || n != want {
			t.Errorf("%s: %d loads and %d interfaces in memory, want %d of each", name, loads, n, want)
		}
	}
}

func TestCommitsDuringALoadAreKept(t *testing.T) {
	full, ctx := openComplete(t), t.Context()
	deleted, changed := launch(t, full, InterfaceSpec{}), launch(t, full, InterfaceSpec{})
	launch(t, full, InterfaceSpec{})
	var s *Service
	s = openCaching(t, full, 100, func() error {
		launch(t, full, InterfaceSpec{})
		stop := func(tx *Tx) error { return tx.StopInstance(changed.Attachment.Instance) }
		return errors.Join(terminateHolder(ctx, full, deleted), full.inTx(ctx, alice, stop), s.CatchUp(ctx))
	})
	got := encodeAll(s.of(alice).InterfacesAfter("", 0)...)
	if want := encodeAll(full.of(alice).InterfacesAfter("", 0)...); len(got) != 3 || !slices.Equal(got, want) {
		t.Errorf("after the load, the interfaces are %q, want %q", got, want)
	}
}

func TestAFailedLoadIsNotAnEmptyAccount(t *testing.T) {
	full, failure := openComplete(t), kv.ErrFailed
	nic := launch(t, full, InterfaceSpec{})
	s := openCaching(t, full, 100, func() error { return failure })
	if terminateHolder(t.Context(), s, nic) == nil || s.Ensure(t.Context(), alice) == nil {
		t.Error("a call succeeded although the interfaces were unreadable")
	}
	for _, err := range []error{
		errOf(s.Account(alice)), errOf(s.FindGroup(alice, nic.Groups[0], "")), errOf(s.DefaultSubnet(alice, "")),
	} {
		if !errors.Is(err, failure) {
			t.Errorf("a read of an unreadable account returned %v, want %v", err, failure)
		}
	}
	failure = nil
	testutil.Must(t, terminateHolder(t.Context(), s, nic))
	audit(t, full)
	if must(full.AnyInterface(nic.ID)) != nil {
		t.Error("the interface has outlasted its instance")
	}
}

func TestALargeAccountDisplacesNoOther(t *testing.T) {
	full, loads, list := openComplete(t), 0, PrefixList{Name: "large", MaxEntries: 1000}
	for n := range list.MaxEntries {
		cidr := netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", n/256, n%256))
		list.Entries = append(list.Entries, PrefixListEntry{CIDR: cidr, Description: strings.Repeat("x", 255)})
	}
	for range 10 { // more than 20,000 units
		testutil.MustGet(full.CreatePrefixList(t.Context(), alice, list, nil, idempotency.Token{}))(t)
	}
	testutil.Must(t, full.Ensure(t.Context(), bob))
	s := openCaching(t, full, 10_000, func() error { loads++; return nil })
	for _, account := range []string{bob, alice, bob, alice, bob} {
		testutil.MustGet(s.Account(account))(t).Release()
	}
	if loads != 2 {
		t.Errorf("two accounts were loaded %d times", loads)
	}
}

func TestConcurrentAccountsShareASmallCache(t *testing.T) {
	const accounts, limit = 6, 10
	full, ctx := openComplete(t), t.Context()
	s := openCaching(t, full, limit, func() error { return nil })
	account := func(n int) string { return fmt.Sprintf("%012d", n%accounts) }
	var clients sync.WaitGroup
	for n := range 2 * accounts {
		testutil.Must(t, s.Ensure(ctx, account(n)))
		clients.Go(func() {
			for round := range 6 {
				nic, err := launchFor(ctx, s, account(n))
				if err == nil && round%2 == 0 {
					err = terminateHolder(ctx, s, nic)
				}
				if err != nil {
					t.Errorf("round %d of client %d: %v", round, n, err)
				}
			}
		})
	}
	clients.Wait()
	audit(t, full)
	for n := range accounts {
		got, want := encodeAll(s.of(account(n)).InterfacesAfter("", 0)...),
			encodeAll(full.of(account(n)).InterfacesAfter("", 0)...)
		if len(got) != 6 || !slices.Equal(got, want) {
			t.Errorf("account %d has %q, want the 6 interfaces %q", n, got, want)
		}
	}
	testutil.Must(t, s.Ensure(ctx, alice))
	if n := len(s.mu.state.nics.byID); n > limit {
		t.Errorf("%d interfaces in memory, want at most %d", n, limit)
	}
}

var evictAlways = flag.Bool("network.evict", false, "run the tests with a cache that drops all accounts at each commit")

func TestAllTestsPassWithATinyCache(t *testing.T) {
	again := exec.CommandContext(t.Context(), os.Args[0], "-network.evict", "-test.timeout=5m", "-test.skip="+t.Name())
	if out, err := again.CombinedOutput(); err != nil {
		t.Errorf("the tests with -network.evict: %v\n%s", err, out)
	}
}

// openComplete is like open, but ignores -network.evict.
func openComplete(t *testing.T) *Service {
	c := config(openStore(t, newFS()))
	c.PublicDomain = "cloud.test"
	s := openExactly(t, c)
	testutil.Must(t, s.Ensure(t.Context(), alice))
	return s
}

type hookedCommits struct {
	kv.Store
	before func()
}

func (s hookedCommits) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	s.before()
	return s.Store.Commit(ctx, shard, b)
}

func evictAll(s *Service) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.state.cache.Clear()
}

func putFrontend(ctx context.Context, s *Service, sub *Subnet, id string) error {
	spec := FrontendSpec{ID: id, Internal: true, Subnets: []FrontendSubnet{{ID: sub.ID}}}
	return s.inTx(ctx, sub.Account, func(tx *Tx) error { return errOf(tx.PutFrontend(spec)) })
}

func TestControllersAndForeignIDsLoadNoAccount(t *testing.T) {
	full, ctx, none := openComplete(t), t.Context(), idempotency.Token{}
	v, sub := dualStack(t, full, bob, 1)
	own := full.of(alice).DefaultVPC()
	gateway := testutil.MustGet(full.CreateNATGateway(ctx, bob, NATSpec{Subnet: sub.ID, Private: true}, none))(t)
	endpoint := testutil.MustGet(full.CreateEndpoint(ctx, bob, v.ID, EndpointChange{}, nil, none))(t)
	testutil.Must(t, putFrontend(ctx, full, sub, "net/a/1"))
	var failure error
	s := openCaching(t, full, 1000, func() error { return failure })

	p := request(t, s, own, v)
	rule := []RuleSpec{{Protocol: "-1", Group: v.DefaultGroup}}
	refused(t, errOf(s.Authorize(ctx, alice, own.DefaultGroup, false, rule, nil)), "InvalidGroup.NotFound")
	refused(t, errOf(s.AcceptPeering(ctx, alice, p.ID)), OperationDenied)
	testutil.Must(t, s.Sweep(ctx, p.Expires().Add(time.Second)))
	placed := func(p Placement) bool { return p.Host != "" }
	for _, want := range []int{1, 0} {
		gateways, _, err := s.UnsettledNATGateways(ctx, placed)
		frontends, _, err2 := s.UnsettledFrontends(ctx, placed)
		testutil.Must(t, errors.Join(err, err2))
		if len(gateways) != want || len(frontends) != want {
			t.Fatalf("%d gateways and %d frontends lack a host, want %d of each", len(gateways), len(frontends), want)
		}
		for k := range want {
			testutil.Must(t, errors.Join(s.PlaceNATGateway(ctx, gateways[k], "h"),
				s.PlaceFrontend(ctx, frontends[k], "h")))
		}
	}
	testutil.Must(t, s.PlaceNATGateway(ctx, gateway, "observed too early"))
	name := full.Hosts.DNSName("net/a/1")
	for what, ok := range map[string]bool{
		"the request has expired": s.of(alice).Peering(p.ID).State == PeeringExpired,
		"the gateway is placed":   len(testutil.MustGet(s.NATGatewaysOn(ctx, "h"))(t)) == 1,
		"the frontend is placed":  testutil.MustGet(s.CountFrontendsOn(ctx, "h"))(t) == 1,
		"the name resolves":       len(testutil.MustGet(s.ResolveFrontend(ctx, name, ""))(t)) == 1,
		"the VNI is taken":        !testutil.MustGet(isFreeVNI(ctx, s, vniDigits(v.ID)))(t),
		"records are found by id": must(s.AnyVPC(v.ID)) != nil && must(s.AnyEndpoint(endpoint.ID)) != nil,
		"filters match nothing":   len(s.of(alice).GroupIDs(v.ID))+len(s.of(alice).InterfaceIDs(InVPC, v.ID)) == 0,
	} {
		if !ok {
			t.Errorf("not true: %s", what)
		}
	}
	if n := s.mu.state.cache.Len(); n != 1 {
		t.Errorf("%d accounts are loaded, want the caller alone", n)
	}
	failure = kv.ErrFailed // a new account needs no snapshot
	testutil.MustGet(launchFor(ctx, s, "333333333333"))(t)
	for _, failure = range []error{kv.ErrFailed, nil} {
		if a, err := s.Account(bob); !errors.Is(err, failure) || err == nil && a.EndpointPolicy(endpoint.ID) == nil {
			t.Errorf("a load with the error %v returned %v, or no policy", failure, err)
		}
	}
}

// crossingReads returns, as JSON, what an account sees of other accounts, and what controllers see.
func crossingReads(t *testing.T, s *Service, account string) string {
	seen := []any{s.of(account).VPCs(), s.of(account).Peerings(), s.of(account).NATGateways(),
		s.of(account).InterfacesAfter("", 0)}
	for _, g := range s.of(account).Groups() {
		seen = append(seen, g, must(s.PeeringsReferringTo(g)))
		for k, r := range g.Rules {
			seen = append(seen, must(s.IsStale(g, &g.Rules[k])), s.of(account).PeeringBetween(g.VPC, r.GroupVPC))
		}
	}
	for _, nic := range s.of(account).InterfacesAfter("", 0) {
		v := must(s.Desired([]string{nic.ID})).VPCs[0]
		// Like the share of a host, the cache may lack the group of a stale rule, which has no members.
		v.Groups = slices.DeleteFunc(v.Groups, func(g DesiredGroup) bool {
			return g.Group.VPC != nic.VPC && s.of(account).PeeringBetween(nic.VPC, g.Group.VPC) == nil
		})
		seen = append(seen, v)
	}
	due, load, err := s.UnsettledNATGateways(t.Context(), func(p Placement) bool { return p.Host == "h0" })
	testutil.Must(t, err)
	if len(due) > 0 {
		seen = append(seen, len(due), load)
	}
	seen = append(seen, testutil.MustGet(s.NATGatewaysOn(t.Context(), "h1"))(t))
	return string(testutil.MustGet(json.Marshal(seen))(t))
}

// uncommitted lets a Service decide, and discards the result.
type uncommitted struct{ kv.Store }

func (uncommitted) Commit(context.Context, kv.Shard, *kv.Batch) (kv.Result, error) {
	return kv.Result{}, nil
}

func TestRandomCallsAcrossAccountsMatchACompleteState(t *testing.T) {
	ctx, store := t.Context(), openStore(t, newFS())
	w := &walker{r: rand.New(rand.NewPCG(testutil.Seed(t, *firstSeed), 0))}
	full, c := openExactly(t, config(uncommitted{store})), config(store)
	c.CachedRecords, c.Replica = 150, store // about two accounts
	s := openExactly(t, c)
	var subnets []*Subnet
	for n := range 4 {
		_, sub := dualStack(t, s, fmt.Sprintf("%012d", n), n)
		testutil.MustGet(s.CreateInterface(ctx, sub.Account, InterfaceSpec{Subnet: sub.ID}, idempotency.Token{}))(t)
		testutil.MustGet(s.CreateNATGateway(ctx, sub.Account, NATSpec{Subnet: sub.ID, Private: true},
			idempotency.Token{}))(t)
		subnets = append(subnets, sub)
	}
	testutil.Must(t, full.CatchUp(ctx))
	for step := range 600 {
		own, other := one(w, subnets), one(w, subnets)
		a, n := own.Account, w.r.IntN(30)
		p, g, nat := one(w, full.of(a).Peerings()), one(w, full.of(a).Groups()), one(w, full.of(a).NATGateways())
		rule := []RuleSpec{{Protocol: "-1", Group: one(w, full.of(other.Account).Groups()).ID}}
		peering := PeeringSpec{VPC: own.VPC, PeerVPC: other.VPC, PeerAccount: other.Account}
		group := GroupSpec{VPC: own.VPC, Name: fmt.Sprint(n % 2), Description: "d"}
		block := prefix(fmt.Sprintf("10.%d.0.0/24", n))
		calls := []func(*Service) error{
			func(s *Service) error { return errOf(s.CreatePeering(ctx, a, peering)) },
			func(s *Service) error { return errOf(s.AcceptPeering(ctx, a, p.ID)) },
			func(s *Service) error { return errOf(s.Authorize(ctx, a, g.ID, false, rule, nil)) },
			func(s *Service) error { return errOf(s.Revoke(ctx, a, g.ID, false, rule, nil)) },
			func(s *Service) error { return errOf(s.CreateGroup(ctx, a, group)) },
			func(s *Service) error { return s.DeleteGroup(ctx, a, g.ID) },
			func(s *Service) error { return s.PlaceNATGateway(ctx, nat, fmt.Sprint("h", n%3)) },
			func(s *Service) error { return s.Sweep(ctx, time.Now().Add(2*endedVisible)) },
			func(s *Service) error { return s.DeletePeering(ctx, a, p.ID) },
			func(s *Service) error { return errOf(s.AssociateCIDR(ctx, a, own.VPC, block)) },
		}
		k := min(w.r.IntN(len(calls)), w.r.IntN(2*len(calls))) // more peerings begin than end
		if want, got := calls[k](full), calls[k](s); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("step %d: call %d returned %v, want %v", step, k, got, want)
		}
		testutil.Must(t, full.CatchUp(ctx))
		if step%3 > 0 {
			continue
		}
		if got, want := crossingReads(t, s, other.Account), crossingReads(t, full, other.Account); got != want {
			t.Fatalf("step %d: after call %d the reads are\n%s\nwant\n%s", step, k, got, want)
		}
	}
	audit(t, s)
	evictAll(s)
	empty := newState()
	empty.ipv6Blocks = s.mu.state.ipv6Blocks
	if left, size := fingerprint(s.mu.state), s.mu.state.cache.Weight(); left != fingerprint(empty) || size != 0 {
		t.Errorf("without accounts, the cache has the size %d and holds\n%s", size, left)
	}
}

type withDisk interface {
	Derived(name, settings string) derived.Disk
}

func TestAStartReadsNoRowsOfAccounts(t *testing.T) {
	store := openStore(t, newFS())
	counting := &kvtest.Counting{Store: store}
	c := config(struct {
		kv.Store
		withDisk
	}{counting, store.(withDisk)})
	c.CachedRecords, c.Replica = 100, counting
	readAtStart := func(accounts int) int64 {
		s := testutil.MustGet(Open(t.Context(), c))(t)
		for n := range accounts {
			testutil.Must(t, s.Ensure(t.Context(), fmt.Sprintf("%012d", n)))
		}
		testutil.MustGet(listed(t.Context(), s, termSweep))(t) // waits for the index
		s.Close()
		before := counting.Rows.Load()
		testutil.MustGet(Open(t.Context(), c))(t).Close()
		return counting.Rows.Load() - before
	}
	if few, many := readAtStart(5), readAtStart(100); many > few {
		t.Errorf("a start read %d rows with 5 accounts and %d with 100, want as many", few, many)
	}
}

func TestAnAccountIsReadableUntilItsRelease(t *testing.T) {
	full, failure := openComplete(t), error(nil)
	nic := launch(t, full, InterfaceSpec{})
	theirs := testutil.MustGet(launchFor(t.Context(), full, bob))(t)
	s := openCaching(t, full, 1, func() error { return failure })
	a := testutil.MustGet(s.Account(alice))(t)
	defer testutil.MustGet(s.Account(bob))(t).Release()
	failure = kv.ErrFailed
	evictAll(s)
	if a.Interface(nic.ID) == nil || a.Interface(theirs.ID) != nil {
		t.Error("the account has lost its interface, or sees that of another account")
	}
	a.Release()
	evictAll(s)
	if !errors.Is(errOf(s.Account(alice)), failure) {
		t.Error("the account stays in memory after its release")
	}
}
