package records

import (
	"cmp"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// GroupInTx is a placement group with one transaction's changes. The commit fails if the group was changed
// concurrently, so two launches cannot both take the last free host.
type GroupInTx struct {
	PlacementGroup
	Revision kv.Index
}

// Neighbors returns the hosts that a further instance of the group should be placed on, and the hosts that it must
// avoid. A partition prefers the hosts that it already uses, so that hosts are left for the other partitions.
func (g *PlacementGroup) Neighbors(partition int) (near, avoid []string) {
	for _, at := range g.Places {
		if g.Strategy == "spread" || at.Partition != partition {
			avoid = append(avoid, at.Host)
		} else {
			near = append(near, at.Host)
		}
	}
	return near, avoid
}

// Group returns the placement group with the given id. Finish writes the group, with the changes made to it.
func (tx *Tx) Group(id string) (*GroupInTx, error) {
	if n := slices.IndexFunc(tx.groups, func(g *GroupInTx) bool { return g.ID == id }); n >= 0 {
		return tx.groups[n], nil
	}
	g := new(GroupInTx)
	var err error
	if g.Revision, err = Get(tx.View, GroupRow(tx.Account, id), &g.PlacementGroup); err != nil {
		return nil, cmp.Or(IgnoreNotFound(err), UnknownGroup(id))
	}
	tx.groups = append(tx.groups, g)
	return g, nil
}

// FindGroup is like Group, for the group that p names by its id or by its name.
func (tx *Tx) FindGroup(p Placement) (*GroupInTx, error) {
	if p.Group != "" {
		return tx.Group(p.Group)
	}
	if len(p.Name) > 255 {
		return nil, UnknownGroup(p.Name)
	}
	id, err := tx.View.Get(GroupNameRow(tx.Account, p.Name))
	if err != nil {
		return nil, cmp.Or(IgnoreNotFound(err), UnknownGroup(p.Name))
	}
	return tx.Group(string(id.Data))
}

// updateGroups updates the instance counts of placement groups.
func (tx *Tx) updateGroups(before, after *Instance) error {
	// Skip the update if neither group membership nor hosts have changed. before is nil for a new instance.
	if before != nil && before.Placement == after.Placement && after.State != Terminated &&
		slices.Equal(before.reservedHosts(), after.reservedHosts()) {
		return nil
	}
	return errors.Join(tx.countInGroup(before, -1), tx.countInGroup(after, 1))
}

func (tx *Tx) countInGroup(i *Instance, delta int) error {
	if i == nil || i.Placement.Group == "" || i.State == Terminated {
		return nil
	}
	g, err := tx.Group(i.Placement.Group)
	if err != nil {
		return err
	}
	g.Instances, g.Zone = g.Instances+delta, i.Zone
	for _, host := range i.reservedHosts() {
		n := slices.IndexFunc(g.Places, func(at GroupPlace) bool {
			return at.Host == host && at.Partition == i.Placement.Partition
		})
		if n < 0 {
			n, g.Places = len(g.Places), append(g.Places, GroupPlace{Host: host, Partition: i.Placement.Partition})
		}
		if g.Places[n].Instances += delta; g.Places[n].Instances == 0 {
			g.Places = slices.Delete(g.Places, n, n+1)
		}
	}
	return nil
}
