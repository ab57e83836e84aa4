package kms

import (
	"cmp"
	"context"
	"crypto/rand"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// encryptionUse returns the permission needed to encrypt or decrypt.
func encryptionUse(action, algorithm string, context map[string]string) kms.Use {
	return kms.Use{Action: action, Algorithm: cmp.Or(algorithm, kms.Symmetric), Context: context}
}

// materialOf returns the id of the key material that produced a ciphertext, or nil if the key is not symmetric.
func materialOf(k kms.Key, blob []byte) *string {
	return opt.NonZero(k.MaterialID(kms.VersionOf(blob)))
}

// decryptionKey returns the key for a ciphertext, and requires permission to use it. The ciphertext of a symmetric key
// names its key. For any other ciphertext the request must name the key.
func (s *service) decryptionKey(
	ctx context.Context, r *awsjson.Request, name string, blob []byte, u kms.Use,
) (named call, err error) {
	if name != "" {
		named, err = s.key(ctx, r, name, u)
		// Asymmetric ciphertexts do not identify their key, so use the named one.
		if err != nil || u.Algorithm != kms.Symmetric || named.key.Usage == kms.ForEncryption &&
			!named.key.IsSymmetric() {
			return named, err
		}
	} else if u.Algorithm != kms.Symmetric {
		return named, invalid("The algorithm %s needs the ID of the key.", u.Algorithm)
	}
	k, err := s.keys.KeyOf(ctx, blob)
	switch {
	case errs.ReasonOf(err) == kms.NotFound:
		return named, crossAccountDenied(r, nil)
	case err != nil, k.ID == named.key.ID:
		return named, err
	}
	// Require permission on the ciphertext's key before revealing that it differs from the named key.
	if err = require(r, k, name, u); err == nil && name != "" {
		err = errs.New(errs.Invalid, "IncorrectKeyException",
			"The key ID in the request does not identify a CMK that can perform this operation.")
	}
	return call{r, k, u}, err
}

func (s *service) findEncryption(
	ctx context.Context, r *awsjson.Request, in *model.EncryptRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, encryptionUse(r.Action, in.EncryptionAlgorithm, in.EncryptionContext))
}

func (s *service) encrypt(
	ctx context.Context, c call, in *model.EncryptRequest,
) (*model.EncryptResponse, error) {
	k, u := c.key, c.use
	blob, err := s.keys.Encrypt(k, u, in.Plaintext)
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.EncryptResponse{KeyId: &k.ARN, CiphertextBlob: blob, EncryptionAlgorithm: &u.Algorithm}, nil
}

func (s *service) findDecryption(
	ctx context.Context, r *awsjson.Request, in *model.DecryptRequest,
) (call, error) {
	u := encryptionUse(r.Action, in.EncryptionAlgorithm, in.EncryptionContext)
	return s.decryptionKey(ctx, r, in.KeyId, in.CiphertextBlob, u)
}

func (s *service) decrypt(
	ctx context.Context, c call, in *model.DecryptRequest,
) (*model.DecryptResponse, error) {
	k, u := c.key, c.use
	plain, err := s.keys.Decrypt(k, u, in.CiphertextBlob)
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.DecryptResponse{
		KeyId: &k.ARN, Plaintext: plain, EncryptionAlgorithm: &u.Algorithm,
		KeyMaterialId: materialOf(k, in.CiphertextBlob),
	}, nil
}

// reEncryption holds the two keys of ReEncrypt.
type reEncryption struct{ source, target call }

func (s *service) findReEncryption(
	ctx context.Context, r *awsjson.Request, in *model.ReEncryptRequest,
) (found reEncryption, err error) {
	from, _ := s.keys.KeyOf(ctx, in.CiphertextBlob) // the errors are reported below
	if in.SourceKeyId != "" {
		from, _ = s.find(ctx, r, in.SourceKeyId)
	}
	to, _ := s.find(ctx, r, in.DestinationKeyId)
	source := encryptionUse("kms:ReEncryptFrom", in.SourceEncryptionAlgorithm, in.SourceEncryptionContext)
	target := encryptionUse("kms:ReEncryptTo", in.DestinationEncryptionAlgorithm, in.DestinationEncryptionContext)
	source.ContextKeys = conditionKeys{"kms:reencryptonsamekey": {strconv.FormatBool(from.ID == to.ID)}}
	target.ContextKeys = source.ContextKeys
	if found.source, err = s.decryptionKey(ctx, r, in.SourceKeyId, in.CiphertextBlob, source); err != nil {
		return found, err
	}
	found.target, err = s.key(ctx, r, in.DestinationKeyId, target)
	return found, err
}

func (s *service) reEncrypt(
	_ context.Context, c reEncryption, in *model.ReEncryptRequest,
) (*model.ReEncryptResponse, error) {
	from, source, to, target := c.source.key, c.source.use, c.target.key, c.target.use
	plain, err := s.keys.Decrypt(from, source, in.CiphertextBlob)
	if err != nil {
		return nil, err
	}
	blob, err := s.keys.Encrypt(to, target, plain)
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.ReEncryptResponse{
		KeyId: &to.ARN, SourceKeyId: &from.ARN, CiphertextBlob: blob,
		SourceEncryptionAlgorithm: &source.Algorithm, DestinationEncryptionAlgorithm: &target.Algorithm,
		SourceKeyMaterialId: materialOf(from, in.CiphertextBlob), DestinationKeyMaterialId: materialOf(to, blob),
	}, nil
}

func (s *service) findDataKey(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, kms.Use{Context: in.EncryptionContext})
}

func (s *service) generateDataKey(
	ctx context.Context, c call, in *model.GenerateDataKeyRequest,
) (*model.GenerateDataKeyResponse, error) {
	if (in.KeySpec == "") == (in.NumberOfBytes == nil) {
		return nil, invalid("Please specify either number of bytes or key spec.")
	}
	plain := random(opt.Or(in.NumberOfBytes, map[string]int{"AES_256": 32, "AES_128": 16}[in.KeySpec]))
	k := c.key
	blob, err := s.keys.Encrypt(k, c.use, plain)
	if err = orDryRun(err, in.DryRun); err != nil {
		return nil, err
	}
	return &model.GenerateDataKeyResponse{
		KeyId: &k.ARN, CiphertextBlob: blob, Plaintext: plain, KeyMaterialId: materialOf(k, blob),
	}, nil
}

func (s *service) findSealedDataKey(
	ctx context.Context, r *awsjson.Request, in *model.GenerateDataKeyWithoutPlaintextRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, kms.Use{Context: in.EncryptionContext})
}

func (s *service) generateDataKeyWithoutPlaintext(
	ctx context.Context, c call, in *model.GenerateDataKeyWithoutPlaintextRequest,
) (*model.GenerateDataKeyWithoutPlaintextResponse, error) {
	out, err := s.generateDataKey(ctx, c, &model.GenerateDataKeyRequest{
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
	return &model.GenerateRandomResponse{Plaintext: random(*in.NumberOfBytes)}, nil
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return b
}
