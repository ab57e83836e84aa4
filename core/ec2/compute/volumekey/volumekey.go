package volumekey

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// DefaultKey is the key that encrypts volumes unless the request or the account's settings name another.
const DefaultKey = kms.VolumeAlias

// Encryption holds the requested encryption settings for a new volume or snapshot.
type Encryption struct {
	On  bool
	Key string // id, alias or ARN; empty means the source's key, or the account's default
}

// NewKey returns a data key for the volume or snapshot id, or none if neither the request, the source nor the account's
// settings ask for encryption.
func (s *Service) NewKey(
	ctx context.Context, r records.Reader, who iam.Principal, id string, e Encryption, source *records.Content,
) (records.SealedKey, error) {
	settings, _, err := records.GetSettings(r, who.AccountID)
	if err != nil {
		return records.SealedKey{}, err
	}
	return s.NewKeyWithSettings(ctx, &settings, who, id, e, source)
}

// NewKeyWithSettings is NewKey for a caller that has the settings.
func (s *Service) NewKeyWithSettings(
	ctx context.Context, settings *records.Settings, who iam.Principal, id string, e Encryption,
	source *records.Content,
) (_ records.SealedKey, err error) {
	if !e.On && !settings.Encrypt && !source.Key.Encrypted() {
		if e.Key != "" {
			err = errs.New(errs.Invalid, records.ParameterDependency,
				"The parameter KmsKeyId requires the parameter Encrypted to be set.")
		}
		return records.SealedKey{}, err
	}
	if err := s.MayDecrypt(ctx, who, &source.Key); err != nil {
		return records.SealedKey{}, err
	}
	// Inherit the source's KMS key only within the same account.
	if source.Account == who.AccountID {
		e.Key = cmp.Or(e.Key, source.Key.ARN)
	}
	key, err := s.useKey(ctx, who, cmp.Or(e.Key, settings.Key, DefaultKey), "kms:GenerateDataKeyWithoutPlaintext", id)
	if err != nil {
		return records.SealedKey{}, err
	}
	_, sealed, err := s.kms.Generate(ctx, key.ID, []byte(id))
	return records.SealedKey{ID: key.ID, ARN: key.ARN, For: id, Sealed: sealed}, keyError(err)
}

// MayDecrypt returns an error unless the caller may decrypt data under a key.
func (s *Service) MayDecrypt(ctx context.Context, who iam.Principal, k *records.SealedKey) error {
	if !k.Encrypted() {
		return nil
	}
	if _, err := s.useKey(ctx, who, k.ARN, "kms:Decrypt", k.For); err != nil {
		return err
	}
	_, err := s.Open(ctx, k)
	return err
}

// MayUse returns an error if the principal is denied the KMS key of data that a host is about to use on its behalf.
// Unlike MayDecrypt, it accepts a disabled or deleted key: the host reports that later, as in AWS.
func (s *Service) MayUse(ctx context.Context, who iam.Principal, k *records.SealedKey) error {
	if !k.Encrypted() {
		return nil
	}
	_, err := s.useKey(ctx, who, k.ARN, "kms:Decrypt", k.For)
	if reason := errs.ReasonOf(err); reason == records.KeyNotFound || reason == records.KeyState {
		return nil
	}
	return err
}

// useKey returns a key if the caller may use it for an action on the volume or snapshot id.
func (s *Service) useKey(ctx context.Context, who iam.Principal, name, action, id string) (kms.Key, error) {
	key, err := s.kms.Resolve(ctx, who.AccountID, name)
	if err == nil {
		err = key.AuthorizeService(ctx, s.iam.Authorize,
			kms.Use{Principal: &who, Action: action, Via: "ec2", Context: map[string]string{"aws:ebs:id": id}})
	}
	if kms.Foreign(who.AccountID, name) && (errs.ReasonOf(err) == kms.NotFound || errs.KindOf(err) == errs.Denied) {
		// The error does not reveal which keys another account has.
		err = &errs.E{Kind: errs.Denied, Msg: "The caller is not allowed to use the KMS key.", Err: err}
	}
	return key, keyError(err)
}

// keyError translates a KMS error to the EC2 error code.
func keyError(err error) error {
	var e *errs.E
	switch {
	case !errors.As(err, &e):
	case e.Reason == kms.NotFound:
		return errs.New(errs.Invalid, records.KeyNotFound, "%s", e.Msg)
	case e.Kind == errs.Denied:
		return &errs.E{Kind: errs.Invalid, Reason: records.KeyDenied, Msg: e.Msg, Err: e.Err}
	case e.Kind == errs.Invalid, e.Kind == errs.Conflict:
		return errs.New(errs.Invalid, records.KeyState, "The KMS key provided is in an incorrect state: %s", e.Msg)
	}
	return err
}

// Open returns a data key in plaintext. Its error is of kind errs.Invalid if the key that sealed it is disabled or
// gone.
func (s *Service) Open(ctx context.Context, k *records.SealedKey) (kms.DataKey, error) {
	data, err := s.kms.Open(ctx, k.ID, k.Sealed, []byte(k.For))
	return data, keyError(err)
}

// ChunkKey returns the key of a snapshot's chunks.
func (s *Service) ChunkKey(ctx context.Context, c *records.Content) (chunk.Key, error) {
	if !c.Key.Encrypted() {
		return chunk.Plain(c.Account), nil
	}
	data, err := s.Open(ctx, &c.Key)
	return chunk.Encrypted(data), err
}

// CheckShareable rejects a snapshot whose key no other account can be allowed to use.
func (s *Service) CheckShareable(ctx context.Context, p *records.Snapshot) error {
	if !p.Key.Encrypted() {
		return nil
	}
	key, err := s.kms.Resolve(ctx, p.Account, p.Key.ARN)
	if err != nil {
		return keyError(err)
	}
	if key.Managed {
		return errs.New(errs.Invalid, records.OperationNotPermitted,
			"Encrypted snapshots with EBS default key cannot be shared")
	}
	return nil
}

// ResolveARN returns the ARN of the KMS key with an id, alias or ARN. The key of another account needs permission.
func (s *Service) ResolveARN(ctx context.Context, who iam.Principal, name string) (string, error) {
	account := who.AccountID
	if kms.Foreign(account, name) {
		if _, err := s.useKey(ctx, who, name, "kms:DescribeKey", ""); err != nil {
			return "", err
		}
	}
	key, err := s.kms.Resolve(ctx, account, name)
	if err == nil {
		err = key.CheckSealsDataKeys()
	}
	if err != nil {
		return "", keyError(err)
	}
	return key.ARN, nil
}

// PolicyName resolves a KMS key ID, alias or ARN to the key ARN that policies are evaluated against. It returns name
// itself if there is no such key, and for an alias of another account, whose target the caller may not learn.
func (s *Service) PolicyName(ctx context.Context, account, name string) (string, error) {
	switch key, err := s.kms.Resolve(ctx, account, name); {
	case errs.ReasonOf(err) == kms.NotFound:
	case err != nil:
		return "", keyError(err)
	// Reveal the ARN only for an own or shared key, or if the caller named the key by its ID.
	case key.Account == account || key.Shared || strings.HasSuffix(name, key.ID):
		return key.ARN, nil
	}
	return name, nil
}
