package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// recordSource wraps the iterator each as a source for a listing. owners come from the request, where "self" is the
// caller's account; nil means all. show converts a record to its API type, or returns false to treat the record as
// absent.
func recordSource[R, T any](
	ctx context.Context, c *Call, owners []string,
	each func(context.Context, records.Selection, func(R, tags.Set) bool) error, show func(R, tags.Set) (T, bool),
) *source[T] {
	if len(owners) == 0 {
		owners = filteredOwners(c.common.Filters)
	}
	read := func(sel records.Selection, yield func(T) bool) error {
		sel.Account = c.Account()
		for _, owner := range owners {
			if owner == "self" {
				owner = c.Account()
			}
			sel.Owners = append(sel.Owners, owner)
		}
		return each(ctx, sel, func(r R, tagged tags.Set) bool {
			item, ok := show(r, tagged)
			return !ok || yield(item)
		})
	}
	return &source[T]{
		walk: func(after string, yield func(T) bool) error { return read(records.Selection{After: after}, yield) },
		find: func(ids []string, yield func(T) bool) error {
			// IDs must not be nil, which would select all records.
			return read(records.Selection{IDs: append([]string{}, ids...)}, yield)
		},
	}
}

// filteredOwners returns the values of a wildcard-free owner-id filter, or nil if there is none. With them, a listing
// can skip the records that other accounts share with the caller.
func filteredOwners(filters []model.Filter) []string {
	for _, f := range filters {
		if opt.Value(f.Name) == "owner-id" && allPlain(f.Values) {
			return f.Values
		}
	}
	return nil
}

// selective returns an index lookup (see source.selective) that narrows a filter to candidate IDs of instances,
// volumes, snapshots or images.
func (s *Server) selective(ctx context.Context, c *Call, kind ids.Kind) func(string, []string) ([]string, bool) {
	return func(name string, values []string) ([]string, bool) {
		return s.cfg.Compute.Candidates(ctx, c.Account(), kind, name, values...)
	}
}

// byID returns a source.candidates map with one entry, for the named filter whose values are item IDs.
func byID(name string) map[string]func(string) []string {
	return map[string]func(string) []string{name: func(id string) []string { return []string{id} }}
}
