package kms

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
)

// rsaTimeout is how long a call waits for a concurrency slot to generate an RSA key.
const rsaTimeout = 10 * time.Second

// newRSASlots limits RSA key generation, which can take seconds per key, to a quarter of the CPUs. The spare slot lets
// a second account begin at once.
func newRSASlots() *controller.FairSemaphore {
	return controller.NewFairSemaphore(max(1, runtime.GOMAXPROCS(0)/4), 1)
}

// generate returns new material for an account: a secret key, or a private key in PKCS #8.
func (s *Service) generate(ctx context.Context, account string, of spec) ([]byte, error) {
	if of.secretBytes > 0 {
		secret := make([]byte, of.secretBytes)
		rand.Read(secret) // never fails
		return secret, nil
	}
	private, err := s.generatePrivate(ctx, account, of)
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKCS8PrivateKey(private)
}

func (s *Service) generatePrivate(ctx context.Context, account string, of spec) (private crypto.Signer, err error) {
	switch {
	case of.rsaBits > 0:
		ctx, cancel := context.WithTimeout(controller.ForAccount(ctx, account), rsaTimeout)
		defer cancel()
		err = s.rsaSlots.Do(ctx, func() error {
			private, err = rsa.GenerateKey(rand.Reader, of.rsaBits)
			return err
		})
		if errors.Is(err, context.DeadlineExceeded) {
			err = errs.New(errs.Limit, Throttled, "You have exceeded the rate at which you may generate RSA keys.")
		}
	case of.curve != nil:
		private, err = ecdsa.GenerateKey(of.curve, rand.Reader)
	default:
		_, private, err = ed25519.GenerateKey(rand.Reader)
	}
	return private, err
}

// CheckPairSpec returns an error unless GeneratePair supports a spec.
func CheckPairSpec(name string) error {
	_, err := pairSpec(name)
	return err
}

func pairSpec(name string) (spec, error) {
	of, err := specOf(name)
	if of.secretBytes > 0 {
		err = invalid("%s is not the spec of a key pair.", name)
	}
	return of, err
}

// GeneratePair returns a new key pair that the service does not keep: the private key in PKCS #8 and the public key as
// a SubjectPublicKeyInfo. account is the account that asks for the work.
func (s *Service) GeneratePair(ctx context.Context, account, specName string) (private, public []byte, err error) {
	of, err := pairSpec(specName)
	if err != nil {
		return nil, nil, err
	}
	signer, err := s.generatePrivate(ctx, account, of)
	if err != nil {
		return nil, nil, err
	}
	if private, err = x509.MarshalPKCS8PrivateKey(signer); err != nil {
		return nil, nil, err
	}
	public, err = x509.MarshalPKIXPublicKey(signer.Public())
	return private, public, err
}

// sealMaterial returns the record of a new version of a key's material.
func (s *Service) sealMaterial(id string, version int, material []byte) materialRecord {
	return materialRecord{
		Created: time.Now().Unix(), Sealed: s.sealer.Seal(sealContext(id, version), iam.NewSecret(string(material))),
	}
}

// addMaterial makes the next version of a key's material ready for use.
func (k *key) addMaterial(plain iam.Secret) error {
	switch t := k.keyType(); {
	case t.isPair(): // parse lazily: RSA parsing is too slow for calls that only describe the key
		k.private = sync.OnceValues(func() (crypto.Signer, error) {
			parsed, err := x509.ParsePKCS8PrivateKey([]byte(plain.Reveal()))
			if signer, ok := parsed.(crypto.Signer); ok && err == nil {
				return signer, nil
			}
			return nil, fmt.Errorf("kms: key %s: %w: no private key", k.id, controlstore.ErrMalformed)
		})
	case !t.IsSymmetric():
		k.macKey = plain
	case len(plain.Reveal()) != KeySize:
		return fmt.Errorf("%w: wrong length", controlstore.ErrMalformed)
	default:
		k.materials = append(k.materials, masterCipher([]byte(plain.Reveal())))
	}
	return nil
}

// MaterialID returns the id of a version of the key's material, or "" if the key is not symmetric. The id is derived
// from nothing secret, so a master key rotation keeps it. The time tells apart materials that have the same version,
// which happens if a key is rotated after the restore of an older backup.
func (k *Key) MaterialID(version int) string {
	if !k.IsSymmetric() || version < 1 || version > k.Versions {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %d %d", k.ID, version,
		k.key.Materials[version-1].Created)))
}
