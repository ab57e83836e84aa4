package autoscaling

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

const (
	defaultRecords = 50
	maxRecords     = 100
	// separator joins the parts of a position, the sort key that a page token resumes from. It sorts before every
	// character allowed in a name.
	separator = "\x00"
)

// page collects the items of a response.
type page[T any] struct{ *awshttp.Pager[T] }

// paged returns the page that a request asks for, with the token of the next page. list yields the items.
func paged[T any](c *call, token *string, limit *int, list func(*page[T]) error) ([]T, *string, error) {
	size := opt.Or(limit, defaultRecords)
	if size < 1 || size > maxRecords {
		return nil, nil, autoscaling.Invalid("MaxRecords must be between 1 and %d.", maxRecords)
	}
	p, err := awshttp.NewPager[T](c.Action, opt.Value(token), size,
		errs.New(errs.Invalid, "InvalidNextToken", "The token '%s' is invalid.", errs.Clip(opt.Value(token))))
	if err != nil {
		return nil, nil, err
	}
	err = list(&page[T]{p})
	return p.Items, p.Next, err
}

// add offers an item to the page, and reports whether the listing should continue.
func (p *page[T]) add(item T, position ...string) bool {
	return p.Add(item, strings.Join(position, separator))
}

// eachGroup calls f with the named groups, or with all, until the page is full. The positions that f adds must begin
// with the group name.
func (p *page[T]) eachGroup(ctx context.Context, c *call, names []string, f func(*autoscaling.Group)) error {
	from, _, _ := strings.Cut(p.After, separator)
	selection := autoscaling.Selection{Account: c.Account(), Names: names, From: from}
	return c.AutoScaling.EachGroup(ctx, selection, func(g *autoscaling.Group) bool {
		f(g)
		// Next is set once the page is full.
		return p.Next == nil
	})
}

// inGroup calls f with the named group, which must exist. If name is nil, it is like eachGroup for all groups.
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
	return c.AutoScaling.Group(ctx, autoscaling.Ref{Account: c.Account(), Name: name})
}
