package kms

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

func (s *service) getPublicKey(
	ctx context.Context, r *awsjson.Request, in *model.GetPublicKeyRequest,
) (*model.GetPublicKeyResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	if err != nil {
		return nil, err
	}
	public, err := s.keys.PublicKey(k)
	return &model.GetPublicKeyResponse{
		KeyId: &k.ARN, PublicKey: public, KeySpec: &k.Spec, CustomerMasterKeySpec: &k.Spec, KeyUsage: &k.Usage,
		EncryptionAlgorithms: k.Algorithms(kms.ForEncryption), SigningAlgorithms: k.Algorithms(kms.ForSignatures),
	}, err
}

// signingUse returns what the caller of Sign or Verify needs permission for.
func signingUse(r *awsjson.Request, algorithm, messageType string) kms.Use {
	return kms.Use{Action: r.Action, Algorithm: algorithm, Facts: facts{"kms:messagetype": {messageType}}}
}

func (s *service) sign(ctx context.Context, r *awsjson.Request, in *model.SignRequest) (*model.SignResponse, error) {
	messageType := cmp.Or(in.MessageType, kms.RawMessage)
	u := signingUse(r, in.SigningAlgorithm, messageType)
	k, err := s.key(ctx, r, in.KeyId, u)
	if err != nil {
		return nil, err
	}
	signature, err := s.keys.Sign(k, u, in.Message, messageType)
	out := &model.SignResponse{KeyId: &k.ARN, Signature: signature, SigningAlgorithm: &u.Algorithm}
	return out, orDryRun(err, in.DryRun)
}

func (s *service) verify(
	ctx context.Context, r *awsjson.Request, in *model.VerifyRequest,
) (*model.VerifyResponse, error) {
	messageType := cmp.Or(in.MessageType, kms.RawMessage)
	u := signingUse(r, in.SigningAlgorithm, messageType)
	k, err := s.key(ctx, r, in.KeyId, u)
	if err == nil {
		err = s.keys.Verify(k, u, in.Message, messageType, in.Signature)
	}
	out := &model.VerifyResponse{KeyId: &k.ARN, SignatureValid: new(err == nil), SigningAlgorithm: &u.Algorithm}
	return out, orDryRun(err, in.DryRun)
}

func (s *service) generateMAC(
	ctx context.Context, r *awsjson.Request, in *model.GenerateMacRequest,
) (*model.GenerateMacResponse, error) {
	u := kms.Use{Action: r.Action, Algorithm: in.MacAlgorithm}
	k, err := s.key(ctx, r, in.KeyId, u)
	if err != nil {
		return nil, err
	}
	mac, err := s.keys.MAC(k, u, in.Message)
	return &model.GenerateMacResponse{KeyId: &k.ARN, Mac: mac, MacAlgorithm: &u.Algorithm}, orDryRun(err, in.DryRun)
}

func (s *service) verifyMAC(
	ctx context.Context, r *awsjson.Request, in *model.VerifyMacRequest,
) (*model.VerifyMacResponse, error) {
	u := kms.Use{Action: r.Action, Algorithm: in.MacAlgorithm}
	k, err := s.key(ctx, r, in.KeyId, u)
	if err == nil {
		err = s.keys.VerifyMAC(k, u, in.Message, in.Mac)
	}
	out := &model.VerifyMacResponse{KeyId: &k.ARN, MacValid: new(err == nil), MacAlgorithm: &u.Algorithm}
	return out, orDryRun(err, in.DryRun)
}
