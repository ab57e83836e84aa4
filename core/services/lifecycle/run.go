package lifecycle

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// maxAttempts is how many backups of a target may fail in one run.
	maxAttempts = 3
	// rebootWindow is how long after the time of a run an instance may still be rebooted for it.
	rebootWindow = time.Hour
	// maxInterval is the longest time between two reconciliations of a policy. Timers do not notice changes to the wall
	// clock.
	maxInterval = time.Hour
)

// errChanged ends a pass whose policy or status has changed meanwhile.
var errChanged = errs.New(errs.Conflict, "", "The policy has changed.")

// pass holds the state of one reconciliation of a policy, which creates, copies and expires its backups.
type pass struct {
	actor
	*inventory
	policy   *Policy
	revision kv.Index // revision of the policy
	status   *Status
	stored   []byte // the status as it was read or last written
	targets  map[string]*target
	now      time.Time
	problems problems
	busy     bool // backups or copies are under way, or deletions are paused by clock skew
}

func (s *Service) reconcilePolicy(ctx context.Context, account, id string) (time.Duration, error) {
	r, err := s.beginPass(ctx, account, id)
	if r == nil || err != nil {
		return 0, err
	}
	switch err := r.perform(ctx); {
	case errors.Is(err, errChanged):
		return time.Second, nil
	case err != nil:
		return 0, err
	case r.problems.operator != nil:
		return 0, fmt.Errorf("%s of account %s: %w", id, account, r.problems.operator)
	}
	return r.nextDelay(), nil
}

// beginPass loads a policy with its status, targets and backups. It returns nil if the policy does not exist, or is
// disabled without ExtendDeletion.
func (s *Service) beginPass(ctx context.Context, account, id string) (*pass, error) {
	rows := s.cfg.Records.Latest(ctx)
	p, revision, err := policies.Read(rows, account, id)
	if p == nil || !p.Enabled && !p.ExtendDeletion {
		return nil, err
	}
	r := &pass{actor: actor{s, account, p.Role, ARN(s.cfg.Region, account, id)}, policy: p, revision: revision,
		now: time.Now().UTC()}
	if r.status, err = StatusOf(rows, account, id); err != nil {
		return nil, err
	}
	if r.stored, err = statuses.Encode(r.status); err != nil {
		return nil, err
	}
	if r.targets, err = s.readTargets(ctx, account, &p.Plan); err != nil {
		return nil, err
	}
	r.inventory, err = s.readInventory(ctx, account, id, p.Images, false)
	return r, err
}

func (r *pass) perform(ctx context.Context) error {
	if r.policy.Enabled {
		r.beginRuns()
	}
	if err := r.save(ctx); err != nil { // persist the run number before creating backups tagged with it
		return err
	}
	_, err := r.assumeRole(ctx)
	r.status.NoRole = errs.KindOf(err) == errs.Denied
	r.problems.record("ExecutionRoleArn", err)
	if err == nil {
		if r.policy.Enabled {
			for n := range r.policy.Schedules {
				r.continueRun(ctx, &r.policy.Schedules[n])
			}
			r.sendCopies(ctx)
		}
		clock := r.cfg.Records.Time()
		r.busy = r.busy || clock.Untrusted != nil
		for _, b := range r.policy.expired(r.backups, r.targets, clock) {
			if r.current(ctx) {
				r.problems.record(b.parts[0].id, r.remove(ctx, b.parts))
			}
		}
	}
	r.status.Problem = r.problems.String()
	return r.save(ctx)
}

// current reports whether the policy is still as the pass has read it. A pass may take minutes.
func (r *pass) current(ctx context.Context) bool {
	_, revision, err := policies.Read(r.cfg.Records.Latest(ctx), r.account, r.policy.ID)
	r.problems.record(r.policy.ID, err)
	return err == nil && revision == r.revision
}

// save stores the status if it has changed.
func (r *pass) save(ctx context.Context) error {
	encoded, err := statuses.Encode(r.status)
	if err != nil || bytes.Equal(encoded, r.stored) {
		return err
	}
	defer func() { r.stored = encoded }()
	return r.cfg.Tables.Update(ctx, r.account, func(tx table.Tx) error {
		id := r.policy.ID
		if _, revision, err := policies.Read(tx.View, r.account, id); err != nil || revision != r.revision {
			return cmp.Or(err, error(errChanged))
		}
		tx.Batch.IfRevision(policies.Key(r.account, id), r.revision)
		have, err := StatusOf(tx.View, r.account, id)
		if err != nil {
			return err
		}
		if found, err := statuses.Encode(have); err != nil || !bytes.Equal(found, r.stored) {
			return cmp.Or(err, error(errChanged))
		}
		return statuses.Put(tx, id, r.status)
	})
}

// beginRuns starts a run of each schedule that is due. One run makes up for all that were missed.
func (r *pass) beginRuns() {
	before := r.status.Schedules
	r.status.Schedules = map[string]*progress{}
	for _, s := range r.policy.Schedules {
		p := before[s.Name]
		if p == nil || p.Timing != s.Timing {
			p = s.Timing.begin(r.now)
		}
		if !p.Next.IsZero() && !r.now.Before(p.Next) {
			r.status.Runs++
			p.Run, p.Began, p.Waiting = r.status.Runs, r.now, nil
			for _, id := range slices.Sorted(maps.Keys(r.targets)) {
				// A default policy skips targets that something else has backed up within its interval.
				recent := r.now.Sub(r.latest[id]) < time.Duration(s.Timing.Hours)*time.Hour
				if r.targets[id].selected && !(r.policy.Default && recent) {
					p.Waiting = append(p.Waiting, id)
				}
			}
		}
		p.Next = s.Timing.next(p.Anchor, r.now) // also if the clock was set back
		r.status.Schedules[s.Name] = p
	}
}

// continueRun creates the backups that are still missing from a schedule's last run.
func (r *pass) continueRun(ctx context.Context, s *Schedule) {
	p, attempts := r.status.Schedules[s.Name], map[string][]*backup{}
	for _, b := range r.backups {
		r.busy = r.busy || b.pending()
		if b.run == p.Run {
			attempts[b.target] = append(attempts[b.target], b)
		}
	}
	p.Waiting = slices.DeleteFunc(p.Waiting, func(id string) bool {
		t := r.targets[id]
		return t == nil || !t.selected || slices.ContainsFunc(attempts[id], (*backup).complete)
	})
	// It is too late if no scheduled time falls within the last rebootWindow.
	tooLate := r.policy.Reboot && s.Timing.next(p.Anchor, r.now.Add(-rebootWindow)).After(r.now)
	for _, id := range p.Waiting {
		switch made := attempts[id]; {
		case slices.ContainsFunc(made, (*backup).pending):
		case len(made) >= maxAttempts:
			r.problems.record(id, errs.New(errs.Internal, "", "%s", made[0].failure()))
		case tooLate:
			r.problems.record(id, Invalidf(
				"The last run was missed, and it is too late to reboot the instance for it."))
		case r.targets[id].host != "" && r.cfg.Unreachable(r.targets[id].host):
			// The call would fail slowly, and hold up the other targets.
			r.problems.record(id, errs.New(errs.Internal, "", "Its host is unreachable."))
		case r.current(ctx):
			err := r.create(ctx, s, p.Run, r.targets[id])
			r.problems.record(id, err)
			r.busy = r.busy || err == nil
		}
	}
}

// timeTagLayout is the format of timeTag.
const timeTagLayout = "2006-01-02T15:04:05.000Z"

// label describes which backup a snapshot, an image or a copy belongs to.
type label struct {
	Policy, Schedule, Target string
	Run                      int64
	Time                     time.Time
	Snapshots                int // number of snapshots of an instance; otherwise 0
}

// tags returns the reserved tags for a snapshot or image that is retained for the period kept, starting now.
func (l *label) tags(kept Period, now kv.Time) []tags.Tag {
	all := []tags.Tag{
		{Key: managedTag, Value: "true"}, {Key: policyTag, Value: l.Policy}, {Key: scheduleTag, Value: l.Schedule},
		{Key: targetTag, Value: l.Target}, {Key: runTag, Value: strconv.FormatInt(l.Run, 10)},
		{Key: timeTag, Value: l.Time.UTC().Format(timeTagLayout)},
	}
	if l.Snapshots > 0 {
		all = append(all, tags.Tag{Key: partsTag, Value: strconv.Itoa(l.Snapshots)})
	}
	if kept != (Period{}) {
		all = append(all, tags.Tag{Key: expiresTag, Value: kept.after(now.Latest).Format(timeTagLayout)})
	}
	return all
}

func (l *label) description() string {
	return "Created for policy: " + l.Policy + " schedule: " + l.Schedule
}

func (l *label) imageName() string {
	return fmt.Sprintf("DLM_%s_%s_%s_%d", l.Policy, l.Target, l.Time.UTC().Format("2006.01.02T15.04.05.000"), l.Run)
}

// create starts a backup.
func (r *pass) create(ctx context.Context, s *Schedule, run int64, t *target) error {
	l := label{r.policy.ID, s.Name, t.id, run, time.Now(), t.volumes}
	reserved := l.tags(s.Age, r.cfg.Records.Time())
	if s.Copy != nil {
		reserved = append(reserved, tags.Tag{Key: copyTag, Value: copyWaiting})
	}
	ctx = snapshot.WithManagement(ctx, snapshot.Management{Tags: reserved})
	given := slices.Clone(s.Tags)
	variables := strings.NewReplacer(InstanceVariable, t.id, TimeVariable, l.Time.UTC().Format(timeTagLayout))
	for _, v := range s.VariableTags {
		given = append(given, tags.Tag{Key: v.Key, Value: variables.Replace(v.Value)})
	}
	var copied tags.Set
	if s.CopyTags {
		copied = t.tags
	}
	p := parameters{"Description": l.description()}
	switch {
	case r.policy.Images:
		p["InstanceId"], p["Name"], p["NoReboot"] = t.id, l.imageName(), strconv.FormatBool(!r.policy.Reboot)
		p.tag(userTags(given, copied), "image", "snapshot")
		return r.call(ctx, "CreateImage", p)
	case r.policy.Instances:
		p["InstanceSpecification.InstanceId"] = t.id
		p["InstanceSpecification.ExcludeBootVolume"] = strconv.FormatBool(r.policy.ExcludeBoot)
		for n, id := range t.excluded {
			p["InstanceSpecification.ExcludeDataVolumeId."+strconv.Itoa(n+1)] = id
		}
		if s.CopyTags {
			p["CopyTagsFromSource"] = "volume"
		}
		p.tag(userTags(given), "snapshot")
		return r.call(ctx, "CreateSnapshots", p)
	}
	p["VolumeId"] = t.id
	p.tag(userTags(given, copied), "snapshot")
	return r.call(ctx, "CreateSnapshot", p)
}

// nextDelay returns the time until the next pass. Work that has just begun is checked more often than long-running
// work.
func (r *pass) nextDelay() time.Duration {
	wait, age := maxInterval, time.Since(r.policy.Modified).Abs()
	for _, p := range r.status.Schedules {
		age = min(age, time.Since(p.Began).Abs())
		if !p.Next.IsZero() {
			wait = min(wait, time.Until(p.Next))
		}
	}
	switch {
	case r.busy:
		wait = min(wait, age/4, time.Minute)
	case r.problems.count > 0:
		wait = min(wait, age, 10*time.Minute)
	}
	return max(wait, 250*time.Millisecond)
}
