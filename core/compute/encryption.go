package compute

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/kms"
)

// DefaultKey is the key that encrypts volumes unless the request or the account's settings name another.
const DefaultKey = kms.VolumeAlias

// Encryption is what a request says about the encryption of a new volume or snapshot.
type Encryption struct {
	On  bool
	Key string // id, alias or ARN; empty means that of the source, or the account's default
}

// Encrypted reports whether there is a key.
func (k *SealedKey) Encrypted() bool { return k.ID != "" }

// newKey returns a data key for the volume or snapshot id, or none if neither the request, the source nor the account's
// settings ask for encryption.
func (s *Service) newKey(ctx context.Context, r reader, who iam.Principal, id string, e Encryption, source *Content) (SealedKey, error) {
	settings, _, err := getSettings(r, who.AccountID)
	if err != nil {
		return SealedKey{}, err
	}
	return s.newKeyBy(ctx, &settings, who, id, e, source)
}

// newKeyBy is newKey for a caller that has the settings.
func (s *Service) newKeyBy(ctx context.Context, settings *Settings, who iam.Principal, id string, e Encryption, source *Content) (_ SealedKey, err error) {
	if !e.On && !settings.Encrypt && !source.Key.Encrypted() {
		if e.Key != "" {
			err = errs.New(errs.Invalid, ParameterDependency, "The parameter KmsKeyId requires the parameter Encrypted to be set.")
		}
		return SealedKey{}, err
	}
	if err := s.mayDecrypt(ctx, who, &source.Key); err != nil {
		return SealedKey{}, err
	}
	if source.Account == who.AccountID {
		e.Key = cmp.Or(e.Key, source.Key.ARN)
	}
	key, err := s.useKey(ctx, who, cmp.Or(e.Key, settings.Key, DefaultKey), "kms:GenerateDataKeyWithoutPlaintext", id)
	if err != nil {
		return SealedKey{}, err
	}
	_, sealed, err := s.cfg.KMS.Generate(ctx, key.ID, []byte(id))
	return SealedKey{ID: key.ID, ARN: key.ARN, For: id, Sealed: sealed}, keyError(err)
}

// mayDecrypt returns an error unless who may have what a key encrypts.
func (s *Service) mayDecrypt(ctx context.Context, who iam.Principal, k *SealedKey) error {
	if !k.Encrypted() {
		return nil
	}
	if _, err := s.useKey(ctx, who, k.ARN, "kms:Decrypt", k.For); err != nil {
		return err
	}
	_, err := s.OpenKey(ctx, k)
	return err
}

// useKey returns a key if who may use it for an action on the volume or snapshot id.
func (s *Service) useKey(ctx context.Context, who iam.Principal, name, action, id string) (kms.Key, error) {
	key, err := s.cfg.KMS.Resolve(ctx, who.AccountID, name)
	if err == nil {
		err = key.AuthorizeService(ctx, s.cfg.IAM.Authorize, kms.Use{Principal: &who, Action: action, Via: "ec2", Context: map[string]string{"aws:ebs:id": id}})
	}
	if kms.Foreign(who.AccountID, name) && (errs.ReasonOf(err) == kms.NotFound || errs.KindOf(err) == errs.Denied) {
		err = &errs.E{Kind: errs.Denied, Msg: "The caller is not allowed to use the KMS key.", Err: err} // nobody learns which keys another account has
	}
	return key, keyError(err)
}

// keyError gives a refusal of the key service EC2's code.
func keyError(err error) error {
	var e *errs.E
	switch {
	case !errors.As(err, &e):
	case e.Reason == kms.NotFound:
		return errs.New(errs.Invalid, KeyNotFound, "%s", e.Msg)
	case e.Kind == errs.Denied:
		return &errs.E{Kind: errs.Invalid, Reason: KeyDenied, Msg: e.Msg, Err: e.Err}
	case e.Kind == errs.Invalid, e.Kind == errs.Conflict:
		return errs.New(errs.Invalid, KeyState, "The KMS key provided is in an incorrect state: %s", e.Msg)
	}
	return err
}

// OpenKey returns a data key in the clear. Its error is of the kind errs.Invalid if the key that sealed it is disabled or
// gone.
func (s *Service) OpenKey(ctx context.Context, k *SealedKey) (kms.DataKey, error) {
	data, err := s.cfg.KMS.Open(ctx, k.ID, k.Sealed, []byte(k.For))
	return data, keyError(err)
}

// chunkKey returns the key of a snapshot's chunks.
func (s *Service) chunkKey(ctx context.Context, c *Content) (chunk.Key, error) {
	if !c.Key.Encrypted() {
		return chunk.Plain(c.Account), nil
	}
	data, err := s.OpenKey(ctx, &c.Key)
	return chunk.Encrypted(data), err
}
