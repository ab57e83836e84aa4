// Package ssm has the actions of AWS Systems Manager that read the public parameters which name machine images. There
// are no other parameters.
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
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

type service struct {
	images *image.Service
	region string
}

// New returns the front end of Systems Manager.
func New(c awshttp.Config, images *image.Service) (awshttp.Service, error) {
	s := &service{images, c.Region}
	return awsjson.New(c, awsjson.API{Model: model.Service(), Actions: map[string]awsjson.Action{
		"GetParameter":        awsjson.Do(s.getParameter),
		"GetParameters":       awsjson.Do(s.getParameters),
		"GetParametersByPath": awsjson.Do(s.getParametersByPath),
	}})
}

func (s *service) arn(name string) string {
	return "arn:aws:ssm:" + s.region + "::parameter/" + strings.TrimPrefix(name, "/")
}

// parameters returns all parameters, if the caller may ask for the given names.
func (s *service) parameters(
	ctx context.Context, r *awsjson.Request, names ...string,
) (map[string]*model.Parameter, error) {
	for _, name := range names {
		if err := r.Authorize(ctx, iam.Request{Resource: s.arn(name)}); err != nil {
			return nil, err
		}
	}
	images, err := s.images.ImageParameters(ctx)
	for _, name := range slices.Concat(image.AmazonLinuxParameters("x86_64"), image.AmazonLinuxParameters("arm64")) {
		if images[name] == nil {
			images[name] = &records.Image{ID: records.PlaceholderImage, Created: time.Second.Milliseconds()}
		}
	}
	all := map[string]*model.Parameter{}
	for name, img := range images {
		all[name] = &model.Parameter{
			Name: &name, ARN: new(s.arn(name)), Type: new("String"), DataType: new("text"), Value: &img.ID,
			Version: new(int64(1)), LastModifiedDate: awsjson.Seconds(records.Time(img.Created)),
		}
	}
	return all, err
}

func (s *service) getParameter(
	ctx context.Context, r *awsjson.Request, in *model.GetParameterRequest,
) (*model.GetParameterResult, error) {
	all, err := s.parameters(ctx, r, in.Name)
	if err == nil && all[in.Name] == nil {
		err = errs.New(errs.NotFound, "ParameterNotFound",
			"Parameter %s not found. The operator publishes one below /aws/service/ by giving a public image a tag "+
				"with that key.", in.Name)
	}
	return &model.GetParameterResult{Parameter: all[in.Name]}, err
}

func (s *service) getParameters(
	ctx context.Context, r *awsjson.Request, in *model.GetParametersRequest,
) (*model.GetParametersResult, error) {
	all, err := s.parameters(ctx, r, in.Names...)
	found, absent := []model.Parameter{}, []string{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(in.Names))) {
		if p := all[name]; p != nil {
			found = append(found, *p)
		} else {
			absent = append(absent, name)
		}
	}
	return &model.GetParametersResult{Parameters: found, InvalidParameters: absent}, err
}

func (s *service) getParametersByPath(
	ctx context.Context, r *awsjson.Request, in *model.GetParametersByPathRequest,
) (*model.GetParametersByPathResult, error) {
	all, err := s.parameters(ctx, r, in.Path)
	if err != nil {
		return nil, err
	}
	var below []model.Parameter
	for name, p := range all {
		if rest, ok := strings.CutPrefix(name, strings.TrimSuffix(in.Path, "/")+"/"); ok &&
			(awsjson.Value(in.Recursive) || !strings.Contains(rest, "/")) {
			below = append(below, *p)
		}
	}
	page, next, ok := awsjson.Page(below, func(p model.Parameter) string { return *p.Name },
		awsjson.Value(in.NextToken), awsjson.Or(in.MaxResults, 10))
	if !ok {
		return nil, errs.New(errs.Invalid, "InvalidNextToken", "The specified token isn't valid.")
	}
	return &model.GetParametersByPathResult{Parameters: page, NextToken: awsjson.Optional(next)}, nil
}
