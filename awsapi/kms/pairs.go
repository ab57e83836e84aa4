package kms

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

func pairUse(context map[string]string, spec string) kms.Use {
	return kms.Use{Context: context, ContextKeys: conditionKeys{"kms:datakeypairspec": {spec}}}
}

func (s *service) findPair(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyPairRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, pairUse(in.EncryptionContext, in.KeyPairSpec))
}

func (s *service) generateDataKeyPair(
	ctx context.Context, c call, in *model.GenerateDataKeyPairRequest,
) (*model.GenerateDataKeyPairResponse, error) {
	// Generating a key pair can take seconds, so check for errors first.
	err := cmp.Or(s.keys.CheckUse(c.key, c.use), kms.CheckPairSpec(in.KeyPairSpec))
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	private, public, err := s.keys.GeneratePair(ctx, c.Who.AccountID, in.KeyPairSpec)
	if err != nil {
		return nil, err
	}
	k, err := s.keys.Find(ctx, c.key.Account, c.key.ID) // the key may have been disabled meanwhile
	if err != nil {
		return nil, err
	}
	blob, err := s.keys.Encrypt(k, c.use, private)
	if err != nil {
		return nil, err
	}
	return &model.GenerateDataKeyPairResponse{
		KeyId: &k.ARN, KeyPairSpec: &in.KeyPairSpec, PublicKey: public, PrivateKeyPlaintext: private,
		PrivateKeyCiphertextBlob: blob, KeyMaterialId: materialOf(k, blob),
	}, nil
}

func (s *service) findSealedPair(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyPairWithoutPlaintextRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, pairUse(in.EncryptionContext, in.KeyPairSpec))
}

func (s *service) generateDataKeyPairWithoutPlaintext(
	ctx context.Context, c call, in *model.GenerateDataKeyPairWithoutPlaintextRequest,
) (*model.GenerateDataKeyPairWithoutPlaintextResponse, error) {
	out, err := s.generateDataKeyPair(ctx, c, &model.GenerateDataKeyPairRequest{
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
