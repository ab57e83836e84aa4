package closure

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrLocked is returned by [Hooks].Remove when only locked resources are left. The step that skips a resource must
// report it: a separate survey could miss a lock that expires in between, and the resource would lose its owner.
var ErrLocked = errors.New("closure: locked resources are left")

// The range of the waiting period for shared keys, as in KMS's ScheduleKeyDeletion.
const minKeyDays, maxKeyDays = 7, 30

// Delete begins the deletion of a closed account, or retries the deletion of a retained account. keyDays is the
// operator's consent to delete the account's shared keys after that many days, or 0. It does not change a waiting
// period that has begun.
//
// The error has the kind errs.Conflict if the account is not closed, or if that consent is needed and missing.
func (s *Service) Delete(ctx context.Context, account string, keyDays int) error {
	if keyDays != 0 && (keyDays < minKeyDays || keyDays > maxKeyDays) {
		return errs.New(errs.Invalid, "", "The waiting period for shared KMS keys must be %d to %d days.", minKeyDays,
			maxKeyDays)
	}
	return controlstore.Update(ctx, s.Store, "closure.Delete", func(b *kv.Batch) error {
		r, err := Read(ctx, s.Store, account)
		if err != nil || r.State == Deleting {
			return err
		}
		if r.State != Closed && r.State != Retained {
			return errs.New(errs.Conflict, "", "The account %s is not closed. Run aureole admin account close first.",
				account)
		}
		has, err := s.Survey(ctx, account)
		if err != nil {
			return err
		}
		next := r.next(Deleting, "")
		if len(has.SharedKeys) > 0 && next.KeepKeysUntil.IsZero() {
			if keyDays == 0 {
				return errs.New(errs.Conflict, "", "The account %s was not deleted, because other accounts may use its "+
					"KMS keys, such as %s, and would lose the data that these keys encrypt. To delete the keys after a "+
					"waiting period, add --delete-shared-keys-after DAYS.", account, has.SharedKeys[0])
			}
			next.KeepKeysUntil = kv.TimeOf(s.Store).Latest.UTC().AddDate(0, 0, keyDays)
		}
		return r.replace(b, next)
	})
}

// remove deletes as much of an account as it can now.
func (s *Service) remove(ctx context.Context, r *Record) error {
	// The deletion may have begun before suspension was complete, and may take long.
	if _, err := s.runAll(ctx, r.account, func(h Hooks) Step { return h.Suspend }); err != nil {
		s.Logger.Warn("an account that is being deleted is not suspended yet", "account", r.account, "err", err)
	}
	var kept []string
	if until := r.KeepKeysUntil; !until.IsZero() && !kv.TimeOf(s.Store).Passed(until) {
		kept = append(kept, "shared KMS keys until "+until.Format(time.RFC3339))
	}
	for _, h := range s.Hooks {
		// A final hook, such as IAM's, waits until nothing is retained.
		if h.Remove == nil || h.Final && kept != nil {
			continue
		}
		done, err := h.Remove(ctx, r.account)
		if errors.Is(err, ErrLocked) {
			kept = append(kept, h.Name+" with locks")
		} else if !done || err != nil {
			return errors.Join(err, s.recordProgress(ctx, r, h.Name, err))
		}
	}
	if err := s.removeRows(ctx, r.account, kept != nil); err != nil {
		return err
	}
	if kept != nil {
		return s.commit(ctx, r, r.next(Retained, strings.Join(kept, ", ")))
	}
	// A nil record deletes the closure row, which completes the deletion.
	if err := s.commit(ctx, r, nil); err != nil {
		return err
	}
	s.Logger.Info("an account was deleted", "account", r.account)
	return nil
}

// recordProgress records which resources the deletion is waiting for. failure may be nil.
func (s *Service) recordProgress(ctx context.Context, r *Record, resources string, failure error) error {
	next := *r
	next.Waiting = resources
	if failure != nil {
		next.Waiting += ": " + errs.Clip(failure.Error())
	}
	if next.Waiting == r.Waiting {
		return nil
	}
	return s.commit(ctx, r, &next)
}

// removeRows deletes an account's rows from the control shard. If retained is set, it keeps those that s.Retains
// selects.
func (s *Service) removeRows(ctx context.Context, account string, retained bool) error {
	rows, err := s.rowsOf(ctx, account)
	if err != nil {
		return err
	}
	if retained {
		rows = slices.DeleteFunc(rows, func(row string) bool { return s.Retains(account, row) })
	}
	slices.Reverse(rows) // children first: an orphaned row could not be found again
	for some := range slices.Chunk(rows, rowsPerCommit) {
		var b kv.Batch
		for _, key := range some {
			b.Delete([]byte(key))
		}
		if _, err := s.Store.Commit(ctx, kv.Control, &b); err != nil {
			return controlstore.Failed("closure.Remove", err)
		}
	}
	return nil
}
