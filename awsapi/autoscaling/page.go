package autoscaling

import (
	"cmp"
	"context"
	"encoding/base64"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

const (
	defaultRecords = 50
	maxRecords     = 100
	// separator divides the name of a group from the rest of a position. It sorts before all characters of names.
	separator = "\x00"
)

// page collects the items of a response. Items have positions in ascending order, and a token names the first position
// of the next page.
type page[T any] struct {
	items       []T
	next        *string
	limit       int
	scope, from string
}

// paged returns the page that a request asks for, with the token of the next page. list offers the items.
func paged[T any](c *call, token *string, limit *int, list func(*page[T]) error) ([]T, *string, error) {
	p := &page[T]{items: []T{}, limit: *cmp.Or(limit, new(defaultRecords)), scope: c.Action + separator}
	if p.limit < 1 || p.limit > maxRecords {
		return nil, nil, autoscaling.Invalid("MaxRecords must be between 1 and %d.", maxRecords)
	}
	if value(token) != "" {
		text, err := base64.RawURLEncoding.DecodeString(*token)
		var ok bool
		if p.from, ok = strings.CutPrefix(string(text), p.scope); err != nil || !ok {
			return nil, nil, errs.New(errs.Invalid, "InvalidNextToken", "The token '%s' is invalid.", errs.Clip(*token))
		}
	}
	err := list(p)
	return p.items, p.next, err
}

// add offers an item, and reports whether the page wants further ones.
func (p *page[T]) add(item T, position ...string) bool {
	switch at := strings.Join(position, separator); {
	case at < p.from || p.next != nil:
	case len(p.items) < p.limit:
		p.items = append(p.items, item)
	default:
		p.next = new(base64.RawURLEncoding.EncodeToString([]byte(p.scope + at)))
	}
	return p.next == nil
}

// eachGroup calls f with the named groups, or with all, until the page is full. Positions must begin with the group.
func (p *page[T]) eachGroup(ctx context.Context, c *call, names []string, f func(*autoscaling.Group)) error {
	from, _, _ := strings.Cut(p.from, separator)
	selection := autoscaling.Selection{Account: c.Account(), Names: names, From: from}
	return c.Groups.EachGroup(ctx, selection, func(g *autoscaling.Group) bool {
		f(g)
		return p.next == nil
	})
}

// inGroup is like eachGroup, for an optional name whose group must exist.
func (p *page[T]) inGroup(ctx context.Context, c *call, name *string, f func(*autoscaling.Group)) error {
	if name == nil {
		return p.eachGroup(ctx, c, nil, f)
	}
	g, err := c.find(ctx, *name)
	if err == nil {
		f(g)
	}
	return err
}

func (c *call) find(ctx context.Context, name string) (*autoscaling.Group, error) {
	return c.Groups.Group(ctx, autoscaling.Ref{Account: c.Account(), Name: name})
}
