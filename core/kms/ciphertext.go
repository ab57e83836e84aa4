package kms

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/errs"
)

// A ciphertext is format (1 byte, 2) | id of the key (16 bytes) | version of the material (2 bytes) | nonce | data |
// tag.
const (
	ciphertextFormat = 2
	ciphertextHead   = 19
)

// Encrypt encrypts a client's data with the key id. Decrypt needs the same encryption context.
func (s *Service) Encrypt(ctx context.Context, id string, plain []byte, context map[string]string) ([]byte, error) {
	k, err := s.usable(ctx, id)
	if err != nil {
		return nil, err
	}
	raw, err := uuid.Parse(id)
	if err != nil {
		return nil, notFound("Invalid keyId '%s'", id)
	}
	version := len(k.materials)
	head := binary.BigEndian.AppendUint16(append([]byte{ciphertextFormat}, raw[:]...), uint16(version))
	return k.materials[version-1].Seal(head, nil, plain, additionalData(head, context)), nil
}

// KeyOf returns the key that a ciphertext names.
func (s *Service) KeyOf(ctx context.Context, ciphertext []byte) (Key, error) {
	if len(ciphertext) < ciphertextHead || ciphertext[0] != ciphertextFormat {
		return Key{}, invalidCiphertext()
	}
	k, err := s.key(ctx, uuid.UUID(ciphertext[1:17]).String())
	if err != nil {
		return Key{}, err
	}
	return s.describe(k), nil
}

// Decrypt decrypts what Encrypt returned.
func (s *Service) Decrypt(ctx context.Context, ciphertext []byte, context map[string]string) ([]byte, error) {
	k, err := s.KeyOf(ctx, ciphertext)
	if err == nil {
		err = s.checkEnabled(k.key)
	}
	if err != nil {
		return nil, err
	}
	version := int(binary.BigEndian.Uint16(ciphertext[17:]))
	if version < 1 || version > len(k.key.materials) {
		return nil, invalidCiphertext()
	}
	plain, err := k.key.materials[version-1].Open(nil, nil, ciphertext[ciphertextHead:],
		additionalData(ciphertext[:ciphertextHead], context))
	if err != nil {
		return nil, invalidCiphertext()
	}
	return plain, nil
}

// additionalData binds a ciphertext to its header and its encryption context. Its prefix differs from the contexts of
// the server's own data keys, so Decrypt cannot open those keys.
func additionalData(head []byte, context map[string]string) []byte {
	data := append([]byte("kms:Encrypt\x00"), head...)
	for _, name := range slices.Sorted(maps.Keys(context)) {
		for _, s := range [...]string{name, context[name]} {
			data = append(binary.AppendUvarint(data, uint64(len(s))), s...)
		}
	}
	return data
}

func invalidCiphertext() error {
	return errs.New(errs.Invalid, InvalidCiphertext,
		"The ciphertext is damaged, or was encrypted with another encryption context.")
}
