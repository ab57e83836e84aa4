package stack

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	maxChangeSets     = 100 // per stack
	maxChangeSetBytes = 4 << 20
)

// Executed is the key in Stack.ChangeSets under which the last executed change set is kept, in place of its name.
const Executed = ""

// ChangeSet is a proposed stack version that has not been executed, with its planned changes.
type ChangeSet struct {
	ID, Name, ARN string // ID is also the ID of the proposed Version
	Stack         string // ARN
	Kind          string // CREATE, UPDATE or IMPORT
	Description   string `json:",omitempty"`
	Token         string `json:",omitempty"` // client request token
	Created       time.Time
	Role          string `json:",omitempty"`
	OnFailure     string `json:",omitempty"`

	IncludeNested, ImportExisting bool `json:",omitempty"`

	Phase   int    // the Stack.Phase against which the changes were computed
	Failure string `json:",omitempty"` // why the change set cannot be executed
	// Changes omits property values. Precise includes them, and omits changes whose values turn out to be equal.
	Changes, Precise []*Change
}

// Import identifies an existing resource that a stack is to take over.
type Import struct {
	LogicalID, Type string
	Identifier      map[string]string
}

// ExecutionStatus returns the change set's ExecutionStatus as the AWS API reports it.
func (cs *ChangeSet) ExecutionStatus(st *Stack) string {
	switch executed := st.Operation.ChangeSet == cs.ARN; {
	case cs.Failure != "":
		return "UNAVAILABLE"
	// Phase increases with each status change, so the stack is as it was when the changes were computed.
	case cs.Phase == st.Phase:
		return "AVAILABLE"
	case !executed:
		return "OBSOLETE"
	case st.advancing() || st.Status == UpdateCleanup:
		return "EXECUTE_IN_PROGRESS"
	case st.is(CreateComplete, UpdateComplete, ImportComplete):
		return "EXECUTE_COMPLETE"
	}
	return "EXECUTE_FAILED"
}

// ChangeSet looks up a change set by name within st, or by ARN if st is nil. It returns nil if there is none.
func (s *Service) ChangeSet(ctx context.Context, account string, st *Stack, name string) (*ChangeSet, error) {
	id := idIn(name)
	if st != nil {
		id = cmp.Or(st.ChangeSets[name], st.ChangeSets[Executed])
	}
	cs, err := read(ctx, s, func(v kv.View) (*ChangeSet, error) { return changeSets.Get(v, account, id) })
	if cs == nil || cs.ARN != name && cs.Name != name {
		return nil, err
	}
	return cs, nil
}

// CreateChangeSet computes the changes of cs and stores it. who is the [Service.Actor]. The stack may be an unstored
// one from [Service.NewStack].
func (s *Service) CreateChangeSet(
	ctx context.Context, who iam.Principal, known *Stack, v *Version, cs *ChangeSet, imports []Import,
) error {
	cs.ID, cs.Stack, cs.Created = uuid.NewString(), known.ARN, time.Now().UTC()
	cs.ARN = arn.Format("cloudformation", s.Region, known.Account, "changeSet/"+cs.Name+"/"+cs.ID)
	p, err := s.newPlanner(ctx, who, known, v)
	if err != nil {
		return err
	}
	if err := p.adopt(ctx, imports, cs.ImportExisting); err != nil {
		return err
	}
	if err := p.describe(ctx, cs); err != nil {
		return err
	}
	return s.change(ctx, known, func(tx table.Tx, st *Stack) error {
		switch err := st.checkUnchanged(known); {
		case err != nil:
			return err
		case st.ChangeSets[cs.Name] != "":
			return errs.New(errs.Exists, "AlreadyExistsException", "ChangeSet %s already exists", cs.Name)
		case len(st.ChangeSets) >= maxChangeSets:
			return errs.New(errs.Limit, "LimitExceededException", "ChangeSet limit exceeded for stack %s", st.ARN)
		// The stack is new, and is stored together with this change set.
		case st.Status == "":
			if err := st.setStatus(tx, ReviewInProgress, "User Initiated"); err != nil {
				return err
			}
		}
		if st.ChangeSets == nil {
			st.ChangeSets = map[string]string{}
		}
		st.ChangeSets[cs.Name], cs.Phase = cs.ID, st.Phase
		if err := s.putVersion(tx, st, cs.ID, v); err != nil {
			return err
		}
		return changeSets.Put(tx, cs.ID, cs)
	})
}

// describe sets the changes of a change set.
func (p *planner) describe(ctx context.Context, cs *ChangeSet) (err error) {
	if cs.Changes, err = p.plan(ctx, false); err != nil {
		return err
	}
	for _, c := range cs.Changes {
		c.Before, c.After = "", ""
		for i := range c.Details {
			c.Details[i].Before, c.Details[i].After = nil, nil
		}
	}
	if cs.Precise, err = p.plan(ctx, true); err != nil {
		return err
	}
	size := 0
	for _, c := range slices.Concat(cs.Changes, cs.Precise) {
		size += len(c.Before) + len(c.After)
		for _, d := range c.Details {
			size += 128 + len(d.Name) + len(d.Cause) + len(opt.Value(d.Before)) + len(opt.Value(d.After))
		}
		certain := c.Action != "Modify" || slices.ContainsFunc(c.Details, func(d Detail) bool { return !d.Dynamic })
		if cs.Kind == "IMPORT" && c.Action != "Import" && certain {
			return template.Invalid("You have modified resources [%s] in your template that are not being imported. "+
				"Update, create or delete operations cannot be executed during import operations.", c.LogicalID)
		}
	}
	if size > maxChangeSetBytes {
		return template.Invalid("The changes of a change set may have at most %d bytes.", maxChangeSetBytes)
	}
	if len(cs.Precise) == 0 && !p.changesStack(cs.Role) {
		cs.Failure = "The submitted information didn't contain changes. " +
			"Submit different information to create a change set."
	}
	return nil
}

// adopt records the resources to import in Version.Adopt. If existing (ImportExistingResources) is set, it also imports
// new resources that have a Retain policy and whose custom name already exists.
func (p *planner) adopt(ctx context.Context, imports []Import, existing bool) error {
	asked, t := len(imports), p.next.parsed
	for _, name := range p.graph.order {
		kind, spec := p.Cloud.Type(t.TypeOf(name)), p.graph.specs[name]
		custom, named := template.Scalar(spec.Shown()[kind.NameProperty])
		if existing && named && p.have[name] == nil && strings.HasPrefix(spec.DeletionPolicy, policyRetain) &&
			slices.Equal(kind.Identifier, []string{kind.NameProperty}) {
			imports = append(imports, Import{name, t.TypeOf(name), map[string]string{kind.NameProperty: custom}})
		}
	}
	p.next.Adopt, p.next.AdoptARNs = map[string]string{}, map[string]string{}
	// The first asked imports are explicit. The others are only candidates, and are skipped if they do not exist.
	for n, i := range imports {
		id, err := p.identify(ctx, i)
		if err == nil {
			p.next.Adopt[i.LogicalID] = id
		} else if transient(err) {
			return err
		} else if n < asked || errs.KindOf(err) != errs.NotFound {
			return template.Invalid("Resource %s cannot be imported: %s", errs.Clip(i.LogicalID), Message(err))
		}
	}
	return p.checkUnmanaged(ctx, p.stack, p.next)
}

// identify returns the physical id of a resource that exists.
func (p *planner) identify(ctx context.Context, i Import) (string, error) {
	kind, spec := p.Cloud.Type(i.Type), p.graph.specs[i.LogicalID]
	switch {
	case spec == nil || p.next.parsed.TypeOf(i.LogicalID) != i.Type || p.have[i.LogicalID] != nil:
		return "", template.Invalid("The template must add a resource with this logical id and type.")
	case kind.Read == nil || kind.Identify == nil:
		return "", template.Invalid("ResourceTypes [%s] are not supported for Import", i.Type)
	case spec.DeletionPolicy == "":
		return "", template.Invalid("It must have the DeletionPolicy attribute specified in the template.")
	case !slices.Equal(template.Names(i.Identifier), slices.Sorted(slices.Values(kind.Identifier))):
		return "", template.Invalid("Invalid resource identifier. Expected [%s]", strings.Join(kind.Identifier, ", "))
	}
	r := newRequest(p.who, p.stack, &Resource{LogicalID: i.LogicalID, Type: i.Type}, &Physical{Spec: *spec})
	if err := kind.Identify(ctx, r, i.Identifier); err != nil {
		return "", err
	}
	_, err := kind.Read(ctx, r)
	p.next.AdoptARNs[i.LogicalID] = r.State.arn()
	return r.ID, err
}

// arn returns the attribute Arn, or "".
func (s *State) arn() string { return template.Text(s.Attributes["Arn"]) }

// checkUnmanaged returns an error if a version imports a resource twice, or a resource that already belongs to a stack.
func (s *Service) checkUnmanaged(ctx context.Context, st *Stack, v *Version) (taken error) {
	if len(v.Adopt) == 0 {
		return nil
	}
	wanted := map[[2]string]bool{}
	for name, id := range v.Adopt {
		kind := v.parsed.TypeOf(name)
		byID, byARN := [2]string{kind, id}, [2]string{kind, cmp.Or(v.AdoptARNs[name], id)}
		if wanted[byID] || wanted[byARN] {
			return template.Invalid("A resource cannot be imported under two logical ids.")
		}
		wanted[byID], wanted[byARN] = true, true
	}
	err := s.eachResource(ctx, st.Account, "", func(id string, r *Resource) {
		if r.Current != nil && (wanted[[2]string{r.Type, r.Current.ID}] || wanted[[2]string{r.Type, r.Current.arn()}]) {
			taken = template.Invalid("%s already exists in stack %s", r.Current.ID, id)
		}
	})
	return cmp.Or(err, taken)
}

// Execute starts the operation of a change set.
func (s *Service) Execute(ctx context.Context, known *Stack, cs *ChangeSet, op Operation) error {
	op.ChangeSet, op.Role, op.OnFailure = cs.ARN, cs.Role, cmp.Or(cs.OnFailure, op.OnFailure)
	return s.change(ctx, known, func(tx table.Tx, st *Stack) error {
		const refusal = "ChangeSet [%s] cannot be executed in its current %s of [%s]"
		switch status := cs.ExecutionStatus(st); {
		case st.IsRetry(&op) && st.Operation.ChangeSet == cs.ARN:
			return nil
		case cs.Failure != "":
			return errs.New(errs.Invalid, "InvalidChangeSetStatus", refusal, cs.ARN, "status", "FAILED")
		case status != "AVAILABLE" || st.ChangeSets[cs.Name] != cs.ID:
			return errs.New(errs.Invalid, "InvalidChangeSetStatus", refusal, cs.ARN, "execution status", status)
		}
		v, err := s.version(tx.View, st, cs.ID, true)
		if err == nil && len(v.Adopt) > 0 {
			err = v.parse()
		}
		if err != nil {
			return err
		}
		if err := s.checkUnmanaged(ctx, st, v); err != nil {
			return err
		}
		if err := st.deleteChangeSets(tx, cs.ID); err != nil {
			return err
		}
		delete(st.ChangeSets, cs.Name) // the name is free again, and the ARN stays valid
		st.ChangeSets[Executed] = cs.ID
		return s.deploy(tx, st, v, op, cs.Kind+"_IN_PROGRESS")
	})
}

// DeleteChangeSet deletes a change set.
func (s *Service) DeleteChangeSet(ctx context.Context, known *Stack, cs *ChangeSet) error {
	return s.change(ctx, known, func(tx table.Tx, st *Stack) error {
		if status := cs.ExecutionStatus(st); status == "EXECUTE_IN_PROGRESS" {
			return errs.New(errs.Invalid, "InvalidChangeSetStatus", "Cannot delete ChangeSet in execution status %s",
				status)
		}
		return st.deleteChangeSet(tx, cs.ID)
	})
}

func (st *Stack) deleteChangeSet(tx table.Tx, id string) error {
	maps.DeleteFunc(st.ChangeSets, func(_, other string) bool { return other == id })
	if err := st.deleteVersion(tx, id); err != nil {
		return err
	}
	return changeSets.Delete(tx, id)
}

// deleteChangeSets deletes the stack's change sets, other than the one whose ID is except.
func (st *Stack) deleteChangeSets(tx table.Tx, except string) error {
	for _, id := range st.ChangeSets {
		if id != except {
			if err := st.deleteChangeSet(tx, id); err != nil {
				return err
			}
		}
	}
	return nil
}
