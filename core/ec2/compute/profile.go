package compute

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// SetProfile replaces the instance profile of an instance, if association is the id of its current one. An empty
// association means that it must have none, and a nil profile removes it. SetProfile returns the instance before and
// after.
func (s *Service) SetProfile(
	ctx context.Context, account, id, association string, p *records.Profile,
) (before, after *records.Instance, err error) {
	err = s.store.Update(ctx, "compute.SetProfile", func(v kv.View, b *kv.Batch) error {
		found, err := records.FindInstances(v, account, []string{id})
		if err != nil {
			return err
		}
		before, after = new(*found[0].Instance), found[0].Instance
		switch have := before.ActiveProfile(); {
		case association != "" && (have == nil || have.Association != association):
			return ids.NotFound(ids.IAMProfileAssociation, association)
		case association == "" && have != nil:
			return errs.New(errs.Conflict, "IncorrectState", "There is an existing association for instance %s", id)
		case p != nil && before.State != records.Running && before.State != records.Stopped:
			return errs.New(errs.Conflict, records.IncorrectState,
				"The instance '%s' is not in the 'running' or 'stopped' states.", id)
		}
		after.Profile = p.Associate()
		tx := s.store.Begin(v, b, account)
		if err := tx.PutInstance(before, found[0].Revision, after); err != nil {
			return err
		}
		return tx.Finish()
	})
	return before, after, err
}
