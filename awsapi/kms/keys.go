package kms

import (
	"cmp"
	"context"
	"maps"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// origin is the origin of every key of this server.
const origin = "AWS_KMS"

func keyMetadata(k kms.Key) *model.KeyMetadata {
	m := &model.KeyMetadata{
		AWSAccountId: &k.Account, KeyId: &k.ID, Arn: &k.ARN, CreationDate: awsjson.Seconds(k.Created),
		Description: &k.Description, Enabled: &k.Enabled, KeyState: new("Enabled"), KeyManager: new("CUSTOMER"),
		KeyUsage: &k.Usage, Origin: new(origin), KeySpec: &k.Spec, CustomerMasterKeySpec: &k.Spec,
		EncryptionAlgorithms: k.Algorithms(kms.ForEncryption), SigningAlgorithms: k.Algorithms(kms.ForSignatures),
		MacAlgorithms: k.Algorithms(kms.ForMACs), MultiRegion: new(false),
		CurrentKeyMaterialId: opt.NonZero(k.MaterialID(k.Versions)),
	}
	if k.Managed {
		m.KeyManager = new("AWS")
	}
	if !k.Deletion.IsZero() {
		m.KeyState, m.DeletionDate = new("PendingDeletion"), awsjson.Seconds(k.Deletion)
	} else if !k.Enabled {
		m.KeyState = new("Disabled")
	}
	return m
}

// newKey is a request for a key, with its condition keys.
type newKey struct {
	kms.NewKey
	request       *awsjson.Request
	conditionKeys conditionKeys
}

func (s *service) findNewKey(_ context.Context, r *awsjson.Request, in *model.CreateKeyRequest) (newKey, error) {
	tags, f, err := readTags(in.Tags)
	if err != nil {
		return newKey{}, err
	}
	t := kms.Type{Spec: cmp.Or(in.KeySpec, in.CustomerMasterKeySpec), Usage: in.KeyUsage}.WithDefaults()
	maps.Copy(f, kms.Conditions(&r.Who, t))
	maps.Copy(f, bypassConditionKeys(opt.Value(in.BypassPolicyLockoutSafetyCheck)))
	r.Require(iam.Request{Context: f})
	if len(tags) > 0 {
		r.Require(iam.Request{Action: "kms:TagResource", Context: f})
	}
	return newKey{kms.NewKey{Type: t, Account: r.Who.AccountID, Description: opt.Value(in.Description), Tags: tags}, r,
		f}, nil
}

func (s *service) createKey(
	ctx context.Context, n newKey, in *model.CreateKeyRequest,
) (_ *model.CreateKeyResponse, err error) {
	if in.KeySpec != "" && in.CustomerMasterKeySpec != "" {
		return nil, invalid("You cannot specify KeySpec and CustomerMasterKeySpec in the same request.")
	}
	if cmp.Or(in.Origin, origin) != origin || opt.Value(in.MultiRegion) {
		return nil, errs.New(errs.NotImplemented, kms.Unsupported,
			"This server supports only single-Region keys with the origin %s.", origin)
	}
	if in.Policy != "" {
		// The lockout safety check tests this request against the new policy.
		later := iam.Request{Action: "kms:PutKeyPolicy", Resource: s.keys.ARN(n.Account, "*"), Context: n.conditionKeys}
		bypass := opt.Value(in.BypassPolicyLockoutSafetyCheck)
		if n.Policy, err = s.newPolicy(ctx, n.request, in.Policy, later, bypass); err != nil {
			return nil, err
		}
	}
	k, err := s.keys.CreateKey(ctx, n.NewKey)
	return &model.CreateKeyResponse{KeyMetadata: keyMetadata(k)}, err
}

func (s *service) describeKey(
	ctx context.Context, c call, in *model.DescribeKeyRequest,
) (*model.DescribeKeyResponse, error) {
	return &model.DescribeKeyResponse{KeyMetadata: keyMetadata(c.key)}, nil
}

func (s *service) listKeys(
	ctx context.Context, r *awsjson.Request, in *model.ListKeysRequest,
) (*model.ListKeysResponse, error) {
	all, err := s.keys.KeyIDs(ctx, r.Who.AccountID)
	if err != nil {
		return nil, err
	}
	var entries []model.KeyListEntry
	for _, id := range all {
		entries = append(entries, model.KeyListEntry{KeyId: &id, KeyArn: new(s.keys.ARN(r.Who.AccountID, id))})
	}
	items, next, err := page(entries, func(e model.KeyListEntry) string { return *e.KeyId }, in.Marker, in.Limit)
	return &model.ListKeysResponse{Keys: items, NextMarker: next, Truncated: new(next != nil)}, err
}

func (s *service) updateKeyDescription(
	ctx context.Context, c call, in *model.UpdateKeyDescriptionRequest,
) (awsjson.None, error) {
	return awsjson.None{}, s.keys.SetDescription(ctx, c.key, *in.Description)
}

func (s *service) enableKey(ctx context.Context, c call, in *model.EnableKeyRequest) (awsjson.None, error) {
	return s.setEnabled(ctx, c.key, true)
}

func (s *service) disableKey(
	ctx context.Context, c call, in *model.DisableKeyRequest,
) (awsjson.None, error) {
	return s.setEnabled(ctx, c.key, false)
}

func (s *service) setEnabled(ctx context.Context, k kms.Key, enabled bool) (awsjson.None, error) {
	_, err := s.keys.SetEnabled(ctx, k.Account, k.ID, enabled)
	return awsjson.None{}, err
}

func (s *service) findDeletion(
	ctx context.Context, r *awsjson.Request, in *model.ScheduleKeyDeletionRequest,
) (call, error) {
	in.PendingWindowInDays = cmp.Or(in.PendingWindowInDays, new(30))
	f := conditionKeys{"kms:schedulekeydeletionpendingwindowindays": {strconv.Itoa(*in.PendingWindowInDays)}}
	return s.key(ctx, r, in.KeyId, kms.Use{ContextKeys: f})
}

func (s *service) scheduleKeyDeletion(
	ctx context.Context, c call, in *model.ScheduleKeyDeletionRequest,
) (*model.ScheduleKeyDeletionResponse, error) {
	days := *in.PendingWindowInDays
	k, err := s.keys.ScheduleDeletion(ctx, c.key, days)
	return &model.ScheduleKeyDeletionResponse{
		KeyId: &k.ARN, DeletionDate: awsjson.Seconds(k.Deletion), KeyState: new("PendingDeletion"),
		PendingWindowInDays: &days,
	}, err
}

func (s *service) cancelKeyDeletion(
	ctx context.Context, c call, in *model.CancelKeyDeletionRequest,
) (*model.CancelKeyDeletionResponse, error) {
	k := c.key
	err := s.keys.CancelDeletion(ctx, k)
	return &model.CancelKeyDeletionResponse{KeyId: &k.ARN}, err
}
