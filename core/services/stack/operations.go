package stack

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/storage/keys"
)

// maxDeleted is how many deleted stacks of an account can still be described.
const maxDeleted = 100

// NewStack returns a stack that has not been stored.
func (s *Service) NewStack(account, name string) *Stack {
	id := newStackID()
	return &Stack{
		Account: account, ID: id, Name: name, Epoch: 1, Created: time.Now().UTC(),
		ARN: arn.Format("cloudformation", s.Region, account, "stack/"+name+"/"+id),
	}
}

// change calls apply on the stack's current record and commits the result. If known comes from [Service.NewStack], it
// creates the record.
func (s *Service) change(ctx context.Context, known *Stack, apply func(table.Tx, *Stack) error) error {
	return s.Tables.Update(ctx, known.Account, func(tx table.Tx) error {
		st, err := stacks.Load(tx, known.ID)
		// Phase counts status changes, so it is 0 only for a stack that was never stored.
		if err == nil && known.Phase == 0 {
			st, err = new(*known), claimName(tx, known)
		}
		if st == nil || err != nil {
			return cmp.Or(err, template.Invalid("Stack [%s] does not exist", known.Name))
		}
		if err := apply(tx, st); err != nil {
			return err
		}
		// Wake the controller if it has an operation to run, or events to publish.
		if st.Busy() || st.Notified < st.Events {
			if err := wake(tx, st.ID); err != nil {
				return err
			}
		}
		return stacks.Put(tx, st.ID, st)
	})
}

func claimName(tx table.Tx, st *Stack) error {
	if id, err := names.Load(tx, st.Name); id != nil || err != nil {
		return cmp.Or[error](err, errs.New(errs.Exists, "AlreadyExistsException", "Stack [%s] already exists", st.Name))
	}
	return names.Put(tx, st.Name, &st.ID)
}

// IsRetry reports whether op is a client's second attempt at the stack's last operation.
func (st *Stack) IsRetry(op *Operation) bool {
	return op.Token != "" && op.Token == st.Operation.Token && op.Action == st.Operation.Action
}

// begin starts an operation.
func (st *Stack) begin(tx table.Tx, op Operation, status string) error {
	if op.Token != "" && op.Token == st.Operation.Token {
		return errs.New(errs.Invalid, "TokenAlreadyExistsException", "Token [%s] is already in use.", op.Token)
	}
	st.Operation, st.Role = op, cmp.Or(op.Role, st.Role)
	return st.setStatus(tx, status, "User Initiated")
}

// deploy starts an operation that deploys version v to the stack.
func (s *Service) deploy(tx table.Tx, st *Stack, v *Version, op Operation, status string) error {
	if st.Status != "" {
		st.Updated = time.Now().UTC()
	}
	if status == UpdateInProgress && st.Stable == "" { // after a failed creation there is nothing to return to
		op.OnFailure = OnFailureDoNothing
	}
	if st.Status == UpdateCleanup && !op.Held { // only the parent may try again, after its own update has failed
		return template.Invalid("Stack:%s is in %s state and can not be updated.", st.ARN, st.Status)
	}
	if err := st.deleteChangeSets(tx, idIn(op.ChangeSet)); err != nil {
		return err
	}
	if err := st.setVersions(tx, op.ID, st.Stable); err != nil {
		return err
	}
	if err := s.putVersion(tx, st, op.ID, v); err != nil {
		return err
	}
	st.Settings = v.Settings
	return st.begin(tx, op, status)
}

// Create stores a stack from [Service.NewStack], and begins to create its resources.
func (s *Service) Create(ctx context.Context, known *Stack, v *Version, op Operation) error {
	return s.change(ctx, known, func(tx table.Tx, st *Stack) error { return s.deploy(tx, st, v, op, CreateInProgress) })
}

// CheckUpdatable returns an error if the status of the stack allows no update.
func (st *Stack) CheckUpdatable() error {
	// Held marks a nested stack's operation, whose cleanup waits for the parent.
	if st.is(CreateComplete, UpdateComplete, UpdateRollbackComplete, ImportComplete, ImportRollbackComplete,
		CreateFailed, UpdateFailed) || st.Status == UpdateCleanup && st.Operation.Held {
		return nil
	}
	return template.Invalid("Stack:%s is in %s state and can not be updated.", st.ARN, st.Status)
}

// checkUnchanged returns an error if the stack has changed status since known was read.
func (st *Stack) checkUnchanged(known *Stack) error {
	if st.Phase == known.Phase {
		return nil
	}
	return cmp.Or(st.CheckUpdatable(), template.Invalid("Stack:%s was updated by another request.", st.ARN))
}

// Update starts an update. who is the [Service.Actor]. A stack policy that is not empty replaces the stack's. An update
// that changes nothing is refused, unless op.Held is set.
func (s *Service) Update(
	ctx context.Context, who iam.Principal, known *Stack, v *Version, op Operation, stackPolicy string,
) error {
	if err := known.CheckUpdatable(); err != nil {
		return err
	}
	p, err := s.newPlanner(ctx, who, known, v)
	if err != nil {
		return err
	}
	if changes, err := p.plan(ctx, true); err != nil {
		return err
	} else if len(changes) == 0 && !p.changesStack(op.Role) && !op.Held && stackPolicy == "" {
		return template.Invalid("No updates are to be performed.")
	}
	return s.change(ctx, known, func(tx table.Tx, st *Stack) error {
		if err := st.checkUnchanged(known); err != nil {
			return err
		}
		op := op
		if stackPolicy != "" { // the new policy is for later updates
			op.Policy, st.Policy = cmp.Or(op.Policy, st.Policy, allowAll), stackPolicy
		}
		return s.deploy(tx, st, v, op, UpdateInProgress)
	})
}

// Delete starts to delete a stack. As in AWS, an export that is in use cancels the deletion without an error.
func (s *Service) Delete(ctx context.Context, known *Stack, op Operation) error {
	return s.change(ctx, known, func(tx table.Tx, st *Stack) error {
		root, err := stacks.Load(tx, idIn(st.Root))
		switch {
		case err != nil || st.Status == DeleteComplete || st.Status == DeleteInProgress && !s.Suspended(st):
			return err
		case st.Protected || root != nil && root.Protected && !op.Held:
			return template.Invalid("Stack [%s] cannot be deleted while TerminationProtection is enabled", st.Name)
		case st.Busy() && !st.is(CreateInProgress, RollbackInProgress) && !s.Suspended(st):
			return template.Invalid("Stack [%s] cannot be deleted while in status %s", st.Name, st.Status)
		case (len(op.Skip) > 0 || op.Force) && st.Status != DeleteFailed:
			return template.Invalid("Invalid operation on stack [%s]. When you delete a stack, specify which resources "+
				"to retain only when the stack is in the DELETE_FAILED state.", st.ARN)
		}
		if err := s.checkSkipped(tx, st, op.Skip, ""); err != nil {
			return err
		}
		before := st.Status
		// Remove all exports. That is refused while another stack imports one.
		refusal, err := st.setExports(tx, nil)
		if err != nil {
			return err
		}
		if refusal == "" {
			st.Deleted = time.Now().UTC()
			return st.begin(tx, op, DeleteInProgress)
		}
		if err := st.setStatus(tx, DeleteInProgress, "User Initiated"); err != nil {
			return err
		}
		return st.setStatus(tx, before, "Delete canceled. "+refusal)
	})
}

// checkSkipped returns an error unless each skipped resource exists and, if status is not empty, is in that status. A
// name with a dot refers to a resource in a nested stack.
func (s *Service) checkSkipped(tx table.Tx, st *Stack, skipped []string, status string) error {
	for _, name := range skipped {
		r, err := resources.get(s, tx.View, st.Account, st.row(name))
		if status != "" && strings.Contains(name, ".") {
			continue
		} else if r == nil || err != nil {
			return cmp.Or(err, template.Invalid("Resource %s does not exist for stack %s", errs.Clip(name), st.Name))
		} else if status != "" && r.Status != status {
			return template.Invalid("Only the resources in %s state can be skipped", status)
		}
	}
	return nil
}

// RollBack begins or continues a rollback, if the stack has one of the given statuses.
func (s *Service) RollBack(ctx context.Context, known *Stack, op Operation, from ...string) error {
	return s.change(ctx, known, func(tx table.Tx, st *Stack) error {
		if st.IsRetry(&op) {
			return nil
		}
		if !st.is(from...) {
			return template.Invalid("%s cannot be called from current stack status", op.Action)
		}
		if err := s.checkSkipped(tx, st, op.Skip, UpdateFailed); err != nil {
			return err
		}
		op := op
		op.Held, op.ChangeSet = st.Operation.Held, st.Operation.ChangeSet
		op.RetainExceptOnCreate = op.RetainExceptOnCreate || st.Operation.RetainExceptOnCreate
		// The caller who cancels may lack the permissions that the update needs, so roll back as the update's
		// initiator, unless compromise recovery has suspended the update.
		if st.Status == UpdateInProgress && !s.Suspended(st) {
			op.Author = st.Operation.Author
		}
		// No version was ever deployed successfully, so this rolls back the creation.
		if st.Stable == "" {
			return st.begin(tx, op, RollbackInProgress)
		}
		return st.begin(tx, op, UpdateRollbackInProgress)
	})
}

// Release lets the cleanup of a nested stack begin.
func (s *Service) Release(ctx context.Context, known *Stack) error {
	return s.change(ctx, known, func(_ table.Tx, st *Stack) error {
		st.Operation.Held = false
		return nil
	})
}

// SetProtection turns the termination protection on or off.
func (s *Service) SetProtection(ctx context.Context, known *Stack, on bool) error {
	return s.change(ctx, known, func(_ table.Tx, st *Stack) error {
		if st.Parent != "" || st.is(DeleteInProgress, DeleteComplete) {
			return template.Invalid("Termination protection cannot be updated on a nested or deleted stack.")
		}
		st.Protected = on
		return nil
	})
}

// SetPolicy sets the stack policy, which must have passed [CheckPolicy].
func (s *Service) SetPolicy(ctx context.Context, known *Stack, text string) error {
	return s.change(ctx, known, func(_ table.Tx, st *Stack) error {
		st.Policy = text
		return nil
	})
}

// retire frees the name of a stack whose resources are gone, and erases the account's oldest deleted stacks beyond
// maxDeleted.
func (st *Stack) retire(tx table.Tx) error {
	if err := names.Delete(tx, st.Name); err != nil {
		return err
	}
	if err := st.deleteChangeSets(tx, ""); err != nil {
		return err
	}
	have, err := deleted.Load(tx, "")
	if err != nil {
		return err
	}
	ids := append(opt.Value(have), st.ID)
	for ; len(ids) > maxDeleted; ids = ids[1:] {
		for _, prefix := range []string{
			stacks.Prefix, events.Prefix, drifts.Prefix, versions.Prefix, bodies.Prefix, resources.Prefix,
			signals.Prefix,
		} {
			first := []byte(prefix + st.Account + ids[0])
			tx.Batch.DeleteRange(first, keys.PrefixEnd(first))
		}
	}
	return deleted.Put(tx, "", &ids)
}
