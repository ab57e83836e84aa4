package costexplorer

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/costexplorer/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/usage"
)

const pageValues, maxValueBytes = 1000, 16 << 20

// distinct fills a page with the distinct values that pick extracts from the charges, keeping those that contain
// search. It returns the total across all pages.
func (s *service) distinct(
	ctx context.Context, q *query, search *string, page *awshttp.Pager[string], pick func(*item) []string,
) (total int, _ error) {
	values, size, wanted := map[string]bool{}, 0, strings.ToLower(opt.Value(search))
	err := s.each(ctx, q, func(i *item) error {
		for _, value := range pick(i) {
			if !values[value] && strings.Contains(strings.ToLower(value), wanted) {
				// 32 bytes approximates the overhead of a map entry.
				values[value], size = true, size+len(value)+32
			}
		}
		if size > maxValueBytes {
			return errs.New(errs.Invalid, "LimitExceededException",
				"There are too many values. Use a SearchString, a Filter or a shorter TimePeriod.")
		}
		return nil
	})
	for _, value := range slices.Sorted(maps.Keys(values)) {
		if position := "=" + value; position > page.After { // a position cannot be empty
			page.Add(value, position)
		}
	}
	return len(values), err
}

func (s *service) getDimensionValues(
	ctx context.Context, r *awsjson.Request, in *model.GetDimensionValuesRequest,
) (*model.GetDimensionValuesResponse, error) {
	if in.Context != "" && in.Context != "COST_AND_USAGE" {
		return nil, invalid("The only supported Context is COST_AND_USAGE.")
	}
	value, err := dimension(in.Dimension)
	if err != nil {
		return nil, err
	}
	request := *in
	request.NextPageToken = nil
	page, err := newPager[string](request, in.NextPageToken, min(opt.Or(in.MaxResults, pageValues), pageValues))
	if err != nil {
		return nil, err
	}
	q, err := s.newQuery(ctx, r, in.TimePeriod, usage.Month, in.Filter)
	if err != nil {
		return nil, err
	}
	total, err := s.distinct(ctx, q, in.SearchString, page, func(i *item) []string { return []string{value(i)} })
	out := &model.GetDimensionValuesResponse{
		DimensionValues: []model.DimensionValuesWithAttributes{},
		ReturnSize:      new(len(page.Items)), TotalSize: &total, NextPageToken: page.Next,
	}
	for _, value := range page.Items {
		out.DimensionValues = append(out.DimensionValues,
			model.DimensionValuesWithAttributes{Value: &value, Attributes: map[string]string{}})
	}
	return out, err
}

// getTags returns the keys, or the values of one key. As in AWS, the empty value stands for usage without the key.
func (s *service) getTags(
	ctx context.Context, r *awsjson.Request, in *model.GetTagsRequest,
) (*model.GetTagsResponse, error) {
	request := *in
	request.NextPageToken = nil
	page, err := newPager[string](request, in.NextPageToken, min(opt.Or(in.MaxResults, pageValues), pageValues))
	if err != nil {
		return nil, err
	}
	q, err := s.newQuery(ctx, r, in.TimePeriod, usage.Month, in.Filter)
	if err != nil {
		return nil, err
	}
	total, err := s.distinct(ctx, q, in.SearchString, page, func(i *item) []string {
		if key := opt.Value(in.TagKey); key != "" {
			return []string{i.tags()[key]}
		}
		return slices.Collect(maps.Keys(i.tags()))
	})
	return &model.GetTagsResponse{
		Tags: page.Items, ReturnSize: new(len(page.Items)), TotalSize: &total, NextPageToken: page.Next,
	}, err
}
