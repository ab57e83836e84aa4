package bundle

//lint:file-ignore SA1019 The format prescribes encryption by PKCS #1 v1.5.

import (
	"crypto/aes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"strings"
	"time"
)

// Secret is the AES key of a bundle and its initialization vector.
type Secret struct{ key, iv [aes.BlockSize]byte }

// CloudSecret decrypts the secret with the key of the cloud's certificate. With another key the result is random, and
// reading the bundle fails with [ErrContent]. A server must use this method, which is not a padding oracle.
func (m *Manifest) CloudSecret(key *rsa.PrivateKey) Secret {
	return Secret{m.CloudKey.decrypt(key), m.CloudIV.decrypt(key)}
}

// FindSecret decrypts the secret with one of the keys, which may be the cloud's or the bundle creator's. The error
// tells whether the padding is valid, so only the owner of the keys may see the error.
func (m *Manifest) FindSecret(keys []*rsa.PrivateKey) (Secret, error) {
	for _, key := range keys {
		for _, pair := range [][2]Value{{m.CloudKey, m.CloudIV}, {m.UserKey, m.UserIV}} {
			if text, err := rsa.DecryptPKCS1v15(nil, key, pair[0].bytes()); err == nil && len(text) == 2*aes.BlockSize {
				return Secret{pair[0].decrypt(key), pair[1].decrypt(key)}, nil
			}
		}
	}
	return Secret{}, Error("the bundle can be decrypted only with the private key of its cloud or its creator")
}

func (v Value) bytes() []byte {
	b, _ := hex.DecodeString(strings.TrimSpace(v.Hex)) // a malformed value fails to decrypt
	return b
}

// decrypt decrypts 32 hex digits and decodes them, both in constant time.
func (v Value) decrypt(key *rsa.PrivateKey) (out [aes.BlockSize]byte) {
	var digits [2 * aes.BlockSize]byte
	rand.Read(digits[:])                                              // never fails
	_ = rsa.DecryptPKCS1v15SessionKey(nil, key, v.bytes(), digits[:]) // any failure leaves the random digits
	for n, c := range digits {
		// Branch-free hex decoding: letters have bit 6 set, and their low four bits plus 9 give their value.
		out[n/2] = out[n/2]<<4 | (c+9*(c>>6))&0xf
	}
	return out
}

func encrypt(key *rsa.PublicKey, secret []byte) (string, error) {
	b, err := rsa.EncryptPKCS1v15(rand.Reader, key, []byte(hex.EncodeToString(secret)))
	return hex.EncodeToString(b), err
}

// NewCertificate returns a self-signed certificate and its new RSA key, both in PEM.
func NewCertificate(name string) (certificate, privateKey string, err error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return "", "", err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageKeyEncipherment | x509.KeyUsageDigitalSignature,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(20, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})), err
}

// ParseKey returns the first unencrypted RSA key in a PEM file, in the format PKCS #1 or PKCS #8.
func ParseKey(text []byte) (*rsa.PrivateKey, error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // nil for other blocks
		if key, ok := parsed.(*rsa.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, errors.New("no unencrypted RSA private key in PEM")
}
