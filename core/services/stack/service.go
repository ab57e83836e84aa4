package stack

import (
	"cmp"
	"context"
	"maps"
	"path"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Service manages the stacks of all accounts. It does not authorize calls to CloudFormation's own API.
type Service struct {
	Region string
	Tables table.Store
	IAM    *iam.Service
	Cloud  Cloud
	Pauses *controller.Pauses // may be nil
}

// read calls get with a snapshot.
func read[T any](ctx context.Context, s *Service, get func(kv.View) (T, error)) (result T, _ error) {
	err := s.Tables.View(ctx, func(v kv.View) (err error) {
		result, err = get(v)
		return err
	})
	return result, err
}

// each calls yield with each record under prefix and its row name without the prefix, starting after the name after,
// until yield returns false.
func each[T any](
	ctx context.Context, s *Service, t *table.Table[T], account, prefix, after string, yield func(*T, string) bool,
) error {
	return s.Tables.View(ctx, func(v kv.View) error {
		for row, err := range t.List(v, account, table.Range{Prefix: prefix, After: prefix + after}) {
			if err != nil || !yield(row.Record, row.Name[len(prefix):]) {
				return err
			}
		}
		return nil
	})
}

// idIn returns the UUID with which the ARN of a stack or a change set ends.
func idIn(name string) string { return name[strings.LastIndexByte(name, '/')+1:] }

// Find returns the stack with a name or an ARN, or nil. Only an ARN finds a deleted stack.
func (s *Service) Find(ctx context.Context, account, name string) (*Stack, error) {
	return read(ctx, s, func(v kv.View) (*Stack, error) {
		if id, err := names.Get(v, account, name); err != nil {
			return nil, err
		} else if id != nil {
			return stacks.Get(v, account, *id)
		}
		st, err := stacks.Get(v, account, idIn(name))
		if st == nil || st.ARN != name {
			return nil, err
		}
		return st, nil
	})
}

// Get returns the stack with the given ID, or nil.
func (s *Service) Get(ctx context.Context, account, id string) (*Stack, error) {
	return read(ctx, s, func(v kv.View) (*Stack, error) { return stacks.Get(v, account, id) })
}

// Stacks calls yield with each of an account's stacks and its pagination cursor, newest first, starting after the
// cursor after.
func (s *Service) Stacks(ctx context.Context, account, after string, yield func(*Stack, string) bool) error {
	return each(ctx, s, &stacks, account, "", after, yield)
}

// newStackID returns a UUID with an inverted timestamp, so that newer stacks sort first.
func newStackID() string {
	id := uuid.Must(uuid.NewV7())
	for i := range 6 {
		id[i] = ^id[i]
	}
	id[6] = id[6]&0x0f | 0x80 // version 8, custom
	return id.String()
}

// Resource returns a resource of a stack, or nil.
func (s *Service) Resource(ctx context.Context, st *Stack, logicalID string) (*Resource, error) {
	return read(ctx, s, func(v kv.View) (*Resource,
		error) {
		return resources.get(s, v, st.Account, st.row(logicalID))
	})
}

// Resources returns the resources of a stack by their logical ids.
func (s *Service) Resources(ctx context.Context, st *Stack) (map[string]*Resource, error) {
	all := map[string]*Resource{}
	return all, s.eachResource(ctx, st.Account, st.row(""), func(_ string, r *Resource) { all[r.LogicalID] = r })
}

// eachResource calls found with the resources whose rows have a prefix, and with the ids of their stacks.
func (s *Service) eachResource(ctx context.Context, account, prefix string, found func(string, *Resource)) error {
	var failure error
	err := each(ctx, s, &resources.Table, account, prefix, "", func(value *[]byte, rest string) bool {
		var r *Resource
		if r, failure = resources.open(s, account, prefix+rest, *value); failure == nil {
			found(path.Dir(prefix+rest), r)
		}
		return failure == nil
	})
	return cmp.Or(err, failure)
}

// FindByResource returns the stack that has a physical resource, or nil. It reads all resources of the account.
func (s *Service) FindByResource(ctx context.Context, account, physicalID string) (*Stack, error) {
	var owner string
	err := s.eachResource(ctx, account, "", func(id string, r *Resource) {
		if r.Current != nil && r.Current.ID == physicalID {
			owner = id
		}
	})
	if err != nil || owner == "" {
		return nil, err
	}
	return s.Get(ctx, account, owner)
}

// Actor returns the principal as which a stack makes its calls: a session of the role, or else the caller who started
// the operation.
func (s *Service) Actor(ctx context.Context, st *Stack, role string, author iam.Author) (iam.Principal, error) {
	if role == "" {
		via := []string{Principal}
		given := author.Keys
		author.Keys = iam.RequestKeys{"aws:calledvia": via, "aws:calledviafirst": via, "aws:calledvialast": via}
		maps.Copy(author.Keys, given)
		who, err := s.IAM.Resume(ctx, author)
		if errs.KindOf(err) == errs.Denied {
			err = template.Invalid("The user or role that started this operation no longer exists.")
		}
		return who, err
	}
	session, err := s.IAM.AssumeServiceRole(ctx, iam.ServiceRole{
		Service: Principal, Account: st.Account, Role: role, Session: "AWSCloudFormation",
		Context: map[string][]string{"aws:sourcearn": {st.ARN}},
	})
	if err != nil && !transient(err) {
		err = template.Invalid("Role %s is invalid or cannot be assumed", role)
	}
	session.Principal.ContextKeys = iam.RequestKeys{"aws:requestedregion": {s.Region}, "aws:securetransport": {"true"}}
	return session.Principal, err
}

// ConditionKeys returns the condition keys for the tags of a stack.
func (st *Stack) ConditionKeys() tags.Conditions {
	found := tags.Conditions{}
	tags.AddResource(found, tags.FromMap(st.Tags))
	return found
}
