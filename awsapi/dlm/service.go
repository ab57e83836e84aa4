// Package dlm serves Amazon Data Lifecycle Manager (https://docs.aws.amazon.com/dlm/latest/APIReference/).
//
// It checks the documents of policies and translates them to plans; core/services/lifecycle carries the plans out. A
// setting that would have no effect is refused. Whoever creates or changes a policy must be allowed to pass its role.
package dlm

import (
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/dlm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/lifecycle"
)

// Service returns Data Lifecycle Manager.
func Service() awsapi.Service {
	return awsapi.Service{Declaration: lifecycle.Declaration(), Open: open}
}

type service struct{ env awsapi.Environment }

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env}
	actions := map[string]awsjson.Action{
		"CreateLifecyclePolicy": awsjson.Do(s.findNew, s.createLifecyclePolicy),
		"GetLifecyclePolicies":  awsjson.Do(awsjson.OnAccount, s.getLifecyclePolicies),
		"GetLifecyclePolicy":    onPolicy(s, s.getLifecyclePolicy),
		"UpdateLifecyclePolicy": onPolicy(s, s.updateLifecyclePolicy),
		"DeleteLifecyclePolicy": onPolicy(s, s.deleteLifecyclePolicy),
		"ListTagsForResource":   awsjson.Do(s.findListed, listTagsForResource),
		"TagResource":           awsjson.Do(s.findTagged, tagResource),
		"UntagResource":         awsjson.Do(s.findUntagged, untagResource),
	}
	for name, action := range actions {
		actions[name] = awsjson.InTransaction(env.Tables, action)
	}
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Actions: actions, Invalid: string(lifecycle.InvalidRequest),
		Tagging: awshttp.Tagging{Service: "dlm", Action: tagAction},
	})
}

// CallEC2 returns the function for lifecycle.Config.EC2.
func CallEC2(r *awshttp.Router) func(context.Context, iam.Principal, string, map[string]string) error {
	return func(ctx context.Context, who iam.Principal, action string, parameters map[string]string) error {
		caller := awshttp.Caller{Who: who, Origin: httpd.Origin{Secure: true}, UserAgent: lifecycle.Principal}
		_, err := r.Invoke(ctx, caller, "ec2", action, parameters)
		f, failed := errors.AsType[*awshttp.Failure](err)
		if !failed {
			return err
		}
		kind := errs.Invalid
		if f.Status >= 500 {
			kind = errs.Internal
		} else if strings.HasSuffix(f.Code, "LimitExceeded") {
			kind = errs.Limit
		}
		message, _, _ := strings.Cut(f.Message, " Encoded authorization")
		return errs.New(kind, errs.Reason(f.Code), "%s: %s", action, message)
	}
}

// call is a request with its policy.
type call struct {
	*awsjson.Request
	policy *lifecycle.Policy
}

func (s *service) arn(r *awsjson.Request, id string) string {
	return lifecycle.ARN(s.env.Region, r.Who.AccountID, id)
}

// find loads a lifecycle policy by id or ARN and requires permission for the action on it. The given tags become
// request condition keys.
func (s *service) find(r *awsjson.Request, name string, given []tags.Tag) (call, error) {
	id, keys := strings.TrimPrefix(name, s.arn(r, "")), tags.OfRequest(given)
	p, err := lifecycle.Load(r.Tx, id)
	if p != nil {
		tags.AddResource(keys, tags.FromMap(p.Tags))
	} else if err == nil {
		err = errs.New(errs.NotFound, "ResourceNotFoundException", "The policy %s does not exist.", errs.Clip(id))
	}
	r.Require(iam.Request{Resource: s.arn(r, id), Context: keys})
	return call{r, p}, err
}

// onPolicy builds an action that operates on the policy named by the PolicyId parameter.
func onPolicy[In, Out any](s *service, perform func(context.Context, call, In) (Out, error)) awsjson.Action {
	return awsjson.Do(func(_ context.Context, r *awsjson.Request, in In) (call, error) {
		return s.find(r, awshttp.Text(in, "PolicyId"), nil)
	}, perform)
}

func (s *service) findListed(
	_ context.Context, r *awsjson.Request, in *model.ListTagsForResourceRequest,
) (call, error) {
	return s.find(r, in.ResourceArn, nil)
}

func (s *service) findTagged(_ context.Context, r *awsjson.Request, in *model.TagResourceRequest) (call, error) {
	return s.find(r, in.ResourceArn, tags.FromMap(in.Tags))
}

func (s *service) findUntagged(_ context.Context, r *awsjson.Request, in *model.UntagResourceRequest) (call, error) {
	return s.find(r, in.ResourceArn, opt.Map(in.TagKeys, func(key string) tags.Tag { return tags.Tag{Key: key} }))
}

func listTagsForResource(
	_ context.Context, c call, _ *model.ListTagsForResourceRequest,
) (*model.ListTagsForResourceResponse, error) {
	return &model.ListTagsForResourceResponse{Tags: c.policy.Tags}, nil
}

// checkTags returns an error unless a resource may have all tags of a list.
func checkTags(list []tags.Tag) error {
	_, err := tags.New(list)
	if e, ok := errors.AsType[*errs.E](err); ok {
		return lifecycle.Invalidf("%s", e.Msg)
	}
	return err
}

func addTags(p *lifecycle.Policy, given map[string]string) error {
	maps.Copy(p.Tags, given)
	return checkTags(tags.FromMap(p.Tags))
}

func tagResource(_ context.Context, c call, in *model.TagResourceRequest) (*model.TagResourceResponse, error) {
	if err := addTags(c.policy, in.Tags); err != nil {
		return nil, err
	}
	return &model.TagResourceResponse{}, lifecycle.Put(c.Tx, c.policy)
}

func untagResource(_ context.Context, c call, in *model.UntagResourceRequest) (*model.UntagResourceResponse, error) {
	for _, key := range in.TagKeys {
		delete(c.policy.Tags, key)
	}
	return &model.UntagResourceResponse{}, lifecycle.Put(c.Tx, c.policy)
}

// tagAction translates a Resource Groups Tagging API change into a DLM action and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	arn := change.Resource.String()
	if len(change.Add) == 0 {
		return "UntagResource", &model.UntagResourceRequest{ResourceArn: arn, TagKeys: change.Remove}
	}
	in := &model.TagResourceRequest{ResourceArn: arn, Tags: map[string]string{}}
	for _, t := range change.Add {
		in.Tags[t.Key] = t.Value
	}
	return "TagResource", in
}
