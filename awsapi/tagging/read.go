package tagging

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/tagging/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// pageSize is the maximum number of items in a page.
const pageSize = 100

// each calls found with the resources of an account that have tags. It skips services for which wanted returns false.
// Services come in the order of their ARNs.
func (s *service) each(
	ctx context.Context, account string, wanted func(service string) bool, found func(arn.ARN, tags.Set),
) error {
	return s.Tables.Update(ctx, account, func(tx table.Tx) error {
		for _, source := range s.Tagged {
			if !wanted(source.Service) {
				continue
			}
			err := source.Each(ctx, tx.View, account, func(resource string, set tags.Set) {
				if len(set) > 0 {
					found(s.arnOf(source.Service, account, resource), set)
				}
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// collector builds a sorted page from items that arrive in any order, keeping little more than one page in memory.
type collector[T any] struct {
	*awshttp.Pager[T]
	limit int
	items map[string]T // keyed by position
	last  string       // highest position that is kept, once some items were dropped
}

func newCollector[T any](token *string, limit int) (*collector[T], error) {
	p, err := awshttp.NewPager[T]("", opt.Value(token), limit, invalid("The pagination token is not valid."))
	return &collector[T]{Pager: p, limit: limit, items: map[string]T{}}, err
}

func (c *collector[T]) add(item T, position string) {
	if position <= c.After || c.last != "" && position > c.last {
		return
	}
	c.items[position] = item
	if len(c.items) > 4*pageSize {
		// Keep one item beyond the page, so that the pager knows that another page follows.
		c.last = slices.Sorted(maps.Keys(c.items))[c.limit]
		maps.DeleteFunc(c.items, func(position string, _ T) bool { return position > c.last })
	}
}

// page returns the items and the next token, which is empty on the last page.
func (c *collector[T]) page() ([]T, *string) {
	for _, position := range slices.Sorted(maps.Keys(c.items)) {
		c.Add(c.items[position], position)
	}
	return c.Items, new(opt.Value(c.Next))
}

// hasType reports whether a resource matches a filter of the form service[:type].
func hasType(a arn.ARN, filter string) bool {
	service, wanted, _ := strings.Cut(filter, ":")
	// A bucket's ARN has no resource type.
	if a.Service == "s3" && wanted == "bucket" {
		wanted = ""
	}
	return service == a.Service &&
		(wanted == "" || strings.HasPrefix(a.Resource, wanted+"/") || strings.HasPrefix(a.Resource, wanted+":"))
}

func hasTags(set tags.Set, filters []model.TagFilter) bool {
	for _, f := range filters {
		if !slices.ContainsFunc(set, func(t tags.Tag) bool {
			return t.Key == f.Key && (len(f.Values) == 0 || slices.Contains(f.Values, t.Value))
		}) {
			return false
		}
	}
	return true
}

const maxTypeFilters = 100

func checkGetResources(in *model.GetResourcesInput) error {
	switch size := opt.Or(in.ResourcesPerPage, pageSize); {
	case size < 1 || size > pageSize:
		return invalid("ResourcesPerPage must be between 1 and %d.", pageSize)
	case opt.Or(in.TagsPerPage, 100) < 100 || opt.Value(in.TagsPerPage) > 500:
		return invalid("TagsPerPage must be between 100 and 500.")
	case len(in.ResourceTypeFilters) > maxTypeFilters:
		return invalid("ResourceTypeFilters can have at most %d members.", maxTypeFilters)
	case len(in.ResourceARNList) > 0 && len(in.ResourceTypeFilters)+len(in.TagFilters) > 0:
		return invalid("ResourceARNList cannot be specified together with ResourceTypeFilters or TagFilters.")
	case opt.Value(in.ExcludeCompliantResources) && !opt.Value(in.IncludeComplianceDetails):
		return invalid("ExcludeCompliantResources requires IncludeComplianceDetails.")
	}
	return nil
}

func (s *service) getResources(
	ctx context.Context, r *awsjson.Request, in *model.GetResourcesInput,
) (*model.GetResourcesOutput, error) {
	if err := checkGetResources(in); err != nil {
		return nil, err
	}
	named, err := s.parse(r.Who.AccountID, in.ResourceARNList)
	if err != nil {
		return nil, err
	}
	c, err := newCollector[model.ResourceTagMapping](in.PaginationToken, opt.Or(in.ResourcesPerPage, pageSize))
	if err != nil {
		return nil, err
	}
	services := opt.Map(named, func(a arn.ARN) string { return a.Service })
	for _, filter := range in.ResourceTypeFilters {
		service, _, _ := strings.Cut(filter, ":")
		services = append(services, service)
	}
	after, _ := arn.Parse(c.After)
	// Skip the services that sort before the token or after a full page. A service may have several sources, so finish
	// the one being read.
	reading := ""
	wanted := func(service string) bool {
		full := len(c.items) > c.limit && service != reading
		if full || service+":" < after.Service+":" && after.Service != "" {
			return false
		}
		reading = service
		// Without tag policies, every resource is compliant.
		return (len(services) == 0 || slices.Contains(services, service)) && !opt.Value(in.ExcludeCompliantResources)
	}
	err = s.each(ctx, r.Who.AccountID, wanted, func(a arn.ARN, set tags.Set) {
		ofType := slices.ContainsFunc(in.ResourceTypeFilters, func(filter string) bool { return hasType(a, filter) })
		if (len(services) == 0 || ofType || slices.Contains(named, a)) && hasTags(set, in.TagFilters) {
			c.add(encodeResource(a, set, opt.Value(in.IncludeComplianceDetails)), a.String())
		}
	})
	items, next := c.page()
	// Cut the page at TagsPerPage tags, but always return at least one resource.
	for n, count := 0, 0; in.TagsPerPage != nil && n < len(items); n++ {
		if count += len(items[n].Tags); count > *in.TagsPerPage && n > 0 {
			items, next = items[:n], c.Token(*items[n-1].ResourceARN)
		}
	}
	return &model.GetResourcesOutput{ResourceTagMappingList: items, PaginationToken: next}, err
}

func encodeResource(a arn.ARN, set tags.Set, withCompliance bool) model.ResourceTagMapping {
	out := model.ResourceTagMapping{
		ResourceARN: new(a.String()),
		Tags:        opt.Map(set, func(t tags.Tag) model.Tag { return model.Tag{Key: &t.Key, Value: &t.Value} }),
	}
	if withCompliance {
		out.ComplianceDetails = &model.ComplianceDetails{
			ComplianceStatus: new(true), NoncompliantKeys: []string{}, KeysWithNoncompliantValues: []string{},
		}
	}
	return out
}

// distinct returns a page of the distinct strings that pick extracts from the tags of all resources.
func (s *service) distinct(
	ctx context.Context, account string, token *string, pick func(tags.Tag) (string, bool),
) ([]string, *string, error) {
	c, err := newCollector[string](token, pageSize)
	if err != nil {
		return nil, nil, err
	}
	err = s.each(ctx, account, func(string) bool { return true }, func(_ arn.ARN, set tags.Set) {
		for _, t := range set {
			if text, ok := pick(t); ok {
				c.add(text, "="+text) // a position cannot be empty
			}
		}
	})
	items, next := c.page()
	return items, next, err
}

func (s *service) getTagKeys(
	ctx context.Context, r *awsjson.Request, in *model.GetTagKeysInput,
) (*model.GetTagKeysOutput, error) {
	keys, next, err := s.distinct(ctx, r.Who.AccountID, in.PaginationToken,
		func(t tags.Tag) (string, bool) { return t.Key, true })
	return &model.GetTagKeysOutput{TagKeys: keys, PaginationToken: next}, err
}

func (s *service) getTagValues(
	ctx context.Context, r *awsjson.Request, in *model.GetTagValuesInput,
) (*model.GetTagValuesOutput, error) {
	values, next, err := s.distinct(ctx, r.Who.AccountID, in.PaginationToken,
		func(t tags.Tag) (string, bool) { return t.Value, t.Key == in.Key })
	return &model.GetTagValuesOutput{TagValues: values, PaginationToken: next}, err
}
