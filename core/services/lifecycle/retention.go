package lifecycle

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// copyWait is how long a backup is kept beyond its retention because its copy has not begun.
const copyWait = 7 * day

func (b *backup) timeIsUp(now kv.Time) bool { return !b.expires.IsZero() && now.Passed(b.expires) }

// expired returns the backups of a policy that are to be deleted. backups has the newest first.
func (p *Policy) expired(backups []*backup, targets map[string]*target, now kv.Time) (all []*backup) {
	// Delete nothing while clock skew is suspected.
	if now.Untrusted != nil {
		return nil
	}
	// Per series (schedule and target): complete backups kept so far, and the latest run.
	newer, lastRun := map[series]int{}, map[series]int64{}
	for _, b := range backups {
		s, ends := p.schedule(b.schedule), false
		lastRun[b.series] = max(lastRun[b.series], b.run)
		switch {
		case s == nil, b.pending(): // as in AWS, a schedule that is renamed or removed leaves its backups
		case b.failure() != "" && !b.has((*part).complete):
			// Failed backups of the latest run are kept to count its attempts.
			ends = newer[b.series] > 0 || b.run < lastRun[b.series]
		case p.Enabled && s.Copy != nil && b.complete() && b.awaitsCopy(now):
		case !b.expires.IsZero():
			abandoned := p.ExtendDeletion && (!p.Enabled || targets[b.target] == nil)
			// The newest complete backup outlives its expiration, unless it is abandoned.
			ends = b.timeIsUp(now) && (newer[b.series] > 0 || abandoned)
		case s.Count > 0:
			ends = newer[b.series] >= s.Count
		default: // created while the schedule used count-based retention
			ends = newer[b.series] > 0 && now.Passed(s.Age.after(b.created()))
		}
		if ends {
			all = append(all, b)
		} else if b.complete() {
			newer[b.series]++
		}
	}
	return all
}

func (b *backup) awaitsCopy(now kv.Time) bool {
	for _, p := range b.partsToCopy() {
		state := p.tag(copyTag)
		if state == copyStarted || state == copyWaiting && !now.Passed(p.created.Add(copyWait)) {
			return true
		}
	}
	return false
}

// expiredCopies returns the copies that are to be deleted. copies has the highest run first.
//
// For each schedule and target, it keeps the complete copy with the highest run number and the one with the latest
// timestamp. They differ only if the source has had a wrong clock, or was restored from a backup.
func expiredCopies(copies []*backup, now kv.Time) (all []*backup) {
	byRun, byTime := map[series]*backup{}, map[series]*backup{}
	for _, b := range copies {
		switch {
		case !b.complete():
		case byRun[b.series] == nil:
			byRun[b.series], byTime[b.series] = b, b
		case b.parts[0].tag(timeTag) > byTime[b.series].parts[0].tag(timeTag):
			byTime[b.series] = b
		}
	}
	for _, b := range copies {
		newest := byRun[b.series]
		replaced := newest != nil && b != newest && b != byTime[b.series] && b.run <= newest.run
		if b.timeIsUp(now) && !b.pending() && (replaced || !b.has((*part).complete)) {
			all = append(all, b)
		}
	}
	return all
}

// reconcileExpiry deletes the expired copies of a policy of the paired region, or the expired backups of a deleted
// policy. It does not need the paired region.
func (s *Service) reconcileExpiry(ctx context.Context, account, id string) (time.Duration, error) {
	e, revision, err := expiries.Read(s.cfg.Records.Latest(ctx), account, id)
	if e == nil {
		return 0, err
	}
	copies, now := e.Source != s.cfg.Region, s.cfg.Records.Time()
	if now.Untrusted != nil {
		return controller.ClockSkewRetry, nil
	}
	have, err := s.readInventory(ctx, account, id, e.Images, copies)
	if err != nil {
		return 0, err
	}
	if len(have.backups) == 0 {
		return 0, s.cfg.Tables.Update(ctx, account, func(tx table.Tx) error {
			// Keep the row if a new copy has rewritten it since the inventory was read.
			if _, current, err := expiries.Read(tx.View, account, id); err != nil || current != revision {
				return err
			}
			return expiries.Delete(tx, id)
		})
	}
	if copies {
		have.backups = expiredCopies(have.backups, now)
	}
	var failed problems
	a := actor{s, account, e.Role, ARN(e.Source, account, id)}
	for _, b := range have.backups {
		if b.timeIsUp(now) {
			failed.record(b.parts[0].id, a.remove(ctx, b.parts))
		}
	}
	// Only server faults and quota errors fail the reconciliation.
	return maxInterval, failed.operator
}
