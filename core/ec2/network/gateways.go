package network

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// CreateGateway creates an internet gateway that is not attached.
func (s *Service) CreateGateway(ctx context.Context, account string, tagged tags.Set) (*Gateway, error) {
	var gw *Gateway
	err := s.change(ctx, "network.CreateGateway", account, func(tx *Tx) error {
		if have := tx.state().gateways.byAccount.count(account); have >= s.limit.Gateways {
			return exceeded(LimitGateways, "The maximum number of internet gateways has been reached.")
		}
		// Enforce the quota again at commit time, against concurrent requests.
		tx.limit(quotaOf(account, quotaGateways), s.limit.Gateways)
		gw = tx.createGatewayRows()
		tx.tag(gw.ID, tagged)
		return nil
	})
	return gw, err
}

func (tx *Tx) ownGateway(id string) (*Gateway, error) {
	return getOwned(tx, tx.state().gateways, id, read[Gateway])
}

// AttachGateway attaches an internet gateway to a VPC. It fails if the VPC has one already.
func (s *Service) AttachGateway(ctx context.Context, account, id, vpc string) error {
	return s.change(ctx, "network.AttachGateway", account, func(tx *Tx) error {
		st := tx.state()
		gw, err := tx.ownGateway(id)
		if err != nil {
			return err
		}
		v, err := tx.ownVPC(vpc)
		if err != nil {
			return err
		}
		if gw.VPC != "" {
			return fail(AlreadyAssociated, "resource %s is already attached to network %s", id, gw.VPC).On(id)
		}
		if st.inVPC.gateways.count(vpc) > 0 {
			return fail(InvalidValue, "Network %s already has an internet gateway attached", vpc).On(vpc)
		}
		c := *gw
		c.VPC = vpc
		update(tx, st.gateways, id, &c)
		update(tx, st.vpcs, vpc, v) // writing the VPC makes concurrent attachments conflict
		tx.use(vpc, 1)
		return nil
	})
}

// DetachGateway detaches an internet gateway from a VPC. It fails if an interface in the VPC has a public address.
func (s *Service) DetachGateway(ctx context.Context, account, id, vpc string) error {
	return s.change(ctx, "network.DetachGateway", account, func(tx *Tx) error {
		st := tx.state()
		gw, err := tx.ownGateway(id)
		if err != nil {
			return err
		}
		if _, err := tx.ownVPC(vpc); err != nil {
			return err
		}
		if gw.VPC != vpc {
			return errs.New(errs.Invalid, GatewayNotAttached, "resource %s is not attached to network %s", id,
				vpc).On(id)
		}
		if st.hasPublicAddress(vpc) {
			return fail(DependencyViolation, "Network %s has some mapped public address(es). "+
				"Please unmap those public address(es) before detaching the gateway.", vpc).On(vpc)
		}
		// Fail the commit if a public address is mapped concurrently.
		tx.limit(usersOf(publicCounter(vpc)), 0)
		c := *gw
		c.VPC = ""
		update(tx, st.gateways, id, &c)
		tx.use(vpc, -1)
		return nil
	})
}

// hasPublicAddress reports whether an interface in the VPC has a public address.
func (st *state) hasPublicAddress(vpc string) bool {
	for _, k := range st.nics.inVPC.of(vpc).slots {
		for _, a := range st.nics.record(k).Addresses {
			if a.Public.IsValid() {
				return true
			}
		}
	}
	return false
}

// DeleteGateway deletes an internet gateway that is not attached. Routes to it stay and become black holes.
func (s *Service) DeleteGateway(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteGateway", account, func(tx *Tx) error {
		gw, err := tx.ownGateway(id)
		if err != nil {
			return err
		}
		if gw.VPC != "" {
			return fail(DependencyViolation, "The internetGateway '%s' has dependencies and cannot be deleted.",
				id).On(id)
		}
		drop(tx, tx.state().gateways, id)
		tx.count(quotaOf(account, quotaGateways), -1)
		tx.untag(id)
		return nil
	})
}

func egressOnlyTable(st *state) *table[Gateway] { return st.egressOnly }

func (st *state) hasEgressOnlyGateway(v *VPC) bool {
	return slices.ContainsFunc(recordsOf(st.egressOnly, v.Account), func(g *Gateway) bool { return g.VPC == v.ID })
}

// CreateEgressOnlyGateway creates an egress-only internet gateway. A VPC has at most one.
func (s *Service) CreateEgressOnlyGateway(
	ctx context.Context, account, vpc string, tagged tags.Set, tok idempotency.Token,
) (*Gateway, error) {
	const op = "network.CreateEgressOnlyGateway"
	id, err := s.createIdempotent(ctx, op, account, tok, func(tx *Tx) (string, error) {
		st := tx.state()
		v, err := tx.ownVPC(vpc)
		if err != nil {
			return "", err
		}
		if st.hasEgressOnlyGateway(v) {
			return "", exceeded("EgressOnlyInternetGatewayLimitExceeded",
				"Network %s already has an egress-only internet gateway.", vpc)
		}
		g := &Gateway{ID: ids.New(ids.EgressOnlyGateway), Account: account, VPC: vpc, Created: tx.now}
		// Rewrite the VPC unchanged, so that concurrent creations conflict.
		touch(tx, st.vpcs, vpc)
		create(tx, st.egressOnly, g.ID, g)
		tx.tag(g.ID, tagged)
		return g.ID, nil
	})
	if err != nil {
		return nil, err
	}
	return created(s, id, egressOnlyTable)
}

// DeleteEgressOnlyGateway deletes an egress-only internet gateway. Routes to the gateway become black holes.
func (s *Service) DeleteEgressOnlyGateway(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteEgressOnlyGateway", account, func(tx *Tx) error {
		_, err := getOwned(tx, tx.state().egressOnly, id, read)
		drop(tx, tx.state().egressOnly, id)
		tx.untag(id)
		return err
	})
}
