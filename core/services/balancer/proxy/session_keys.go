package proxy

import (
	"bytes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/google/uuid"
	"golang.org/x/crypto/chacha20poly1305"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// sessionKeys are derived from the load balancer's seed, so that a session is valid on all its hosts.
type sessionKeys struct {
	cookies       cipher.AEAD
	signer        *ecdsa.PrivateKey
	id, publicPEM string // ID and public key of signer
}

// newSessionKeys returns nil without a seed.
func newSessionKeys(seed string) (*sessionKeys, error) {
	if seed == "" {
		return nil, nil
	}
	material, err := hkdf.Key(sha256.New, []byte(seed), nil, "sessions", 80)
	if err != nil {
		return nil, err
	}
	k := &sessionKeys{id: uuid.UUID(material[64:]).String()}
	if k.cookies, err = chacha20poly1305.NewX(material[:32]); err != nil {
		return nil, err
	}
	if k.signer, err = ecdsa.ParseRawPrivateKey(elliptic.P256(), material[32:64]); err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKIXPublicKey(k.signer.Public())
	k.publicPEM = string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	return k, err
}

// seal encrypts value as JSON, with purpose as associated data: open must be given the same purpose.
func (k *sessionKeys) seal(purpose string, value any) string {
	plain, _ := json.Marshal(value) // has no type that can fail
	nonce := make([]byte, k.cookies.NonceSize())
	rand.Read(nonce) // never fails
	return base64.RawURLEncoding.EncodeToString(k.cookies.Seal(nonce, nonce, plain, []byte(purpose)))
}

func (k *sessionKeys) open(purpose, text string, into any) bool {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	n := k.cookies.NonceSize()
	if err != nil || len(sealed) < n {
		return false
	}
	plain, err := k.cookies.Open(nil, sealed[:n], sealed[n:], []byte(purpose))
	return err == nil && json.Unmarshal(plain, into) == nil
}

// sign returns the value of X-Amzn-Oidc-Data, which is valid for two minutes.
func (k *sessionKeys) sign(arn string, o *balancer.OIDC, user json.RawMessage) (string, error) {
	expires := time.Now().Unix() + 120
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: k.signer},
		&jose.SignerOptions{ExtraHeaders: map[jose.HeaderKey]any{
			"typ": "JWT", "kid": k.id, "signer": arn, "iss": o.Issuer, "client": o.ClientID, "exp": expires,
		}})
	if err != nil {
		return "", err
	}
	var claims map[string]any
	d := json.NewDecoder(bytes.NewReader(user))
	d.UseNumber()
	if err := d.Decode(&claims); err != nil {
		return "", err
	}
	claims["iss"], claims["exp"] = o.Issuer, expires
	payload, _ := json.Marshal(claims) // has come from JSON
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}
