package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
)

// networkListing implements Describe for network resource types that are few enough per account to encode them all; the
// others use [networkSource]. R is the record type, and T the API type.
type networkListing[R, T any] struct {
	// As in [listing].
	kind    ids.Kind
	asked   []string
	absent  func(string) error
	filters filter.Set[T]

	records  func() []*R // called lazily, because the default VPC may have to be created first
	encode   func(*R, tags.Set) *T
	recordID func(*R) string
	itemID   func(*T) string
}

// page returns the requested page and the token for the next one. An empty page may be nil, which responses omit.
func (n networkListing[R, T]) page(ctx context.Context, s *Server, c *Call) ([]T, *string, error) {
	tagged, err := s.prepareDescribe(ctx, c, n.kind)
	if err != nil {
		return nil, nil, err
	}
	l := listing[T]{kind: n.kind, asked: n.asked, absent: n.absent, filters: n.filters, id: n.itemID}
	for _, r := range n.records() {
		l.items = append(l.items, *n.encode(r, tagged[n.recordID(r)]))
	}
	return l.page(c)
}
