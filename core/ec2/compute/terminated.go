package compute

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// sweepInterval is the time between two runs of ForgetTerminated.
	sweepInterval = time.Minute
	// forgetBatch is the maximum number of instances that one commit removes.
	forgetBatch = 500
)

// ForgetTerminated removes the rows of the instances that were terminated longer ago than Config.Visible.
func (s *Service) ForgetTerminated(ctx context.Context) error {
	now := s.store.Time()
	// Expiration is paused during clock skew.
	if now.Untrusted != nil {
		return nil
	}
	for {
		n := 0
		var gone [][]byte
		err := s.store.Update(ctx, "compute.ForgetTerminated", func(v kv.View, b *kv.Batch) error {
			n, gone = 0, nil
			// These rows are ordered by termination time.
			until := keys.AppendUint64([]byte(records.TerminatedPrefix),
				uint64(records.Millis(now.Earliest.Add(-s.cfg.Visible))))
			it := v.Scan(kv.ScanOptions{Lower: []byte(records.TerminatedPrefix), Upper: until})
			for ok := it.First(); ok && n < forgetBatch; ok = it.Next() {
				n++
				row := append([]byte(nil), it.Key()...)
				account, id, ok := records.SplitTerminated(row)
				if !ok {
					b.Delete(row)
					continue
				}
				forget(b, row, account, id)
				gone = append(gone, records.InstanceRow(account, id))
			}
			b.Add(records.StateRow(records.Terminated), -int64(len(gone)))
			return it.Close()
		})
		for _, row := range gone {
			s.store.EvictInstance(row)
		}
		if err != nil || n < forgetBatch {
			return err
		}
	}
}

func forget(b *kv.Batch, row []byte, account, id string) {
	b.IfExists(row) // if two nodes reap at once, only one removes the row
	b.Delete(row)
	b.Delete(records.InstanceRow(account, id))
	tags.Delete(b, account, id)
}
