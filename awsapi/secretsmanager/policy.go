package secretsmanager

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

const publicPolicy = "The resource policy grants broad access to the secret."

func (s *service) putResourcePolicy(
	ctx context.Context, c call, in *model.PutResourcePolicyRequest,
) (*model.PutResourcePolicyResponse, error) {
	// named records the IDs of the principals in the policy, so that it follows renames and deletions.
	named, public, err := s.secrets.CheckPolicy(ctx, in.ResourcePolicy)
	if err != nil {
		return nil, err
	}
	if public && opt.Value(in.BlockPublicPolicy) {
		return nil, secret.Refuse("PublicPolicyException", publicPolicy)
	}
	c.Policy, c.Named = in.ResourcePolicy, named
	return &model.PutResourcePolicyResponse{ARN: &c.arn, Name: &c.Name}, c.Save(c.tx)
}

func (s *service) getResourcePolicy(
	_ context.Context, c call, _ *model.GetResourcePolicyRequest,
) (*model.GetResourcePolicyResponse, error) {
	text, err := s.secrets.IAM.WithCurrentNames(c.Policy, c.Named)
	return &model.GetResourcePolicyResponse{ARN: &c.arn, Name: &c.Name, ResourcePolicy: opt.NonZero(text)}, err
}

func deleteResourcePolicy(
	_ context.Context, c call, _ *model.DeleteResourcePolicyRequest,
) (*model.DeleteResourcePolicyResponse, error) {
	c.Policy, c.Named = "", nil
	return &model.DeleteResourcePolicyResponse{ARN: &c.arn, Name: &c.Name}, c.Save(c.tx)
}

func (s *service) findValidated(
	ctx context.Context, r *awsjson.Request, in *model.ValidateResourcePolicyRequest,
) (call, error) {
	if in.SecretId == "" {
		r.Require(iam.Request{})
		return call{}, nil
	}
	c, err := s.find(ctx, r, in.SecretId, in)
	if err != nil {
		return c, err
	}
	return c, usable(c.Secret)
}

func (s *service) validateResourcePolicy(
	ctx context.Context, _ call, in *model.ValidateResourcePolicyRequest,
) (*model.ValidateResourcePolicyResponse, error) {
	_, public, err := s.secrets.CheckPolicy(ctx, in.ResourcePolicy)
	found := []model.ValidationErrorsEntry{}
	if public {
		found = []model.ValidationErrorsEntry{{CheckName: new("PUBLIC_ACCESS"), ErrorMessage: new(publicPolicy)}}
	}
	return &model.ValidateResourcePolicyResponse{PolicyValidationPassed: new(!public), ValidationErrors: found}, err
}
