package tags

import (
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Owner is implemented by each package that stores taggable EC2 resources.
type Owner interface {
	// TagRow returns a row that exists as long as the resource does. mine is false if the id is of a kind that this
	// owner does not keep. If the kind is the owner's, but the account has no such resource, the error is an *errs.E
	// with EC2's code for that kind.
	TagRow(v kv.View, account, id string) (row []byte, mine bool, err error)
}

// Service changes the tags of existing resources.
type Service struct {
	store  kv.Store
	owners []Owner
}

// NewService returns a Service. Together the owners must know every kind of resource that can have tags.
func NewService(store kv.Store, owners ...Owner) *Service {
	return &Service{store: store, owners: owners}
}

// InvalidID is the error reason for ids that no owner knows.
const InvalidID errs.Reason = "InvalidID"

// Create adds tags to resources. It replaces the values of keys that they have already.
func (s *Service) Create(ctx context.Context, account string, ids []string, list []Tag) error {
	add, err := New(list)
	if err != nil {
		return err
	}
	return s.change(ctx, account, ids, func(have Set) (Set, error) {
		for _, t := range add {
			have = have.with(t)
		}
		return have, have.checkCount()
	})
}

// Removal selects the tags to remove: by key, or by key and value.
type Removal struct {
	Key   string
	Value *string // nil means any value
}

// Remove removes tags from resources and ignores tags that they do not have. A nil list removes all tags.
func (s *Service) Remove(ctx context.Context, account string, ids []string, list []Removal) error {
	for _, r := range list {
		if err := check(Tag{Key: r.Key}); err != nil {
			return err
		}
	}
	return s.change(ctx, account, ids, func(have Set) (Set, error) {
		if len(list) == 0 {
			// Only the aws: tags remain.
			return have.reserved(), nil
		}
		for _, r := range list {
			have = have.without(r.Key, r.Value)
		}
		return have, nil
	})
}

func (s *Service) change(ctx context.Context, account string, ids []string, f func(Set) (Set, error)) error {
	return controlstore.UpdateView(ctx, s.store, "tags.change", func(v kv.View, b *kv.Batch) error {
		return s.plan(v, b, account, ids, f)
	})
}

// plan reads the resources from v and adds the changes of their tags to b.
func (s *Service) plan(v kv.View, b *kv.Batch, account string, ids []string, f func(Set) (Set, error)) error {
	done := make(map[string]bool, len(ids))
	for _, id := range ids {
		if done[id] {
			continue
		}
		done[id] = true
		owned, err := s.rowOf(v, account, id)
		if err != nil {
			return err
		}
		have, rev, err := read(v, account, id)
		if err != nil {
			return err
		}
		want, err := f(have)
		if err != nil {
			return err
		}
		// A concurrent deletion of the resource must not leave orphaned tags.
		b.IfExists(owned)
		k := row(account, id)
		b.IfRevision(k, rev)
		if len(want) > 0 {
			b.Put(k, encode(want))
		} else {
			b.Delete(k)
		}
	}
	return nil
}

// Check returns an error if a resource does not exist, as a change of its tags would.
func (s *Service) Check(ctx context.Context, account, id string) (err error) {
	v, err := s.View(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	_, err = s.rowOf(v, account, id)
	return err
}

func (s *Service) rowOf(v kv.View, account, id string) ([]byte, error) {
	for _, o := range s.owners {
		row, mine, err := o.TagRow(v, account, id)
		if err != nil {
			return nil, err
		}
		if mine {
			return row, nil
		}
	}
	const shown = 64
	return nil, errs.New(errs.NotFound, InvalidID, "The ID '%s' is not valid", id[:min(len(id), shown)]).On(id)
}

// View returns a control shard view, for [Of] and [All]. The caller must close it.
func (s *Service) View(ctx context.Context) (kv.View, error) {
	v, err := s.store.View(ctx, kv.Control)
	if err != nil {
		return nil, fmt.Errorf("tags: %w", err)
	}
	return v, nil
}
