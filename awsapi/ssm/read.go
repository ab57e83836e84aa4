package ssm

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/parameter"
)

func invalidToken() error {
	return errs.New(errs.Invalid, "InvalidNextToken", "The specified token isn't valid.")
}

// read returns a version of a stored parameter with its value.
func (s *service) read(
	ctx context.Context, r *awsjson.Request, p *parameter.Parameter, selector string, decrypt *bool,
) (*model.Parameter, error) {
	v, err := p.Version(r.Tx, selector)
	if err != nil {
		return nil, err
	}
	value, err := s.parameters.Value(ctx, r.Who, p, v, opt.Value(decrypt))
	out := &model.Parameter{
		Name: &p.Name, ARN: new(s.parameters.ARN(r.Who.AccountID, p.Name)), Type: &v.Type, DataType: &v.DataType,
		Value: &value, Version: &v.Number, LastModifiedDate: &awsjson.Time{Time: v.Modified},
	}
	if selector != "" {
		out.Selector = new(":" + selector)
	}
	return out, err
}

// get is like read for the stored or public parameter of a call.
func (s *service) get(ctx context.Context, c call, decrypt *bool) (*model.Parameter, error) {
	switch {
	case strings.HasPrefix(c.name, secretPrefix):
		return s.getSecret(ctx, c, opt.Value(decrypt))
	case isPublic(c.name):
		return s.getPublic(ctx, c)
	case c.parameter == nil:
		return nil, c.notFound()
	}
	return s.read(ctx, c.Request, c.parameter, c.selector, decrypt)
}

func (s *service) findVersion(_ context.Context, r *awsjson.Request, in *model.GetParameterRequest) (call, error) {
	return s.find(r, in.Name, nil)
}

func (s *service) getParameter(
	ctx context.Context, c call, in *model.GetParameterRequest,
) (*model.GetParameterResult, error) {
	p, err := s.get(ctx, c, in.WithDecryption)
	return &model.GetParameterResult{Parameter: p}, err
}

func (s *service) findVersions(_ context.Context, r *awsjson.Request, in *model.GetParametersRequest) ([]call, error) {
	return s.findAll(r, in.Names)
}

func (s *service) getParameters(
	ctx context.Context, all []call, in *model.GetParametersRequest,
) (*model.GetParametersResult, error) {
	out := &model.GetParametersResult{Parameters: []model.Parameter{}, InvalidParameters: []string{}}
	for _, c := range all {
		switch p, err := s.get(ctx, c, in.WithDecryption); {
		case err == nil:
			out.Parameters = append(out.Parameters, *p)
		case errs.KindOf(err) == errs.NotFound:
			out.InvalidParameters = append(out.InvalidParameters, c.given)
		default:
			return nil, err
		}
	}
	return out, nil
}

func (s *service) getParameterHistory(
	ctx context.Context, c call, in *model.GetParameterHistoryRequest,
) (*model.GetParameterHistoryResult, error) {
	p, numbers := c.parameter, []int64{}
	for n := p.Oldest; n <= p.Latest.Number; n++ {
		numbers = append(numbers, n)
	}
	numbers, next, err := awshttp.Page(numbers, func(n int64) string { return fmt.Sprintf("%019d", n) },
		opt.Value(in.NextToken), opt.Or(in.MaxResults, 50), invalidToken())
	out := &model.GetParameterHistoryResult{Parameters: []model.ParameterHistory{}, NextToken: next}
	for _, n := range numbers {
		v, err := p.Version(c.Tx, strconv.FormatInt(n, 10))
		if err != nil {
			return nil, err
		}
		value, err := s.parameters.Value(ctx, c.Who, p, v, opt.Value(in.WithDecryption))
		if err != nil {
			return nil, err
		}
		out.Parameters = append(out.Parameters, model.ParameterHistory{
			Name: &p.Name, Type: &v.Type, DataType: &v.DataType, Tier: &v.Tier, KeyId: opt.NonZero(v.KeyID),
			Description: opt.NonZero(v.Description), AllowedPattern: opt.NonZero(v.AllowedPattern),
			Value: &value, Version: &v.Number, Labels: p.LabelsOf(n), Policies: []model.ParameterInlinePolicy{},
			LastModifiedDate: &awsjson.Time{Time: v.Modified}, LastModifiedUser: &v.ModifiedBy,
		})
	}
	return out, err
}

// findPath requires permission for the action on the path alone. As in AWS, that gives access to all parameters below
// the path.
func (s *service) findPath(
	_ context.Context, r *awsjson.Request, in *model.GetParametersByPathRequest,
) (*awsjson.Request, error) {
	keys := tags.Conditions{"ssm:recursive": {strconv.FormatBool(opt.Value(in.Recursive))}}
	r.Require(s.parameters.Permission(owner(r, in.Path), r.Action, in.Path, nil, keys))
	if in.Path != "/" { // a final slash makes no difference to the result, so it must not evade a Deny
		other, hadSlash := strings.CutSuffix(in.Path, "/")
		if !hadSlash {
			other += "/"
		}
		r.RequireOr(s.parameters.Permission(owner(r, other), r.Action, other, nil, keys), func(err error) error {
			if d := iam.DenialOf(err); d != nil && !d.Explicit {
				return nil
			}
			return err
		})
	}
	return r, parameter.CheckPath(in.Path)
}

func (s *service) getParametersByPath(
	ctx context.Context, r *awsjson.Request, in *model.GetParametersByPathRequest,
) (*model.GetParametersByPathResult, error) {
	filters, err := decodeFilters(in.ParameterFilters, "Type", "KeyId", "Label")
	if err != nil {
		return nil, err
	}
	if isPublic(in.Path + "/") {
		return s.getPublicByPath(ctx, in, filters)
	}
	page, err := awshttp.NewPager[*parameter.Parameter]("", opt.Value(in.NextToken), opt.Or(in.MaxResults, 10),
		invalidToken())
	if err != nil {
		return nil, err
	}
	for row, err := range parameter.List(r.Tx, table.Range{Prefix: in.Path, After: page.After}) {
		if err != nil {
			return nil, err
		}
		wanted := isBelow(row.Name, in.Path, opt.Value(in.Recursive)) && filters.match(row.Record)
		if wanted && !page.Add(row.Record, row.Name) {
			break
		}
	}
	out := &model.GetParametersByPathResult{Parameters: []model.Parameter{}, NextToken: page.Next}
	for _, p := range page.Items {
		found, err := s.read(ctx, r, p, filters.label(p), in.WithDecryption)
		if err != nil {
			return nil, err
		}
		found.Selector = nil
		out.Parameters = append(out.Parameters, *found)
	}
	return out, nil
}

func (s *service) describeParameters(
	_ context.Context, r *awsjson.Request, in *model.DescribeParametersRequest,
) (*model.DescribeParametersResult, error) {
	if len(in.Filters) > 0 && len(in.ParameterFilters) > 0 {
		return nil, parameter.Invalid("You can use either Filters or ParameterFilters in a single request.")
	}
	given := slices.Concat(in.ParameterFilters, opt.Map(in.Filters, fromOlderFilter))
	filters, err := decodeFilters(given, "Name", "Type", "KeyId", "Path", "Tier", "DataType", tagKey)
	if err != nil {
		return nil, err
	}
	page, err := awshttp.NewPager[model.ParameterMetadata]("", opt.Value(in.NextToken), opt.Or(in.MaxResults, 10),
		invalidToken())
	if err != nil {
		return nil, err
	}
	if opt.Value(in.Shared) { // no account can share a parameter
		return &model.DescribeParametersResult{Parameters: page.Items}, nil
	}
	for row, err := range parameter.List(r.Tx, table.Range{Prefix: filters.prefix(), After: page.After}) {
		if err != nil {
			return nil, err
		}
		if filters.match(row.Record) && !page.Add(s.describe(r.Who.AccountID, row.Record), row.Name) {
			break
		}
	}
	return &model.DescribeParametersResult{Parameters: page.Items, NextToken: page.Next}, nil
}

func (s *service) describe(account string, p *parameter.Parameter) model.ParameterMetadata {
	v := &p.Latest
	return model.ParameterMetadata{
		Name: &p.Name, ARN: new(s.parameters.ARN(account, p.Name)), Type: &v.Type, DataType: &v.DataType, Tier: &v.Tier,
		KeyId: opt.NonZero(v.KeyID), Description: opt.NonZero(v.Description),
		AllowedPattern: opt.NonZero(v.AllowedPattern), Version: &v.Number, Policies: []model.ParameterInlinePolicy{},
		LastModifiedDate: &awsjson.Time{Time: v.Modified}, LastModifiedUser: &v.ModifiedBy,
	}
}
