package kms

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

func (s *service) getPublicKey(
	ctx context.Context, c call, in *model.GetPublicKeyRequest,
) (*model.GetPublicKeyResponse, error) {
	k := c.key
	public, err := s.keys.PublicKey(k)
	return &model.GetPublicKeyResponse{
		KeyId: &k.ARN, PublicKey: public, KeySpec: &k.Spec, CustomerMasterKeySpec: &k.Spec, KeyUsage: &k.Usage,
		EncryptionAlgorithms: k.Algorithms(kms.ForEncryption), SigningAlgorithms: k.Algorithms(kms.ForSignatures),
	}, err
}

// signingUse returns the permission needed for Sign or Verify.
func signingUse(algorithm, messageType string) kms.Use {
	return kms.Use{Algorithm: algorithm,
		ContextKeys: conditionKeys{"kms:messagetype": {cmp.Or(messageType, kms.RawMessage)}}}
}

func (s *service) findSigning(
	ctx context.Context, r *awsjson.Request, in *model.SignRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, signingUse(in.SigningAlgorithm, in.MessageType))
}

func (s *service) sign(ctx context.Context, c call, in *model.SignRequest) (*model.SignResponse, error) {
	k, u, messageType := c.key, c.use, cmp.Or(in.MessageType, kms.RawMessage)
	signature, err := s.keys.Sign(k, u, in.Message, messageType)
	out := &model.SignResponse{KeyId: &k.ARN, Signature: signature, SigningAlgorithm: &u.Algorithm}
	return out, orDryRun(err, in.DryRun)
}

func (s *service) findVerifying(
	ctx context.Context, r *awsjson.Request, in *model.VerifyRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, signingUse(in.SigningAlgorithm, in.MessageType))
}

func (s *service) verify(
	ctx context.Context, c call, in *model.VerifyRequest,
) (*model.VerifyResponse, error) {
	k, u, messageType := c.key, c.use, cmp.Or(in.MessageType, kms.RawMessage)
	err := s.keys.Verify(k, u, in.Message, messageType, in.Signature)
	out := &model.VerifyResponse{KeyId: &k.ARN, SignatureValid: new(err == nil), SigningAlgorithm: &u.Algorithm}
	return out, orDryRun(err, in.DryRun)
}

func (s *service) findMAC(
	ctx context.Context, r *awsjson.Request, in *model.GenerateMacRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, kms.Use{Algorithm: in.MacAlgorithm})
}

func (s *service) generateMAC(
	ctx context.Context, c call, in *model.GenerateMacRequest,
) (*model.GenerateMacResponse, error) {
	k, u := c.key, c.use
	mac, err := s.keys.MAC(k, u, in.Message)
	return &model.GenerateMacResponse{KeyId: &k.ARN, Mac: mac, MacAlgorithm: &u.Algorithm}, orDryRun(err, in.DryRun)
}

func (s *service) findVerifiedMAC(
	ctx context.Context, r *awsjson.Request, in *model.VerifyMacRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, kms.Use{Algorithm: in.MacAlgorithm})
}

func (s *service) verifyMAC(
	ctx context.Context, c call, in *model.VerifyMacRequest,
) (*model.VerifyMacResponse, error) {
	k, u := c.key, c.use
	err := s.keys.VerifyMAC(k, u, in.Message, in.Mac)
	out := &model.VerifyMacResponse{KeyId: &k.ARN, MacValid: new(err == nil), MacAlgorithm: &u.Algorithm}
	return out, orDryRun(err, in.DryRun)
}
