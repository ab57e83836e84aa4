package secretsmanager

import (
	"cmp"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/secretsmanager/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/secret"
)

func (s *service) findNew(ctx context.Context, r *awsjson.Request, in *model.CreateSecretRequest) (call, error) {
	if err := secret.CheckName(in.Name); err != nil {
		return call{}, err
	}
	var further []string
	if len(in.Tags) > 0 {
		further = append(further, name+":TagResource")
	}
	if len(in.AddReplicaRegions) > 0 {
		further = append(further, name+":ReplicateSecretToRegions")
	}
	c, err := s.find(ctx, r, in.Name, in, further...)
	return c, cmp.Or(err, checkToken(in))
}

func (s *service) createSecret(
	ctx context.Context, c call, in *model.CreateSecretRequest,
) (*model.CreateSecretResponse, error) {
	v := secret.Value{ID: in.ClientRequestToken, Text: in.SecretString, Binary: in.SecretBinary}
	out := &model.CreateSecretResponse{ARN: &c.arn, Name: &c.Name}
	if !v.Empty() {
		out.VersionId = &v.ID
	}
	switch {
	case !c.Deleted.IsZero():
		return nil, secret.Refuse(secret.InvalidRequest,
			"You can't create this secret because a secret with this name is already scheduled for deletion.")
	case c.Version(v.ID) != nil && !v.Empty(): // a repeated request, which changes nothing
		return out, s.secrets.Put(ctx, c.tx, c.who, c.Secret, v)
	case c.Exists():
		return nil, secret.Refuse(secret.Exists, "The operation failed because the secret %s already exists.", c.Name)
	}
	c.Suffix, c.Tags = secret.NewSuffix(), preset.Of(ctx).Tags
	out.ARN = new(s.secrets.ARN(c.Secret))
	if err := s.change(ctx, c, in.Description, in.KmsKeyId, v); err != nil {
		return nil, err
	}
	status, err := s.addReplicas(ctx, c, in.AddReplicaRegions, in.ForceOverwriteReplicaSecret)
	if err != nil {
		return nil, err
	}
	out.ReplicationStatus = status
	// Tagging also saves the new secret.
	return out, c.Tag(c.tx, decodeTags(in.Tags), nil)
}

// change applies the optional arguments that the request has set.
func (s *service) change(ctx context.Context, c call, description, key *string, v secret.Value) error {
	c.Description = opt.Or(description, c.Description)
	if err := s.secrets.SetKey(ctx, c.tx, c.who, c.Secret, opt.Or(key, c.KeyID)); err != nil || v.Empty() {
		return err
	}
	return s.secrets.Put(ctx, c.tx, c.who, c.Secret, v)
}

func (s *service) updateSecret(
	ctx context.Context, c call, in *model.UpdateSecretRequest,
) (*model.UpdateSecretResponse, error) {
	v := secret.Value{ID: in.ClientRequestToken, Text: in.SecretString, Binary: in.SecretBinary}
	// A replica has its own KMS key.
	if err := s.writable(c.Secret); err != nil && (in.Description != nil || !v.Empty()) {
		return nil, err
	}
	out := &model.UpdateSecretResponse{ARN: &c.arn, Name: &c.Name}
	if !v.Empty() {
		out.VersionId = &v.ID
	}
	if err := s.change(ctx, c, in.Description, in.KmsKeyId, v); err != nil {
		return nil, err
	}
	return out, c.Save(c.tx)
}

func (s *service) putSecretValue(
	ctx context.Context, c call, in *model.PutSecretValueRequest,
) (*model.PutSecretValueResponse, error) {
	v := secret.Value{
		ID: in.ClientRequestToken, Text: in.SecretString, Binary: in.SecretBinary, Stages: in.VersionStages,
	}
	if err := s.secrets.Put(ctx, c.tx, c.who, c.Secret, v); err != nil {
		return nil, err
	}
	return &model.PutSecretValueResponse{
		ARN: &c.arn, Name: &c.Name, VersionId: &v.ID, VersionStages: c.StagesByVersion()[v.ID],
	}, c.Save(c.tx)
}

func updateSecretVersionStage(
	_ context.Context, c call, in *model.UpdateSecretVersionStageRequest,
) (*model.UpdateSecretVersionStageResponse, error) {
	if err := c.MoveStage(in.VersionStage, in.RemoveFromVersionId, in.MoveToVersionId); err != nil {
		return nil, err
	}
	return &model.UpdateSecretVersionStageResponse{ARN: &c.arn, Name: &c.Name}, c.Save(c.tx)
}

// windowOf returns the recovery window in days. It is 0 for a forced deletion, so that an IAM condition on the minimum
// window denies that too.
func windowOf(in *model.DeleteSecretRequest) int64 {
	if opt.Value(in.ForceDeleteWithoutRecovery) {
		return 0
	}
	return opt.Or(in.RecoveryWindowInDays, 30)
}

func (s *service) deleteSecret(
	_ context.Context, c call, in *model.DeleteSecretRequest,
) (_ *model.DeleteSecretResponse, err error) {
	end := time.Now()
	switch force, days := opt.Value(in.ForceDeleteWithoutRecovery), windowOf(in); {
	case force && in.RecoveryWindowInDays != nil:
		err = secret.Refuse(secret.InvalidParameter,
			"You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays.")
	case force: // as in AWS, the secret need not exist
		err = c.Delete(c.tx)
	case days < 7 || days > 30:
		err = secret.Refuse(secret.InvalidParameter,
			"The RecoveryWindowInDays value must be between 7 and 30 days (inclusive).")
	case !c.Exists():
		err = exists(c.Secret)
	default:
		end, err = s.secrets.Schedule(c.tx, c.Secret, days)
	}
	return &model.DeleteSecretResponse{ARN: &c.arn, Name: &c.Name, DeletionDate: date(end)}, err
}

func restoreSecret(_ context.Context, c call, _ *model.RestoreSecretRequest) (*model.RestoreSecretResponse, error) {
	return &model.RestoreSecretResponse{ARN: &c.arn, Name: &c.Name}, c.Restore(c.tx)
}

func rotateSecret(_ context.Context, _ call, in *model.RotateSecretRequest) (*model.RotateSecretResponse, error) {
	if in.RotationLambdaARN == nil {
		return nil, secret.Refuse(secret.InvalidRequest, "No Lambda rotation function ARN is associated with this secret.")
	}
	return nil, secret.Refuse(secret.InvalidRequest,
		"This server cannot rotate secrets, because it has no Lambda. Store a new value with PutSecretValue.")
}

// cancelRotateSecret has nothing to do, because rotation is always off.
func cancelRotateSecret(
	_ context.Context, c call, _ *model.CancelRotateSecretRequest,
) (*model.CancelRotateSecretResponse, error) {
	return &model.CancelRotateSecretResponse{ARN: &c.arn, Name: &c.Name}, nil
}

func decodeTags(list []model.Tag) []tags.Tag {
	return opt.Map(list, func(t model.Tag) tags.Tag { return tags.Tag{Key: t.Key, Value: opt.Value(t.Value)} })
}

func encodeTags(list []tags.Tag) []model.Tag {
	return opt.Map(list, func(t tags.Tag) model.Tag { return model.Tag{Key: t.Key, Value: &t.Value} })
}

func tagResource(_ context.Context, c call, in *model.TagResourceRequest) (awsjson.None, error) {
	return awsjson.None{}, c.Tag(c.tx, decodeTags(in.Tags), nil)
}

func untagResource(_ context.Context, c call, in *model.UntagResourceRequest) (awsjson.None, error) {
	return awsjson.None{}, c.Tag(c.tx, nil, in.TagKeys)
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	id := change.Resource.String()
	if len(change.Add) > 0 {
		return "TagResource", &model.TagResourceRequest{SecretId: id, Tags: encodeTags(change.Add)}
	}
	return "UntagResource", &model.UntagResourceRequest{SecretId: id, TagKeys: change.Remove}
}
