package compute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Reasons of errors about placement groups.
const (
	GroupUnknown   errs.Reason = "InvalidPlacementGroup.Unknown"
	GroupDuplicate errs.Reason = "InvalidPlacementGroup.Duplicate"
	GroupInUse     errs.Reason = "InvalidPlacementGroup.InUse"
	GroupLimit     errs.Reason = "PlacementGroupLimitExceeded"
)

// EC2's limits: groups of an account, and partitions of a group.
const maxGroups, maxPartitions = 500, 7

// UnknownGroup returns the error for a placement group that does not exist.
func UnknownGroup(name string) error {
	return errs.New(errs.NotFound, GroupUnknown, "The placement group '%.255s' is unknown.", name)
}

// CreatePlacementGroup makes a group with the name, strategy and partitions of g.
func (s *Service) CreatePlacementGroup(ctx context.Context, account string, g PlacementGroup, tagged tags.Set) (*PlacementGroup, error) {
	switch kind, isID := ids.KindOf(g.Name); {
	case g.Name == "" || len(g.Name) > 255 || strings.ContainsFunc(g.Name, func(r rune) bool { return r < ' ' || r > '~' }):
		return nil, invalidValue("The name of a placement group has 1 to 255 ASCII characters.")
	case isID && kind == ids.PlacementGroup: // a policy would take it for the other group
		return nil, invalidValue("The name of a placement group must not have the form of an ID.")
	case g.Strategy == "partition" && (g.Partitions < 1 || g.Partitions > maxPartitions):
		return nil, invalidValue("The partition count must be between 1 and %d.", maxPartitions)
	}
	g.ID = ids.New(ids.PlacementGroup)
	return &g, s.transact(ctx, "compute.CreatePlacementGroup", func(v kv.View, b *kv.Batch) error {
		if _, err := v.Get(groupNameRow(account, g.Name)); !errors.Is(err, kv.ErrNotFound) {
			return cmp.Or[error](err, errs.New(errs.Conflict, GroupDuplicate, "The placement group '%s' already exists.", g.Name))
		}
		if n, err := counter(v, groupsRow(account)); err != nil || n >= maxGroups {
			return cmp.Or[error](err, errs.New(errs.Limit, GroupLimit, "The maximum number of placement groups (%d) has been reached.", maxGroups))
		}
		b.IfRevision(groupNameRow(account, g.Name), 0)
		b.Put(groupNameRow(account, g.Name), []byte(g.ID))
		b.Put(groupRow(account, g.ID), schema.Encode(&g))
		b.IfCounterAtMost(groupsRow(account), maxGroups)
		b.Add(groupsRow(account), 1)
		tags.Put(b, account, g.ID, tagged)
		return nil
	})
}

// DeletePlacementGroup deletes a group whose instances are all terminated.
func (s *Service) DeletePlacementGroup(ctx context.Context, account, name string) error {
	return s.transact(ctx, "compute.DeletePlacementGroup", func(v kv.View, b *kv.Batch) error {
		g, err := s.begin(v, b, account).findGroup(Placement{Name: name})
		if err != nil {
			return err
		}
		if g.Instances > 0 {
			return errs.New(errs.Conflict, GroupInUse, "The placement group '%s' is in use and may not be deleted.", name)
		}
		b.IfRevision(groupRow(account, g.ID), g.rev)
		b.Delete(groupRow(account, g.ID))
		b.Delete(groupNameRow(account, name))
		b.Add(groupsRow(account), -1)
		tags.Delete(b, account, g.ID)
		return nil
	})
}

// PlacementGroups returns the groups of an account.
func (s *Service) PlacementGroups(ctx context.Context, account string) (all []*PlacementGroup, err error) {
	err = s.view(ctx, func(v kv.View) error {
		return scan(v, string(groupRow(account, "")), func(_ []byte, g *PlacementGroup) error {
			all = append(all, g)
			return nil
		})
	})
	return all, controlstore.Failed("compute.PlacementGroups", err)
}

// ModifyPlacement puts a stopped instance into a group, or into none if p names none.
func (s *Service) ModifyPlacement(ctx context.Context, account, id string, p Placement) error {
	_, err := s.changeAll(ctx, "compute.ModifyPlacement", account, []string{id}, func(c *change, i *Instance) (bool, error) {
		if i.State != Stopped {
			return false, errs.New(errs.Conflict, IncorrectState, "The instance '%s' is not in the 'stopped' state.", i.ID).On(i.ID)
		}
		return true, c.joinGroup(i, p)
	})
	return err
}

// openGroup is a group with the changes of one commit. That commit holds only if no other has changed the group, so two
// launches cannot both take the last free host.
type openGroup struct {
	PlacementGroup
	rev kv.Index
}

func (c *change) group(id string) (*openGroup, error) {
	if n := slices.IndexFunc(c.groups, func(g *openGroup) bool { return g.ID == id }); n >= 0 {
		return c.groups[n], nil
	}
	g := new(openGroup)
	var err error
	if g.rev, err = getRecord(c.v, groupRow(c.account, id), &g.PlacementGroup); err != nil {
		return nil, cmp.Or(ignoreAbsent(err), UnknownGroup(id))
	}
	c.groups = append(c.groups, g)
	return g, nil
}

func (c *change) findGroup(p Placement) (*openGroup, error) {
	if p.Group != "" {
		return c.group(p.Group)
	}
	if len(p.Name) > 255 {
		return nil, UnknownGroup(p.Name)
	}
	id, err := c.v.Get(groupNameRow(c.account, p.Name))
	if err != nil {
		return nil, cmp.Or(ignoreAbsent(err), UnknownGroup(p.Name))
	}
	return c.group(string(id.Data))
}

// joinGroup gives an instance the placement that a request asks for, by the id or the name of a group.
func (c *change) joinGroup(i *Instance, p Placement) (err error) {
	g := new(openGroup)
	if p.Group != "" || p.Name != "" {
		if g, err = c.findGroup(p); err != nil {
			return err
		}
	}
	if p.Partition < 0 || p.Partition > g.Partitions {
		return invalidValue("The placement group has no partition %d.", p.Partition)
	}
	if p.Partition == 0 && g.Partitions > 0 {
		used := make([]int, g.Partitions)
		for _, at := range g.Places {
			used[at.Partition-1] += at.Instances
		}
		p.Partition = 1 + slices.Index(used, slices.Min(used))
	}
	if g.Strategy == "cluster" && g.Instances > 0 {
		if i.Zone = cmp.Or(i.Zone, g.Zone); i.Zone != g.Zone {
			return invalidValue("The cluster placement group '%s' is in the Availability Zone %s.", g.Name, g.Zone)
		}
	}
	i.Placement = Placement{Group: g.ID, Name: g.Name, Partition: p.Partition}
	return nil
}

// neighbours returns the hosts that a further instance should go to, and those that it must not. A partition keeps to its
// hosts, so that some are left for the others.
func (g *PlacementGroup) neighbours(partition int) (near, apart []string) {
	for _, at := range g.Places {
		if g.Strategy == "spread" || at.Partition != partition {
			apart = append(apart, at.Host)
		} else {
			near = append(near, at.Host)
		}
	}
	return near, apart
}

// placeInGroup keeps the counts of groups.
func (c *change) placeInGroup(before, after *Instance) error {
	if before != nil && before.Placement == after.Placement && after.State != Terminated && slices.Equal(before.rooms(), after.rooms()) {
		return nil
	}
	return errors.Join(c.countInGroup(before, -1), c.countInGroup(after, 1))
}

func (c *change) countInGroup(i *Instance, delta int) error {
	if i == nil || i.Placement.Group == "" || i.State == Terminated {
		return nil
	}
	g, err := c.group(i.Placement.Group)
	if err != nil {
		return err
	}
	g.Instances, g.Zone = g.Instances+delta, i.Zone
	for _, host := range i.rooms() {
		n := slices.IndexFunc(g.Places, func(at Place) bool { return at.Host == host && at.Partition == i.Placement.Partition })
		if n < 0 {
			n, g.Places = len(g.Places), append(g.Places, Place{Host: host, Partition: i.Placement.Partition})
		}
		if g.Places[n].Instances += delta; g.Places[n].Instances == 0 {
			g.Places = slices.Delete(g.Places, n, n+1)
		}
	}
	return nil
}
