package kms

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/identity/region"
	"github.com/aureole-cloud/aureole/core/resource/preset"
)

// As in AWS, ReplicateKey and UpdatePrimaryRegion need permissions in both regions. Each region checks its own.

type replicaRequest struct {
	Author iam.Author
	Key    kms.SharedKey
	Input  model.ReplicateKeyRequest
}

type primaryRequest struct {
	Author iam.Author
	ID     string
}

func replicaCall() region.Endpoint[replicaRequest, model.ReplicateKeyResponse] {
	return region.Endpoint[replicaRequest, model.ReplicateKeyResponse]{Name: "kms/replica"}
}

func primaryCall() region.Endpoint[primaryRequest, struct{}] {
	return region.Endpoint[primaryRequest, struct{}]{Name: "kms/primary"}
}

func (s *service) servePeer(env awsapi.Environment) {
	replicaCall().Handle(s.regions, s.serveReplica)
	primaryCall().Handle(s.regions, s.servePrimary)
	s.peer = awsapi.NewForwarder[*model.ReplicateKeyRequest](env, "kms", func(_, action string) bool {
		return action == "ReplicateKey"
	})
}

// fromPeer gives a denial in the other region the error code of KMS.
func fromPeer(err error) error {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.Denied {
		return errs.New(errs.Denied, awsjson.AccessDenied, "%s", e.Msg)
	}
	return err
}

func regionOf(arn string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(arn, "arn:aws:kms:"), ":")
	return name
}

func multiRegionConfiguration(k kms.Key) *model.MultiRegionConfiguration {
	if k.MultiRegionType() == "" {
		return nil
	}
	all := []model.MultiRegionKey{{Arn: &k.ARN, Region: new(regionOf(k.ARN))}}
	if k.Related != "" {
		arn := "arn:aws:kms:" + k.Related + ":" + k.Account + ":key/" + k.ID
		all = append(all, model.MultiRegionKey{Arn: &arn, Region: &k.Related})
	}
	if k.Replica {
		slices.Reverse(all)
	}
	return &model.MultiRegionConfiguration{
		MultiRegionKeyType: new(k.MultiRegionType()), PrimaryKey: &all[0], ReplicaKeys: all[1:],
	}
}

// forStack reports whether a stack creates an AWS::KMS::ReplicaKey, whose ReplicateKey call belongs in the primary
// key's region.
func (s *service) forStack(ctx context.Context, r *awsjson.Request, in *model.ReplicateKeyRequest) bool {
	peer := s.regions.Peer(r.Who.AccountID)
	return preset.Of(ctx).Tags != nil && peer != nil && regionOf(in.KeyId) == peer.Name
}

func (s *service) findReplicated(ctx context.Context, r *awsjson.Request, in *model.ReplicateKeyRequest) (call, error) {
	if s.forStack(ctx, r, in) {
		r.RequireNothing() // the other region authorizes the call
		return call{Request: r}, nil
	}
	return s.key(ctx, r, in.KeyId, kms.Use{ContextKeys: conditionKeys{"kms:replicaregion": {in.ReplicaRegion}}})
}

func (s *service) replicateKey(
	ctx context.Context, c call, in *model.ReplicateKeyRequest,
) (out *model.ReplicateKeyResponse, err error) {
	if c.key.ID == "" {
		out = new(model.ReplicateKeyResponse)
		return out, fromPeer(s.peer.Forward(ctx, c.Who.Author(), "ReplicateKey", in, out))
	}
	if err := s.keys.CheckPrimary(ctx, c.key, in.ReplicaRegion); err != nil {
		return nil, err
	}
	err = s.keys.Replicate(ctx, c.key, func(shared kms.SharedKey) (err error) {
		out, err = replicaCall().Call(ctx, s.regions, c.key.Account, &replicaRequest{c.Who.Author(), shared, *in}, nil)
		return err
	})
	return out, fromPeer(err)
}

func (s *service) serveReplica(
	ctx context.Context, account string, r *replicaRequest, _ io.Reader,
) (_ *model.ReplicateKeyResponse, _ io.ReadCloser, err error) {
	who, err := s.regions.Caller(ctx, account, r.Author)
	if err != nil {
		return nil, nil, err
	}
	audited := s.regions.BeginCall(ctx, &who, "kms:CreateKey")
	defer func() { audited.End(map[string]any{"KeyId": errs.Clip(r.Key.ID), "MultiRegion": true}, nil, err) }()
	in := &model.CreateKeyRequest{
		KeySpec: r.Key.Type.Spec, KeyUsage: r.Key.Type.Usage, MultiRegion: new(true), Description: r.Input.Description,
		Policy: r.Input.Policy, BypassPolicyLockoutSafetyCheck: r.Input.BypassPolicyLockoutSafetyCheck,
		Tags: r.Input.Tags,
	}
	n, err := describeNewKey(who, in, "REPLICA")
	if err != nil {
		return nil, nil, err
	}
	for _, q := range n.permissions() {
		if err := s.iam.Authorize(ctx, q); err != nil {
			return nil, nil, err
		}
	}
	if err := s.setPolicy(ctx, &n, in); err != nil {
		return nil, nil, err
	}
	k, err := s.keys.CreateReplica(ctx, n.NewKey, r.Key)
	if err != nil {
		return nil, nil, err
	}
	return &model.ReplicateKeyResponse{
		ReplicaKeyMetadata: keyMetadata(k), ReplicaPolicy: new(k.Policy()), ReplicaTags: in.Tags,
	}, nil, nil
}

func (s *service) findPrimary(
	ctx context.Context, r *awsjson.Request, in *model.UpdatePrimaryRegionRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, kms.Use{ContextKeys: conditionKeys{"kms:primaryregion": {in.PrimaryRegion}}})
}

func (s *service) updatePrimaryRegion(
	ctx context.Context, c call, in *model.UpdatePrimaryRegionRequest,
) (awsjson.None, error) {
	if err := s.keys.CheckPrimary(ctx, c.key, in.PrimaryRegion); err != nil {
		return awsjson.None{}, err
	}
	_, err := primaryCall().Call(ctx, s.regions, c.key.Account, &primaryRequest{c.Who.Author(), c.key.ID}, nil)
	return awsjson.None{}, fromPeer(err)
}

func (s *service) servePrimary(
	ctx context.Context, account string, r *primaryRequest, _ io.Reader,
) (_ *struct{}, _ io.ReadCloser, err error) {
	const action = "kms:UpdatePrimaryRegion"
	who, err := s.regions.Caller(ctx, account, r.Author)
	if err != nil {
		return nil, nil, err
	}
	audited := s.regions.BeginCall(ctx, &who, action)
	defer func() { audited.End(map[string]any{"KeyId": errs.Clip(r.ID)}, nil, err) }()
	k, err := s.keys.Find(ctx, account, kms.MultiRegionID(r.ID)) // never an alias, or another account's ARN
	if err != nil {
		return nil, nil, err
	}
	use := kms.Use{Principal: &who, Action: action, ContextKeys: conditionKeys{"kms:primaryregion": {regionOf(k.ARN)}}}
	if err := s.iam.Authorize(ctx, k.Request(use)); err != nil {
		return nil, nil, err
	}
	return new(struct{}), nil, s.keys.MakePrimary(ctx, k)
}
