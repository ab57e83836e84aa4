package kms

import (
	"cmp"
	"context"
	"crypto/rand"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// encryptionUse returns what the caller needs permission for to encrypt or decrypt.
func encryptionUse(action, algorithm string, context map[string]string) kms.Use {
	return kms.Use{Action: action, Algorithm: cmp.Or(algorithm, kms.Symmetric), Context: context}
}

// materialOf returns the id of the material that has made a ciphertext of a key. Only symmetric keys have such ids.
func materialOf(k kms.Key, blob []byte) *string {
	return awsjson.Optional(k.MaterialID(kms.VersionOf(blob)))
}

// seal encrypts data with the key of a name, if the caller may.
func (s *service) seal(
	ctx context.Context, r *awsjson.Request, name string, plain []byte, u kms.Use,
) (kms.Key, []byte, error) {
	k, err := s.key(ctx, r, name, u)
	if err != nil {
		return k, nil, err
	}
	blob, err := s.keys.Encrypt(k, u, plain)
	return k, blob, err
}

// open decrypts a ciphertext if the caller has the permission. If name is not empty, it must name the ciphertext's key.
func (s *service) open(
	ctx context.Context, r *awsjson.Request, name string, blob []byte, u kms.Use,
) (kms.Key, []byte, error) {
	k, err := s.decryptionKey(ctx, r, name, blob, u)
	if err != nil {
		return k, nil, err
	}
	plain, err := s.keys.Decrypt(k, u, blob)
	return k, plain, err
}

// decryptionKey returns the key for a ciphertext if the caller may use it. The ciphertext of a symmetric key names its
// key. For any other ciphertext the request must name the key.
func (s *service) decryptionKey(
	ctx context.Context, r *awsjson.Request, name string, blob []byte, u kms.Use,
) (named kms.Key, err error) {
	if name != "" {
		named, err = s.key(ctx, r, name, u)
		if err != nil || u.Algorithm != kms.Symmetric || named.Usage == kms.ForEncryption && !named.IsSymmetric() {
			return named, err
		}
	} else if u.Algorithm != kms.Symmetric {
		return named, invalid("The algorithm %s needs the ID of the key.", u.Algorithm)
	}
	k, err := s.keys.KeyOf(ctx, blob)
	switch {
	case errs.ReasonOf(err) == kms.NotFound:
		return k, hidden(r, nil)
	case err != nil, k.ID == named.ID:
		return k, err
	}
	if err = authorize(ctx, r, k, name, u); err == nil && name != "" {
		err = errs.New(errs.Invalid, "IncorrectKeyException",
			"The key ID in the request does not identify a CMK that can perform this operation.")
	}
	return k, err
}

func (s *service) encrypt(
	ctx context.Context, r *awsjson.Request, in *model.EncryptRequest,
) (*model.EncryptResponse, error) {
	u := encryptionUse(r.Action, in.EncryptionAlgorithm, in.EncryptionContext)
	k, blob, err := s.seal(ctx, r, in.KeyId, in.Plaintext, u)
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.EncryptResponse{KeyId: &k.ARN, CiphertextBlob: blob, EncryptionAlgorithm: &u.Algorithm}, nil
}

func (s *service) decrypt(
	ctx context.Context, r *awsjson.Request, in *model.DecryptRequest,
) (*model.DecryptResponse, error) {
	u := encryptionUse(r.Action, in.EncryptionAlgorithm, in.EncryptionContext)
	k, plain, err := s.open(ctx, r, in.KeyId, in.CiphertextBlob, u)
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.DecryptResponse{
		KeyId: &k.ARN, Plaintext: plain, EncryptionAlgorithm: &u.Algorithm,
		KeyMaterialId: materialOf(k, in.CiphertextBlob),
	}, nil
}

func (s *service) reEncrypt(
	ctx context.Context, r *awsjson.Request, in *model.ReEncryptRequest,
) (*model.ReEncryptResponse, error) {
	from, _ := s.keys.KeyOf(ctx, in.CiphertextBlob) // open and seal report the errors
	if in.SourceKeyId != "" {
		from, _ = s.find(ctx, r, in.SourceKeyId)
	}
	to, _ := s.find(ctx, r, in.DestinationKeyId)
	source := encryptionUse("kms:ReEncryptFrom", in.SourceEncryptionAlgorithm, in.SourceEncryptionContext)
	target := encryptionUse("kms:ReEncryptTo", in.DestinationEncryptionAlgorithm, in.DestinationEncryptionContext)
	source.Facts = facts{"kms:reencryptonsamekey": {strconv.FormatBool(from.ID == to.ID)}}
	target.Facts = source.Facts
	from, plain, err := s.open(ctx, r, in.SourceKeyId, in.CiphertextBlob, source)
	if err != nil {
		return nil, err
	}
	to, blob, err := s.seal(ctx, r, in.DestinationKeyId, plain, target)
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.ReEncryptResponse{
		KeyId: &to.ARN, SourceKeyId: &from.ARN, CiphertextBlob: blob,
		SourceEncryptionAlgorithm: &source.Algorithm, DestinationEncryptionAlgorithm: &target.Algorithm,
		SourceKeyMaterialId: materialOf(from, in.CiphertextBlob), DestinationKeyMaterialId: materialOf(to, blob),
	}, nil
}

func (s *service) generateDataKey(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyRequest,
) (*model.GenerateDataKeyResponse, error) {
	if (in.KeySpec == "") == (in.NumberOfBytes == nil) {
		return nil, invalid("Please specify either number of bytes or key spec.")
	}
	plain := random(awsjson.Or(in.NumberOfBytes, map[string]int{"AES_256": 32, "AES_128": 16}[in.KeySpec]))
	k, blob, err := s.seal(ctx, r, in.KeyId, plain, kms.Use{Action: r.Action, Context: in.EncryptionContext})
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.GenerateDataKeyResponse{
		KeyId: &k.ARN, CiphertextBlob: blob, Plaintext: plain, KeyMaterialId: materialOf(k, blob),
	}, nil
}

func (s *service) generateDataKeyWithoutPlaintext(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyWithoutPlaintextRequest,
) (*model.GenerateDataKeyWithoutPlaintextResponse, error) {
	out, err := s.generateDataKey(ctx, r, &model.GenerateDataKeyRequest{
		KeyId: in.KeyId, EncryptionContext: in.EncryptionContext, KeySpec: in.KeySpec, NumberOfBytes: in.NumberOfBytes,
		DryRun: in.DryRun,
	})
	if err != nil {
		return nil, err
	}
	return &model.GenerateDataKeyWithoutPlaintextResponse{
		KeyId: out.KeyId, CiphertextBlob: out.CiphertextBlob, KeyMaterialId: out.KeyMaterialId,
	}, nil
}

func (s *service) generateRandom(
	ctx context.Context, r *awsjson.Request, in *model.GenerateRandomRequest,
) (*model.GenerateRandomResponse, error) {
	return &model.GenerateRandomResponse{Plaintext: random(*in.NumberOfBytes)}, r.Authorize(ctx, iam.Request{})
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return b
}
