package kms

import (
	"context"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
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
	if err == nil && exists && target != "" {
		err = to.CheckReplaces(from)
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
	keyOf, err := s.keys.AliasTargets(ctx, r.Who.AccountID)
	if err != nil {
		return nil, err
	}
	if in.KeyId == "" {
		for _, name := range []string{kms.DefaultAlias, kms.VolumeAlias} {
			if _, made := keyOf[name]; !made { // listed before their keys are made, as at AWS
				keyOf[name] = ""
			}
		}
	} else if k, err := s.find(ctx, r, in.KeyId); err != nil {
		return nil, err
	} else if k.Account != r.Who.AccountID {
		return nil, hidden(r, nil)
	} else {
		maps.DeleteFunc(keyOf, func(_, id string) bool { return id != k.ID })
	}
	names, next, err := page(slices.Collect(maps.Keys(keyOf)), func(name string) string { return name }, in.Marker,
		in.Limit)
	if err != nil {
		return nil, err
	}
	out := &model.ListAliasesResponse{Aliases: []model.AliasListEntry{}, NextMarker: next, Truncated: new(next != nil)}
	for _, name := range names {
		entry, err := s.aliasEntry(ctx, r.Who.AccountID, name, keyOf[name])
		if err != nil {
			return nil, err
		}
		out.Aliases = append(out.Aliases, entry)
	}
	return out, nil
}

// aliasEntry describes an alias. id is that of its key, or empty if the key has not been made yet.
func (s *service) aliasEntry(ctx context.Context, account, name, id string) (model.AliasListEntry, error) {
	entry := model.AliasListEntry{AliasName: &name, AliasArn: new(s.keys.AliasARN(account, name))}
	if id == "" {
		return entry, nil
	}
	entry.TargetKeyId = &id
	k, err := s.keys.Resolve(ctx, account, id)
	if errs.ReasonOf(err) == kms.NotFound { // deleted since the aliases were read
		return entry, nil
	}
	for _, a := range s.keys.Aliases(k) {
		if a.Name == name {
			entry.CreationDate, entry.LastUpdatedDate = awsjson.Seconds(a.Created), awsjson.Seconds(a.Updated)
		}
	}
	return entry, err
}
