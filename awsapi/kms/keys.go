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
		MacAlgorithms: k.Algorithms(kms.ForMACs), MultiRegion: new(k.MultiRegionType() != ""),
		CurrentKeyMaterialId:     opt.NonZero(k.MaterialID(k.Current)),
		MultiRegionConfiguration: multiRegionConfiguration(k),
	}
	if k.Managed {
		m.KeyManager = new("AWS")
	}
	if k.WaitingDays != 0 {
		m.KeyState, m.PendingDeletionWindowInDays = new("PendingReplicaDeletion"), &k.WaitingDays
	} else if !k.Deletion.IsZero() {
		m.KeyState, m.DeletionDate = new("PendingDeletion"), awsjson.Seconds(k.Deletion)
	} else if !k.Enabled {
		m.KeyState = new("Disabled")
	}
	return m
}

// newKey is a request for a key, with its condition keys.
type newKey struct {
	kms.NewKey
	who           iam.Principal
	conditionKeys conditionKeys
}

// describeNewKey reads a request for a key. role is the MultiRegionKeyType, in case it is a multi-Region key.
func describeNewKey(who iam.Principal, in *model.CreateKeyRequest, role string) (newKey, error) {
	tags, f, err := readTags(in.Tags)
	if err != nil {
		return newKey{}, err
	}
	n := kms.NewKey{
		Type:    kms.Type{Spec: cmp.Or(in.KeySpec, in.CustomerMasterKeySpec), Usage: in.KeyUsage}.WithDefaults(),
		Account: who.AccountID, Description: opt.Value(in.Description), Tags: tags,
		MultiRegion: opt.Value(in.MultiRegion),
	}
	if !n.MultiRegion {
		role = ""
	}
	maps.Copy(f, kms.Conditions(&who, n.Type, role))
	maps.Copy(f, bypassConditionKeys(opt.Value(in.BypassPolicyLockoutSafetyCheck)))
	return newKey{n, who, f}, nil
}

func (n *newKey) permissions() []iam.Request {
	actions := []string{"kms:CreateKey"}
	if len(n.Tags) > 0 {
		actions = append(actions, "kms:TagResource")
	}
	return opt.Map(actions, func(action string) iam.Request {
		return iam.Request{Principal: n.who, Action: action, Resource: "*", Context: n.conditionKeys}
	})
}

func (s *service) findNewKey(_ context.Context, r *awsjson.Request, in *model.CreateKeyRequest) (newKey, error) {
	n, err := describeNewKey(r.Who, in, "PRIMARY")
	if err != nil {
		return n, err
	}
	for _, q := range n.permissions() {
		r.Require(q)
	}
	return n, nil
}

func (s *service) setPolicy(ctx context.Context, n *newKey, in *model.CreateKeyRequest) (err error) {
	if in.Policy != "" {
		// The lockout safety check tests this request against the new policy.
		later := iam.Request{Action: "kms:PutKeyPolicy", Resource: s.keys.ARN(n.Account, "*"), Context: n.conditionKeys}
		n.Policy, err = s.newPolicy(ctx, n.who, in.Policy, later, opt.Value(in.BypassPolicyLockoutSafetyCheck))
	}
	return err
}

func (s *service) createKey(
	ctx context.Context, n newKey, in *model.CreateKeyRequest,
) (_ *model.CreateKeyResponse, err error) {
	if in.KeySpec != "" && in.CustomerMasterKeySpec != "" {
		return nil, invalid("You cannot specify KeySpec and CustomerMasterKeySpec in the same request.")
	}
	if cmp.Or(in.Origin, origin) != origin {
		return nil, errs.New(errs.NotImplemented, kms.Unsupported,
			"This server supports only keys with the origin %s.", origin)
	}
	if err := s.setPolicy(ctx, &n, in); err != nil {
		return nil, err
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
	m := keyMetadata(k)
	return &model.ScheduleKeyDeletionResponse{
		KeyId: &k.ARN, DeletionDate: m.DeletionDate, KeyState: m.KeyState, PendingWindowInDays: &days,
	}, err
}

func (s *service) cancelKeyDeletion(
	ctx context.Context, c call, in *model.CancelKeyDeletionRequest,
) (*model.CancelKeyDeletionResponse, error) {
	k := c.key
	err := s.keys.CancelDeletion(ctx, k)
	return &model.CancelKeyDeletionResponse{KeyId: &k.ARN}, err
}
