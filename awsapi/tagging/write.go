package tagging

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/tagging/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	buckettags "github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

func (s *service) tagResources(
	ctx context.Context, r *awsjson.Request, in *model.TagResourcesInput,
) (*model.TagResourcesOutput, error) {
	add, err := tags.New(tags.FromMap(in.Tags))
	if e, ok := errors.AsType[*errs.E](err); ok {
		return nil, invalid("%s", e.Msg)
	}
	failed, err := s.changeAll(ctx, r, in.ResourceARNList, awshttp.TagChange{Add: add})
	return &model.TagResourcesOutput{FailedResourcesMap: failed}, err
}

func (s *service) untagResources(
	ctx context.Context, r *awsjson.Request, in *model.UntagResourcesInput,
) (*model.UntagResourcesOutput, error) {
	keys := slices.Compact(slices.Sorted(slices.Values(in.TagKeys)))
	if _, err := tags.New(opt.Map(keys, func(key string) tags.Tag { return tags.Tag{Key: key} })); err != nil {
		return nil, invalid("TagKeys has a key that is empty, too long, or begins with aws:.")
	}
	failed, err := s.changeAll(ctx, r, in.ResourceARNList, awshttp.TagChange{Remove: keys})
	return &model.UntagResourcesOutput{FailedResourcesMap: failed}, err
}

// changeAll changes one resource after the other, and returns the failures by the ARNs as the request has them.
func (s *service) changeAll(
	ctx context.Context, r *awsjson.Request, list []string, change awshttp.TagChange,
) (map[string]model.FailureInfo, error) {
	if len(change.Add)+len(change.Remove) == 0 { // EC2 would treat an empty key list as all keys
		return nil, invalid("The request must have at least one tag.")
	}
	resources, err := s.parse(r.Who.AccountID, list)
	if err != nil {
		return nil, err
	}
	failed := map[string]model.FailureInfo{}
	for i := range resources {
		change.Resource = resources[i]
		err := s.change(ctx, r, change)
		if f, ok := errors.AsType[*awshttp.Failure](err); ok {
			failed[list[i]] = model.FailureInfo{StatusCode: &f.Status, ErrorCode: &f.Code, ErrorMessage: &f.Message}
		} else if err != nil {
			return nil, err
		}
	}
	return failed, nil
}

func (s *service) change(ctx context.Context, r *awsjson.Request, change awshttp.TagChange) error {
	a := change.Resource
	refuse := func(message string) error {
		return &awshttp.Failure{Status: 400, Code: string(invalidParameter), Message: message}
	}
	switch {
	case a != s.arnOf(a.Service, r.Who.AccountID, a.Resource): // most services would look at the name alone
		return refuse("The ARN is not that of a resource in this account and region.")
	case a.Service == "s3" && !strings.Contains(a.Resource, "/"):
		return s.changeBucket(ctx, r.Who, change)
	}
	if known, err := s.Router.ChangeTags(ctx, r.Caller, change); known {
		return err
	}
	return refuse("Unrecognized service or resource type for tagging")
}

// changeBucket calls core, because S3 has no actions that can be invoked.
func (s *service) changeBucket(ctx context.Context, who iam.Principal, change awshttp.TagChange) (err error) {
	bucket := change.Resource.Resource
	if len(change.Add) > 0 {
		list := opt.Map(change.Add, func(t tags.Tag) buckettags.Tag { return buckettags.Tag(t) })
		err = s.Buckets.TagResource(ctx, who, bucket, list)
	} else {
		err = s.Buckets.UntagResource(ctx, who, bucket, change.Remove)
	}
	e, ok := errors.AsType[*errs.E](err)
	if !ok || errs.OfServer(err) {
		return err
	}
	status := cmp.Or(map[errs.Kind]int{errs.Denied: 403, errs.NotFound: 404}[e.Kind], 400)
	return &awshttp.Failure{Status: status, Code: string(e.Reason), Message: e.Msg}
}
