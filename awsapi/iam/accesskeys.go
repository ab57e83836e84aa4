package iam

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/iam/model"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/preset"
)

// createAccessKeyRequest extends AWS's request with two parameters, with which the operator imports keys that clients
// already use.
type createAccessKeyRequest struct {
	model.CreateAccessKeyRequest
	id, secret *string
}

// DecodeQuery reads the parameters.
func (in *createAccessKeyRequest) DecodeQuery(d *query.Decoder, n *query.Node) {
	in.CreateAccessKeyRequest.DecodeQuery(d, n)
	in.id, in.secret = d.String(n, "AccessKeyId"), d.String(n, "SecretAccessKey")
}

func (s *server) createAccessKey(
	ctx context.Context, c *call, in *createAccessKeyRequest,
) (*model.CreateAccessKeyResponse, error) {
	if cmp.Or(in.id, in.secret) != nil && !c.Operator {
		return nil, invalidInput("Only the operator can choose an access key.")
	}
	// CloudFormation passes a key chosen in advance through ctx. Empty values are generated.
	id, secret := cmp.Or(val(in.id), preset.Of(ctx).ID), cmp.Or(val(in.secret), preset.Of(ctx).Secret)
	k, err := s.iam.CreateAccessKey(ctx, c.Account(), c.target.Name, id, iam.NewSecret(secret))
	return &model.CreateAccessKeyResponse{AccessKey: &model.AccessKey{
		UserName: &k.UserName, AccessKeyId: &k.ID, Status: encodeStatus(k.Off), SecretAccessKey: new(k.Secret.Reveal()),
		CreateDate: &k.Created,
	}}, err
}

func (s *server) listAccessKeys(
	ctx context.Context, c *call, _ *model.ListAccessKeysRequest,
) (*model.ListAccessKeysResponse, error) {
	all, err := s.iam.ListAccessKeys(ctx, c.Account(), c.target.Name)
	out := new(model.ListAccessKeysResponse)
	out.AccessKeyMetadata, out.IsTruncated, out.Marker = page(c, all, func(k iam.AccessKey) string {
		return k.ID
	}, encodeAccessKey)
	return out, err
}

func (s *server) updateAccessKey(ctx context.Context, c *call, in *model.UpdateAccessKeyRequest) (*noResult, error) {
	if err := cmp.Or(checkStatus(*in.Status), s.checkAccessKey(ctx, c, *in.AccessKeyId)); err != nil {
		return nil, err
	}
	return nil, s.iam.SetAccessKey(ctx, *in.AccessKeyId, *in.Status == model.StatusTypeActive)
}

func (s *server) deleteAccessKey(ctx context.Context, c *call, in *model.DeleteAccessKeyRequest) (*noResult, error) {
	if err := s.checkAccessKey(ctx, c, *in.AccessKeyId); err != nil {
		return nil, err
	}
	return nil, s.iam.DeleteAccessKey(ctx, *in.AccessKeyId)
}

func (s *server) getAccessKeyLastUsed(
	ctx context.Context, c *call, in *model.GetAccessKeyLastUsedRequest,
) (*model.GetAccessKeyLastUsedResponse, error) {
	return &model.GetAccessKeyLastUsedResponse{
		UserName: &c.target.Name, AccessKeyLastUsed: s.lastUsed(ctx, c, *in.AccessKeyId),
	}, nil
}

func (s *server) lastUsed(ctx context.Context, c *call, key string) *model.AccessKeyLastUsed {
	// uses always has an entry for each service, most recent first.
	if u := c.uses(ctx, key)[0]; !u.Time.IsZero() {
		return &model.AccessKeyLastUsed{LastUsedDate: &u.Time, ServiceName: &u.Service, Region: &s.region}
	}
	return &model.AccessKeyLastUsed{ServiceName: new("N/A"), Region: new("N/A")}
}

// checkAccessKey returns an error if an access key does not belong to the user of the request.
func (s *server) checkAccessKey(ctx context.Context, c *call, id string) error {
	u, err := s.iam.User(ctx, c.Account(), c.target.Name)
	if err == nil && !slices.Contains(u.AccessKeys, id) {
		return iam.NoAccessKey(id)
	}
	return err
}

func checkStatus(status string) error {
	if status != model.StatusTypeActive && status != model.StatusTypeInactive {
		return invalidInput("The status can be set to Active or Inactive.")
	}
	return nil
}

func encodeStatus(off bool) *string {
	if off {
		return new(model.StatusTypeInactive)
	}
	return new(model.StatusTypeActive)
}

func encodeAccessKey(k iam.AccessKey) model.AccessKeyMetadata {
	return model.AccessKeyMetadata{
		UserName: &k.UserName, AccessKeyId: &k.ID, Status: encodeStatus(k.Off), CreateDate: &k.Created,
	}
}
