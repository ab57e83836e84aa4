package iamapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// TestWebIdentity exchanges the tokens of an identity provider for sessions, and attacks the exchange.
func TestWebIdentity(t *testing.T) {
	c := newScript(t)
	key, stranger, next := testutil.MustGet(rsa.GenerateKey(rand.Reader, 2048))(t),
		testutil.MustGet(rsa.GenerateKey(rand.Reader, 2048))(t),
		testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	var provider atomic.Pointer[oidctest.Server]
	web := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		provider.Load().ServeHTTP(w, r)
	}))
	defer web.Close()
	publish := func(k oidctest.PublicKey) {
		p := &oidctest.Server{PublicKeys: []oidctest.PublicKey{k}}
		p.SetIssuer(web.URL)
		provider.Store(p)
	}
	publish(oidctest.PublicKey{PublicKey: key.Public(), KeyID: "one", Algorithm: "RS256"})
	type object = map[string]any
	now := time.Now().Unix()
	claims := func(changed object) string {
		all := object{
			"iss": web.URL, "aud": "app", "sub": "alice", "iat": now, "exp": now + 3600,
			"groups": []string{"ops", "dev"},
		}
		maps.Copy(all, changed)
		return string(testutil.MustGet(json.Marshal(all))(t))
	}
	sign := func(changed object) string { return oidctest.SignIDToken(key, "one", "RS256", claims(changed)) }
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	good, name := sign(nil), strings.TrimPrefix(web.URL, "https://")
	parts := strings.Split(good, ".")
	maps.Copy(c.vars, map[string]string{
		"name": name, "provider": c.vars["arn"] + ":oidc-provider/" + name,
		"thumb": fmt.Sprintf("%X", sha1.Sum(web.Certificate().Raw)), "good": good,
		"bob":      sign(object{"sub": "bob", "groups": "guests"}),
		"audience": sign(object{"aud": "another"}),
		"party":    sign(object{"azp": "another"}),
		"ours":     sign(object{"azp": "app", "aud": "another"}),
		"issuer":   sign(object{"iss": web.URL + "/another"}),
		"expired":  sign(object{"exp": now - 1}),
		"early":    sign(object{"nbf": now + 3000}),
		"endless":  sign(object{"exp": nil}),
		"tagged": sign(object{
			"https://aws.amazon.com/tags":            object{"principal_tags": object{"team": []string{"blue"}}},
			"https://aws.amazon.com/source_identity": "ann",
		}),
		"tampered":  parts[0] + "." + encode(claims(object{"exp": now + 9999})) + "." + parts[2],
		"truncated": parts[0] + "." + parts[1],
		"unsigned":  encode(`{"alg":"none","kid":"one"}`) + "." + parts[1] + ".",
		"confused": oidctest.SignIDToken(testutil.MustGet(x509.MarshalPKIXPublicKey(key.Public()))(t), "one", "HS256",
			claims(nil)),
		"forged":  oidctest.SignIDToken(stranger, "one", "RS256", claims(nil)),
		"rotated": oidctest.SignIDToken(next, "two", "ES256", claims(nil)),
	})
	run := func(lines string) {
		t.Helper()
		c.run(strings.ReplaceAll(lines, "exchange ",
			"anonymous sts.AssumeRoleWithWebIdentity RoleArn=$arn:role/web RoleSessionName=web WebIdentityToken="))
	}
	run(string(testutil.MustGet(os.ReadFile("testdata/webidentity.txt"))(t)))
	allowed := newScript(t, "AUREOLE_EGRESS_ADDRESSES=127.0.0.0/8")
	allowed.vars["name"], allowed.vars["thumb"], allowed.vars["arn"] =
		name, c.vars["thumb"], "arn:aws:iam::222222222222"
	allowed.run(`other CreateOpenIDConnectProvider Url=https://$name ClientIDList=app ThumbprintList=$thumb
other CreateRole RoleName=web AssumeRolePolicyDocument=Allow(sts:*;;;Federated,$arn:oidc-provider/$name)
anonymous sts.AssumeRoleWithWebIdentity RoleArn=$arn:role/web RoleSessionName=web WebIdentityToken=` + good)
	publish(oidctest.PublicKey{PublicKey: next.Public(), KeyID: "two", Algorithm: "ES256"})
	run(`exchange $rotated
exchange $good => !InvalidIdentityToken not signed by a key`)
	web.Close()
	run(`exchange $good => !InvalidIdentityToken Couldn't retrieve verification key
root DeleteOpenIDConnectProvider OpenIDConnectProviderArn=$provider
exchange $rotated => !InvalidIdentityToken No OpenIDConnect provider found`)
}
