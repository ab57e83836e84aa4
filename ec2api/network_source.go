package ec2api

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// networkSource returns records that package network has in memory, sorted by ID, with their tags. R is the type of the
// records, T their type in responses.
type networkSource[R, T any] struct {
	after func(id string, n int) []*R // up to n records with greater IDs; all of them if n is 0
	get   func(id string) *R          // nil if there is none
	id    func(*R) string
	show  func(*R, tags.Set) T

	// candidates maps a filter name to an index that returns the IDs that can match a value.
	candidates map[string]func(value string) []string
}

// readBatchSize is how many records are read at a time to fill a page.
const readBatchSize = 256

// source returns the records as a source for a listing.
func (n networkSource[R, T]) source(ctx context.Context, s *Server, c *Call) *source[T] {
	walk := func(after string, yield func(T) bool) error {
		return s.withTags(ctx, c, func(tagged *tags.Cursor) error {
			size := 0 // read all at once, for a consistent view
			if c.common.MaxResults != nil || opt.Value(c.common.NextToken) != "" {
				size = readBatchSize
			}
			for {
				part := n.after(after, size)
				for _, r := range part {
					after = n.id(r)
					set, err := tagged.Of(after)
					if err != nil {
						return err
					}
					if !yield(n.show(r, set)) {
						return nil
					}
				}
				if size == 0 || len(part) < size {
					return nil
				}
			}
		})
	}
	find := func(ids []string, yield func(T) bool) error {
		return s.withTags(ctx, c, func(tagged *tags.Cursor) error {
			for _, id := range ids {
				r := n.get(id)
				if r == nil {
					continue
				}
				set, err := tagged.Of(id)
				if err != nil {
					return err
				}
				if !yield(n.show(r, set)) {
					return nil
				}
			}
			return nil
		})
	}
	return &source[T]{walk: walk, find: find, candidates: n.candidates}
}

// withTags calls f with a cursor on the tags of the account's resources.
func (s *Server) withTags(ctx context.Context, c *Call, f func(*tags.Cursor) error) error {
	v, err := s.tags.View(ctx)
	if err != nil {
		return err
	}
	tagged := tags.NewCursor(v, c.Account())
	return errors.Join(f(tagged), tagged.Close(), v.Close())
}
