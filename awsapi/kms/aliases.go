package kms

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/kms"
)

func (s *service) createAlias(
	ctx context.Context, r *awsjson.Request, in *model.CreateAliasRequest,
) (awsjson.None, error) {
	return awsjson.None{}, s.moveAlias(ctx, r, in.AliasName, false, in.TargetKeyId)
}

func (s *service) updateAlias(
	ctx context.Context, r *awsjson.Request, in *model.UpdateAliasRequest,
) (awsjson.None, error) {
	return awsjson.None{}, s.moveAlias(ctx, r, in.AliasName, true, in.TargetKeyId)
}

func (s *service) deleteAlias(
	ctx context.Context, r *awsjson.Request, in *model.DeleteAliasRequest,
) (awsjson.None, error) {
	return awsjson.None{}, s.moveAlias(ctx, r, in.AliasName, true, "")
}

// moveAlias gives an alias to the key target, or to none. The caller needs permission for the alias, for the key that
// has it if it exists, and for the target.
func (s *service) moveAlias(ctx context.Context, r *awsjson.Request, name string, exists bool, target string) error {
	if err := kms.CheckAlias(name); err != nil {
		return err
	}
	err := r.Authorize(ctx, iam.Request{Resource: s.keys.AliasARN(r.Who.AccountID, name)})
	var from, to kms.Key
	if err == nil && exists {
		if from, err = s.keys.Find(ctx, r.Who.AccountID, name); err == nil {
			err = authorize(ctx, r, from, "", kms.Use{})
		}
	}
	if err == nil && target != "" {
		to, err = s.key(ctx, r, target, kms.Use{})
	}
	if err != nil {
		return err
	}
	return s.keys.MoveAlias(ctx, r.Who.AccountID, name, from.ID, to.ID)
}

func (s *service) listAliases(
	ctx context.Context, r *awsjson.Request, in *model.ListAliasesRequest,
) (*model.ListAliasesResponse, error) {
	err := r.Authorize(ctx, iam.Request{})
	if err != nil {
		return nil, err
	}
	of := make([]kms.Key, 1)
	if in.KeyId == "" {
		of, err = s.keys.ListKeys(ctx, r.Who.AccountID)
	} else if of[0], err = s.find(ctx, r, in.KeyId); err == nil && of[0].Account != r.Who.AccountID {
		err = hidden(r, nil)
	}
	if err != nil {
		return nil, err
	}
	var all []model.AliasListEntry
	for _, k := range of {
		for _, a := range s.keys.Aliases(k) {
			all = append(all, model.AliasListEntry{
				AliasName: &a.Name, AliasArn: &a.ARN, TargetKeyId: &a.KeyID,
				CreationDate: awsjson.Seconds(a.Created), LastUpdatedDate: awsjson.Seconds(a.Updated),
			})
		}
	}
	for _, name := range []string{kms.DefaultAlias, kms.VolumeAlias} { // listed before their keys are made, as at AWS
		if in.KeyId == "" &&
			!slices.ContainsFunc(all, func(a model.AliasListEntry) bool { return *a.AliasName == name }) {
			all = append(all, model.AliasListEntry{
				AliasName: &name, AliasArn: new(s.keys.AliasARN(r.Who.AccountID, name)),
			})
		}
	}
	items, next, err := page(all, func(a model.AliasListEntry) string { return *a.AliasName }, in.Marker, in.Limit)
	return &model.ListAliasesResponse{Aliases: items, NextMarker: next, Truncated: new(next != nil)}, err
}
