package snapshot

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// maxFastRestores limits the snapshots with fast restore per account, as on EC2.
const maxFastRestores = 5

// SetFastRestore enables or disables fast restore of a snapshot in a zone.
func (s *Service) SetFastRestore(
	ctx context.Context, account, id, zone string, on bool,
) (f *records.FastRestore, err error) {
	if err := s.store.CheckHypervisor(); err != nil {
		return nil, err
	}
	if s.store.Network().ZoneID(zone) == "" {
		return nil, records.InvalidValuef("Invalid availability zone: [%.64s]", zone)
	}
	_, err = s.changeSnapshot(ctx, "compute.SetFastRestore", account, id, func(
		tx *records.Tx, p *records.Snapshot,
	) error {
		f = &records.FastRestore{From: *p.Content(), Zone: zone, RequestedAt: records.Millis(tx.Now)}
		snapshots := map[string]bool{id: true}
		err := records.Scan(tx.View, records.FastRestorePrefix+account, func(
			_ []byte, have *records.FastRestore,
		) error {
			snapshots[have.From.Snapshot] = true
			if have.From.Snapshot == id && have.Zone == zone {
				f = have
			}
			return nil
		})
		switch {
		case err != nil:
			return err
		case !on:
			tx.Batch.Delete(records.FastRestoreRow(account, id, zone))
			return nil
		// Fast restore was already requested in this zone.
		case f.Host != "":
			return nil
		case p.Key.Encrypted():
			return records.Unsupportedf("Fast snapshot restore is not supported for encrypted snapshots. Their " +
				"volumes can be used while they initialize.")
		case len(snapshots) > maxFastRestores:
			return errs.New(errs.Limit, "ResourceLimitExceeded",
				"An account can enable fast snapshot restore for at most %d snapshots.", maxFastRestores)
		}
		if f.Host, err = placement.VolumeHost(tx, zone, p.SizeGiB, false); err != nil {
			return err
		}
		tx.Batch.Put(records.FastRestoreRow(account, id, zone), records.Schema.Encode(f))
		return p.CheckReadable(tx.Now)
	})
	return f, err
}

// DisableFastRestore records that the host of a fast restore cannot read its snapshot.
func (s *Service) DisableFastRestore(ctx context.Context, f *records.FastRestore) error {
	_, err := s.SetFastRestore(ctx, f.From.Account, f.From.Snapshot, f.Zone, false)
	return err
}

// FastRestores returns the fast restores of an account, or of all accounts if account is empty. A compute-only host
// gets only its own.
func (s *Service) FastRestores(ctx context.Context, account string) (all []*records.FastRestore, err error) {
	err = s.store.ShareView(ctx, func(v kv.View) error {
		return records.Scan(v, records.FastRestorePrefix+account, func(_ []byte, f *records.FastRestore) error {
			all = append(all, f)
			return nil
		})
	})
	return all, controlstore.Failed("compute.FastRestores", err)
}

// FastRestoreEnabled records that the host has its copy of a snapshot.
func (s *Service) FastRestoreEnabled(ctx context.Context, f records.FastRestore) error {
	return s.store.Update(ctx, "compute.FastRestoreEnabled", func(v kv.View, b *kv.Batch) error {
		row := records.FastRestoreRow(f.From.Account, f.From.Snapshot, f.Zone)
		val, err := v.Get(row)
		if err == nil {
			f.Enabled = records.Millis(time.Now())
			b.IfRevision(row, val.Revision)
			b.Put(row, records.Schema.Encode(&f))
		}
		return records.IgnoreNotFound(err)
	})
}

func dropFastRestores(tx *records.Tx, snapshot string) {
	rows := records.PrefixRange(records.FastRestorePrefix + tx.Account + snapshot)
	tx.Batch.DeleteRange(rows.Lower, rows.Upper)
}
