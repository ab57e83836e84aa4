package chunk

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
)

// Size is the size of a block in bytes, as the EBS direct APIs count.
const Size = 512 << 10

// Hash identifies the content of a block under a Key. The zero value means a block of zeros.
type Hash [sha256.Size]byte

// Key is a deduplication scope: block maps with the same Key share chunks. It also determines whether the chunks are
// encrypted. Keys are comparable.
type Key struct {
	secret    [32]byte
	encrypted bool
}

// Plain returns the key for the unencrypted maps of an owner. Owners share no chunks, so no owner can learn from the
// duration of a write what another owner has stored.
func Plain(owner string) Key { return Key{secret: sha256.Sum256([]byte(owner))} }

// Encrypted returns the key for maps that are encrypted with a secret.
func Encrypted(secret [32]byte) Key { return Key{secret: secret, encrypted: true} }

// String returns asterisks.
func (Key) String() string { return "***" }

// The purposes for which keys are derived from a secret.
const (
	forHash byte = iota
	forCipher
)

func (k Key) mac(purpose byte, data []byte) Hash {
	h := hmac.New(sha256.New, k.secret[:])
	h.Write([]byte{purpose})
	h.Write(data)
	return Hash(h.Sum(nil))
}

func (k Key) hash(block []byte) Hash {
	if bytes.Count(block, []byte{0}) == len(block) {
		return Hash{}
	}
	return k.mac(forHash, block)
}

// aead returns AES-256-GCM with a key for this chunk alone.
func (k Key) aead(h Hash) (cipher.AEAD, error) {
	key := k.mac(forCipher, h[:])
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// encode returns the object for a block: a zstd frame, sealed if the key encrypts.
func (s *Store) encode(k Key, h Hash, block []byte) ([]byte, error) {
	body := s.encoder.EncodeAll(block, nil)
	if !k.encrypted {
		return body, nil
	}
	aead, err := k.aead(h)
	if err != nil {
		return nil, err
	}
	return aead.Seal(nil, nil, body, nil), nil
}

func (s *Store) decode(k Key, h Hash, body []byte) ([]byte, error) {
	if k.encrypted {
		aead, err := k.aead(h)
		if err != nil {
			return nil, err
		}
		if body, err = aead.Open(nil, nil, body, nil); err != nil {
			return nil, err
		}
	}
	block, err := s.decoder.DecodeAll(body, make([]byte, 0, Size))
	if err == nil && k.hash(block) != h {
		err = errors.New("its hash differs")
	}
	return block, err
}
