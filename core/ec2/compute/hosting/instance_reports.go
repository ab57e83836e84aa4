package hosting

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Delay records why an instance is still pending. The owner sees the text as the StateReason until the instance runs.
// boot is the number of the start that is delayed; Delay changes nothing if the instance has been started again since.
func (s *Service) Delay(ctx context.Context, account, id string, boot uint32, text string) error {
	ctx = withReserve(ctx)
	return s.store.Update(ctx, "compute.Delay", func(v kv.View, b *kv.Batch) error {
		i, rev, err := records.GetInstance(v, account, id)
		if err != nil {
			return records.IgnoreNotFound(err)
		}
		if !i.Delay(boot, text) {
			return nil
		}
		// Only the instance's row is written, not the assignment: the host that watches assignments is the one that
		// reports this.
		row := records.InstanceRow(account, id)
		b.IfRevision(row, rev)
		b.Put(row, records.Schema.Encode(i))
		return nil
	})
}

// ReportVariables stores an instance's UEFI variables. If an image is being created from the instance, it stores them
// in the image too. It does nothing if the instance was started, stopped or migrated after seen was read.
func (s *Service) ReportVariables(ctx context.Context, seen *records.Instance, variables []byte) error {
	ctx = withReserve(ctx)
	return s.store.Update(ctx, "compute.ReportVariables", func(v kv.View, b *kv.Batch) error {
		i, rev, err := records.GetInstance(v, seen.Account, seen.ID)
		if err != nil || i.Host != seen.Host || i.Boot != seen.Boot || i.State != seen.State || !i.Source.UEFI {
			return records.IgnoreNotFound(err)
		}
		i.Source.Variables = variables
		row := records.InstanceRow(i.Account, i.ID) // without the assignment, as in Delay
		b.IfRevision(row, rev)
		b.Put(row, records.Schema.Encode(i))
		// Imaging is the ID of the image being created from the instance.
		if i.Imaging == "" {
			return nil
		}
		img, rev, err := records.GetImage(v, i.Imaging)
		if err != nil || img.State != records.ImagePending {
			return records.IgnoreNotFound(err)
		}
		img.Source.Variables = variables
		b.IfRevision(records.ImageRow(img.ID), rev)
		b.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
		return nil
	})
}

// Report applies what a host observed of an instance. The same commit makes the changes that follow from the new state,
// such as releasing addresses and capacity. A report about an instance that no longer exists changes nothing.
func (s *Service) Report(ctx context.Context, account, id string, observation records.Observation) error {
	ctx = withReserve(ctx)
	return s.store.Update(ctx, "compute.Report", func(v kv.View, b *kv.Batch) error {
		i, rev, err := records.GetInstance(v, account, id)
		if err != nil {
			return records.IgnoreNotFound(err)
		}
		// Wait for the in-memory network state to catch up, or a recently added interface would not be released.
		if err := s.store.Network().Await(ctx, rev); err != nil {
			return err
		}
		before := *i
		tx := s.store.Begin(v, b, account)
		if changed, err := observe(tx, i, observation); err != nil || !changed {
			return err
		}
		if err := tx.PutInstance(&before, rev, i); err != nil {
			return err
		}
		return tx.Finish()
	})
}

// observe applies an observation to an instance, its network and its volumes.
func observe(tx *records.Tx, i *records.Instance, observation records.Observation) (changed bool, err error) {
	before := i.State
	changed = i.Observe(tx.Now, observation)
	switch i.State {
	case before:
	case records.Terminated:
		if err = tx.Network().ReleaseInstance(i.ID); err == nil {
			err = tx.ReleaseVolumes(i)
		}
	case records.Stopped:
		err = tx.Network().StopInstance(i.ID)
	case records.Pending: // it is being restarted
		// Without capacity on the mirror's host, the instance waits for its volumes to be copied back.
		if _, err = placement.MoveOffFailedDisk(tx, i); errs.ReasonOf(err) == records.NoCapacity {
			err = nil
		}
	}
	return changed, err
}

// ReportAttachment records the outcome of a host's attempt to attach or detach the disk observed. has says whether the
// volume is now attached. An attachment that failed is removed. It changes nothing if the owner has asked for something
// else since.
func (s *Service) ReportAttachment(
	ctx context.Context, account, instance string, observed records.Disk, has bool,
) error {
	ctx = withReserve(ctx)
	return s.reportVolumes(ctx, account, []string{observed.Volume}, func(tx *records.Tx, d *records.Volume) error {
		return tx.UpdateInstance(instance, func(i *records.Instance) error {
			switch disk := i.Attachment(d.ID); {
			// The report is stale.
			case !d.AttachedTo(instance) || disk == nil || disk.State != observed.State:
			case !has:
				i.Disks = slices.DeleteFunc(i.Disks, func(x records.Disk) bool { return x.Volume == d.ID })
				d.Detach(instance)
			// The detach did not take effect.
			case disk.Leaving():
				disk.State = records.Busy
			default:
				// An empty state means attached.
				disk.State = ""
			}
			return nil
		})
	})
}

// ReportInterface records the outcome of a host's attempt to attach or detach a network interface. has says whether it
// is now attached. An attachment that failed is removed. ReportInterface changes nothing if the owner has asked for
// something else since, or if the instance has left the host on which it was seen.
func (s *Service) ReportInterface(
	ctx context.Context, seen *records.Instance, c records.InterfaceChange, has bool,
) error {
	ctx = withReserve(ctx)
	return s.store.UpdateInterfaces(ctx, seen.Account, seen.ID, func(tx *records.Tx, i *records.Instance) error {
		n := slices.Index(i.InterfaceChanges, c)
		if n < 0 || i.Host != seen.Host {
			return nil
		}
		i.InterfaceChanges = slices.Delete(i.InterfaceChanges, n, n+1)
		if has {
			// An empty state means attached.
			return tx.Network().SetAttachmentState(c.Interface, c.Attachment, "")
		}
		return tx.Network().Detach(c.Interface, c.Attachment)
	})
}
