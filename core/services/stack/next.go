package stack

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// stepKind describes what is being done to a resource.
type stepKind string

const (
	stepCreate  stepKind = "create"
	stepImport  stepKind = "import"
	stepUpdate  stepKind = "update"
	stepCleanup stepKind = "cleanup"
	stepDelete  stepKind = "delete"  // deletes Resource.Current
	stepDiscard stepKind = "discard" // deletes Resource.Obsolete[0]
)

// planStep chooses a task's next step, or marks the task done. It calls nothing that changes a resource.
func (r *run) planStep(ctx context.Context, t *task) error {
	switch st := r.stack; {
	case r.removing():
		r.planRemoval(t)
		return nil
	case r.actorErr != nil:
		return r.actorErr
	// The stack is neither deploying a template nor removing resources, so it is rolling back an update.
	case !st.advancing():
		return r.planRollback(ctx, t)
	case r.graph.specs[t.LogicalID] == nil: // the cleanup will delete it
		// permit checks the stack policy.
		err := st.permit("Update:Delete", t.Resource)
		t.Done = err == nil
		return err
	case st.Status == ImportInProgress && t.Current != nil:
		t.Done = true
		return nil
	}
	spec, err := r.eval.spec(t.LogicalID)
	if err != nil {
		return err
	}
	if template.Size(t.Resource)+template.Size(spec) > maxStoredResource {
		return template.Invalid(msgResourcesTooLarge)
	}
	if err := t.checkSecureStrings(spec); err != nil {
		return err
	}
	early := r.graph.specs[t.LogicalID]
	// Some values were unknown during validation, so check again.
	if template.OpaqueIn([]any{early.Properties, early.CreationPolicy, early.UpdatePolicy}) != "" {
		if err := r.eval.Refuse(r.eval.check(t.LogicalID, spec)); err != nil {
			return err
		}
	}
	if id := r.version.Adopt[t.LogicalID]; id != "" && t.Current == nil {
		t.Current = &Physical{State: State{ID: id}, Token: rand.Text(), Spec: *spec, Imported: true}
		t.Current.Claims = []string{Claim(t.Type, id)}
		if arn := r.version.AdoptARNs[t.LogicalID]; arn != "" && arn != id {
			t.Current.Claims = append(t.Current.Claims, Claim(t.Type, arn))
		}
		r.beginStep(t, stepImport, true, "Resource import started.")
		return nil
	}
	// After an update has failed without a rollback, the next update may revert to the resource that it replaced.
	if t.Former != nil && t.kind.Replaces != nil && len(compare(t.kind, &t.Former.Spec, spec).replacing) == 0 {
		if t.Current != nil {
			t.Current.Disposal = spec.UpdateReplacePolicy
		}
		t.restore()
	}
	return r.planTowards(ctx, t, spec)
}

// planRollback plans the rollback to the state before an update. The cleanup deletes what the update has added.
func (r *run) planRollback(ctx context.Context, t *task) error {
	// Former is the state before the update, or nil if there is none to restore.
	if t.Former == nil {
		t.Done = true
		return nil
	}
	t.restore()
	if slices.Contains(r.stack.Operation.Skip, t.LogicalID) {
		t.Done = true
		if t.Current != nil {
			t.Current.Spec, t.Current.Previous = t.Former.Spec, nil
		}
		r.report(t, UpdateComplete, "Resource skipped during UpdateRollback")
		return nil
	}
	if p := t.Current; p != nil && p.Ready && p.Previous == nil && t.kind.Diverged != nil {
		d := compare(t.kind, &p.Spec, &t.Former.Spec)
		if !d.physical() && t.kind.Diverged(newRequest(r.who, r.stack, t.Resource, p)) {
			// The declaration is unchanged, but the resource has diverged. Setting Previous forces an update.
			p.Previous = new(p.Spec)
		}
	}
	return r.planTowards(ctx, t, &t.Former.Spec)
}

// restore makes the previous resource current again, if it has been replaced and still exists.
func (t *task) restore() {
	if i := slices.IndexFunc(t.Obsolete, func(p *Physical) bool { return p.Token == t.Former.Token }); i >= 0 {
		t.Current, t.Obsolete[i] = t.Obsolete[i], t.Current
		t.Obsolete = slices.DeleteFunc(t.Obsolete, func(p *Physical) bool { return p == nil })
		t.Current.Disposal, t.Status, t.dirty = "", UpdateInProgress, true
	}
}

// saveForRollback saves the state that a rollback restores.
func (r *run) saveForRollback(t *task) {
	if t.Former == nil && t.Current != nil && !r.added(t) {
		t.Former, t.dirty = new(*t.Current), true
	}
}

// added reports whether the resource was added since the stack's last stable state, so that a rollback removes it.
func (r *run) added(t *task) bool { return t.Epoch == r.stack.Epoch }

// planTowards plans the next step that brings a resource nearer to a declaration.
func (r *run) planTowards(ctx context.Context, t *task, spec *Spec) error {
	p := t.Current
	switch {
	case p == nil:
		return r.planCreation(ctx, t, spec)
	case !p.Ready && p.Imported: // an import has failed
		t.Current, t.dirty = nil, true
		return r.planStep(ctx, t)
	case !p.Ready:
		return r.planRetry(ctx, t, spec)
	}
	// Previous is non-nil while an update of the resource is unfinished.
	d := compare(t.kind, &p.Spec, spec)
	switch {
	case p.Previous != nil && d.physical() && !t.kind.AlwaysUpdate: // undo the update that has failed
		p.Spec, p.Previous = *p.Previous, new(p.Spec)
		r.beginStep(t, stepUpdate, false, "")
	case len(d.replacing) > 0:
		return r.planReplacement(ctx, t, spec)
	case p.Previous != nil || d.physical() || t.kind.AlwaysUpdate:
		if err := r.stack.permit("Update:Modify", t.Resource); err != nil && d.physical() {
			return err
		}
		r.saveForRollback(t)
		p.Spec, p.Previous = *spec, cmp.Or(p.Previous, new(p.Spec))
		r.beginStep(t, stepUpdate, true, "")
	default:
		// The physical resource needs no change. Only record the new declaration.
		if template.Text(&p.Spec) != template.Text(spec) {
			r.saveForRollback(t)
			p.Spec, t.dirty = *spec, true
		}
		t.Done = true
		if len(d.attributes) > 0 || !strings.HasSuffix(t.Status, "_COMPLETE") {
			r.report(t, UpdateInProgress, "")
			r.report(t, UpdateComplete, "")
		}
	}
	return nil
}

// planRetry plans the next step for a resource whose creation has failed.
func (r *run) planRetry(ctx context.Context, t *task, spec *Spec) error {
	if p := t.Current; t.kind.Resumable != nil && p.ID != "" && r.stack.advancing() {
		resumable, err := t.kind.Resumable(ctx, newRequest(r.who, r.stack, t.Resource, p))
		if err != nil {
			return err
		}
		if resumable {
			p.Spec, p.Previous = *spec, new(p.Spec)
			r.beginStep(t, stepUpdate, true, "")
			return nil
		}
	}
	r.beginStep(t, stepDelete, false, "")
	return nil
}

// addHistory sets q.RollingBack and q.Stable for an update step that reverts to an earlier state.
func (t *task) addHistory(q *Request) {
	if t.Step != stepUpdate {
		return
	}
	// An update that is not the task's last step undoes a failed update.
	q.RollingBack = q.RollingBack || !t.Last
	if t.Former != nil && t.Former.Token == q.Token && template.Equal(t.Former.Spec.Properties, q.Properties) {
		q.Stable = &t.Former.State
	}
}

func (r *run) planReplacement(ctx context.Context, t *task, spec *Spec) error {
	if err := r.stack.permit("Update:Replace", t.Resource); err != nil {
		return err
	}
	r.saveForRollback(t)
	if t.kind.DeleteFirst && (spec.UpdateReplacePolicy != policyRetain || !r.stack.advancing()) {
		r.beginStep(t, stepDelete, false, "")
		return nil
	}
	before, name := t.Current.Spec.Properties[t.kind.NameProperty], spec.Shown()[t.kind.NameProperty]
	err := r.planCreation(ctx, t, spec)
	if errs.KindOf(err) == errs.Exists && name != nil && template.Equal(before, name) {
		return template.Invalid("CloudFormation cannot update a stack when a custom-named resource requires replacing. "+
			"Rename %s and update the stack again.", template.Text(name))
	}
	return err
}

// planCreation runs Type.Prepare and plans the creation of a new physical resource. The current one, if any, becomes
// obsolete.
func (r *run) planCreation(ctx context.Context, t *task, spec *Spec) error {
	p := &Physical{Token: rand.Text(), Spec: *spec}
	q := newRequest(r.who, r.stack, t.Resource, p)
	err := r.resolveSecrets(ctx, t, q)
	if err == nil {
		err = t.kind.Prepare.call(ctx, q)
	}
	if transient(err) {
		return err
	} else if err != nil {
		return errs.New(errs.KindOf(err), "", "%s", q.Redact(Message(err)))
	}
	p.Memo, p.Claims = q.Memo, q.Claims
	reason := ""
	if t.Current != nil {
		t.Current.Disposal, t.Obsolete = spec.UpdateReplacePolicy, append(t.Obsolete, t.Current)
		reason = "Requested update requires the creation of a new physical resource; hence creating one."
	}
	t.Current, t.nothingCreated = p, true
	r.beginStep(t, stepCreate, true, reason)
	return nil
}

// unwanted reports whether the current cleanup, rollback or deletion removes t's logical resource from the stack.
func (r *run) unwanted(t *task) bool {
	if r.stack.Status == UpdateCleanup {
		return r.graph.specs[t.LogicalID] == nil
	}
	return r.stack.is(DeleteInProgress, RollbackInProgress) || r.added(t)
}

// planRemoval plans the next step of a cleanup, a deletion, or the rollback of a creation or an import.
func (r *run) planRemoval(t *task) {
	st, unwanted := r.stack, r.unwanted(t)
	if !unwanted && !t.Cleaned && st.cleaning() && t.kind.Cleanup != nil && t.Current != nil {
		r.beginStep(t, stepCleanup, false, "")
		return
	}
	for len(t.Obsolete) > 0 || unwanted && t.Current != nil {
		t.Step = stepDelete
		if len(t.Obsolete) > 0 {
			t.Step = stepDiscard
		}
		if r.deletionPolicy(t) != policyRetain {
			r.beginStep(t, t.Step, false, "")
			return
		}
		r.report(t, DeleteSkipped, "")
		r.forget(t)
	}
	if unwanted && t.Status != DeleteSkipped && t.Status != DeleteComplete && t.Status != DeleteFailed {
		r.report(t, DeleteComplete, "") // nothing was made
	} else if !unwanted && t.Status == UpdateFailed { // refused before any change
		r.report(t, UpdateComplete, "")
	}
	// dropped deletes the resource's row. A deleted stack, or one whose creation was rolled back, keeps its rows.
	t.Done, t.dropped = true, unwanted && !st.is(DeleteInProgress, RollbackInProgress)
	t.Former, t.dirty = nil, t.dirty || t.dropped || t.Former != nil
}

// deletionPolicy returns the effective deletion policy for the physical resource that t is deleting: Delete, Retain or
// Snapshot.
func (r *run) deletionPolicy(t *task) string {
	st, p := r.stack, t.Subject()
	if !r.removing() {
		return policyDelete
	}
	// The operation that has added the resource is being undone. A nested stack may have completed its own creation
	// before its parent has failed.
	undoing := st.Undoing() && (r.added(t) || st.Status == DeleteInProgress)
	chosen := p.Spec.DeletionPolicy
	// A replaced resource follows its UpdateReplacePolicy (Disposal). Outside a cleanup, a DeletionPolicy other than
	// Delete takes precedence.
	if t.Step == stepDiscard && (st.cleaning() || chosen == "" || chosen == policyDelete) {
		chosen = p.Disposal
	}
	switch {
	case p.Imported && r.added(t), st.Status == DeleteInProgress && slices.Contains(st.Operation.Skip, t.LogicalID):
		return policyRetain
	case st.cleaning() && r.stillUsed(t, p):
		return policyRetain
	case p.ID == "", undoing && (chosen == policyRetainExceptOnCreate || st.Operation.RetainExceptOnCreate):
		return policyDelete
	}
	return strings.TrimSuffix(cmp.Or(chosen, policyDelete), "ExceptOnCreate")
}

// stillUsed reports whether p's physical ID is still in use by a current resource, for example after a policy's logical
// ID is renamed.
func (r *run) stillUsed(t *task, p *Physical) bool {
	return p.ID != "" && slices.ContainsFunc(r.order, func(other *task) bool {
		return other.Type == t.Type && other.Current != nil && other.Current != p && other.Current.ID == p.ID
	})
}
