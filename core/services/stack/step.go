package stack

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const (
	parallelSteps = 16
	// A pending step is called again after a fifth of the time that it has taken so far, within these bounds.
	shortestPoll, longestPoll = 10 * time.Millisecond, 5 * time.Second
	// maxFaults limits consecutive internal errors in one step. The pauses add up to about ten minutes.
	maxFaults = 28
)

// Subject returns the physical resource that the current step acts on, or nil.
func (r *Resource) Subject() *Physical {
	if r.Step == stepDiscard {
		return r.Obsolete[0]
	}
	return r.Current
}

func (t *task) deleting() bool { return t.Step == stepDelete || t.Step == stepDiscard }

// progress returns the status that a task has while it is worked on.
func (r *run) progress(t *task) string {
	switch {
	case t.deleting() && r.removing():
		return DeleteInProgress
	case t.Step == stepImport:
		return ImportInProgress
	// added means that the resource is new since the stack's last stable state.
	case r.added(t) && t.Step != stepUpdate && t.Step != stepCleanup:
		return CreateInProgress
	}
	return UpdateInProgress
}

// report queues a stack event for the physical resource that t acts on, and updates t's status.
func (r *run) report(t *task, status, reason string) {
	e := Event{LogicalID: t.LogicalID, Type: t.Type, Status: status, Reason: clipReason(reason)}
	t.Updated = time.Now().UTC()
	if p := t.Subject(); p != nil {
		e.PhysicalID = p.ID
		if shown := p.Spec.Shown(); shown != nil && template.Size(shown) <= maxEventProperties {
			e.Properties = template.Text(shown)
		}
	}
	if e.PhysicalID == "" && !t.deleting() {
		e.PhysicalID = t.PhysicalID // the ID of the resource that is being replaced
	}
	// Deleting a replaced resource during a cleanup does not change the logical resource's status.
	if t.Step != stepDiscard || !r.stack.cleaning() {
		t.Status, t.Reason, t.PhysicalID = status, e.Reason, e.PhysicalID
	}
	r.events, t.dirty = append(r.events, e), true
}

func (r *run) beginStep(t *task, step stepKind, last bool, reason string) {
	t.Step, t.StepID, t.Last = step, rand.Text(), last
	t.began, t.due, t.faults, t.dirty = time.Now(), time.Time{}, 0, true
	if step != stepCleanup {
		r.report(t, r.progress(t), reason)
	}
}

func (r *run) endStep(t *task) {
	if p := t.Subject(); p != nil && t.Step != "" {
		r.spentSignals = append(r.spentSignals, p.Token)
	}
	t.secrets = nil
	t.Cleaned = t.Cleaned || t.Step == stepCleanup
	t.Step, t.StepID, t.due, t.faults, t.dirty = "", "", time.Time{}, 0, true
}

// forget ends a step, and removes the physical resource that it acted on from the stack.
func (r *run) forget(t *task) {
	obsolete := t.Step == stepDiscard
	r.endStep(t)
	if obsolete {
		t.Obsolete = t.Obsolete[1:]
	} else {
		t.Current = nil
	}
}

// fail marks a task and its current step, if any, as failed. As in AWS, a cleanup leaves behind what it cannot delete.
func (r *run) fail(t *task, reason string) {
	r.report(t, terminalStatus(r.progress(t), "FAILED"), reason)
	switch {
	case t.deleting() && (r.stack.cleaning() || r.stack.Operation.Force):
		r.abandoned++
		r.forget(t)
	case t.Step == stepCleanup:
		r.endStep(t)
	case t.Step == stepCreate && t.nothingCreated:
		r.forget(t)
		t.Failed = true
	default:
		r.endStep(t)
		t.Failed = true
	}
}

// cancel ends the step of a task whose phase is over.
func (r *run) cancel(t *task) {
	switch {
	case t.Step == "":
	case t.deleting() || t.Step == stepCleanup: // the resource may be half gone
		t.Subject().Ready = t.Step == stepCleanup
		r.endStep(t)
	case r.progress(t) == CreateInProgress:
		r.fail(t, "Resource creation cancelled")
	default:
		r.fail(t, "Resource update cancelled")
	}
}

// retry reports whether err is transient and t has attempts left. It schedules the next attempt with exponential
// backoff.
func (r *run) retry(t *task, err error) bool {
	if !transient(err) {
		return false
	}
	if t.faults++; t.faults == 3 {
		r.log.Warn("a stack operation step keeps failing", "stack", r.stack.ARN, "resource", t.LogicalID, "err", err)
	}
	t.due = time.Now().Add(min(50*time.Millisecond<<t.faults, 30*time.Second))
	return t.faults < maxFaults
}

// performSteps runs the due steps in parallel and records their results. Each step was committed as planned in an
// earlier round.
func (r *run) performSteps(ctx context.Context) {
	due := slices.DeleteFunc(slices.Clone(r.order), func(t *task) bool { return t.Step == "" || time.Until(t.due) > 0 })
	// Oldest first, because a throttled round ends early.
	slices.SortStableFunc(due, func(a, b *task) int { return a.due.Compare(b.due) })
	requests, results := make([]*Request, len(due)), make([]error, len(due))
	var calls sync.WaitGroup
	slots := make(chan struct{}, parallelSteps)
	for i, t := range due {
		q := newRequest(r.who, r.stack, t.Resource, t.Subject())
		q.Elapsed, q.Snapshot = time.Since(t.began), t.deleting() && r.deletionPolicy(t) == policySnapshot
		t.addHistory(q)
		requests[i] = q
		slots <- struct{}{}
		if i > 0 && controller.Throttled(ctx) {
			due = due[:i]
			break
		}
		calls.Go(func() {
			results[i] = r.perform(ctx, t, q)
			<-slots
		})
	}
	calls.Wait()
	for i, t := range due {
		r.record(t, requests[i], results[i])
	}
}

// perform executes t's step by calling the resource type's handlers. Several calls run at a time, so it changes only q
// and t.
func (r *run) perform(ctx context.Context, t *task, q *Request) error {
	if r.actorErr != nil {
		return r.actorErr
	}
	// Claims reserve the resource's name against other stacks.
	if err := r.acquireClaims(ctx, t, q); err != nil {
		return err
	}
	switch owner, err := r.takenOverBy(ctx, t, q); {
	case err != nil:
		return err
	case owner != "" && t.deleting():
		q.StatusReason = "The resource with this name now belongs to stack " + owner + ", and was not deleted."
		return nil
	case owner != "" && q.RollingBack: // the update was rejected by the next case, so there is nothing to undo
		return nil
	case owner != "":
		return template.Invalid("The resource with this name now belongs to stack %s. Rename or remove it.", owner)
	}
	// An earlier Create may have succeeded without its result being recorded.
	if q.ID == "" && !t.nothingCreated {
		if err := t.kind.Find.call(ctx, q); err != nil {
			return err
		}
	}
	switch {
	case t.deleting() && q.ID == "":
		return nil
	case t.deleting():
		return t.kind.Delete.call(ctx, q)
	case t.Step == stepCleanup:
		return t.kind.Cleanup.call(ctx, q)
	case t.Step == stepImport:
		return Step(func(ctx context.Context, q *Request) error {
			_, err := t.kind.Read(ctx, q)
			return err
		}).call(ctx, q)
	}
	ctx = t.allowStoredPolicies(ctx, q)
	if err := r.resolveSecrets(ctx, t, q); err != nil {
		return err
	}
	if q.ID == "" {
		err := t.kind.Create.call(ctx, q)
		// After a transient error, the resource may exist although no ID was returned.
		t.nothingCreated = q.ID == "" && (errors.Is(err, ErrPending) || !transient(err))
		if err != nil {
			return err
		}
	}
	return t.kind.Apply.call(ctx, q)
}

// record applies the result of perform.
func (r *run) record(t *task, q *Request, err error) {
	p, status := t.Subject(), r.progress(t)
	if !r.admitAttributes(p, q) {
		q.Attributes, err = p.Attributes, template.Invalid("The attributes of the resources are too large.")
	}
	// Apply has made a new resource. Queue the old one for deletion in the cleanup.
	if q.Replaced && t.Step == stepUpdate {
		old := *p
		old.Spec, old.Previous, old.Disposal = *p.Previous, nil, p.Spec.UpdateReplacePolicy
		t.Obsolete, p.Token, p.Imported = append(t.Obsolete, &old), rand.Text(), false
	}
	if p.ID == "" && q.ID != "" && t.Step == stepCreate {
		q.Notes = slices.Insert(q.Notes, 0, "Resource creation Initiated")
	}
	// The resource is partly deleted, so a rollback must create it again.
	if q.Deleting && p.Ready && !r.removing() {
		p.Ready, t.dirty = false, true
	}
	t.dirty = t.dirty || template.Text(&p.State) != template.Text(&q.State)
	p.State = q.State
	for _, note := range q.Notes {
		r.report(t, status, q.Redact(note))
	}
	switch {
	case errors.Is(err, ErrPending):
		t.faults, t.due = 0, time.Now().Add(min(max(q.Elapsed/5, shortestPoll), longestPoll))
	case err != nil:
		if !r.retry(t, err) {
			r.fail(t, q.Redact(Message(err)))
		}
	case t.Step == stepCleanup:
		r.endStep(t)
	// The deletion only makes way for a new resource, so it gets no DELETE_COMPLETE event.
	case t.deleting() && !r.removing():
		r.forget(t)
	case t.deleting():
		r.report(t, DeleteComplete, q.Redact(q.StatusReason))
		r.forget(t)
	default:
		p.Ready, p.Previous, t.Done = true, nil, t.Last
		r.report(t, terminalStatus(status, "COMPLETE"), q.Redact(q.StatusReason))
		r.endStep(t)
	}
}
