package kms

import (
	"cmp"
	"context"
	"maps"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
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
		CurrentKeyMaterialId: awsjson.Optional(k.MaterialID(k.Versions)),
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

func (s *service) createKey(
	ctx context.Context, r *awsjson.Request, in *model.CreateKeyRequest,
) (*model.CreateKeyResponse, error) {
	tags, f, err := readTags(in.Tags)
	if err != nil {
		return nil, err
	}
	bypass := awsjson.Value(in.BypassPolicyLockoutSafetyCheck)
	t := kms.Type{Spec: cmp.Or(in.KeySpec, in.CustomerMasterKeySpec), Usage: in.KeyUsage}.WithDefaults()
	maps.Copy(f, kms.Conditions(&r.Who, t))
	maps.Copy(f, bypassFacts(bypass))
	if err = r.Authorize(ctx, iam.Request{Context: f}); err == nil && len(tags) > 0 {
		err = r.Authorize(ctx, iam.Request{Action: "kms:TagResource", Context: f})
	}
	if err != nil {
		return nil, err
	}
	if in.KeySpec != "" && in.CustomerMasterKeySpec != "" {
		return nil, invalid("You cannot specify KeySpec and CustomerMasterKeySpec in the same request.")
	}
	if cmp.Or(in.Origin, origin) != origin || awsjson.Value(in.MultiRegion) {
		return nil, errs.New(errs.NotImplemented, kms.Unsupported,
			"This server has only keys of one region with the origin %s.", origin)
	}
	n := kms.NewKey{Type: t, Account: r.Who.AccountID, Description: awsjson.Value(in.Description), Tags: tags}
	if in.Policy != "" {
		later := iam.Request{Action: "kms:PutKeyPolicy", Resource: s.keys.ARN(n.Account, "*"), Context: f}
		if n.Policy, err = s.newPolicy(ctx, r, in.Policy, later, bypass); err != nil {
			return nil, err
		}
	}
	k, err := s.keys.CreateKey(ctx, n)
	return &model.CreateKeyResponse{KeyMetadata: keyMetadata(k)}, err
}

func (s *service) describeKey(
	ctx context.Context, r *awsjson.Request, in *model.DescribeKeyRequest,
) (*model.DescribeKeyResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	return &model.DescribeKeyResponse{KeyMetadata: keyMetadata(k)}, err
}

func (s *service) listKeys(
	ctx context.Context, r *awsjson.Request, in *model.ListKeysRequest,
) (*model.ListKeysResponse, error) {
	if err := r.Authorize(ctx, iam.Request{}); err != nil {
		return nil, err
	}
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
	ctx context.Context, r *awsjson.Request, in *model.UpdateKeyDescriptionRequest,
) (awsjson.None, error) {
	return s.change(ctx, r, in.KeyId, nil, func(k kms.Key) error {
		return s.keys.SetDescription(ctx, k, *in.Description)
	})
}

func (s *service) enableKey(ctx context.Context, r *awsjson.Request, in *model.EnableKeyRequest) (awsjson.None, error) {
	return s.setEnabled(ctx, r, in.KeyId, true)
}

func (s *service) disableKey(
	ctx context.Context, r *awsjson.Request, in *model.DisableKeyRequest,
) (awsjson.None, error) {
	return s.setEnabled(ctx, r, in.KeyId, false)
}

func (s *service) setEnabled(ctx context.Context, r *awsjson.Request, name string, enabled bool) (awsjson.None, error) {
	return s.change(ctx, r, name, nil, func(k kms.Key) error {
		_, err := s.keys.SetEnabled(ctx, k.Account, k.ID, enabled)
		return err
	})
}

func (s *service) scheduleKeyDeletion(
	ctx context.Context, r *awsjson.Request, in *model.ScheduleKeyDeletionRequest,
) (*model.ScheduleKeyDeletionResponse, error) {
	days := awsjson.Or(in.PendingWindowInDays, 30)
	k, err := s.key(ctx, r, in.KeyId, kms.Use{
		Facts: facts{"kms:schedulekeydeletionpendingwindowindays": {strconv.Itoa(days)}},
	})
	if err == nil {
		k, err = s.keys.ScheduleDeletion(ctx, k, days)
	}
	return &model.ScheduleKeyDeletionResponse{
		KeyId: &k.ARN, DeletionDate: awsjson.Seconds(k.Deletion), KeyState: new("PendingDeletion"),
		PendingWindowInDays: &days,
	}, err
}

func (s *service) cancelKeyDeletion(
	ctx context.Context, r *awsjson.Request, in *model.CancelKeyDeletionRequest,
) (*model.CancelKeyDeletionResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	if err == nil {
		err = s.keys.CancelDeletion(ctx, k)
	}
	return &model.CancelKeyDeletionResponse{KeyId: &k.ARN}, err
}
