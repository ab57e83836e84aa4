package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// Anybody may request a peering with any VPC. Until the owner accepts, the request therefore writes no row of that VPC,
// counts only against the requester's quotas, and has an outcome that does not depend on the VPC's blocks.

// The states of a peering besides PeeringActive. All but the first are final.
const (
	PeeringPending  = "pending-acceptance"
	PeeringRejected = "rejected"
	PeeringExpired  = "expired"
	PeeringFailed   = "failed"
	PeeringDeleted  = "deleted"
)

// maxEndedPeerings is how many peerings in a final state are kept for a requester. It bounds what one account can add
// to the listings of another.
const maxEndedPeerings = 100

// Expires returns when the request expires unless it is accepted.
func (p *Peering) Expires() time.Time { return p.Created.Add(7 * 24 * time.Hour) }

// OtherVPC returns the peer of vpc.
func (p *Peering) OtherVPC(vpc string) string {
	if p.VPC == vpc {
		return p.PeerVPC
	}
	return p.VPC
}

func (p *Peering) visibleTo(account string) bool {
	return p != nil && (p.Account == account || p.PeerAccount == account && !p.Misaddressed)
}

// accounts returns the requester, and the other account that sees the peering, if any.
func (p *Peering) accounts() [2]string {
	if p.Misaddressed || p.PeerAccount == p.Account {
		return [2]string{p.Account}
	}
	return [2]string{p.Account, p.PeerAccount}
}

func peeringTable(st *state) *table[Peering] { return st.peerings }

func (st *state) peeringBetween(a, b string) *Peering {
	for id := range st.inVPC.peerings.ids(a) {
		if p := st.peerings.get(id); p.State == PeeringActive && p.OtherVPC(a) == b {
			return p
		}
	}
	return nil
}

func (st *state) acceptedPeerings(vpc string) []*Peering {
	all := pick(st.peerings, st.inVPC.peerings.ids(vpc))
	return slices.DeleteFunc(all, func(p *Peering) bool { return p.State != PeeringActive })
}

// peerAccounts returns the accounts on both sides of the active peerings of a VPC, perhaps several times.
func (st *state) peerAccounts(vpc string) (all []string) {
	for _, p := range st.acceptedPeerings(vpc) {
		all = append(all, p.Account, p.PeerAccount)
	}
	return all
}

// PeeringsReferringTo returns the active peerings whose other VPC has a rule that refers to g.
func (s *Service) PeeringsReferringTo(g *Group) ([]*Peering, error) {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(func(st *state) []string { return append(st.peerAccounts(g.VPC), g.Account) }); err != nil {
		return nil, err
	}
	st := s.mu.state
	return slices.DeleteFunc(st.acceptedPeerings(g.VPC), func(p *Peering) bool {
		return st.peerReferrers.count(p.OtherVPC(g.VPC)+"/"+g.ID) == 0
	}), nil
}

// visiblePeering returns a peering of the account. The commit fails if the peering changes meanwhile.
func (tx *Tx) visiblePeering(id string) (*Peering, error) {
	if p := read(tx, tx.state().peerings, id); p.visibleTo(tx.account) {
		return p, nil
	}
	return nil, cmp.Or(checkID(ids.Peering, id), ids.NotFound(ids.Peering, id))
}

func (v *VPC) overlaps(block netip.Prefix) bool {
	return slices.ContainsFunc(v.Blocks(), block.Overlaps)
}

// checkPeersAvoid rejects a new CIDR block that overlaps one of a peered VPC. If the peer is in another account, it
// also rejects blocks that would let the VPC impersonate another of that peer's peers, or an internet host. The other
// account accepted the peering only for the addresses that the VPC had then.
func (tx *Tx) checkPeersAvoid(vpc string, block netip.Prefix) error {
	st := tx.state()
	for _, p := range st.acceptedPeerings(vpc) {
		if read(tx, st.vpcs, p.OtherVPC(vpc)).overlaps(block) {
			return fail("CidrConflict", "The CIDR '%s' overlaps a CIDR of the VPC that is peered by %s.", block, p.ID)
		}
		peer := st.vpcs.get(p.OtherVPC(vpc))
		public := !block.Addr().IsPrivate() && !covers(netip.MustParsePrefix("100.64.0.0/10"), block)
		if peer.Account != tx.account &&
			(public || slices.ContainsFunc(st.acceptedPeerings(peer.ID), func(q *Peering) bool {
				return q.ID != p.ID && read(tx, st.vpcs, q.OtherVPC(peer.ID)).overlaps(block)
			})) {
			return fail("CidrConflict", "The CIDR '%s' cannot be added while the peering %s exists.", block, p.ID)
		}
	}
	return nil
}

// PeeringSpec holds the parameters of a request for a peering.
type PeeringSpec struct {
	VPC, PeerVPC string
	PeerAccount  string // empty means the requester's
	Tags         tags.Set
}

// CreatePeering requests a peering. As in AWS, the peering has the state PeeringFailed if the other account has no such
// VPC or if two VPCs of one account overlap, and a repeated request returns the peering that is pending or active.
func (s *Service) CreatePeering(ctx context.Context, account string, spec PeeringSpec) (p *Peering, err error) {
	peerAccount := cmp.Or(spec.PeerAccount, account)
	if len(peerAccount) != 12 || strings.Trim(peerAccount, "0123456789") != "" {
		return nil, invalid("Value (%s) for parameter peerOwnerId is invalid.", errs.Clip(peerAccount))
	}
	id, err := newOverlayID(ctx, s, ids.Peering)
	if err != nil {
		return nil, err
	}
	peer, err := find(s, spec.PeerVPC, vpcTable)
	if err != nil {
		return nil, err
	}
	err = s.change(ctx, "network.CreatePeering", account, func(tx *Tx) error {
		st := tx.state()
		vpc, err := tx.ownVPC(spec.VPC)
		if err := cmp.Or(err, checkID(ids.VPC, spec.PeerVPC)); err != nil {
			return err
		}
		misaddressed := peer == nil || peer.Account != peerAccount
		switch {
		case spec.VPC == spec.PeerVPC:
			return invalid("A VPC cannot be peered with itself.")
		case misaddressed && peerAccount == account:
			return ids.NotFound(ids.VPC, spec.PeerVPC)
		}
		requested := recordsOf(st.peerings, account)
		// The loop assigns the result p, so a repeated request returns the existing peering.
		for _, p = range requested {
			if p.VPC == spec.VPC && p.PeerVPC == spec.PeerVPC && p.PeerAccount == peerAccount && p.Ended.IsZero() {
				return nil
			}
		}
		p = &Peering{
			ID: id, Account: account, VPC: vpc.ID, PeerAccount: peerAccount, PeerVPC: spec.PeerVPC,
			State: PeeringPending, Created: tx.now, Misaddressed: misaddressed,
		}
		create(tx, st.peerings, p.ID, p)
		touch(tx, st.vpcs, vpc.ID)
		tx.tag(p.ID, spec.Tags)
		tx.trimEndedPeerings(requested)
		if misaddressed || peerAccount == account && slices.ContainsFunc(vpc.Blocks(), peer.overlaps) {
			// Records are encoded at commit, so this changes the row created above.
			p.State, p.Ended = PeeringFailed, tx.now
			return nil
		}
		pending := countFunc(requested, func(p *Peering) bool { return p.State == PeeringPending })
		if err := st.checkNotPeered(p); err != nil {
			return err
		}
		return tx.quota(account, quotaRequests, pending, s.limit.PeeringRequests,
			"OutstandingVpcPeeringConnectionLimitExceeded",
			"The maximum number of outstanding VPC peering connection requests has been reached.")
	})
	return p, err
}

func (st *state) checkNotPeered(p *Peering) error {
	if other := st.peeringBetween(p.VPC, p.PeerVPC); other != nil {
		return fail("VpcPeeringConnectionAlreadyExists", "The VPCs are already peered by %s.", other.ID)
	}
	return nil
}

// trimEndedPeerings deletes the oldest peerings in a final state, keeping maxEndedPeerings.
func (tx *Tx) trimEndedPeerings(requested []*Peering) {
	ended := slices.DeleteFunc(slices.Clone(requested), func(p *Peering) bool { return p.Ended.IsZero() })
	slices.SortFunc(ended, func(a, b *Peering) int { return b.Ended.Compare(a.Ended) })
	for _, p := range ended[min(len(ended), maxEndedPeerings):] {
		tx.dropPeering(p)
	}
}

func (tx *Tx) dropPeering(p *Peering) {
	drop(tx, tx.state().peerings, p.ID)
	for _, account := range slices.Compact([]string{p.Account, p.PeerAccount}) {
		tags.Delete(tx.b, account, p.ID)
	}
}

// stateAt returns the state that a peering has at a time, even if Sweep has not recorded that state yet.
func (st *state) stateAt(p *Peering, now time.Time) string {
	switch {
	case p.State != PeeringPending:
	case st.vpcs.get(p.PeerVPC) == nil:
		return PeeringFailed
	case now.After(p.Expires()):
		return PeeringExpired
	}
	return p.State
}

// setPeeringState writes a peering, which the transaction must have read, with a state other than PeeringPending.
func (tx *Tx) setPeeringState(p Peering, state string) *Peering {
	if p.State == PeeringPending {
		tx.count(quotaOf(p.Account, quotaRequests), -1)
	}
	p.State = state
	if state != PeeringActive {
		p.Ended, p.EndedBy = tx.now, tx.account
	}
	update(tx, tx.state().peerings, p.ID, &p)
	return &p
}

// checkTransition returns an error unless the peering is in one of the states from.
func (tx *Tx) checkTransition(p *Peering, to string, from ...string) error {
	if state := tx.state().stateAt(p, tx.now); !slices.Contains(from, state) {
		return fail("InvalidStateTransition", "Invalid state transition for %s, attempted to transition from %s to %s",
			p.ID, state, to)
	}
	return nil
}

// offeredPeering is like visiblePeering, for actions that only the accepter may perform.
func (tx *Tx) offeredPeering(id, verb string) (*Peering, error) {
	p, err := tx.visiblePeering(id)
	if err == nil && p.PeerAccount != tx.account {
		err = fail(OperationDenied, "User %s cannot %s peering %s", tx.account, verb, id)
	}
	return p, err
}

// AcceptPeering activates a peering and returns it. It fails if the VPCs overlap. Calling it again has no effect.
func (s *Service) AcceptPeering(ctx context.Context, account, id string) (p *Peering, err error) {
	requester := func(st *state) []string {
		if p := st.peerings.get(id); p.visibleTo(account) && p.State == PeeringPending {
			return []string{p.Account}
		}
		return nil
	}
	err = changeWithPeers(ctx, s, "network.AcceptPeering", account, requester, func(tx *Tx) (err error) {
		st := tx.state()
		if p, err = tx.offeredPeering(id, "accept"); err != nil || p.State == PeeringActive {
			return err
		}
		if err := cmp.Or(tx.checkTransition(p, PeeringActive, PeeringPending), st.checkNotPeered(p)); err != nil {
			return err
		}
		if slices.ContainsFunc(st.vpcs.get(p.VPC).Blocks(), st.vpcs.get(p.PeerVPC).overlaps) {
			return fail("CidrConflict", "The peering %s cannot be accepted: the CIDR blocks of the VPCs overlap.", id)
		}
		for _, vpc := range []string{p.VPC, p.PeerVPC} {
			if len(st.acceptedPeerings(vpc)) >= s.limit.PeeringsPerVPC {
				return exceeded("ActiveVpcPeeringConnectionPerVpcLimitExceeded",
					"The VPC %s has the maximum number of active peering connections.", vpc)
			}
			touch(tx, st.vpcs, vpc)
		}
		p = tx.setPeeringState(*p, PeeringActive)
		return nil
	})
	return p, err
}

// RejectPeering rejects a pending request.
func (s *Service) RejectPeering(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.RejectPeering", account, func(tx *Tx) error {
		p, err := tx.offeredPeering(id, "reject")
		if err != nil {
			return err
		}
		// This write is discarded if the check below fails.
		tx.setPeeringState(*p, PeeringRejected)
		return tx.checkTransition(p, PeeringRejected, PeeringPending)
	})
}

// DeletePeering ends an active peering for either side, or withdraws the account's request. Routes to the peering
// become black holes, and rules that refer to groups across it become stale. Calling it again has no effect.
func (s *Service) DeletePeering(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeletePeering", account, func(tx *Tx) error {
		p, err := tx.visiblePeering(id)
		switch {
		case err != nil || p.State == PeeringDeleted:
			return err
		case p.State != PeeringPending:
			err = tx.checkTransition(p, "deleting", PeeringActive)
		case p.Account != account:
			err = fail(OperationDenied, "Only the requester can delete the pending peering %s. Reject it instead.", id)
		}
		// This write is discarded if err is set.
		tx.setPeeringState(*p, PeeringDeleted)
		return err
	})
}

// SetPeeringDNS sets ResolveDNS and PeerResolveDNS of an active peering, unless they are nil. An account may set only
// the option of its own side.
func (s *Service) SetPeeringDNS(ctx context.Context, account, id string, requester, accepter *bool) error {
	return s.change(ctx, "network.SetPeeringDNS", account, func(tx *Tx) error {
		p, err := tx.visiblePeering(id)
		switch {
		case err != nil:
			return err
		case p.State != PeeringActive:
			return fail(OperationDenied,
				"Peering %s is not active. Peering options can be added only to active peerings.", id)
		case requester != nil && p.Account != account, accepter != nil && p.PeerAccount != account:
			return fail(OperationDenied, "User %s cannot modify the options of the other side of %s.", account, id)
		}
		c := *p
		set(&c.ResolveDNS, requester)
		set(&c.PeerResolveDNS, accepter)
		update(tx, tx.state().peerings, id, &c)
		return nil
	})
}
