package secret

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Schedule schedules a secret for deletion, and returns the end of its recovery window. A window that has begun is left
// unchanged.
func (svc *Service) Schedule(tx table.Tx, s *Secret, days int64) (time.Time, error) {
	if end, err := deletions.Load(tx, s.Name); end != nil || err != nil {
		return opt.Value(end), err
	}
	// Count from the upper bound on the current time, so that a slow clock cannot shorten the window.
	end := kv.TimeOf(svc.Tables.KV).Latest.UTC().AddDate(0, 0, int(days))
	if err := deletions.Put(tx, s.Name, &end); err != nil {
		return end, err
	}
	s.Deleted = now()
	return end, s.Save(tx)
}

// Restore cancels the deletion of a secret.
func (s *Secret) Restore(tx table.Tx) error {
	tx.Batch.Delete(deletions.Key(s.Account, s.Name))
	s.Deleted = time.Time{}
	return s.Save(tx)
}

// Delete deletes a secret with all its versions.
func (s *Secret) Delete(tx table.Tx) error {
	for _, v := range s.Versions {
		tx.Batch.Delete(values.Key(s.Account, s.valueName(v.ID)))
	}
	tx.Batch.Delete(deletions.Key(s.Account, s.Name))
	return secrets.Delete(tx, s.Name)
}

// Sweep deletes the secrets whose recovery windows have ended by a time, and records how many secrets remain. It reads
// one key of each account with secrets, and the scheduled deletions. It leaves closed accounts alone.
func (svc *Service) Sweep(ctx context.Context, at time.Time, closed func(string) bool, to *metric.Recorder) error {
	var accounts []string
	failed := svc.Tables.View(ctx, func(v kv.View) error {
		it := v.Scan(kv.ScanOptions{Lower: secrets.Key("", ""), Upper: keys.PrefixEnd(secrets.Key("", ""))})
		for ok := it.First(); ok; {
			account := controlstore.AccountInKey(it.Key())
			accounts, ok = append(accounts, account), it.SeekGE(keys.PrefixEnd(secrets.Key(account, "")))
		}
		return it.Close()
	})
	for _, account := range slices.DeleteFunc(accounts, closed) {
		failed = errors.Join(failed, svc.deleteDue(ctx, account, at), svc.recordCount(ctx, account, to))
	}
	return failed
}

func (svc *Service) deleteDue(ctx context.Context, account string, at time.Time) (err error) {
	// Each transaction deletes one secret.
	for after, more := "", true; more && err == nil; {
		rest := table.Range{After: after}
		err = svc.Tables.Update(ctx, account, func(tx table.Tx) error {
			for row, err := range deletions.List(tx.View, account, rest) {
				if err != nil {
					return err
				} else if row.Record.After(at) || controller.Suspended(ctx, account, deletionWork+row.Name) {
					continue
				}
				after = row.Name
				s, err := secrets.Load(tx, row.Name)
				if s == nil {
					return err
				}
				return s.Delete(tx)
			}
			more = false
			return nil
		})
	}
	return err
}

func (svc *Service) recordCount(ctx context.Context, account string, to *metric.Recorder) error {
	n, err := svc.Tables.Quotas.Used(ctx, account, secrets.Quota)
	if err == nil {
		source := metric.SourceOf(account, "AWS/SecretsManager", "Class", "None")
		source.Dimensions = append(source.Dimensions, []metric.Dimension{
			{Name: "Resource", Value: "SecretCount"}, {Name: "Service", Value: "Secrets Manager"},
			{Name: "Type", Value: "Resource"},
		}...)
		to.Record(source, time.Now(), metric.One("ResourceCount", "None", float64(n)))
	}
	return err
}
