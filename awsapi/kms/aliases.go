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

func (s *service) findNewAlias(
	ctx context.Context, r *awsjson.Request, in *model.CreateAliasRequest,
) (move, error) {
	return s.findMove(ctx, r, in.AliasName, false, in.TargetKeyId)
}

func (s *service) findMovedAlias(
	ctx context.Context, r *awsjson.Request, in *model.UpdateAliasRequest,
) (move, error) {
	return s.findMove(ctx, r, in.AliasName, true, in.TargetKeyId)
}

func (s *service) findDeletedAlias(
	ctx context.Context, r *awsjson.Request, in *model.DeleteAliasRequest,
) (move, error) {
	return s.findMove(ctx, r, in.AliasName, true, "")
}

// move moves an alias between keys. Either key may be absent, to create or delete the alias.
type move struct {
	keys           *kms.Service
	account, alias string
	from, to       kms.Key
}

// findMove requires permission for the action on the alias, on its current key if exists is set, and on the target key
// if there is one.
func (s *service) findMove(
	ctx context.Context, r *awsjson.Request, alias string, exists bool, target string,
) (m move, err error) {
	m = move{keys: s.keys, account: r.Who.AccountID, alias: alias}
	if err := kms.CheckAlias(alias); err != nil {
		return m, err
	}
	r.Require(iam.Request{Resource: s.keys.AliasARN(m.account, alias)})
	if exists {
		if m.from, err = s.keys.Find(ctx, m.account, alias); err != nil {
			return m, err
		}
		if err := require(r, m.from, "", kms.Use{}); err != nil {
			return m, err
		}
	}
	if target == "" {
		return m, nil
	}
	to, err := s.key(ctx, r, target, kms.Use{})
	m.to = to.key
	if err == nil && exists {
		err = m.to.CheckReplaces(m.from)
	}
	return m, err
}

func moveAlias[In any](ctx context.Context, m move, _ In) (awsjson.None, error) {
	return awsjson.None{}, m.keys.MoveAlias(ctx, m.account, m.alias, m.from.ID, m.to.ID)
}

func (s *service) listAliases(
	ctx context.Context, r *awsjson.Request, in *model.ListAliasesRequest,
) (*model.ListAliasesResponse, error) {
	keyOf, err := s.keys.AliasTargets(ctx, r.Who.AccountID)
	if err != nil {
		return nil, err
	}
	if in.KeyId == "" {
		for _, name := range []string{kms.DefaultAlias, kms.VolumeAlias} {
			if _, made := keyOf[name]; !made { // listed before their keys are made, as in AWS
				keyOf[name] = ""
			}
		}
	} else if k, err := s.find(ctx, r, in.KeyId); err != nil {
		return nil, err
	} else if k.Account != r.Who.AccountID {
		return nil, crossAccountDenied(r, nil)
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

// aliasEntry describes an alias. id is the target key's ID, or empty if the key has not been created yet.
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
