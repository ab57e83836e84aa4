package secretsmanager

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

func date(t time.Time) *awsjson.Time { return opt.NonZero(awsjson.Time{Time: t}) }

func invalidToken() error {
	return secret.Refuse("InvalidNextTokenException", "The NextToken value is invalid.")
}

func stageOf(in *model.GetSecretValueRequest) string {
	if in.VersionId == "" {
		return cmp.Or(in.VersionStage, secret.Current)
	}
	return in.VersionStage
}

func (s *service) getSecretValue(
	ctx context.Context, c call, in *model.GetSecretValueRequest,
) (*model.GetSecretValueResponse, error) {
	v, err := c.Select(in.VersionId, stageOf(in))
	if err != nil {
		return nil, err
	}
	out := &model.GetSecretValueResponse{
		ARN: &c.arn, Name: &c.Name, VersionId: &v.ID, VersionStages: c.StagesByVersion()[v.ID],
		CreatedDate: date(v.Created),
	}
	out.SecretBinary, err = s.secrets.Read(ctx, c.tx, c.who, c.Secret, v)
	if !v.Binary {
		out.SecretString, out.SecretBinary = new(string(out.SecretBinary)), nil
	}
	return out, err
}

func findBatch(_ context.Context, r *awsjson.Request, in *model.BatchGetSecretValueRequest) (*awsjson.Request, error) {
	r.Require(iam.Request{})
	if (len(in.SecretIdList) > 0) == (len(in.Filters) > 0) {
		return r, secret.Refuse(secret.InvalidParameter, "Either 'SecretIdList' or 'Filters' must be provided, not both.")
	}
	if len(in.Filters) > 0 {
		r.Require(iam.Request{Action: name + ":ListSecrets"})
	}
	return r, nil
}

// batchGetSecretValue invokes GetSecretValue, so that each read is authorized and audited, as in AWS.
func (s *service) batchGetSecretValue(
	ctx context.Context, r *awsjson.Request, in *model.BatchGetSecretValueRequest,
) (*model.BatchGetSecretValueResponse, error) {
	out := &model.BatchGetSecretValueResponse{SecretValues: []model.SecretValueEntry{}, Errors: []model.APIErrorType{}}
	ids := in.SecretIdList
	if len(in.Filters) > 0 {
		page, err := s.listSecrets(ctx, r, &model.ListSecretsRequest{
			Filters: in.Filters, NextToken: in.NextToken, MaxResults: cmp.Or(in.MaxResults, new(20)),
		})
		if err != nil {
			return nil, err
		}
		ids = opt.Map(page.SecretList, func(e model.SecretListEntry) string { return *e.ARN })
		out.NextToken = page.NextToken
	}
	for _, id := range ids {
		got, err := s.router.Invoke(ctx, r.Caller, name, "GetSecretValue", &model.GetSecretValueRequest{SecretId: id})
		if f, failed := errors.AsType[*awshttp.Failure](err); failed {
			out.Errors = append(out.Errors, model.APIErrorType{SecretId: &id, ErrorCode: &f.Code, Message: &f.Message})
		} else {
			out.SecretValues = append(out.SecretValues, model.SecretValueEntry(*got.(*model.GetSecretValueResponse)))
		}
	}
	return out, nil
}

func (s *service) describe(of *secret.Secret) model.SecretListEntry {
	e := model.SecretListEntry{
		ARN: new(s.secrets.ARN(of)), Name: &of.Name, Description: opt.NonZero(of.Description),
		KmsKeyId: opt.NonZero(of.KeyID), CreatedDate: date(of.Created), LastChangedDate: date(of.Changed),
		LastAccessedDate: date(of.Accessed), DeletedDate: date(of.Deleted),
		SecretVersionsToStages: of.StagesByVersion(), PrimaryRegion: opt.NonZero(of.PrimaryRegion()),
	}
	if of.Tags != nil {
		e.Tags = encodeTags(tags.FromMap(of.Tags))
	}
	return e
}

func (s *service) describeSecret(
	ctx context.Context, c call, _ *model.DescribeSecretRequest,
) (*model.DescribeSecretResponse, error) {
	e := s.describe(c.Secret)
	replicas, err := s.replicationStatus(ctx, c.Secret)
	return &model.DescribeSecretResponse{
		ARN: e.ARN, Name: e.Name, Description: e.Description, KmsKeyId: e.KmsKeyId, Tags: e.Tags,
		CreatedDate: e.CreatedDate, LastChangedDate: e.LastChangedDate, LastAccessedDate: e.LastAccessedDate,
		DeletedDate: e.DeletedDate, VersionIdsToStages: e.SecretVersionsToStages,
		PrimaryRegion: e.PrimaryRegion, ReplicationStatus: replicas,
	}, err
}

func listSecretVersionIDs(
	_ context.Context, c call, in *model.ListSecretVersionIdsRequest,
) (*model.ListSecretVersionIdsResponse, error) {
	var all []model.SecretVersionsListEntry
	stages := c.StagesByVersion()
	for _, v := range c.Versions {
		if stages[v.ID] != nil || opt.Value(in.IncludeDeprecated) {
			all = append(all, model.SecretVersionsListEntry{
				VersionId: &v.ID, VersionStages: stages[v.ID], CreatedDate: date(v.Created),
				LastAccessedDate: date(v.Accessed), KmsKeyIds: []string{cmp.Or(v.Key, "DefaultEncryptionKey")},
			})
		}
	}
	page, next, err := awshttp.Page(all, func(v model.SecretVersionsListEntry) string {
		return descending(sortable(v.CreatedDate.Time) + *v.VersionId)
	}, in.NextToken, opt.Or(in.MaxResults, 100), invalidToken())
	return &model.ListSecretVersionIdsResponse{ARN: &c.arn, Name: &c.Name, Versions: page, NextToken: next}, err
}
