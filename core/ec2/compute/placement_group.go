package compute

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// EC2's limits: groups of an account, and partitions of a group.
const maxGroups, maxPartitions = 500, 7

// CreatePlacementGroup creates a group with the name, strategy and partitions of g.
func (s *Service) CreatePlacementGroup(
	ctx context.Context, account string, g records.PlacementGroup, tagged tags.Set,
) (*records.PlacementGroup, error) {
	switch kind, isID := ids.KindOf(g.Name); {
	case g.Name == "" || len(g.Name) > 255 || strings.ContainsFunc(g.Name, func(r rune) bool {
		return r < ' ' || r > '~'
	}):
		return nil, records.InvalidValuef("The name of a placement group must have 1 to 255 ASCII characters.")
	case isID && kind == ids.PlacementGroup: // an IAM policy could mistake the name for another group's ID
		return nil, records.InvalidValuef("The name of a placement group must not have the form of an ID.")
	case g.Strategy == "partition" && (g.Partitions < 1 || g.Partitions > maxPartitions):
		return nil, records.InvalidValuef("The partition count must be between 1 and %d.", maxPartitions)
	}
	g.ID = ids.New(ids.PlacementGroup)
	return &g, s.store.Update(ctx, "compute.CreatePlacementGroup", func(v kv.View, b *kv.Batch) error {
		if _, err := v.Get(records.GroupNameRow(account, g.Name)); !errors.Is(err, kv.ErrNotFound) {
			return cmp.Or[error](err, errs.New(errs.Conflict, records.GroupDuplicate,
				"The placement group '%s' already exists.", g.Name))
		}
		if n, err := records.GetCounter(v, records.GroupCountRow(account)); err != nil || n >= maxGroups {
			return cmp.Or[error](err, errs.New(errs.Limit, records.GroupLimit,
				"The maximum number of placement groups (%d) has been reached.", maxGroups))
		}
		// Revision 0 requires that the name is still unused at commit.
		b.IfRevision(records.GroupNameRow(account, g.Name), 0)
		b.Put(records.GroupNameRow(account, g.Name), []byte(g.ID))
		b.Put(records.GroupRow(account, g.ID), records.Schema.Encode(&g))
		b.IfCounterAtMost(records.GroupCountRow(account), maxGroups)
		b.Add(records.GroupCountRow(account), 1)
		tags.Put(b, account, g.ID, tagged)
		return nil
	})
}

// DeletePlacementGroup deletes a group whose instances are all terminated.
func (s *Service) DeletePlacementGroup(ctx context.Context, account, name string) error {
	return s.store.Update(ctx, "compute.DeletePlacementGroup", func(v kv.View, b *kv.Batch) error {
		g, err := s.store.Begin(v, b, account).FindGroup(records.Placement{Name: name})
		if err != nil {
			return err
		}
		if g.Instances > 0 {
			return errs.New(errs.Conflict, records.GroupInUse,
				"The placement group '%s' is in use and may not be deleted.", name)
		}
		b.IfRevision(records.GroupRow(account, g.ID), g.Revision)
		b.Delete(records.GroupRow(account, g.ID))
		b.Delete(records.GroupNameRow(account, name))
		b.Add(records.GroupCountRow(account), -1)
		tags.Delete(b, account, g.ID)
		return nil
	})
}

// PlacementGroups returns the groups of an account.
func (s *Service) PlacementGroups(ctx context.Context, account string) (all []*records.PlacementGroup, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		return records.Scan(v, string(records.GroupRow(account, "")), func(_ []byte, g *records.PlacementGroup) error {
			all = append(all, g)
			return nil
		})
	})
	return all, controlstore.Failed("compute.PlacementGroups", err)
}

// ModifyPlacement puts a stopped instance into a group, or into none if p names none.
func (s *Service) ModifyPlacement(ctx context.Context, account, id string, p records.Placement) error {
	_, err := s.changeAll(ctx, "compute.ModifyPlacement", account, []string{id}, func(
		tx *records.Tx, i *records.Instance,
	) (bool, error) {
		if i.State != records.Stopped {
			return false, errs.New(errs.Conflict, records.IncorrectState,
				"The instance '%s' is not in the 'stopped' state.", i.ID).On(i.ID)
		}
		return true, placement.JoinGroup(tx, i, p)
	})
	return err
}
