package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// Run takes the scheduled backups, on one node of a cluster, until ctx is done.
func (s *Service) Run(ctx context.Context) {
	kv.Coordinate(ctx, s.cfg.Store, controller.New(controller.Config[controller.Singleton]{
		Name: "backups", Logger: s.cfg.Logger, Metrics: s.cfg.Controllers, Reconcile: s.reconcile,
		Sources: []controller.Source[controller.Singleton]{controller.OnPut(s.cfg.Store, states.Prefix)},
		// An error means that the attempt could not be recorded, so nothing else would delay the next one.
		MinBackoff: 5 * time.Second, MaxBackoff: retryAfter,
	}).Run)
}

func (s *Service) reconcile(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
	st, err := load(ctx, s.cfg.Store)
	if err != nil || st.Schedule == nil {
		return controller.Result{}, err
	}
	if s.checkOriginal() != nil {
		return controller.Result{AgainAfter: 5 * time.Second}, nil
	}
	if wait := st.Schedule.wait(time.Now()); wait > 0 {
		return controller.Result{AgainAfter: min(wait, time.Minute)}, nil // the clock may jump
	}
	r := &run{Service: s, schedule: st.Schedule}
	// Cancel the run if the operator replaces or deletes the schedule. A failed read does not cancel it.
	failure := controller.While(ctx, func(ctx context.Context) (bool, error) {
		now, err := load(ctx, s.cfg.Store)
		return s.checkOriginal() == nil && (err != nil || r.belongsTo(now)), nil
	}, func(ctx context.Context) error { return r.perform(ctx, st) })
	if ctx.Err() != nil {
		return controller.Result{}, ctx.Err()
	}
	if failure != nil {
		s.cfg.Logger.Error("the scheduled backup has failed", "place", st.Schedule.Destination, "err", failure)
	}
	return controller.Result{}, r.updateSchedule(ctx, func(c *Schedule) {
		c.Failed, c.Failure = (time.Time{}), ""
		if failure != nil {
			c.Failed = time.Now().UTC()
			c.Failure = fmt.Sprintf("%.500s", strings.Join(strings.Fields(failure.Error()), " "))
		}
	})
}

// run is one scheduled backup, with the verification and the pruning that follow.
type run struct {
	*Service
	schedule *Schedule // as it was at the beginning
	repo     *backup.Repository
}

func (r *run) belongsTo(st *state) bool {
	return st.Schedule != nil && st.Schedule.Set.Equal(r.schedule.Set)
}

// updateSchedule changes the stored schedule, unless the operator has replaced it.
func (r *run) updateSchedule(ctx context.Context, change func(*Schedule)) error {
	return update(ctx, r.cfg.Store, func(st *state) {
		if r.belongsTo(st) {
			change(st.Schedule)
		}
	})
}

func (r *run) perform(ctx context.Context, st *state) error {
	place, err := r.destinationOf(st)
	if err != nil {
		return err
	}
	t, err := place.target(r.cfg.Network)
	if err != nil {
		return err
	}
	if r.schedule.Rate != 0 {
		t = recovery.Throttled(t, place.Location, r.cfg.DataDir, r.cfg.Snapshots.Busy)
	}
	if r.repo, err = backup.Unlock(ctx, t, place.Passphrase); err != nil {
		return err
	}
	if !r.repo.Encrypted() {
		return errors.New(
			"the backup destination has no \"key\" file; check that its disk is mounted (in a cluster, on every node)")
	}
	m, err := r.backUp(ctx, place)
	if err != nil {
		return err
	}
	if err := r.updateSchedule(ctx, func(c *Schedule) { c.LastSnapshot = m.Created }); err != nil {
		return err
	}
	if err := r.maintain(ctx, m.Created); err != nil {
		return fmt.Errorf("after the backup %s was written: %w", m.ID(), err)
	}
	if !m.Complete() {
		return fmt.Errorf("%s is missing object data that could not be read; see aureole admin scrub", m.ID())
	}
	return nil
}

func (r *run) backUp(ctx context.Context, place Destination) (*backup.Manifest, error) {
	snapshot, release, err := r.Snapshot(ctx, place.String())
	if err != nil {
		return nil, err
	}
	defer release()
	o := recovery.Options{
		DataDir: r.cfg.DataDir, Keys: backup.KeysSealed, Passphrase: place.Passphrase, Rate: r.schedule.Rate,
		Log: r.cfg.Logger, BinaryVersion: r.cfg.BinaryVersion, References: References, Scheduled: true,
		Network: r.cfg.Network, TieredBlobs: TieredBlobs,
	}
	if r.schedule.IncludeTiered {
		o.ReadTiered = r.ReadTiered
	}
	m, err := recovery.Backup(ctx, r.repo, &snapshot, o)
	if err != nil || !m.Complete() {
		return m, err
	}
	r.cfg.Logger.Info("backup is complete", "id", m.ID(), "bytes", m.Bytes, "newBytes", m.NewBytes)
	return m, r.Record(ctx, Describe(m, place))
}

// maintain verifies the backups if that is due, and removes old ones. Newly found damage may be in the newest backup,
// so the old ones then stay until the next backup has replaced the damaged files.
func (r *run) maintain(ctx context.Context, made time.Time) error {
	c := r.schedule
	if c.Damaged > 0 || time.Since(c.Verified).Abs() >= c.VerifyEvery {
		report, err := r.repo.Verify(ctx, "", recovery.Pace(c.Rate, r.cfg.Snapshots.Busy))
		if err != nil {
			return err
		}
		err = r.updateSchedule(ctx, func(c *Schedule) { c.Verified, c.Damaged = time.Now().UTC(), len(report.Damage) })
		if err != nil || len(report.Damage) > c.Damaged {
			return err
		}
	}
	masterKeys, err := r.cfg.Snapshots.SyncKeys(ctx)
	if err != nil {
		return err
	}
	all, err := r.repo.List(ctx)
	if err != nil {
		return err
	}
	// Only this server's own scheduled backups may be pruned.
	drop := backupsToPrune(slices.DeleteFunc(all, func(l backup.Listed) bool {
		return l.Err != nil || !l.Manifest.Scheduled || !recovery.SignedWith(l.Manifest, masterKeys)
	}), c.Keep, made)
	if _, err := r.repo.Prune(ctx, func(l backup.Listed) bool { return !drop[l.ID] }); err != nil {
		return err
	}
	// Release the tiered data that only the pruned backups needed.
	return r.cfg.Objects.Cold.Advance(ctx, c.Destination, OldestEpoch(ctx, r.repo))
}

// backupsToPrune returns the IDs of the backups to prune. It retains the newest keep backups, and also the newest keep
// complete ones. made is the time of the backup that was just made. A later time shows a wrong clock, so that backup is
// neither counted nor pruned.
func backupsToPrune(oldestFirst []backup.Listed, keep int, made time.Time) map[string]bool {
	oldestFirst = slices.DeleteFunc(oldestFirst, func(l backup.Listed) bool { return l.Manifest.Created.After(made) })
	drop, complete := make(map[string]bool), 0
	for i, l := range slices.Backward(oldestFirst) {
		if l.Manifest.Complete() && complete < keep {
			complete++
		} else if i < len(oldestFirst)-keep {
			drop[l.ID] = true
		}
	}
	return drop
}
