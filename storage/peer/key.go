package peer

import (
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hpke"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
)

// Key is the private key of a node, which never leaves that node. It is the seed of two key pairs: Ed25519 for
// certificates, and X25519 for secrets that are addressed to the node.
type Key [32]byte

// PublicKey is the public half of a Key: 32 bytes of Ed25519, then 32 bytes of X25519. Its text is base64.
type PublicKey [64]byte

// NewKey returns a random key.
func NewKey() (k Key) {
	rand.Read(k[:]) // never fails
	return k
}

// String returns asterisks, so that the key cannot get into logs.
func (Key) String() string { return "***" }

func (k Key) seed(purpose string) []byte {
	sum := sha256.Sum256(append([]byte(purpose), k[:]...))
	return sum[:]
}

func (k Key) signing() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(k.seed("aureole node signing"))
}

func (k Key) receiving() *ecdh.PrivateKey {
	private, _ := ecdh.X25519().NewPrivateKey(k.seed("aureole node receiving")) // any 32 bytes are a key
	return private
}

// Public returns the public half of k.
func (k Key) Public() (p PublicKey) {
	copy(p[:32], k.signing().Public().(ed25519.PublicKey))
	copy(p[32:], k.receiving().PublicKey().Bytes())
	return p
}

// Unwrap decrypts the output of Wrap for the public half of k and the same purpose.
func (k Key) Unwrap(purpose string, wrapped []byte) ([]byte, error) {
	private, err := hpke.NewDHKEMPrivateKey(k.receiving())
	if err != nil {
		return nil, err
	}
	return hpke.Open(private, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(purpose), wrapped)
}

// Wrap encrypts a secret with HPKE (RFC 9180), so that only the owner of p can read it.
func (p PublicKey) Wrap(purpose string, secret []byte) ([]byte, error) {
	public, err := hpke.DHKEM(ecdh.X25519()).NewPublicKey(p[32:])
	if err != nil {
		return nil, err
	}
	return hpke.Seal(public, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(purpose), secret)
}

// IsZero reports whether p is unset.
func (p PublicKey) IsZero() bool { return p == PublicKey{} }

// Signing returns the Ed25519 key that the certificate of the node contains.
func (p PublicKey) Signing() ed25519.PublicKey { return p[:32] }

// MarshalText implements encoding.TextMarshaler.
func (p PublicKey) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, p[:]), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *PublicKey) UnmarshalText(text []byte) error { return decodeKey(p[:], text) }

// MarshalText implements encoding.TextMarshaler. The text is base64.
func (k Key) MarshalText() ([]byte, error) { return base64.StdEncoding.AppendEncode(nil, k[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(text []byte) error { return decodeKey(k[:], text) }

func decodeKey(to, text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(b) != len(to) {
		return fmt.Errorf("peer: a key must be %d bytes in base64", len(to))
	}
	copy(to, b)
	return nil
}
