package kms

import (
	"cmp"
	"context"
	"crypto/rand"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/kms"
)

// checkAlgorithms returns an error if a request names an algorithm that is not the one of symmetric keys.
func checkAlgorithms(names ...string) error {
	for _, name := range names {
		if cmp.Or(name, symmetric) != symmetric {
			return errs.New(errs.Invalid, "InvalidKeyUsageException",
				"Algorithm %.64s is incompatible with key spec %s.", name, symmetric)
		}
	}
	return nil
}

// seal encrypts data with the key of a name, if the caller may.
func (s *service) seal(
	ctx context.Context, r *awsjson.Request, name string, plain []byte, u kms.Use,
) (kms.Key, []byte, error) {
	k, err := s.key(ctx, r, name, u)
	if err != nil {
		return k, nil, err
	}
	blob, err := s.keys.Encrypt(ctx, k.ID, plain, u.Context)
	return k, blob, err
}

// open decrypts a ciphertext if the caller has the permission. If name is not empty, it must name the ciphertext's key.
func (s *service) open(
	ctx context.Context, r *awsjson.Request, name string, blob []byte, u kms.Use,
) (kms.Key, []byte, error) {
	k, err := s.keys.KeyOf(ctx, blob)
	switch {
	case errs.ReasonOf(err) == kms.NotFound:
		err = hidden(r, nil)
	case err == nil:
		err = authorize(ctx, r, k, name, u)
	}
	if err == nil && name != "" {
		var named kms.Key
		if named, err = s.key(ctx, r, name, u); err == nil && named.ID != k.ID {
			err = errs.New(errs.Invalid, "IncorrectKeyException",
				"The key ID in the request does not identify a CMK that can perform this operation.")
		}
	}
	if err != nil {
		return k, nil, err
	}
	plain, err := s.keys.Decrypt(ctx, blob, u.Context)
	return k, plain, err
}

func (s *service) encrypt(
	ctx context.Context, r *awsjson.Request, in *model.EncryptRequest,
) (*model.EncryptResponse, error) {
	k, blob, err := s.seal(ctx, r, in.KeyId, in.Plaintext, kms.Use{Context: in.EncryptionContext})
	if err != nil {
		return nil, err
	}
	out := &model.EncryptResponse{KeyId: &k.ARN, CiphertextBlob: blob, EncryptionAlgorithm: new(symmetric)}
	return out, orDryRun(checkAlgorithms(in.EncryptionAlgorithm), in.DryRun)
}

func (s *service) decrypt(
	ctx context.Context, r *awsjson.Request, in *model.DecryptRequest,
) (*model.DecryptResponse, error) {
	k, plain, err := s.open(ctx, r, in.KeyId, in.CiphertextBlob, kms.Use{Context: in.EncryptionContext})
	if err != nil {
		return nil, err
	}
	out := &model.DecryptResponse{KeyId: &k.ARN, Plaintext: plain, EncryptionAlgorithm: new(symmetric)}
	return out, orDryRun(checkAlgorithms(in.EncryptionAlgorithm), in.DryRun)
}

func (s *service) reEncrypt(
	ctx context.Context, r *awsjson.Request, in *model.ReEncryptRequest,
) (*model.ReEncryptResponse, error) {
	from, _ := s.keys.KeyOf(ctx, in.CiphertextBlob) // open and seal report the errors
	to, _ := s.find(ctx, r, in.DestinationKeyId)
	f := facts{"kms:reencryptonsamekey": {strconv.FormatBool(from.ID == to.ID)}}
	from, plain, err := s.open(ctx, r, in.SourceKeyId, in.CiphertextBlob, kms.Use{
		Action: "kms:ReEncryptFrom", Context: in.SourceEncryptionContext, Facts: f,
	})
	if err != nil {
		return nil, err
	}
	to, blob, err := s.seal(ctx, r, in.DestinationKeyId, plain, kms.Use{
		Action: "kms:ReEncryptTo", Context: in.DestinationEncryptionContext, Facts: f,
	})
	if err != nil {
		return nil, err
	}
	out := &model.ReEncryptResponse{
		KeyId: &to.ARN, SourceKeyId: &from.ARN, CiphertextBlob: blob,
		SourceEncryptionAlgorithm: new(symmetric), DestinationEncryptionAlgorithm: new(symmetric),
	}
	return out, orDryRun(checkAlgorithms(in.SourceEncryptionAlgorithm, in.DestinationEncryptionAlgorithm), in.DryRun)
}

func (s *service) generateDataKey(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyRequest,
) (*model.GenerateDataKeyResponse, error) {
	if (in.KeySpec == "") == (in.NumberOfBytes == nil) {
		return nil, invalid("Please specify either number of bytes or key spec.")
	}
	plain := random(awsjson.Or(in.NumberOfBytes, map[string]int{"AES_256": 32, "AES_128": 16}[in.KeySpec]))
	k, blob, err := s.seal(ctx, r, in.KeyId, plain, kms.Use{Context: in.EncryptionContext})
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.GenerateDataKeyResponse{KeyId: &k.ARN, CiphertextBlob: blob, Plaintext: plain}, nil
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
	return &model.GenerateDataKeyWithoutPlaintextResponse{KeyId: out.KeyId, CiphertextBlob: out.CiphertextBlob}, nil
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
