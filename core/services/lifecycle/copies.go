package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const (
	// maxOrders is how many copies one call may ask for.
	maxOrders = 32
	// A series (the backups of one schedule and target) counts as lagging once this many of its backups have no copy.
	lagThreshold = 3
)

// copyRequest asks the paired region to copy snapshots or images. It is repeated until the copies are complete.
type copyRequest struct {
	Policy, Role string
	Images       bool
	Orders       []order
}

// order is the request for one copy.
type order struct {
	Original string // the id of a snapshot or an image
	Volume   string // volume of a snapshot
	Label    label
	Rule     CopyRule
	Tags     []tags.Tag

	part *part
}

// outcome is the state of an order.
type outcome struct {
	State    string // a value of copyTag
	Problem  string
	Operator bool // the problem is a server fault or a quota, and is reported to the operator
}

var copyCall = region.Endpoint[copyRequest, []outcome]{Name: "lifecycle-copy"}

// partsToCopy returns the parts of a backup that each need a copy order: its snapshots, or only its image, because
// copying an image also copies its snapshots.
func (b *backup) partsToCopy() []*part {
	if b.parts[0].image {
		return b.parts[:1]
	}
	return b.parts
}

// nextCopies returns for each series the backup whose copy has begun, or else the newest that has no copy. So after an
// outage the paired region gets the newest data first. backlog counts the backups that await a copy, and behind reports
// whether any series is lagging.
func (r *pass) nextCopies() (next map[series]*backup, backlog int, behind bool) {
	next, counts := map[series]*backup{}, map[series]int{}
	for _, b := range r.backups {
		has := func(state string) bool {
			return slices.ContainsFunc(b.partsToCopy(), func(p *part) bool { return p.tag(copyTag) == state })
		}
		if s := r.policy.schedule(b.schedule); s == nil || s.Copy == nil || !b.complete() ||
			!has(copyWaiting) && !has(copyStarted) {
			continue
		}
		counts[b.series]++
		if next[b.series] == nil || has(copyStarted) {
			next[b.series] = b
		}
		backlog, behind = backlog+1, behind || counts[b.series] >= lagThreshold
	}
	return next, backlog, behind
}

// sendCopies asks the paired region for the next copies, and records their progress.
func (r *pass) sendCopies(ctx context.Context) {
	next, backlog, behind := r.nextCopies()
	var orders []order
	for _, b := range slices.Backward(r.backups) { // the targets that have waited longest come first
		if next[b.series] == b {
			orders = append(orders, r.ordersFor(b)...)
		}
	}
	subject := fmt.Sprintf("backups without a copy (%d)", backlog)
	for some := range slices.Chunk(orders, maxOrders) {
		request := &copyRequest{r.policy.ID, r.role, r.policy.Images, some}
		outcomes, err := copyCall.Call(ctx, r.cfg.Regions, r.account, request, nil)
		if err == nil && len(*outcomes) != len(some) {
			err = errs.New(errs.Internal, "", "The paired region has sent an invalid response.")
		}
		r.problems.record(subject, err)
		if err != nil {
			return
		}
		for n, o := range some {
			r.problems.record("copy of "+o.Original, r.recordOutcome(ctx, o.part, (*outcomes)[n]))
		}
	}
	if behind && r.problems.count == 0 {
		r.problems.record(subject, errs.New(errs.Internal, "", "The copies are behind the schedule."))
	}
}

func (r *pass) ordersFor(b *backup) (all []order) {
	s := r.policy.schedule(b.schedule)
	for _, p := range b.partsToCopy() {
		if state := p.tag(copyTag); state != copyWaiting && state != copyStarted {
			continue
		}
		o := order{Original: p.id, Volume: p.volume, Rule: *s.Copy, part: p,
			Label: label{Policy: r.policy.ID, Schedule: b.schedule, Target: b.target, Run: b.run}}
		o.Label.Time, _ = time.Parse(timeTagLayout, p.tag(timeTag))
		o.Label.Snapshots, _ = strconv.Atoi(p.tag(partsTag))
		if s.Copy.CopyTags {
			o.Tags = userTags(p.tags)
		}
		all = append(all, o)
	}
	return all
}

// recordOutcome sets the copyTag of a part, and returns the outcome's problem.
func (r *pass) recordOutcome(ctx context.Context, p *part, o outcome) (problem error) {
	kind, row := ids.Snapshot, records.SnapshotRow(p.id)
	if p.image {
		kind, row = ids.Image, records.ImageRow(p.id)
	}
	// A finished copy's state is its ID. Treat anything unrecognized from the paired region as waiting.
	if o.State != copyStarted && ids.Check(kind, o.State) != nil {
		o.State = copyWaiting
	}
	switch {
	case o.Problem == "":
		// busy makes the next pass come soon.
		r.busy = true
	case o.Operator:
		problem = errs.New(errs.Internal, "", "The paired region responded %.300q", o.Problem)
	default:
		problem = Invalidf("The paired region responded %.300q", o.Problem)
	}
	if o.State == p.tag(copyTag) {
		return problem
	}
	state := tags.Tag{Key: copyTag, Value: o.State}
	err := r.cfg.Tables.Update(ctx, r.account, func(tx table.Tx) error {
		// Do not leave tags behind for a snapshot or image that has been deleted.
		if _, err := tx.View.Get(row); err != nil {
			return records.IgnoreNotFound(err)
		}
		tx.Batch.IfExists(row)
		return tags.SetReserved(tx.View, tx.Batch, r.account, p.id, state)
	})
	p.tags = slices.Clone(p.tags).WithReserved([]tags.Tag{state})
	return cmp.Or(err, problem)
}
