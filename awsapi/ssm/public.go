package ssm

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/services/parameter"
)

// isPublic reports whether a name belongs to a public parameter. No account can store such a name.
func isPublic(name string) bool { return strings.HasPrefix(name, "/aws/") }

// owner returns the account in the ARN of a parameter or a path, which is empty for a public one.
func owner(r *awsjson.Request, name string) string {
	if isPublic(name+"/") && !strings.HasPrefix(name, secretPrefix) {
		return ""
	}
	return r.Who.AccountID
}

// public returns all public parameters by name.
func (s *service) public(ctx context.Context) (map[string]*model.Parameter, error) {
	images, err := s.images.ImageParameters(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Concat(image.AmazonLinuxParameters("x86_64"), image.AmazonLinuxParameters("arm64")) {
		// The standard Amazon Linux names always resolve, to a placeholder if the operator has published no image.
		if images[name] == nil {
			images[name] = &records.Image{ID: records.PlaceholderImage, Created: time.Second.Milliseconds()}
		}
	}
	all := map[string]*model.Parameter{}
	for name, img := range images {
		all[name] = &model.Parameter{
			Name: &name, ARN: new(s.parameters.ARN("", name)), Type: new("String"), DataType: new("text"),
			Value: &img.ID, Version: new(int64(1)), LastModifiedDate: awsjson.Seconds(records.Time(img.Created)),
		}
	}
	return all, nil
}

func (s *service) getPublic(ctx context.Context, c call) (*model.Parameter, error) {
	all, err := s.public(ctx)
	// A public parameter has only version 1.
	if err == nil && (all[c.name] == nil || c.selector != "" && c.selector != "1") {
		return nil, errs.New(errs.NotFound, "ParameterNotFound", "Parameter %s not found. Of the names below /aws, "+
			"only those below /aws/service/ can exist. The operator publishes one "+
			"by giving a public image a tag with that key.", errs.Clip(c.given))
	}
	return all[c.name], err
}

func (s *service) getPublicByPath(
	ctx context.Context, in *model.GetParametersByPathRequest, filters filters,
) (*model.GetParametersByPathResult, error) {
	all, err := s.public(ctx)
	if err != nil {
		return nil, err
	}
	var below []model.Parameter
	for name, p := range all {
		described := &parameter.Parameter{Name: name, Latest: parameter.Version{Type: *p.Type}}
		if isBelow(name, in.Path, opt.Value(in.Recursive)) && filters.match(described) {
			below = append(below, *p)
		}
	}
	page, next, err := awshttp.Page(below, func(p model.Parameter) string { return *p.Name },
		opt.Value(in.NextToken), opt.Or(in.MaxResults, 10), invalidToken())
	return &model.GetParametersByPathResult{Parameters: page, NextToken: next}, err
}
