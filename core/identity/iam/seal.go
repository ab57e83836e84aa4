package iam

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/table"
)

// KeySize is the length of a master key in bytes.
const KeySize = 32

var (
	// ErrNodeKey means that the secret was encrypted with another master key: node.key does not belong to this data.
	ErrNodeKey = errors.New("iam: secret was sealed with another node key")
	// ErrSealed means that the encrypted secret is damaged, or was encrypted with another context.
	ErrSealed = errors.New("iam: sealed secret is damaged")
)

// Sealer encrypts stored secrets with AES-256-GCM, under the newest master key version. It is safe for concurrent use.
//
// A sealed secret is format (1 byte, 1) | key check (4 bytes of a hash of the key) | nonce | ciphertext | tag. It can
// be opened only with the context that it was sealed with, which names its row. So it cannot be copied to another row.
//
// A package that stores sealed secrets must describe its rows by [SealedRows], so that a rotation re-encrypts them.
type Sealer struct {
	// Reload, if set, is called when a stored secret was sealed with an unknown key, which another node may have
	// introduced just now. It may call SetKeys. It must be set before the Sealer is used.
	Reload func()

	keys     atomic.Pointer[sealKeys]
	delegate func(context string, sealed []byte) (Secret, error) // nil unless the sealer is keyless
}

// MasterKey is a master key version.
type MasterKey struct {
	Key []byte // KeySize bytes
	// SessionsUntil is when session tokens encrypted with this version expire. It is ignored for the newest version.
	SessionsUntil time.Time
}

// keyCheck identifies a master key version.
type keyCheck [4]byte

type sealKeys struct {
	newest  keyCheck
	byCheck map[keyCheck]sealKey
}

type sealKey struct {
	aead          cipher.AEAD
	sessionsUntil time.Time
}

const (
	sealFormat = 1
	sealHead   = 1 + len(keyCheck{})
)

// NewSealer returns a Sealer for a master key of KeySize bytes. The caller stores the key, in a file of mode 0600.
func NewSealer(key []byte) (*Sealer, error) {
	s := new(Sealer)
	return s, s.SetKeys([]MasterKey{{Key: key}})
}

// NewKeylessSealer returns the Sealer of a node without the master key. Its Open calls open. Its Seal uses a random
// temporary key, so the output must not be stored or sent to other nodes.
func NewKeylessSealer(open func(context string, sealed []byte) (Secret, error)) *Sealer {
	key := make([]byte, KeySize)
	rand.Read(key)         // never fails
	s, _ := NewSealer(key) // the size is right
	s.delegate = open
	return s
}

// Keyless reports whether NewKeylessSealer has made the sealer. A service with such a sealer accepts no access key.
func (s *Sealer) Keyless() bool { return s.delegate != nil }

// SetKeys sets the master key versions, the oldest first. All versions open stored secrets, so that a rotation can
// never make a row unreadable. After an error the keys are unchanged.
func (s *Sealer) SetKeys(versions []MasterKey) error {
	keys := &sealKeys{byCheck: make(map[keyCheck]sealKey)}
	for _, v := range versions {
		if len(v.Key) != KeySize {
			return fmt.Errorf("iam: node key of %d bytes, need %d", len(v.Key), KeySize)
		}
		block, err := aes.NewCipher(v.Key)
		if err != nil {
			return fmt.Errorf("iam: node key: %w", err)
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return fmt.Errorf("iam: node key: %w", err)
		}
		sum := sha256.Sum256(append([]byte("aureole node key check\x00"), v.Key...))
		keys.newest = keyCheck(sum[:])
		keys.byCheck[keys.newest] = sealKey{aead, v.SessionsUntil}
	}
	if len(versions) == 0 || len(keys.byCheck) < len(versions) {
		return errors.New("iam: there is no master key, or two versions cannot be told apart")
	}
	s.keys.Store(keys)
	return nil
}

// Seal encrypts a secret. Open needs the same context.
func (s *Sealer) Seal(context string, secret Secret) []byte {
	keys := s.keys.Load()
	out := append([]byte{sealFormat}, keys.newest[:]...)
	return keys.byCheck[keys.newest].aead.Seal(out, nil, []byte(secret.Reveal()), []byte(context))
}

// Open decrypts a stored secret that Seal returned for the same context. The error is ErrNodeKey or ErrSealed.
func (s *Sealer) Open(context string, sealed []byte) (Secret, error) {
	if s.Keyless() {
		return s.delegate(context, sealed)
	}
	secret, err := s.open(context, sealed)
	if errors.Is(err, ErrNodeKey) && s.Reload != nil {
		s.Reload()
		return s.open(context, sealed)
	}
	return secret, err
}

// open is like Open, for client-supplied data, which must not trigger a Reload.
func (s *Sealer) open(context string, sealed []byte) (Secret, error) {
	if len(sealed) < sealHead || sealed[0] != sealFormat {
		return Secret{}, fmt.Errorf("%w: unknown format", ErrSealed)
	}
	key, ok := s.keys.Load().byCheck[keyCheck(sealed[1:])]
	if !ok {
		return Secret{}, ErrNodeKey
	}
	plain, err := key.aead.Open(nil, nil, sealed[sealHead:], []byte(context))
	if err != nil {
		return Secret{}, fmt.Errorf("%w: %w", ErrSealed, err)
	}
	return NewSecret(string(plain)), nil
}

// retired reports whether session tokens encrypted with a master key version are no longer accepted.
func (s *Sealer) retired(version keyCheck, now time.Time) bool {
	keys := s.keys.Load()
	return version != keys.newest && !now.Before(keys.byCheck[version].sessionsUntil)
}

// Reseal re-encrypts *sealed with the newest key, and reports whether it had used an older one. An empty value is left
// unchanged.
func (s *Sealer) Reseal(context string, sealed *[]byte) (bool, error) {
	if b := *sealed; len(b) == 0 || len(b) >= sealHead && keyCheck(b[1:]) == s.keys.Load().newest {
		return false, nil
	}
	secret, err := s.Open(context, *sealed)
	if err != nil {
		return false, err
	}
	*sealed = s.Seal(context, secret)
	return true, nil
}

// sealedRows describes the rows of this package that contain sealed secrets.
func sealedRows() []table.SealedRows {
	return []table.SealedRows{{
		Prefix: rowKey, Guard: rowVersion,
		Rewrite: func(_, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var k keyRecord
			if err := schema.Decode(value, &k); err != nil {
				return nil, err
			}
			visit(rowKey+k.ID, &k.Sealed)
			return schema.Encode(&k), nil
		},
	}, {
		Prefix: kinds[KindCertificate].row, Guard: rowVersion,
		Rewrite: func(row, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var c certificateRecord
			if err := schema.Decode(value, &c); err != nil {
				return nil, err
			}
			prefix, _, h := splitRow(row)
			visit(prefix+h.Account, &c.Sealed)
			return schema.Encode(&c), nil
		},
	}, {
		Prefix: kinds[KindMFADevice].row, Guard: rowVersion,
		Rewrite: func(row, value []byte, visit func(string, *[]byte)) ([]byte, error) {
			var d deviceRecord
			if err := schema.Decode(value, &d); err != nil {
				return nil, err
			}
			visit(string(row), &d.Sealed)
			return schema.Encode(&d), nil
		},
	}}
}
