package kms

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

func (s *service) generateDataKeyPair(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyPairRequest,
) (*model.GenerateDataKeyPairResponse, error) {
	u := kms.Use{Action: r.Action, Context: in.EncryptionContext, Facts: facts{"kms:datakeypairspec": {in.KeyPairSpec}}}
	// A pair can take seconds. So a call that would fail generates none, and seal checks the key again afterwards.
	k, err := s.key(ctx, r, in.KeyId, u)
	if err == nil {
		err = cmp.Or(s.keys.CheckUse(k, u), kms.CheckPairSpec(in.KeyPairSpec))
	}
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	private, public, err := s.keys.GeneratePair(ctx, r.Who.AccountID, in.KeyPairSpec)
	if err != nil {
		return nil, err
	}
	k, blob, err := s.seal(ctx, r, in.KeyId, private, u)
	if err != nil {
		return nil, err
	}
	return &model.GenerateDataKeyPairResponse{
		KeyId: &k.ARN, KeyPairSpec: &in.KeyPairSpec, PublicKey: public, PrivateKeyPlaintext: private,
		PrivateKeyCiphertextBlob: blob, KeyMaterialId: materialOf(k, blob),
	}, nil
}

func (s *service) generateDataKeyPairWithoutPlaintext(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyPairWithoutPlaintextRequest,
) (*model.GenerateDataKeyPairWithoutPlaintextResponse, error) {
	out, err := s.generateDataKeyPair(ctx, r, &model.GenerateDataKeyPairRequest{
		KeyId: in.KeyId, EncryptionContext: in.EncryptionContext, KeyPairSpec: in.KeyPairSpec, DryRun: in.DryRun,
	})
	if err != nil {
		return nil, err
	}
	return &model.GenerateDataKeyPairWithoutPlaintextResponse{
		KeyId: out.KeyId, KeyPairSpec: out.KeyPairSpec, PublicKey: out.PublicKey,
		PrivateKeyCiphertextBlob: out.PrivateKeyCiphertextBlob, KeyMaterialId: out.KeyMaterialId,
	}, nil
}
