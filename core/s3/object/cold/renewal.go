package cold

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Nobody can remove a compliance retention in the remote tier, and the operator pays for that tier. So a tenant's
// retention is not copied in full, but extended in steps. The invariants:
//
//   - A compliance retention in the remote tier is never shortened, even if it is longer than a step.
//   - While the remote retention expires before the version's own, a renewal (tagRenewal) is scheduled renewalLead
//     before it expires.
//
// Governance retentions are copied in full, because the operator can bypass them.
const (
	lockStep    = 360 * 24 * 60 * 60 // seconds
	renewalLead = lockStep / 2       // minimum time that remote data stays locked if this server is lost
)

func renewalKey(due int64, work []byte) []byte {
	return rowKey(tagRenewal, keys.AppendUint64(nil, uint64(max(due, 0))), work)
}

// planLock returns the lock for a tiered copy whose current lock is have, and schedules its renewal if it needs one.
func (m *move) planLock(ctx context.Context, have Lock) (Lock, error) {
	next, now := m.version.Lock, kv.TimeOf(m.cfg.Store).Latest.Unix()
	if !next.Compliance || next.Until <= now+lockStep {
		return next, nil
	}
	next.Until = now + lockStep
	// The current remote retention is not due for renewal yet, so keep it.
	if have.Compliance && have.Until > now+renewalLead {
		next.Until = have.Until
	}
	if next.Until >= m.version.Lock.Until {
		return next, nil
	}
	var b kv.Batch
	b.Put(renewalKey(next.Until-renewalLead, m.name.key(tagWork)), []byte{rows.Schema})
	return next, m.commit(ctx, m.shard, &b)
}

// renewLocks extends the locks of a shard that are due. It bypasses the queue of moves, which may have a long backlog.
// It also runs for closed accounts and during clock skew, because it only adds protection.
func (s *Service) renewLocks(ctx context.Context, shard kv.Shard) (controller.Result, error) {
	due := kv.ScanOptions{Lower: rowKey(tagRenewal), Upper: renewalKey(kv.TimeOf(s.cfg.Store).Latest.Unix(), nil)}
	return controller.Result{}, s.walk(ctx, shard, due, func(_ *settings, entry row) error {
		// The work queue key follows the due time.
		m, err := s.newMove(ctx, shard, entry.key[len(due.Upper):])
		if err != nil {
			return err
		}
		if m.version != nil && !m.version.Body.IsZero() {
			if err := m.lock(ctx, m.version.Body); err != nil {
				return err
			}
		}
		var b kv.Batch
		b.IfRevision(entry.key, entry.Revision)
		b.Delete(entry.key)
		return s.commit(ctx, shard, &b)
	})
}
