package backups

import (
	"context"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/backup"
)

// Status is the backup status of a server.
type Status struct {
	Last     *Backup   `json:"last"`     // the last complete backup, scheduled or not; nil if there is none
	Schedule *Schedule `json:"schedule"` // nil if there is none
}

// Backup describes a complete backup.
type Backup struct {
	ID          string    `json:"id"`
	Time        time.Time `json:"time"` // time of its snapshot
	Destination string    `json:"place"`
	// OldestEpoch is the lowest epoch among the destination's backups, or 0 if unknown; see [OldestEpoch].
	OldestEpoch int64 `json:"oldestEpoch,omitempty"`
	// TieredBytes is the data in remote tiers, which the backup refers to but does not contain.
	TieredBytes int64 `json:"tieredBytes,omitempty"`
}

// Describe returns the description of a backup at a destination.
func Describe(m *backup.Manifest, at Destination) Backup {
	return Backup{ID: m.ID(), Time: m.Created, Destination: at.String(), TieredBytes: m.OmittedBytes}
}

// Status returns the last good backup and the schedule.
func (s *Service) Status(ctx context.Context) (Status, error) {
	st, err := load(ctx, s.cfg.Store)
	if err != nil {
		return Status{}, err
	}
	if st.Schedule != nil {
		st.Schedule.Suspended = s.checkOriginal() != nil
	}
	return st.Status, nil
}

// Record records that a backup is complete.
func (s *Service) Record(ctx context.Context, b Backup) error {
	if b.ID == "" || b.Destination == "" || b.Time.IsZero() {
		return errs.New(errs.Invalid, "", "a backup must have an ID, a time and a destination")
	}
	// Release the tiered data that the destination's backups no longer need.
	if err := s.cfg.Objects.Cold.Advance(ctx, b.Destination, b.OldestEpoch); err != nil {
		return err
	}
	return update(ctx, s.cfg.Store, func(st *state) { st.Last = &b })
}

// Problems returns problems with scheduled backups, each with its remedy. Having no schedule is not a problem.
func (s *Service) Problems(ctx context.Context) ([]string, error) {
	status, err := s.Status(ctx)
	if err != nil {
		return nil, err
	}
	return status.problems(time.Now()), nil
}

func (s Status) problems(now time.Time) (all []string) {
	c := s.Schedule
	switch {
	case c == nil, c.Suspended: // an unconfirmed copy is a problem of its own
		return nil
	case c.Failure != "":
		all = append(all, fmt.Sprintf("the scheduled backup to %s has failed, and will be retried: %s", c.Destination,
			c.Failure))
	case now.Sub(c.due()) > max(c.Every/2, time.Hour):
		all = append(all, fmt.Sprintf("the backup to %s that was due at %s is not complete: see the log, or set the "+
			"schedule with a higher --rate", c.Destination, c.due().UTC().Format(time.RFC3339)))
	}
	if c.Damaged > 0 {
		all = append(all, fmt.Sprintf("%d files of the backups in %s are damaged: the next backup rewrites the data "+
			"that the server still has; aureole backup verify lists the affected backups", c.Damaged, c.Destination))
	}
	return all
}
