package dpop

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOnlyAFreshProofForTheRequestIsAccepted(t *testing.T) {
	generate := func() (*ecdsa.PrivateKey, []byte) {
		key := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
		return key, testutil.MustGet(key.PublicKey.Bytes())(t)
	}
	key, point := generate()
	for point[1] != 0 { // a coordinate that the AWS SDK for Go shortens
		key, point = generate()
	}
	stranger, _ := generate()
	now, encode := time.Unix(2000000000, 0), base64.RawURLEncoding.EncodeToString
	good := fmt.Sprintf(`{"typ":"dpop+jwt","alg":"ES256","jwk":{"kty":"EC","crv":"P-256","x":%q,"y":%q}} `+
		`{"jti":"1","htm":"POST","htu":"https://cloud.example:443/v1/token","iat":2000000000}`,
		encode(point[2:33]), encode(point[33:]))
	verify := func(text string, key *ecdsa.PrivateKey) ([]byte, error) {
		header, claims, _ := strings.Cut(text, " ")
		signed := encode([]byte(header)) + "." + encode([]byte(claims))
		sum := sha256.Sum256([]byte(signed))
		r, s, err := ecdsa.Sign(rand.Reader, key, sum[:])
		testutil.Must(t, err)
		signature := append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
		return Verify(signed+"."+encode(signature), "cloud.example", "/v1/token", now)
	}
	if got, err := verify(good, key); err != nil || !bytes.Equal(got, point) {
		t.Fatalf("a good proof gives the key %x and %v, want %x", got, err, point)
	}
	if _, err := verify(good, stranger); err == nil {
		t.Error("a proof that another key has signed is accepted")
	}
	for _, change := range [][2]string{
		{"dpop+jwt", "JWT"}, {"ES256", "none"}, {"P-256", "P-384"}, {`"x":"`, `"x":"AAAA`}, {`"jti":"1"`, `"jti":""`},
		{"POST", "GET"}, {"cloud.example", "evil.example"}, {":443", ":9000"}, {"/v1/token", "/v1/other"},
		{"2000000000", "1999999699"}, {"2000000000", "2000000301"}, {"2000000000", "-9223372036854775808"},
	} {
		if _, err := verify(strings.Replace(good, change[0], change[1], 1), key); err == nil {
			t.Errorf("a proof with %s instead of %s is accepted", change[1], change[0])
		}
	}
}
