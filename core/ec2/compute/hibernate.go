package compute

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
)

// Hibernate stops running instances and keeps their memory for the next start. A forced Stop drops it.
func (s *Service) Hibernate(ctx context.Context, account string, ids []string) ([]StateChange, error) {
	return s.changeAll(ctx, "compute.Hibernate", account, ids, func(tx *records.Tx, i *records.Instance) (bool, error) {
		if !i.CanHibernate {
			return false, errs.New(errs.Invalid, records.NoHibernation,
				"The instance '%s' is not configured for hibernation.", i.ID).On(i.ID)
		}
		if changed, err := i.Stop(tx.Now, false); !changed {
			return false, err
		}
		if i.Imaging != "" || i.DevicesChanging() {
			return false, errs.New(errs.Conflict, records.IncorrectState,
				"The instance '%s' is not ready to hibernate yet: its devices are changing.", i.ID).On(i.ID)
		}
		root, _, err := records.GetVolume(tx.View, account, i.Disks[0].Volume)
		if err != nil || !root.Key.Encrypted() { // the root volume may have been replaced since the launch
			return false, cmp.Or(err, errNotEncrypted())
		}
		i.Hibernated, i.Reason = true, records.NewReason(records.ReasonHibernate, "User initiated hibernate")
		return true, nil
	})
}

func errNotEncrypted() error {
	return errs.New(errs.Invalid, records.NoHibernation, "For hibernation, the root device volume must be encrypted.")
}
