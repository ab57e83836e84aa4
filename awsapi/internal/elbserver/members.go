package elbserver

import (
	"cmp"
	"strconv"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// Try is like opt.Map, and stops at the first error.
func Try[From, To any](all []From, convert func(From) (To, error)) (out []To, err error) {
	out = make([]To, len(all))
	for i, item := range all {
		if out[i], err = convert(item); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Scheme returns the name of a load balancer's scheme.
func Scheme(internal bool) string {
	if internal {
		return "internal"
	}
	return "internet-facing"
}

// Subnets converts subnet IDs to balancer.Subnet values.
func Subnets(ids []string) []balancer.Subnet {
	return opt.Map(ids, func(id string) balancer.Subnet { return balancer.Subnet{ID: id} })
}

// RequestTags returns the request's Tags parameter.
func (c *Call) RequestTags() (all []tags.Tag) {
	c.Input().Tags("Tags.member", func(key, value string) { all = append(all, tags.Tag{Key: key, Value: value}) })
	return all
}

// List returns the page that the request's Marker and PageSize ask for, and the next marker or nil. read is like
// [balancer.Tx.Groups].
func List[T any](c *Call, read func(after string, limit int) ([]T, string, error)) ([]T, *string, error) {
	p, err := awshttp.NewPager[T]("", c.Input().Get("Marker"), c.pageSize(), invalidMarker())
	if err != nil || len(p.After) > 256 {
		return nil, nil, invalidMarker()
	}
	page, next, err := read(p.After, c.pageSize())
	if next == "" {
		return page, nil, err
	}
	return page, p.Token(next), err
}

func invalidMarker() error { return balancer.Invalid("The marker is not valid") }

func (c *Call) pageSize() int {
	size, _ := strconv.Atoi(c.Input().Get("PageSize")) // the decoder has checked it
	return cmp.Or(size, 400)
}

// Page is like List, for items in memory. The items are sorted and deduplicated by key.
func Page[T any](c *Call, all []T, key func(T) string) ([]T, *string, error) {
	return awshttp.Page(all, key, c.Input().Get("Marker"), c.pageSize(), invalidMarker())
}
