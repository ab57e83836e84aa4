package network

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// recordsPerCommit is the number of records that one commit for a closed account changes.
const recordsPerCommit = 50

// AccountHooks returns the network's account closure hooks. The account's load balancers are removed from their hosts.
// NAT gateways stay, because only the account's own guests can send through them. The instances must be removed first.
func (s *Service) AccountHooks() closure.Hooks {
	suspend := func(on bool) closure.Step {
		return func(ctx context.Context, account string) (bool, error) {
			return s.commitAll(ctx, account, func(tx *Tx) { tx.suspendFrontends(on) })
		}
	}
	return closure.Hooks{
		Name: "networks", Suspend: suspend(true), Resume: suspend(false), Survey: s.survey, Remove: s.removeAccount,
	}
}

// commitAll calls decide and commits, until decide changes nothing.
func (s *Service) commitAll(ctx context.Context, account string, decide func(*Tx)) (done bool, err error) {
	for err = s.CatchUp(ctx); !done && err == nil; {
		err = s.commit(ctx, "network.CloseAccount", account, nil, func(tx *Tx) error {
			decide(tx)
			done = len(tx.rows) == 0
			return nil
		})
	}
	return done, err
}

// frontendsOf returns the ids of an account's frontends.
func (st *state) frontendsOf(account string) (all []string) {
	for _, k := range st.nics.ofAccount.of(account).slots {
		if id := st.nics.shared(k).Balancer; id != "" && st.frontends.get(id) != nil {
			all = append(all, id)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (tx *Tx) suspendFrontends(on bool) {
	t := tx.state().frontends
	for _, id := range tx.state().frontendsOf(tx.account) {
		if t.get(id).Suspended != on && len(tx.rows) < recordsPerCommit {
			f := read(tx, t, id)
			// Unassign every node from its host.
			f = f.withHosts(make([]string, len(f.Interfaces)))
			f.Suspended = on
			update(tx, t, id, f)
		}
	}
}

func (s *Service) survey(_ context.Context, account string, to *closure.Inventory) error {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return err
	}
	to.Add("vpcs", int64(s.mu.state.vpcs.byAccount.count(account)))
	to.Add("network-interfaces", int64(s.mu.state.nics.ofAccount.count(account)))
	return nil
}

// removeAccount deletes the records that hold addresses or concern other accounts, and the counters whose keys do not
// name the account. The other rows are deleted generically, based on the package's table declaration.
func (s *Service) removeAccount(ctx context.Context, account string) (done bool, _ error) {
	if _, err := s.commitAll(ctx, account, (*Tx).removeSome); err != nil {
		return false, err
	}
	var counters []string
	err := s.Begin(nil, account).locked(func() error {
		counters = s.mu.state.countersOf(account)
		return nil
	})
	if err != nil {
		return false, err
	}
	for some := range slices.Chunk(counters, 4*recordsPerCommit) {
		var b kv.Batch
		for _, name := range some {
			b.Delete(rowKey(tagCounter, name))
		}
		if _, err := s.store.Commit(ctx, kv.Control, &b); err != nil {
			return false, controlstore.Failed("network.RemoveAccount", err)
		}
	}
	return true, nil
}

// removeSome deletes up to recordsPerCommit of the account's records, all of the first resource type that has any left.
func (tx *Tx) removeSome() {
	st, account := tx.state(), tx.account
	var nics []string
	for _, nic := range st.nics.after(account, "", recordsPerCommit) {
		nics = append(nics, nic.ID)
	}
	for _, kind := range []struct {
		ids    []string
		remove func(id string)
	}{
		{slices.Concat(st.peerings.byAccount[account], st.offeredTo[account]), func(id string) {
			if p := read(tx, st.peerings, id); p != nil { // a peering within the account is listed twice
				tx.dropPeering(tx.setPeeringState(*p, PeeringDeleted))
			}
		}},
		{st.frontendsOf(account), func(id string) { drop(tx, st.frontends, id) }},
		{st.nats.byAccount[account], func(id string) { drop(tx, st.nats, id) }},
		{nics, func(id string) { tx.deleteInterface(read(tx, st.interfaces, id)) }},
		{st.elasticIPs.byAccount[account], func(id string) {
			tx.releasePublic(account, read(tx, st.elasticIPs, id).Public)
			drop(tx, st.elasticIPs, id)
		}},
	} {
		for _, id := range kind.ids[:min(len(kind.ids), recordsPerCommit)] {
			kind.remove(id)
		}
		if len(kind.ids) > 0 {
			return
		}
	}
}

// countersOf returns the names of the counters that belong to an account's resources.
func (st *state) countersOf(account string) (names []string) {
	used := slices.Concat(st.groups.byAccount[account], st.tables.byAccount[account], st.acls.byAccount[account],
		st.dhcps.byAccount[account])
	for _, id := range st.subnets.byAccount[account] {
		used = append(used, id)
		if st.subnets.get(id).IPv6 != nil {
			used = append(used, st.subnets.get(id).IPv6.ID)
		}
	}
	for _, id := range st.vpcs.byAccount[account] {
		used = append(used, id, publicCounter(id))
		for _, what := range quotasOfVPC() {
			names = append(names, quotaOf(id, what))
		}
	}
	return append(names, opt.Map(used, usersOf)...)
}
