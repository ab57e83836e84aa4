package kms

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// The ciphertext of a symmetric key is format (1 byte, 2) | id of the key (16 bytes) | version of the material (2
// bytes) | nonce | data | tag. The ciphertext of an RSA key is plain OAEP, and does not name its key.
const (
	ciphertextFormat  = 2
	multiRegionFormat = 3 // the same, for a key whose id begins with mrk-
	ciphertextHead    = 19
)

// Encrypt encrypts a client's data. Decrypt needs the same algorithm and encryption context.
func (s *Service) Encrypt(k Key, u Use, plain []byte) ([]byte, error) {
	if err := s.CheckUse(k, u); err != nil {
		return nil, err
	}
	if !k.IsSymmetric() {
		return encryptRSA(k, u.Algorithm, plain)
	}
	raw, err := uuid.Parse(strings.TrimPrefix(k.ID, multiRegionPrefix))
	if err != nil {
		return nil, notFound("Invalid keyId '%s'", k.ID)
	}
	version := k.Current
	head := binary.BigEndian.AppendUint16(append([]byte{ciphertextFormat}, raw[:]...), uint16(version))
	if isMultiRegion(k.ID) {
		head[0] = multiRegionFormat
	}
	return k.key.materials[version-1].Seal(head, nil, plain, additionalData(head, u.Context)), nil
}

func encryptRSA(k Key, algorithm string, plain []byte) ([]byte, error) {
	private, err := k.key.private()
	if err != nil {
		return nil, err
	}
	public, hash := private.Public().(*rsa.PublicKey), hashOf(algorithm)
	// This is the size limit of OAEP (RFC 8017, section 7.1.1).
	if most := public.Size() - 2*hash.Size() - 2; len(plain) > most {
		return nil, invalid("Algorithm %s and key spec %s cannot encrypt data larger than %d bytes.", algorithm, k.Spec,
			most)
	}
	return rsa.EncryptOAEP(hash.New(), rand.Reader, public, plain, nil)
}

func decryptRSA(k Key, algorithm string, ciphertext []byte) ([]byte, error) {
	private, err := k.key.private()
	if err != nil {
		return nil, err
	}
	plain, err := rsa.DecryptOAEP(hashOf(algorithm).New(), nil, private.(*rsa.PrivateKey), ciphertext, nil)
	if err != nil { // one error for all causes, so that it tells nothing about the padding
		return nil, invalidCiphertext()
	}
	return plain, nil
}

// VersionOf returns the version of the material that the ciphertext of a symmetric key names, or 0.
func VersionOf(ciphertext []byte) int {
	if len(ciphertext) < ciphertextHead || ciphertext[0] != ciphertextFormat && ciphertext[0] != multiRegionFormat {
		return 0
	}
	return int(binary.BigEndian.Uint16(ciphertext[17:]))
}

// KeyOf returns the key that the ciphertext of a symmetric key names.
func (s *Service) KeyOf(ctx context.Context, ciphertext []byte) (Key, error) {
	if VersionOf(ciphertext) == 0 {
		return Key{}, invalidCiphertext()
	}
	id := uuid.UUID(ciphertext[1:17]).String()
	if ciphertext[0] == multiRegionFormat {
		id = MultiRegionID(id)
	}
	k, err := s.key(ctx, id)
	if err != nil {
		return Key{}, err
	}
	return s.describe(k), nil
}

// Decrypt decrypts the output of Encrypt.
func (s *Service) Decrypt(k Key, u Use, ciphertext []byte) ([]byte, error) {
	if err := s.CheckUse(k, u); err != nil {
		return nil, err
	}
	if !k.IsSymmetric() {
		return decryptRSA(k, u.Algorithm, ciphertext)
	}
	version := VersionOf(ciphertext)
	if version < 1 || version > len(k.key.materials) {
		return nil, invalidCiphertext()
	}
	sealed, bound := ciphertext[ciphertextHead:], additionalData(ciphertext[:ciphertextHead], u.Context)
	plain, err := k.key.materials[version-1].Open(nil, nil, sealed, bound)
	// The other region may number the materials differently; see mergeMaterials.
	for i := 0; err != nil && isMultiRegion(k.ID) && i < len(k.key.materials); i++ {
		plain, err = k.key.materials[i].Open(nil, nil, sealed, bound)
	}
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
