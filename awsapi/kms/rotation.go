package kms

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

func (s *service) findRotation(
	ctx context.Context, r *awsjson.Request, in *model.EnableKeyRotationRequest,
) (call, error) {
	in.RotationPeriodInDays = cmp.Or(in.RotationPeriodInDays, new(365))
	f := conditionKeys{"kms:rotationperiodindays": {strconv.Itoa(*in.RotationPeriodInDays)}}
	return s.key(ctx, r, in.KeyId, kms.Use{ContextKeys: f})
}

func (s *service) enableKeyRotation(
	ctx context.Context, c call, in *model.EnableKeyRotationRequest,
) (awsjson.None, error) {
	return awsjson.None{}, s.keys.SetRotation(ctx, c.key, *in.RotationPeriodInDays)
}

func (s *service) disableKeyRotation(
	ctx context.Context, c call, in *model.DisableKeyRotationRequest,
) (awsjson.None, error) {
	// A period of 0 disables rotation.
	return awsjson.None{}, s.keys.SetRotation(ctx, c.key, 0)
}

func (s *service) getKeyRotationStatus(
	ctx context.Context, c call, in *model.GetKeyRotationStatusRequest,
) (*model.GetKeyRotationStatusResponse, error) {
	k := c.key
	out := &model.GetKeyRotationStatusResponse{
		KeyId: &k.ARN, KeyRotationEnabled: new(k.RotationDays != 0 && k.Deletion.IsZero()),
	}
	if *out.KeyRotationEnabled {
		out.RotationPeriodInDays, out.NextRotationDate = &k.RotationDays, awsjson.Seconds(k.NextRotation)
	}
	return out, nil
}

func (s *service) rotateKeyOnDemand(
	ctx context.Context, c call, in *model.RotateKeyOnDemandRequest,
) (*model.RotateKeyOnDemandResponse, error) {
	k := c.key
	err := s.keys.RotateOnDemand(ctx, k)
	return &model.RotateKeyOnDemandResponse{KeyId: &k.ARN}, err
}

func (s *service) listKeyRotations(
	ctx context.Context, c call, in *model.ListKeyRotationsRequest,
) (*model.ListKeyRotationsResponse, error) {
	k := c.key
	err := k.CheckRotatable()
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
		if done.Version == k.Current {
			e.KeyMaterialState = new("CURRENT")
		} else if done.Version > k.Current {
			e.KeyMaterialState = new("PENDING_ROTATION")
		}
		if done.Version > 1 { // version 1 is the original key material
			e.RotationDate, e.RotationType = awsjson.Seconds(done.Time), new("ON_DEMAND")
			if done.Automatic {
				e.RotationType = new("AUTOMATIC")
			}
		}
		out.Rotations = append(out.Rotations, e)
	}
	return out, err
}
