package secret

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

const (
	// DefaultKey encrypts the secrets that name no key.
	DefaultKey = "alias/aws/secretsmanager"
	// validationID is the version ID in the encryption context of a mere permission check.
	validationID = "RequestToValidateKeyAccess"

	encryptionFailure errs.Reason = "EncryptionFailure"
	decryptionFailure errs.Reason = "DecryptionFailure"
)

// Key returns the KMS key for a Secret.KeyID of an account.
func (svc *Service) Key(ctx context.Context, account, id string) (kms.Key, error) {
	id = cmp.Or(id, DefaultKey)
	key, err := svc.KMS.Find(ctx, account, id)
	if errs.ReasonOf(err) == kms.NotFound && kms.Foreign(account, id) {
		err = errs.New(errs.Denied, iam.AccessDenied, "") // do not reveal whether another account's key exists
	}
	return key, err
}

// useKey returns a key if the caller may use it for a version. who is nil for replication, which was authorized when it
// was set up. Another account can still withdraw its key by changing the key policy.
func (svc *Service) useKey(
	ctx context.Context, who *iam.Principal, s *Secret, id, version, action string,
) (kms.Key, kms.Use, error) {
	bound := map[string]string{"SecretARN": svc.ARN(s), "SecretVersionId": version}
	use := kms.Use{Principal: who, Action: action, Via: "secretsmanager", Context: bound}
	key, err := svc.Key(ctx, s.Account, id)
	if err != nil {
		return key, use, err
	}
	if key.Managed && who != nil && who.AccountID != s.Account {
		return key, use, Refuse(InvalidRequest, "You can't access a secret from a different AWS account if you "+
			"encrypt the secret with the default KMS service key.")
	}
	if who == nil && key.Account != s.Account {
		use.Principal = new(iam.AccountRoot(s.Account))
	}
	if use.Principal != nil {
		if err := key.AuthorizeService(ctx, svc.IAM.Authorize, use); err != nil {
			return key, use, err
		}
	}
	return key, use, cmp.Or(key.CheckSealsDataKeys(), svc.KMS.CheckUse(key, use))
}

// keyError translates a KMS error to the Secrets Manager error code.
func keyError(reason errs.Reason, err error) error {
	e, ok := errors.AsType[*errs.E](err)
	switch {
	case !ok || errs.OfServer(err) || e.Reason == InvalidRequest:
		return err
	case e.Reason == iam.AccessDenied:
		denial := errs.New(errs.Denied, "AccessDeniedException", "Access to KMS is not allowed")
		denial.Err = err
		return denial
	}
	return Refuse(reason, "Secrets Manager can't use the KMS key: %s", e.Msg)
}

// encrypt stores the value of a version under the secret's key.
func (svc *Service) encrypt(
	ctx context.Context, tx table.Tx, who *iam.Principal, s *Secret, v *Version, plain []byte,
) error {
	key, use, err := svc.useKey(ctx, who, s, s.KeyID, v.ID, "kms:GenerateDataKey")
	if err != nil {
		return keyError(encryptionFailure, err)
	}
	ciphertext, err := svc.KMS.Encrypt(key, use, plain)
	if err != nil {
		return keyError(encryptionFailure, err)
	}
	v.Key = key.ARN
	// An empty Key stands for the default key.
	if s.KeyID == "" {
		v.Key = ""
	}
	name := s.valueName(v.ID)
	sealed := svc.IAM.Sealer().Seal(string(values.Key(s.Account, name)), iam.NewSecret(string(ciphertext)))
	return values.Put(tx, name, &sealed)
}

func (svc *Service) decrypt(
	ctx context.Context, tx table.Tx, who *iam.Principal, s *Secret, v *Version,
) ([]byte, error) {
	key, use, err := svc.useKey(ctx, who, s, v.Key, v.ID, "kms:Decrypt")
	if err != nil {
		return nil, keyError(decryptionFailure, err)
	}
	name := s.valueName(v.ID)
	sealed, err := values.Get(tx.View, s.Account, name)
	if sealed == nil {
		return nil, cmp.Or[error](err, errs.New(errs.Corrupt, "", "the version %s has no row", name))
	}
	ciphertext, err := svc.IAM.Sealer().Open(string(values.Key(s.Account, name)), *sealed)
	if err != nil {
		return nil, err
	}
	plain, err := svc.KMS.Decrypt(key, use, []byte(ciphertext.Reveal()))
	return plain, keyError(decryptionFailure, err)
}

// SetKey changes the key of a secret. As in AWS, the versions labeled AWSCURRENT, AWSPREVIOUS or AWSPENDING are
// re-encrypted, if the caller can decrypt them. The caller must save the secret.
func (svc *Service) SetKey(ctx context.Context, tx table.Tx, who iam.Principal, s *Secret, id string) error {
	if id == s.KeyID {
		return nil
	}
	for _, action := range []string{"kms:GenerateDataKey", "kms:Decrypt"} {
		if _, _, err := svc.useKey(ctx, &who, s, id, validationID, action); err != nil {
			return keyError(encryptionFailure, err)
		}
	}
	if svc.IsReplica(s) { // later versions arrive under the new key, without anyone having to know their values
		if err := svc.mayDecrypt(ctx, who, s); err != nil {
			return err
		}
	}
	s.KeyID = id
	svc.recordKey(s)
	for i := range s.Versions {
		v := &s.Versions[i]
		if v.ID != s.Stages[Current] && v.ID != s.Stages[previous] && v.ID != s.Stages[pending] {
			continue
		}
		plain, err := svc.decrypt(ctx, tx, &who, s, v)
		if err == nil {
			err = svc.encrypt(ctx, tx, &who, s, v, plain)
		} else if !errs.OfServer(err) {
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}
