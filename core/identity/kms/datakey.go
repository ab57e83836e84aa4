package kms

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// KeySize is the length of data keys and of key material, in bytes.
const KeySize = 32

// DataKey is a key that encrypts data. It is formatted as asterisks, so that it cannot get into logs.
type DataKey [KeySize]byte

// String returns asterisks.
func (DataKey) String() string { return "***" }

// GoString returns asterisks, for %#v.
func (DataKey) GoString() string { return "***" }

// LogValue returns asterisks.
func (DataKey) LogValue() slog.Value { return slog.StringValue("***") }

// ErrDataKey means that a sealed data key cannot be opened: it is damaged, or was sealed with another context.
var ErrDataKey = errors.New("kms: cannot decrypt the data key")

// NewDataKey returns a random data key.
func NewDataKey() (k DataKey) {
	rand.Read(k[:]) // never fails
	return k
}

// SealUnder encrypts a data key with a master key that the caller holds. OpenUnder needs the same context.
func SealUnder(master *[KeySize]byte, k *DataKey, context []byte) []byte {
	return masterCipher(master[:]).Seal(nil, nil, k[:], context)
}

// OpenUnder decrypts the output of SealUnder. It returns ErrDataKey if that fails.
func OpenUnder(master *[KeySize]byte, sealed, context []byte) (DataKey, error) {
	return openData(masterCipher(master[:]), sealed, context)
}

func masterCipher(key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(fmt.Sprintf("kms: %v", err)) // the length is a constant
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(fmt.Sprintf("kms: %v", err)) // AES has the right block size
	}
	return aead
}

func openData(aead cipher.AEAD, sealed, context []byte) (k DataKey, err error) {
	var buf [KeySize]byte
	plain, err := aead.Open(buf[:0], nil, sealed, context)
	if err != nil || len(plain) != KeySize {
		return k, ErrDataKey
	}
	copy(k[:], plain)
	return k, nil
}

// A sealed data key is format (1 byte, 1) | version of the material (2 bytes) | nonce | ciphertext | tag.
const (
	sealedFormat = 1
	sealedHead   = 3
)

// Delegate performs Open for a node without the master key, which cannot use the material of keys.
type Delegate interface {
	OpenDataKey(ctx context.Context, id string, sealed, context []byte) (DataKey, error)
}

var errNoMaterial = errs.New(errs.Conflict, "", "A compute-only node cannot use keys; use a storage node.")

// Generate returns a random data key, in plaintext and sealed with the key id. Open needs the same context.
func (s *Service) Generate(ctx context.Context, id string, context []byte) (DataKey, []byte, error) {
	if s.delegate != nil {
		return DataKey{}, nil, errNoMaterial
	}
	k, err := s.usable(ctx, id)
	if err != nil {
		return DataKey{}, nil, err
	}
	data := NewDataKey()
	return data, k.seal(&data, context), nil
}

// Seal seals an existing data key with the key id. It is for data keys that were previously sealed with another key.
func (s *Service) Seal(ctx context.Context, id string, data *DataKey, context []byte) ([]byte, error) {
	k, err := s.usable(ctx, id)
	if err != nil {
		return nil, err
	}
	return k.seal(data, context), nil
}

// seal encrypts a data key with the current material of k.
func (k *key) seal(data *DataKey, context []byte) []byte {
	version := k.current()
	out := append(make([]byte, 0, sealedHead+12+KeySize+16), sealedFormat)
	out = binary.BigEndian.AppendUint16(out, uint16(version))
	return k.materials[version-1].Seal(out, nil, data[:], context)
}

// SameVersion reports whether two data keys that one key has sealed were sealed by the same version of that key.
func SameVersion(a, b []byte) bool {
	return len(a) >= sealedHead && len(b) >= sealedHead && [sealedHead]byte(a) == [sealedHead]byte(b)
}

// Open decrypts a data key that Generate or Seal has sealed.
func (s *Service) Open(ctx context.Context, id string, sealed, context []byte) (DataKey, error) {
	if s.delegate != nil {
		return s.delegate.OpenDataKey(ctx, id, sealed, context)
	}
	k, err := s.usable(ctx, id)
	if err != nil {
		return DataKey{}, err
	}
	return k.open(sealed, context)
}

// open decrypts a data key, whatever the state of k.
func (k *key) open(sealed, context []byte) (DataKey, error) {
	if len(sealed) < sealedHead || sealed[0] != sealedFormat {
		return DataKey{}, errs.Wrap("kms.Open", errs.Corrupt, ErrDataKey)
	}
	version := int(binary.BigEndian.Uint16(sealed[1:]))
	if version < 1 || version > len(k.materials) {
		return DataKey{}, errs.Wrap("kms.Open", errs.Corrupt,
			fmt.Errorf("%w: version %d of key %s", ErrDataKey, version, k.id))
	}
	data, err := openData(k.materials[version-1], sealed[sealedHead:], context)
	return data, errs.Wrap("kms.Open", errs.Corrupt, err)
}

// usable returns a key for data keys. It returns an error if the key does not exist, is disabled or is not symmetric.
func (s *Service) usable(ctx context.Context, id string) (*key, error) {
	if s.delegate != nil { // looking up the system key might create it
		return nil, errNoMaterial
	}
	k, err := s.key(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(s.checkEnabled(k), k.checkSealsDataKeys()); err != nil {
		return nil, err
	}
	s.recordUse(k)
	return k, nil
}

// checkUsable returns an error unless this node has the material of a key and the key is enabled.
func (s *Service) checkUsable(k *key) error {
	if s.delegate != nil {
		return errNoMaterial
	}
	return s.checkEnabled(k)
}

// checkEnabled returns an error if a key is disabled or pending deletion.
func (s *Service) checkEnabled(k *key) error {
	if k.Disabled && k.Deletion == 0 {
		return errs.New(errs.Invalid, Disabled, "%s is disabled.", s.ARN(k.Account, k.id))
	}
	return s.checkNotPending(k)
}

// checkNotPending returns an error if a key is pending deletion.
func (s *Service) checkNotPending(k *key) error {
	if k.Deletion != 0 {
		return errs.New(errs.Invalid, InvalidState, "%s is pending deletion.", s.ARN(k.Account, k.id))
	}
	return nil
}
