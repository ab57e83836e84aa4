package kms

import (
	"context"
	"fmt"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

func (s *service) enableKeyRotation(
	ctx context.Context, r *awsjson.Request, in *model.EnableKeyRotationRequest,
) (awsjson.None, error) {
	days := awsjson.Or(in.RotationPeriodInDays, 365)
	f := facts{"kms:rotationperiodindays": {strconv.Itoa(days)}}
	return s.change(ctx, r, in.KeyId, f, func(k kms.Key) error { return s.keys.SetRotation(ctx, k, days) })
}

func (s *service) disableKeyRotation(
	ctx context.Context, r *awsjson.Request, in *model.DisableKeyRotationRequest,
) (awsjson.None, error) {
	return s.change(ctx, r, in.KeyId, nil, func(k kms.Key) error { return s.keys.SetRotation(ctx, k, 0) })
}

func (s *service) getKeyRotationStatus(
	ctx context.Context, r *awsjson.Request, in *model.GetKeyRotationStatusRequest,
) (*model.GetKeyRotationStatusResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	out := &model.GetKeyRotationStatusResponse{
		KeyId: &k.ARN, KeyRotationEnabled: new(k.RotationDays != 0 && k.Deletion.IsZero()),
	}
	if *out.KeyRotationEnabled {
		out.RotationPeriodInDays, out.NextRotationDate = &k.RotationDays, awsjson.Seconds(k.NextRotation)
	}
	return out, err
}

func (s *service) rotateKeyOnDemand(
	ctx context.Context, r *awsjson.Request, in *model.RotateKeyOnDemandRequest,
) (*model.RotateKeyOnDemandResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	if err == nil {
		err = s.keys.RotateOnDemand(ctx, k)
	}
	return &model.RotateKeyOnDemandResponse{KeyId: &k.ARN}, err
}

func (s *service) listKeyRotations(
	ctx context.Context, r *awsjson.Request, in *model.ListKeyRotationsRequest,
) (*model.ListKeyRotationsResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	if err == nil {
		err = k.CheckRotatable()
	}
	if err != nil {
		return nil, err
	}
	all := k.Rotations()
	if in.IncludeKeyMaterial == "ALL_KEY_MATERIAL" {
		all = append(all, kms.Rotation{Version: 1})
	}
	rotations, next, err := page(all, func(r kms.Rotation) string {
		return fmt.Sprintf("%05d", r.Version)
	}, in.Marker, in.Limit)
	out := &model.ListKeyRotationsResponse{
		Rotations: []model.RotationsListEntry{}, NextMarker: next, Truncated: new(next != nil),
	}
	for _, done := range rotations {
		e := model.RotationsListEntry{
			KeyId: &k.ARN, KeyMaterialId: new(k.MaterialID(done.Version)), KeyMaterialState: new("NON_CURRENT"),
		}
		if done.Version == k.Versions {
			e.KeyMaterialState = new("CURRENT")
		}
		if done.Version > 1 { // the first material comes from no rotation
			e.RotationDate, e.RotationType = awsjson.Seconds(done.Time), new("ON_DEMAND")
			if done.Automatic {
				e.RotationType = new("AUTOMATIC")
			}
		}
		out.Rotations = append(out.Rotations, e)
	}
	return out, err
}
