// Package ssm serves the Parameter Store of AWS Systems Manager
// (https://docs.aws.amazon.com/systems-manager/latest/APIReference/), and the public parameters that name images. It
// authorizes requests and converts API types; core/services/parameter has the business logic.
package ssm

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/parameter"
)

// Service returns Parameter Store.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: parameter.Declaration(), Open: open}
}

type service struct {
	parameters *parameter.Service
	images     *image.Service
	router     *awshttp.Router
}

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{
		&parameter.Service{Region: env.Region, Tables: env.Tables, IAM: env.IAM, KMS: env.KMS}, env.Images, env.Router,
	}
	actions := map[string]awsjson.Action{
		"PutParameter":            awsjson.Do(s.findPut, s.putParameter),
		"DeleteParameter":         onParameter(s, deleteParameter),
		"DeleteParameters":        awsjson.Do(s.findDeleted, deleteParameters),
		"LabelParameterVersion":   onParameter(s, labelParameterVersion),
		"UnlabelParameterVersion": onParameter(s, unlabelParameterVersion),

		"GetParameter":        awsjson.Do(s.findVersion, s.getParameter),
		"GetParameters":       awsjson.Do(s.findVersions, s.getParameters),
		"GetParameterHistory": onParameter(s, s.getParameterHistory),
		"GetParametersByPath": awsjson.Do(s.findPath, s.getParametersByPath),
		"DescribeParameters":  awsjson.Do(awsjson.OnAccount, s.describeParameters),

		"AddTagsToResource":      awsjson.Do(s.findTagged, addTagsToResource),
		"RemoveTagsFromResource": awsjson.Do(s.findUntagged, removeTagsFromResource),
		"ListTagsForResource":    awsjson.Do(s.findListed, listTagsForResource),
	}
	for name, action := range actions {
		actions[name] = awsjson.InTransaction(env.Tables, action)
	}
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Actions: actions, Tagging: awshttp.Tagging{Service: "ssm", Action: tagAction},
	})
}

// call is a request with one of the parameters that it names.
type call struct {
	*awsjson.Request
	given, name, selector string
	parameter             *parameter.Parameter // nil if it does not exist
}

// find requires permission for the request's action on the parameter that a name or an ARN refers to.
func (s *service) find(r *awsjson.Request, given string, keys tags.Conditions) (c call, err error) {
	c = call{Request: r, given: given}
	c.name, c.selector = s.parameters.Split(r.Who.AccountID, given)
	if c.parameter, err = parameter.Load(r.Tx, c.name); err == nil {
		r.Require(s.parameters.Permission(owner(r, c.name), r.Action, c.name, c.parameter, keys))
	}
	return c, err
}

// findAll is like find for each of the given names, in their order and once each.
func (s *service) findAll(r *awsjson.Request, names []string) (all []call, _ error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		c, err := s.find(r, name, nil)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// exists reports whether the request names a parameter that exists, and no single version of it.
func (c call) exists() bool { return c.parameter != nil && c.selector == "" }

func (c call) notFound() error {
	return errs.New(errs.NotFound, "ParameterNotFound", "Parameter %s not found.", errs.Clip(c.given))
}

// onParameter builds an action that operates on the parameter named by the Name parameter, which must exist.
func onParameter[In, Out any](s *service, perform func(context.Context, call, In) (Out, error)) awsjson.Action {
	return awsjson.Do(func(_ context.Context, r *awsjson.Request, in In) (call, error) {
		c, err := s.find(r, awshttp.Text(in, "Name"), nil)
		if err == nil && !c.exists() {
			err = c.notFound()
		}
		return c, err
	}, perform)
}
