package stack

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// maxPlanned limits the resources that are planned per round.
const maxPlanned = 32

// task is the controller's in-memory state for one resource during a phase (one stack status).
type task struct {
	*Resource
	kind  *Type
	after []*task // must be done first

	dirty, dropped bool      // the row must be written, or deleted
	nothingCreated bool      // Create is known to have created nothing
	retrying       bool      // planning has failed with an internal error
	began, due     time.Time // start time and due time of the step
	faults         int       // consecutive internal errors

	secrets     map[string]any // secrets that the step has read, by reference
	secretBytes int            // see countSecretBytes
}

// removing reports whether the phase deletes resources, and so takes them in reverse order.
func (r *run) removing() bool {
	return !r.stack.advancing() && r.stack.Status != UpdateRollbackInProgress
}

func (r *run) loadTasks(ctx context.Context) error {
	st := r.stack
	all, err := r.Resources(ctx, st)
	if err != nil {
		return err
	}
	// advancing means a create, update or import. An update's cleanup needs the template too, to know what stays.
	if st.advancing() || st.Status == UpdateCleanup {
		if err := r.loadGraph(all); err != nil && !st.advancing() {
			return err
		} else if err != nil { // a newer release may be stricter
			r.failure = Message(err)
		}
	}
	if st.advancing() && template.Size(all) > maxStoredStack {
		r.failure = msgResourcesTooLarge
	}
	r.tasks = map[string]*task{}
	for _, name := range template.Names(all) {
		t := &task{Resource: all[name], kind: r.Cloud.Type(all[name].Type), began: time.Now()}
		if t.kind == nil {
			return fmt.Errorf("stack %s has the unknown type %s", st.ARN, t.Type)
		}
		// The stored progress is from an earlier phase. End any step that it left unfinished.
		if t.Phase != st.Phase {
			r.cancel(t)
			t.Progress = Progress{Phase: st.Phase}
		}
		r.tasks[name], r.order = t, append(r.order, t)
	}
	for _, t := range r.order {
		for _, name := range r.dependencies(t) {
			if other := r.tasks[name]; other != nil && r.removing() {
				other.after = append(other.after, t)
			} else if other != nil {
				t.after = append(t.after, other)
			}
		}
	}
	r.sortTasks()
	return nil
}

// loadGraph evaluates the version, and adds the resources that are new in it.
func (r *run) loadGraph(all map[string]*Resource) error {
	if err := r.version.parse(); err != nil {
		return err
	}
	g, err := r.newEvaluator(r.stack, r.version).graph()
	if err != nil {
		return err
	}
	// Start a fresh evaluator, which registers the stack as an importer of the exports that it reads.
	r.graph, r.eval = g, r.newEvaluator(r.stack, r.version)
	r.eval.find.importer = r.stack
	for _, name := range g.order {
		all[name] = cmp.Or(all[name], &Resource{LogicalID: name, Type: r.eval.TypeOf(name), Epoch: r.stack.Epoch})
	}
	return nil
}

// dependencies returns the logical IDs that t depends on. When removing, it uses the declarations of the physical
// resources that are to be deleted or cleaned up.
func (r *run) dependencies(t *task) (list []string) {
	switch {
	case r.removing():
		leaving := slices.Clone(t.Obsolete)
		if r.unwanted(t) {
			leaving = append(leaving, t.Current)
		} else if t.kind.Cleanup != nil {
			leaving = append(leaving, t.Former, t.Current)
		}
		for _, p := range leaving {
			if p != nil {
				list = slices.Concat(list, p.Spec.DependsOn, opt.Value(p.Previous).DependsOn)
			}
		}
		return list
	case r.graph != nil:
		return opt.Value(r.graph.specs[t.LogicalID]).DependsOn
	}
	return opt.Value(cmp.Or(t.Former, t.Current)).Spec.DependsOn
}

// sortTasks puts each task after those that it waits for. The dependencies of two versions together may have cycles,
// which it cuts.
func (r *run) sortTasks() {
	unsorted, sorted := r.order, map[*task]bool{}
	r.order = nil
	var visit func(*task) (cycle bool)
	visit = func(t *task) bool {
		if done, seen := sorted[t]; seen {
			return !done
		}
		sorted[t] = false
		t.after = slices.DeleteFunc(t.after, visit)
		sorted[t], r.order = true, append(r.order, t)
		return false
	}
	for _, t := range unsorted {
		visit(t)
	}
}

// advance plans the steps that can begin. It returns the transition if the phase is over.
func (r *run) advance(ctx context.Context) (transition, error) {
	if r.stack.advancing() && r.failure == "" {
		if err := cmp.Or(r.watchTriggers(ctx), r.watchQuota(ctx)); err != nil {
			return nil, err
		}
		r.eval.connect(ctx, r.who, func(u use) *Physical { return r.tasks[u.name].Current })
	}
	// Unless rollback is disabled, one failed resource aborts all others.
	fragile := r.stack.advancing() && r.stack.Operation.OnFailure != OnFailureDoNothing
	abort := r.failure != "" || fragile && len(r.failed()) > 0
	planned, active := 0, false
	for _, t := range r.order {
		waits := slices.ContainsFunc(t.after, func(other *task) bool { return !other.Done })
		if t.Step == "" && !t.Done && !t.Failed && !waits && !abort && planned < maxPlanned && time.Until(t.due) <= 0 {
			err := r.planStep(ctx, t)
			if t.retrying = err != nil && r.retry(t, err); err != nil && !t.retrying {
				r.fail(t, Message(err))
			}
			abort = fragile && t.Failed
			if t.dirty {
				planned++
			}
			if t.dirty && controller.Throttled(ctx) {
				// The account has hit its rate limit, so leave the rest to the next round.
				planned = maxPlanned
			}
		}
		active = active || t.Step != "" || t.retrying
	}
	if r.more = planned == maxPlanned; !abort && (active || r.more) {
		return nil, nil
	}
	for _, t := range r.order {
		r.cancel(t)
	}
	if r.stack.advancing() {
		return r.endAdvance()
	}
	return r.finishTeardown, nil
}

// watchTriggers fails the operation after its timeout, or if one of its alarms goes off.
func (r *run) watchTriggers(ctx context.Context) error {
	if timeout := r.stack.Operation.Timeout; timeout > 0 && time.Since(r.began) > timeout {
		r.failure = "Stack creation time exceeded the specified timeout"
	}
	if time.Since(r.alarmsRead) < longestPoll/2 {
		return nil
	}
	r.alarmsRead = time.Now()
	for _, alarm := range template.Names(r.stack.Triggers) {
		switch state, err := r.Cloud.Lookup(ctx, r.who, "alarm", alarm); {
		case transient(err):
			return err
		case err != nil:
			r.failure = "The rollback trigger " + alarm + " cannot be read: " + Message(err)
		case state == "ALARM":
			r.failure = "The following CloudWatch Alarm(s) [" + alarm + "] were in ALARM state."
		}
	}
	return nil
}

// failed returns the logical ids of the resources that have failed in this phase, by the verb of their operation.
func (r *run) failed() map[string][]string {
	byVerb := map[string][]string{}
	for _, t := range r.order {
		if t.Failed {
			verb := strings.ToLower(strings.TrimSuffix(t.Status, "_FAILED"))
			byVerb[verb] = append(byVerb[verb], t.LogicalID)
		}
	}
	return byVerb
}

// reason explains why the phase has failed, or is "".
func (r *run) reason() string {
	text, failed := "", r.failed()
	for _, verb := range template.Names(failed) {
		text += fmt.Sprintf("The following resource(s) failed to %s: [%s]. ", verb, strings.Join(failed[verb], ", "))
	}
	return cmp.Or(r.failure, text)
}

// endAdvance returns the transition that ends a create, update or import, or nil while the rollback triggers are still
// being monitored.
func (r *run) endAdvance() (_ transition, err error) {
	if r.reason() == "" {
		if r.completed = cmp.Or(r.completed, time.Now()); time.Since(r.completed) < r.stack.Monitoring {
			return nil, nil
		}
		if r.version.Outputs, err = r.eval.outputs(); transient(err) {
			return nil, err
		} else if err != nil {
			r.failure = Message(err)
		}
		r.version.Imports = template.Names(r.eval.imports)
	}
	return func(tx table.Tx, st *Stack) error {
		if reason := r.reason(); reason != "" {
			return st.failAdvance(tx, reason)
		}
		if refusal, err := st.setExports(tx, r.version.Outputs); err != nil {
			return err
		} else if refusal != "" {
			return st.failAdvance(tx, refusal)
		}
		if err := versions.put(r.Service, tx, st.row(st.Version), r.version); err != nil {
			return err
		}
		if st.Status == UpdateInProgress {
			return st.setStatus(tx, UpdateCleanup, "")
		}
		return r.settle(tx, st, st.Version, r.version, terminalStatus(st.Status, "COMPLETE"), "")
	}, nil
}

// failAdvance moves a stack whose create, update or import has failed to its next status, according to OnFailure.
func (st *Stack) failAdvance(tx table.Tx, reason string) error {
	sentence := strings.TrimRight(reason, ". ") + ". "
	switch on := st.Operation.OnFailure; {
	case st.Status == ImportInProgress:
		return st.setStatus(tx, ImportRollbackInProgress, reason)
	case on == OnFailureDoNothing:
		return st.setStatus(tx, terminalStatus(st.Status, "FAILED"), reason)
	case st.Status == UpdateInProgress:
		return st.setStatus(tx, UpdateRollbackInProgress, reason)
	case on == OnFailureDelete && !st.Protected:
		st.Deleted = time.Now().UTC()
		return st.setStatus(tx, DeleteInProgress, sentence+"Delete requested by user.")
	}
	st.Deleted = time.Now().UTC() // as in AWS
	return st.setStatus(tx, RollbackInProgress, sentence+"Rollback requested by user.")
}

// finishTeardown is the transition at the end of a rollback, a cleanup or a deletion.
func (r *run) finishTeardown(tx table.Tx, st *Stack) error {
	if reason := r.reason(); reason != "" {
		return st.setStatus(tx, terminalStatus(st.Status, "FAILED"), reason)
	}
	left := ""
	if st.Abandoned > 0 {
		left = "One or more resources could not be deleted."
	}
	if st.Status == UpdateCleanup {
		return r.settle(tx, st, st.Version, r.version, UpdateComplete, left)
	}
	if st.is(RollbackInProgress, DeleteInProgress) {
		return st.endRemoval(tx, left)
	}
	id := cmp.Or(st.Stable, st.Version)
	stable, err := r.Service.version(tx.View, st, id, false)
	switch {
	case err != nil:
		return err
	case st.Status == UpdateRollbackCleanup:
		return r.settle(tx, st, id, stable, UpdateRollbackComplete, left)
	case st.Status == ImportRollbackInProgress:
		return r.settle(tx, st, id, stable, ImportRollbackComplete, "")
	}
	// A nested stack has its new exports before its parent knows whether the update succeeds. An export that another
	// stack has imported meanwhile stays.
	refusal, err := st.setExports(tx, stable.Outputs)
	if err != nil {
		return err
	}
	return st.setStatus(tx, UpdateRollbackCleanup, refusal)
}

func (st *Stack) endRemoval(tx table.Tx, reason string) error {
	if err := st.releaseImports(tx, nil); err != nil {
		return err
	}
	if st.Status == DeleteInProgress {
		if err := st.retire(tx); err != nil {
			return err
		}
	}
	return st.setStatus(tx, terminalStatus(st.Status, "COMPLETE"), reason)
}

// settle completes an operation: it makes v the stable version, to which future rollbacks return, and releases unused
// imports.
func (r *run) settle(tx table.Tx, st *Stack, id string, v *Version, status, reason string) error {
	used := slices.Clone(v.Imports)
	for _, t := range r.order {
		used = append(used, opt.Value(t.Current).Spec.Imports...)
	}
	if err := st.releaseImports(tx, used); err != nil {
		return err
	}
	if err := st.setVersions(tx, id, id); err != nil {
		return err
	}
	st.Settings = v.Settings
	st.Epoch++
	return st.setStatus(tx, status, reason)
}
