package kms

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	_ "crypto/sha1" // for RSAES_OAEP_SHA_1
	_ "crypto/sha512"
	"crypto/x509"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// The algorithms of Ed25519 keys.
const (
	pureEd25519      = "ED25519_SHA_512"
	prehashedEd25519 = "ED25519_PH_SHA_512"
)

// The types of messages.
const (
	RawMessage    = "RAW"
	DigestMessage = "DIGEST"
)

// hashOf returns the hash function named by a supported algorithm's suffix.
func hashOf(algorithm string) crypto.Hash {
	return map[string]crypto.Hash{
		"1": crypto.SHA1, "224": crypto.SHA224, "256": crypto.SHA256, "384": crypto.SHA384, "512": crypto.SHA512,
	}[algorithm[strings.LastIndexByte(algorithm, '_')+1:]]
}

// PublicKey returns the public key of a key pair as a SubjectPublicKeyInfo.
func (s *Service) PublicKey(k Key) ([]byte, error) {
	if !k.isPair() {
		return nil, unsupported("%s has the key spec %s, which has no public key.", k.ARN, k.Spec)
	}
	if err := s.checkUsable(k.key); err != nil {
		return nil, err
	}
	private, err := k.key.private()
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKIXPublicKey(private.Public())
}

// signing holds the inputs of a signature.
type signing struct {
	private crypto.Signer
	input   []byte // the digest, or the message for pure Ed25519
	options crypto.SignerOpts
}

func (s *Service) prepareSigning(k Key, u Use, message []byte, messageType string) (g signing, err error) {
	if err := s.CheckUse(k, u); err != nil {
		return g, err
	}
	hash, isDigest := hashOf(u.Algorithm), messageType == DigestMessage
	switch {
	case !isDigest && messageType != RawMessage,
		u.Algorithm == pureEd25519 && isDigest, u.Algorithm == prehashedEd25519 && !isDigest:
		return g, invalid("Message type %.64s is incompatible with algorithm %s.", messageType, u.Algorithm)
	case isDigest && len(message) != hash.Size():
		return g, invalid("Digest is invalid length for algorithm %s.", u.Algorithm)
	}
	g.input, g.options = message, hash
	switch {
	case u.Algorithm == pureEd25519:
		g.options = crypto.Hash(0)
	case !isDigest, u.Algorithm == prehashedEd25519: // AWS documents that this algorithm hashes the digest again
		h := hash.New()
		h.Write(message)
		g.input = h.Sum(nil)
	}
	if strings.HasPrefix(u.Algorithm, "RSASSA_PSS") {
		g.options = &rsa.PSSOptions{Hash: hash, SaltLength: rsa.PSSSaltLengthEqualsHash}
	}
	g.private, err = k.key.private()
	return g, err
}

// Sign signs a message or its digest. A signature of ECDSA is encoded in DER.
func (s *Service) Sign(k Key, u Use, message []byte, messageType string) ([]byte, error) {
	g, err := s.prepareSigning(k, u, message, messageType)
	if err != nil {
		return nil, err
	}
	return g.private.Sign(rand.Reader, g.input, g.options)
}

// Verify returns an error unless signature is the key's signature of a message or its digest.
func (s *Service) Verify(k Key, u Use, message []byte, messageType string, signature []byte) error {
	g, err := s.prepareSigning(k, u, message, messageType)
	if err != nil {
		return err
	}
	var valid bool
	switch public := g.private.Public().(type) {
	case *ecdsa.PublicKey:
		valid = ecdsa.VerifyASN1(public, g.input, signature)
	case ed25519.PublicKey:
		valid = ed25519.VerifyWithOptions(public, g.input, signature,
			&ed25519.Options{Hash: g.options.HashFunc()}) == nil
	case *rsa.PublicKey:
		if pss, ok := g.options.(*rsa.PSSOptions); ok {
			valid = rsa.VerifyPSS(public, pss.Hash, g.input, signature, pss) == nil
		} else {
			valid = rsa.VerifyPKCS1v15(public, g.options.HashFunc(), g.input, signature) == nil
		}
	}
	if !valid {
		return errs.New(errs.Invalid, InvalidSignature, "The signature is not valid for the message and the key.")
	}
	return nil
}

// MAC returns the HMAC of a message.
func (s *Service) MAC(k Key, u Use, message []byte) ([]byte, error) {
	if err := s.CheckUse(k, u); err != nil {
		return nil, err
	}
	h := hmac.New(hashOf(u.Algorithm).New, []byte(k.key.macKey.Reveal()))
	h.Write(message)
	return h.Sum(nil), nil
}

// VerifyMAC returns an error unless mac is the HMAC of a message.
func (s *Service) VerifyMAC(k Key, u Use, message, mac []byte) error {
	want, err := s.MAC(k, u, message)
	if err == nil && !hmac.Equal(mac, want) {
		err = errs.New(errs.Invalid, InvalidMAC, "The MAC is not valid for the message and the key.")
	}
	return err
}
