package network

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	alice = "111111111111"
	bob   = "222222222222"
)

// newFS returns an in-memory file system.
func newFS() vfs.FS { return vfs.NewMem() }

func openStore(t testing.TB, fs vfs.FS) kv.Store { return localtest.Open(t, fs) }

func config(st kv.Store) Config {
	return Config{
		Store: st, Region: "us-east-1", Limits: DefaultLimits(),
		Zones:      []Zone{{"us-east-1a", "use1-az1"}, {"us-east-1b", "use1-az2"}},
		PublicPool: []netip.Prefix{netip.MustParsePrefix("100.65.0.0/24")},
		IPv6Pool:   netip.MustParsePrefix("fd00:1::/40"),
	}
}

// openWith opens a Service. With -network.evict, that Service drops all accounts at each of its commits.
func openWith(t testing.TB, c Config) (s *Service) {
	t.Helper()
	if *evictAlways && c.CachedRecords == 0 {
		c.CachedRecords, c.Replica, c.Store = 1, c.Store, hookedCommits{c.Store, func() { evictAll(s) }}
	}
	return openExactly(t, c)
}

func openExactly(t testing.TB, c Config) *Service {
	t.Helper()
	s := testutil.MustGet(Open(t.Context(), c))(t)
	t.Cleanup(func() { s.Close() })
	return s
}

// open opens a Service with the default VPC of alice.
func open(t testing.TB) *Service {
	t.Helper()
	s := openWith(t, config(openStore(t, vfs.NewMem())))
	testutil.Must(t, s.Ensure(t.Context(), alice))
	return s
}

// inTx commits the changes that do adds to a Tx, as core/ec2/compute does.
func (s *Service) inTx(ctx context.Context, account string, do func(*Tx) error) error {
	return controlstore.Update(ctx, s.store, "test", func(b *kv.Batch) error {
		tx := s.Begin(b, account)
		if err := do(tx); err != nil {
			return err
		}
		tx.Flush()
		return nil
	}, s)
}

// launch creates an interface as RunInstances does.
func launch(t testing.TB, s *Service, spec InterfaceSpec) *Interface {
	t.Helper()
	if spec.Attach == nil {
		spec.Attach = &Attach{Instance: ids.New(ids.Instance), DeleteOnTermination: true}
	}
	testutil.Must(t, s.Ensure(t.Context(), alice))
	var nic *Interface
	testutil.Must(t,
		s.inTx(t.Context(), alice, func(tx *Tx) (err error) { nic, err = tx.CreateInterface(spec); return err }))
	return nic
}

// reachesInternet reports whether the first subnet has a default route to an internet gateway.
func reachesInternet(d Desired) bool {
	return slices.ContainsFunc(d.VPCs[0].Subnets[0].Routes, func(r DesiredRoute) bool {
		return r.Destination == anywhere4() && r.Kind == TargetInternetGateway
	})
}

// refused checks the error code of a failed call.
func refused(t testing.TB, err error, code errs.Reason) {
	t.Helper()
	if got := errs.ReasonOf(err); err == nil || got != code {
		t.Fatalf("got %v (%s), want %s", err, got, code)
	}
}

// audit checks that the rows of the store are consistent with each other and with the state in memory. This must hold
// after any sequence of calls.
func audit(t testing.TB, s *Service) {
	t.Helper()
	testutil.Must(t, s.CatchUp(t.Context()))
	view := testutil.MustGet(s.store.View(t.Context(), kv.Control))(t)
	defer view.Close()
	st, counters := newState(), map[string]int64{}
	private := newTable[holderRecord](st, "", tagPrivate, nil, nil, nil)
	it := view.Scan(kv.ScanOptions{Lower: []byte(RowPrefix), Upper: keys.PrefixEnd([]byte(RowPrefix))})
	for ok := it.First(); ok; ok = it.Next() {
		tag, id, _ := splitRow(it.Key())
		if tag == tagCounter {
			n := testutil.MustGet(kv.DecodeCounter(it.Value()))(t)
			counters[id] = n
			continue
		}
		testutil.MustGet(st.put(it.Key(), it.Value(), it.Revision()))(t)
		if tag == tagInterface && !slices.Equal(schema.Encode(must(s.AnyInterface(id))), it.Value()) {
			t.Errorf("the memory has %+v, want the row %q", must(s.AnyInterface(id)), it.Value())
		}
	}
	testutil.Must(t, it.Close())
	want := map[string]int64{}
	holders := recount(t, st, want)
	for name, n := range counters {
		if n != want[name] {
			t.Errorf("counter %s is %d, want %d", name, n, want[name])
		}
		delete(want, name)
	}
	for name, n := range want {
		if n != 0 {
			t.Errorf("counter %s is missing, want %d", name, n)
		}
	}
	for what, rows := range map[string]*table[holderRecord]{
		"private": private, "public": st.public, "name": st.names, "rule": st.rules, "block": st.ipv6Blocks,
	} {
		have := map[string]string{}
		for id, r := range rows.rows {
			if r.v.ID != "" || len(r.v.Hosts) == 0 { // a released address has a row while a host claims it
				have[id] = r.v.ID
			}
		}
		if !maps.Equal(have, holders[what]) {
			t.Errorf("%s rows are\n%v\nwant\n%v", what, have, holders[what])
		}
	}
	for account := range st.defaults.rows {
		defer testutil.MustGet(s.Account(account))(t).Release()
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	nics := s.mu.state.nics
	for name, r := range private.rows {
		subnet, a, _ := strings.Cut(name, "/")
		if nic := nics.record(nics.holder(subnet, netip.MustParseAddr(a))); nic == nil || nic.ID != r.v.ID {
			t.Errorf("%s belongs to %+v in memory, want %s", name, nic, r.v.ID)
		}
	}
	if mem, disk := fingerprint(s.mu.state), fingerprint(st); mem != disk {
		t.Errorf("the memory differs from the store:\n%s\nstore:\n%s", mem, disk)
	}
}

// recount counts users and quotas, and lists the holders of names and addresses.
func recount(t testing.TB, st *state, want map[string]int64) map[string]map[string]string {
	h := map[string]map[string]string{"private": {}, "public": {}, "name": {}, "rule": {}, "block": {}}
	claim := func(what, key, id string) {
		if other, taken := h[what][key]; taken {
			t.Errorf("%s %s belongs to %s and to %s", what, key, other, id)
		}
		h[what][key] = id
	}
	for id, r := range st.vpcs.rows {
		want[quotaOf(r.v.Account, quotaVPCs)]++
		if r.v.DHCPOptions != "" {
			want[usersOf(r.v.DHCPOptions)]++
		}
		for what, has := range map[string]bool{"table": st.tables.get(r.v.MainTable) != nil,
			"ACL":   st.acls.get(r.v.DefaultACL) != nil,
			"group": st.groups.get(r.v.DefaultGroup) != nil} {
			if !has {
				t.Errorf("%s lacks its %s", id, what)
			}
		}
	}
	for _, r := range st.subnets.rows {
		want[usersOf(r.v.VPC)]++
		want[usersOf(r.v.ACL)]++
		want[quotaOf(r.v.VPC, quotaSubnets)]++
		if r.v.RouteTable != "" {
			want[usersOf(r.v.RouteTable)]++
		}
	}
	for id, r := range st.groups.rows {
		claim("name", groupName(r.v.VPC, r.v.Name), id)
		if r.v.Name != defaultGroupName {
			want[usersOf(r.v.VPC)]++
			want[quotaOf(r.v.VPC, quotaGroups)]++
		}
		for _, rule := range r.v.Rules {
			claim("rule", rule.ID, id)
			if rule.Group == "" || rule.Group == id || rule.GroupVPC != "" {
				continue
			}
			want[usersOf(rule.Group)]++
			if st.groups.get(rule.Group) == nil {
				t.Errorf("%s names %s, which is gone", rule.ID, rule.Group)
			}
		}
	}
	for id, r := range unpacked(st).rows {
		want[quotaOf(r.v.Account, quotaInterfaces)]++
		want[usersOf(r.v.Subnet)]++
		for _, g := range r.v.Groups {
			want[usersOf(g)]++
			if st.groups.get(g) == nil {
				t.Errorf("%s is in %s, which is gone", id, g)
			}
		}
		sub := st.subnets.get(r.v.Subnet)
		for _, a := range r.v.Addresses {
			claim("private", privateName(r.v.Subnet, a.Private), id)
			if sub == nil || !sub.CIDR.Contains(a.Private) || reserved(sub.CIDR, a.Private) {
				t.Errorf("%s has %s of %v", id, a.Private, sub)
			}
			if a.Public.IsValid() {
				want[usersOf(publicCounter(r.v.VPC))]++
				if a.Allocation == "" {
					claim("public", a.Public.String(), id)
				} else if e := st.elasticIPs.get(a.Allocation); e == nil || e.Interface != id ||
					e.Private != a.Private || e.Association != a.Association {
					t.Errorf("%s says %v, its Elastic IP %v", id, a, e)
				}
			}
		}
	}
	public := map[string]int{}
	for account, members := range st.nics.ofAccount {
		for _, nic := range st.nics.records(members.slots) {
			if a := nic.Addresses[0]; a.Public.IsValid() && a.Allocation == "" {
				want[quotaOf(account, quotaPublic)]++
				public[account]++
			}
		}
		if got := members.automatic; got != public[account] {
			t.Errorf("the memory counts %d automatic addresses of %s, want %d", got, account, public[account])
		}
	}
	for id, r := range st.elasticIPs.rows {
		want[quotaOf(r.v.Account, quotaElasticIPs)]++
		want[quotaOf(r.v.Account, quotaPublic)]++
		claim("public", r.v.Public.String(), id)
		if r.v.Interface != "" && st.interfaces.get(r.v.Interface) == nil {
			t.Errorf("%s is associated with %s, which is gone", id, r.v.Interface)
		}
	}
	for _, r := range st.tables.rows {
		want[quotaOf(r.v.VPC, quotaTables)]++
		if v := st.vpcs.get(r.v.VPC); v == nil || v.MainTable != r.v.ID {
			want[usersOf(r.v.VPC)]++
		}
	}
	for _, r := range st.acls.rows {
		want[quotaOf(r.v.VPC, quotaACLs)]++
		if !r.v.Default {
			want[usersOf(r.v.VPC)]++
		}
	}
	for _, r := range st.gateways.rows {
		want[quotaOf(r.v.Account, quotaGateways)]++
		if r.v.VPC != "" {
			want[usersOf(r.v.VPC)]++
		}
	}
	for _, r := range st.dhcps.rows {
		if !r.v.Default {
			want[quotaOf(r.v.Account, quotaDHCP)]++
		}
	}
	recountConnections(t, st, want, claim)
	return h
}

// fingerprint returns the content of a state as text, including its indexes.
func fingerprint(st *state) string {
	var b strings.Builder
	dump(&b, st.vpcs)
	dump(&b, st.subnets)
	dump(&b, st.groups)
	dump(&b, unpacked(st))
	dump(&b, st.tables)
	dump(&b, st.gateways)
	dump(&b, st.acls)
	dump(&b, st.dhcps)
	dump(&b, st.elasticIPs)
	dump(&b, st.defaults)
	dump(&b, st.nats)
	dump(&b, st.frontends)
	dump(&b, st.egressOnly)
	dump(&b, st.peerings)
	dump(&b, st.endpoints)
	dump(&b, st.prefixLists)
	dump(&b, st.oldLists)
	dump(&b, st.reservations)
	dump(&b, st.flowLogs)
	dump(&b, st.public)
	dump(&b, st.ipv6Blocks)
	for _, name := range slices.Sorted(maps.Keys(st.names.rows)) {
		fmt.Fprintln(&b, name, st.names.get(name).ID)
	}
	fmt.Fprintln(&b, st.offeredTo, st.peerReferrers, st.listUsers, st.withVNI, len(st.endpointPolicies))
	nics := st.nics
	for _, x := range []memberLists{nics.ofAccount, nics.inVPC, nics.inSubnet, nics.inGroup} {
		for _, id := range slices.Sorted(maps.Keys(x)) {
			for _, nic := range nics.records(x[id].slots) {
				fmt.Fprintln(&b, nic.ID, nic.Attachment != nil && len(nics.ofInstance(nic.Attachment.Instance)) > 0)
			}
			fmt.Fprintln(&b, id, len(x[id].addresses))
		}
	}
	fmt.Fprintln(&b, len(nics.byContent), len(nics.byInstance), len(nics.routed), nics.ipv6, nics.ipv6Prefixes)
	fmt.Fprintf(&b, "%v\n%v\n%v\n%v\n", st.withDHCP, st.withTable, st.withACL, st.routedTo)
	fmt.Fprintf(&b, "%v\n%v\n%v\n", st.referrers, st.associations, st.natsOn)
	fmt.Fprintf(&b, "%v\n", st.inVPC)
	return b.String()
}

func dump[T any, P record[T]](b *strings.Builder, t *table[T]) {
	for _, id := range slices.Sorted(maps.Keys(t.rows)) {
		fmt.Fprintf(b, "%s@%d %q\n", id, t.rows[id].rev, schema.Encode(P(t.rows[id].v)))
	}
}

// unpacked returns the interfaces as a plain table.
func unpacked(st *state) *table[Interface] {
	t := &table[Interface]{rows: map[string]versioned[Interface]{}}
	for _, k := range st.nics.byID {
		id := st.nics.record(k).ID
		t.rows[id] = st.interfaces.row(id)
	}
	return t
}
