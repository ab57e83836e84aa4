package network

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// CreateRouteTable creates a route table that has only the local routes.
func (s *Service) CreateRouteTable(
	ctx context.Context, account, vpc string, tagged tags.Set, tok idempotency.Token,
) (*RouteTable, error) {
	id, err := s.createIdempotent(ctx, "network.CreateRouteTable", account, tok, func(tx *Tx) (string, error) {
		st := tx.state()
		if _, err := tx.inVPC(vpc); err != nil {
			return "", err
		}
		if err := tx.quota(vpc, quotaTables, st.inVPC.tables.count(vpc), s.limit.RouteTablesPerVPC, LimitRouteTables,
			"The maximum number of route tables has been reached."); err != nil {
			return "", err
		}
		t := &RouteTable{ID: ids.New(ids.RouteTable), Account: account, VPC: vpc, Created: tx.now}
		// The reference count keeps the VPC from being deleted.
		tx.use(vpc, 1)
		create(tx, st.tables, t.ID, t)
		tx.tag(t.ID, tagged)
		return t.ID, nil
	})
	if err != nil {
		return nil, err
	}
	return created(s, id, func(st *state) *table[RouteTable] { return st.tables })
}

func (tx *Tx) ownTable(id string) (*RouteTable, error) {
	return getOwned(tx, tx.state().tables, id, read[RouteTable])
}

// DeleteRouteTable deletes a route table. It fails for a main route table and for one that is associated with a subnet.
func (s *Service) DeleteRouteTable(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteRouteTable", account, func(tx *Tx) error {
		st := tx.state()
		t, err := tx.ownTable(id)
		if err != nil {
			return err
		}
		vpc, err := tx.ownVPC(t.VPC) // the VPC may make this table its main one meanwhile
		if err != nil {
			return err
		}
		if vpc.MainTable == id || st.withTable.count(id) > 0 {
			return dependency(id, "routeTable")
		}
		tx.requireUnused(id)
		drop(tx, st.tables, id)
		tx.use(t.VPC, -1)
		tx.count(quotaOf(t.VPC, quotaTables), -1)
		tx.untag(id)
		return nil
	})
}

// AssociateRouteTable associates a subnet with a route table. It returns the id of the association.
func (s *Service) AssociateRouteTable(ctx context.Context, account, id, subnet string) (string, error) {
	assoc := ids.New(ids.RouteTableAssociation)
	err := s.change(ctx, "network.AssociateRouteTable", account, func(tx *Tx) error {
		st := tx.state()
		// With require, the commit fails if the record is deleted meanwhile; with read, if it changes at all.
		t, err := getOwned(tx, st.tables, id, require[RouteTable])
		if err != nil {
			return err
		}
		sub, err := getOwned(tx, st.subnets, subnet, read[Subnet])
		if err != nil {
			return err
		}
		if t.VPC != sub.VPC {
			return invalid("Route table %s and subnet %s belong to different networks", id, subnet)
		}
		if sub.RouteTable != "" {
			return fail(AlreadyAssociated,
				"the specified association for route table %s conflicts with an existing association", id).On(subnet)
		}
		c := *sub
		c.RouteTable, c.RouteAssociate = id, assoc
		update(tx, st.subnets, subnet, &c)
		tx.use(id, 1)
		return nil
	})
	return assoc, err
}

// tableAssociation returns the subnet or the VPC that has the given association with a route table.
func (tx *Tx) tableAssociation(assoc string) (*Subnet, *VPC, error) {
	if err := checkID(ids.RouteTableAssociation, assoc); err != nil {
		return nil, nil, err
	}
	st := tx.state()
	holder := st.associations[assoc]
	if sub := read(tx, st.subnets, holder); sub != nil && sub.Account == tx.account {
		return sub, nil, nil
	}
	if vpc := read(tx, st.vpcs, holder); vpc != nil && vpc.Account == tx.account {
		return nil, vpc, nil
	}
	return nil, nil, ids.NotFound(ids.RouteTableAssociation, assoc)
}

// DisassociateRouteTable removes the association of a subnet, which then uses the main route table.
func (s *Service) DisassociateRouteTable(ctx context.Context, account, assoc string) error {
	return s.change(ctx, "network.DisassociateRouteTable", account, func(tx *Tx) error {
		sub, vpc, err := tx.tableAssociation(assoc)
		if err != nil {
			return err
		}
		if vpc != nil {
			return invalid("cannot disassociate the main route table association %s", assoc)
		}
		c := *sub
		c.RouteTable, c.RouteAssociate = "", ""
		update(tx, tx.state().subnets, c.ID, &c)
		tx.use(sub.RouteTable, -1)
		return nil
	})
}

// ReplaceTableAssociation associates a subnet with another route table, or makes another table the main one of a VPC.
// It returns the id of the new association.
func (s *Service) ReplaceTableAssociation(ctx context.Context, account, assoc, id string) (string, error) {
	fresh := ids.New(ids.RouteTableAssociation)
	err := s.change(ctx, "network.ReplaceTableAssociation", account, func(tx *Tx) error {
		st := tx.state()
		t, err := getOwned(tx, st.tables, id, require[RouteTable])
		if err != nil {
			return err
		}
		sub, vpc, err := tx.tableAssociation(assoc)
		if err != nil {
			return err
		}
		if sub != nil {
			if sub.VPC != t.VPC {
				return invalid("Route table %s and subnet %s belong to different networks", id, sub.ID)
			}
			c := *sub
			c.RouteTable, c.RouteAssociate = id, fresh
			update(tx, st.subnets, c.ID, &c)
			tx.use(sub.RouteTable, -1)
			tx.use(id, 1)
			return nil
		}
		if vpc.ID != t.VPC {
			return invalid("Route table %s and network %s belong to different networks", id, vpc.ID)
		}
		c := *vpc
		c.MainTable, c.MainAssociate = id, fresh // the number of the VPC's other tables stays the same
		update(tx, st.vpcs, c.ID, &c)
		return nil
	})
	return fresh, err
}
