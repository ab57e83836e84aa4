package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/backup"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// Policy describes when backups are made, verified and removed.
type Policy struct {
	Every       time.Duration `json:"every"`
	At          time.Duration `json:"at"`   // the time of day in UTC from which the periods are counted
	Keep        int           `json:"keep"` // number of complete backups
	VerifyEvery time.Duration `json:"verifyEvery"`
	Rate        int64         `json:"rate"` // read limit in bytes per second; see recovery.Pace

	IncludeTiered bool `json:"includeTiered,omitempty"` // also copy the data in remote tiers
}

const (
	day        = 24 * time.Hour
	maxPeriod  = 366 * day
	maxKeep    = 10_000
	retryAfter = 15 * time.Minute
)

func (p Policy) validate() error {
	switch {
	case min(p.Every, p.VerifyEvery) < time.Second || max(p.Every, p.VerifyEvery) > maxPeriod:
		return errors.New("the backup and verification intervals must be between a second and a year")
	case p.Keep < 1 || p.Keep > maxKeep:
		return fmt.Errorf("1 to %d backups can be kept", maxKeep)
	case p.At < 0 || p.At >= day || p.Rate < recovery.AutoRate:
		return errors.New("the time of day or the rate is out of range")
	}
	return nil
}

// Schedule is a backup policy with the results of its latest runs.
type Schedule struct {
	Policy
	Destination string    `json:"place"`
	Set         time.Time `json:"set"`                 // when the schedule was set; also serves as its ID
	Suspended   bool      `json:"suspended,omitempty"` // set by Status in an unconfirmed copy

	LastSnapshot time.Time `json:"made,omitzero"`   // snapshot time of the last backup, complete or not
	Failed       time.Time `json:"failed,omitzero"` // the end of the last run, if that has failed
	Failure      string    `json:"failure,omitempty"`
	Verified     time.Time `json:"verified,omitzero"`
	Damaged      int       `json:"damaged,omitempty"` // corrupt files found by the last verification
}

// due returns when the next backup should begin.
func (c *Schedule) due() time.Time {
	if c.LastSnapshot.IsZero() {
		return c.Set
	}
	// The next period boundary after the last snapshot, with boundaries offset by At.
	return c.LastSnapshot.Add(-c.At).Truncate(c.Every).Add(c.At + c.Every)
}

// wait returns the time until the next attempt. It ignores future timestamps left by a wrong clock.
func (c *Schedule) wait(now time.Time) (wait time.Duration) {
	if d := c.due().Sub(now); d <= c.Every {
		wait = d
	}
	if since := now.Sub(c.Failed); !c.Failed.IsZero() && since >= 0 {
		wait = max(wait, min(c.Every, retryAfter)-since)
	}
	return wait
}

// SetSchedule replaces the schedule. The destination must be empty, or encrypted with the passphrase. The first backup
// begins at once.
func (s *Service) SetSchedule(ctx context.Context, place Destination, p Policy) error {
	if err := s.checkOriginal(); err != nil {
		return err
	}
	if err := p.validate(); err != nil {
		return refused(err)
	}
	if place.Passphrase == "" {
		return errs.New(errs.Invalid, "", "scheduled backups are encrypted, and so need a passphrase")
	}
	if place.Variables["AWS_SESSION_TOKEN"] != "" {
		return errs.New(errs.Invalid, "", "a schedule needs an access key that does not expire")
	}
	t, err := place.target(s.cfg.Network)
	if err != nil {
		return refused(err)
	}
	if _, err := backup.Encrypt(ctx, t, place.Passphrase); err != nil {
		return refused(err)
	}
	secret, err := json.Marshal(place)
	if err != nil {
		return err
	}
	return update(ctx, s.cfg.Store, func(st *state) {
		next := &Schedule{Policy: p, Destination: place.String(), Set: time.Now().UTC()}
		if old := st.Schedule; old != nil && old.Destination == next.Destination {
			next.Damaged = old.Damaged
		}
		st.Schedule, st.Sealed = next, s.cfg.Sealer.Seal(states.Prefix, iam.NewSecret(string(secret)))
	})
}

// DeleteSchedule stops scheduled backups and cancels a running one. Existing backups are kept.
func (s *Service) DeleteSchedule(ctx context.Context) error {
	return update(ctx, s.cfg.Store, func(st *state) { st.Schedule, st.Sealed = nil, nil })
}

func (s *Service) destinationOf(st *state) (p Destination, _ error) {
	if st.Schedule == nil {
		return p, errs.New(errs.Invalid, "", "no backups are scheduled, so specify a destination with --from")
	}
	secret, err := s.cfg.Sealer.Open(states.Prefix, st.Sealed)
	if err == nil {
		err = json.Unmarshal([]byte(secret.Reveal()), &p)
	}
	return p, err
}
