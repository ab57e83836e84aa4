// Package dpop verifies the proofs of RFC 9449, by which a client shows that it holds the private key that its token is
// bound to. It accepts only ES256, as AWS does. It keeps no state, so a proof can be replayed while it is fresh.
package dpop

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"time"
)

// maxSkew is how far the time of a proof may be from now.
const maxSkew = 5 * time.Minute

// size is the length of a coordinate, and of each half of a signature.
const size = 32

// Verify checks that a proof was made just now for a POST to a host and a path. It returns the public key as an
// uncompressed point. The error is meant for the client.
func Verify(proof, host, path string, now time.Time) (key []byte, err error) {
	var header struct {
		Typ, Alg string
		JWK      struct{ Kty, Crv, X, Y string }
	}
	var claims struct {
		HTM, HTU, JTI string
		IAT           int64
	}
	parts := strings.Split(proof, ".")
	if len(parts) != 3 || json.Unmarshal(decode(parts[0]), &header) != nil ||
		json.Unmarshal(decode(parts[1]), &claims) != nil || header.Typ != "dpop+jwt" || claims.JTI == "" {
		return nil, errors.New("it is not a JWT of the type dpop+jwt with a jti")
	}
	// 4 is the SEC 1 prefix of an uncompressed point.
	key = slices.Concat([]byte{4}, coordinate(header.JWK.X), coordinate(header.JWK.Y))
	public, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), key)
	if err != nil || header.Alg != "ES256" || header.JWK.Kty != "EC" || header.JWK.Crv != "P-256" {
		return nil, errors.New("it has no key for ES256")
	}
	sum, signature := sha256.Sum256([]byte(parts[0]+"."+parts[1])), decode(parts[2])
	if len(signature) != 2*size || !ecdsa.Verify(public, sum[:],
		new(big.Int).SetBytes(signature[:size]), new(big.Int).SetBytes(signature[size:])) {
		return nil, errors.New("its signature is wrong")
	}
	// The scheme is not compared, because a proxy may terminate TLS.
	if u, err := url.Parse(claims.HTU); err != nil || claims.HTM != "POST" || u.Path != path ||
		!strings.EqualFold(withoutDefaultPort(u.Host), withoutDefaultPort(host)) {
		return nil, errors.New("it was made for another request")
	}
	if now.Sub(time.Unix(claims.IAT, 0)).Abs() > maxSkew {
		return nil, errors.New("its time differs from the server's by more than 5 minutes")
	}
	return key, nil
}

func withoutDefaultPort(host string) string {
	return strings.TrimSuffix(strings.TrimSuffix(host, ":443"), ":80")
}

// decode returns nil if the text is not base64url.
func decode(text string) []byte {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	return b
}

// coordinate decodes an EC coordinate and restores its leading zeros. The AWS SDK for Go omits them, which makes JOSE
// libraries reject one key in 128.
func coordinate(text string) []byte {
	b := decode(text)
	return append(make([]byte, max(0, size-len(b))), b...)
}
