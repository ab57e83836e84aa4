package object

import (
	"context"
	"errors"
	"path"

	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
)

// A version whose KMS key was deleted is a loss too, although its data is intact. Any tenant can cause such losses, so
// they must be cheap: Loss.KMSKey marks them, and the attempts to repair them read no object data.

// keyLostError is the error of a probe for a version whose KMS key is lost.
type keyLostError struct{ arn string }

func (keyLostError) Error() string { return kms.ErrKeyLost.Error() }

// lostKey returns the ARN of the key that err reports as lost, or "".
func lostKey(err error) string {
	lost, _ := errors.AsType[keyLostError](err)
	return lost.arn
}

// checkDataKey is the probe for a version's data key.
func (kr *keyring) checkDataKey(ctx context.Context, k *collector.DataKey) error {
	if kr.kms == nil {
		return nil
	}
	err := kr.kms.CheckDataKey(ctx, k.KMSKey, k.Sealed, keyContext(EncryptionMethod(k.Method), k.Context))
	if errors.Is(err, kms.ErrKeyLost) {
		return keyLostError{k.KMSKey}
	}
	return err
}

// RecheckKey clears the losses of the versions that a restored KMS key can decrypt again.
func (s *Scrubber) RecheckKey(ctx context.Context, id string) error {
	return s.repair(ctx, nil, nil, new(ScrubResult), func(l *Loss) bool { return path.Base(l.KMSKey) == id })
}
