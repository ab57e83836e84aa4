package iamapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/logincreds"
	"github.com/aws/aws-sdk-go-v2/service/signin"
	"github.com/go-jose/go-jose/v4"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const sameDevice = "arn:aws:signin:::devtools/same-device"

// consentPage opens an address of /v1/authorize, and returns the query of the console's page, or nil without a
// redirect.
func consentPage(t *testing.T, address string) url.Values {
	request := testutil.MustGet(http.NewRequest(http.MethodGet, address, nil))(t)
	response := testutil.MustGet(http.DefaultTransport.RoundTrip(request))(t)
	defer response.Body.Close()
	page, err := response.Location()
	if err != nil {
		return nil
	}
	if response.StatusCode != http.StatusFound || page.Path != "/signin/authorize" || page.Host == request.Host {
		t.Fatalf("got the status %d and the page %s, want a redirect to the console", response.StatusCode, page)
	}
	return page.Query()
}

// consent does what the console's page does when the caller allows a request, and sets $code.
func (c *script) consent(caller string, page url.Values, expectation string) {
	c.t.Helper()
	c.run(caller + " signin.consent clientId=" + page.Get("client_id") + " redirectUri=" + page.Get("redirect_uri") +
		" codeChallenge=" + page.Get("code_challenge") + " => " + expectation)
}

// token calls /v1/token with a proof by a key.
func (c *script) token(key *ecdsa.PrivateKey, body map[string]any) (map[string]any, error) {
	signer := testutil.MustGet(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key},
		(&jose.SignerOptions{EmbedJWK: true}).WithType("dpop+jwt")))(c.t)
	claims := testutil.MustGet(json.Marshal(map[string]any{
		"htm": "POST", "htu": c.server.Endpoint + "/v1/token", "iat": time.Now().Unix(), "jti": rand.Text(),
	}))(c.t)
	r := &wire.Request{Path: "/v1/token"}
	r.Set("DPoP", testutil.MustGet(testutil.MustGet(signer.Sign(claims))(c.t).CompactSerialize())(c.t))
	return c.post("anonymous", "", r, body)
}

func TestToolsLogIn(t *testing.T) {
	c := newScript(t)
	c.run(`root CreateUser UserName=ann
root CreateLoginProfile UserName=ann Password=First-password-1
anonymous signin.password account=$account userName=ann password=First-password-1 => as web`)
	verifier := strings.Repeat("verifier", 6)
	sum := sha256.Sum256([]byte(verifier))
	authorize := func(redirect string) url.Values {
		return consentPage(t, c.server.Endpoint+"/v1/authorize?"+url.Values{
			"response_type": {"code"}, "client_id": {sameDevice}, "state": {"s"}, "code_challenge_method": {"SHA-256"},
			"code_challenge": {base64.RawURLEncoding.EncodeToString(sum[:])}, "redirect_uri": {redirect},
		}.Encode())
	}
	const callback = "http://127.0.0.1:4711/oauth/callback"
	page := authorize(callback)
	c.consent("web", page, "!AccessDenied signin:AuthorizeOAuth2Access")
	c.consent("root", page, "!AccessDenied Only a sign-in session")
	c.run("root AttachUserPolicy UserName=ann PolicyArn=$aws/SignInLocalDevelopmentAccess")
	for _, redirect := range []string{
		"https://evil.test/oauth/callback", "http://127.0.0.1.evil.test/oauth/callback",
		"http://127.0.0.1:1@evil.test/oauth/callback", "http://127.0.0.1:9000/bucket/page.html", "",
		c.server.Endpoint + "/oauth/callback", // an object of any tenant
	} {
		if authorize(redirect) != nil {
			t.Errorf("the redirect URI %q is accepted", redirect)
		}
		forged := maps.Clone(page)
		forged.Set("redirect_uri", redirect)
		c.consent("web", forged, "!ValidationError")
	}
	remote := maps.Clone(page) // as "aws login --remote" sends it
	remote.Set("client_id", "arn:aws:signin:::devtools/cross-device")
	remote.Set("redirect_uri", c.server.Endpoint+"/v1/sessions/confirmation")
	address := c.server.Endpoint + "/v1/authorize?response_type=code&code_challenge_method=SHA-256&" + remote.Encode()
	c.consent("web", consentPage(t, address), "code <- Code")
	c.consent("web", page, "code <- Code")

	key := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	refused := func(key *ecdsa.PrivateKey, body map[string]any, name string, value any, want string) {
		t.Helper()
		body = maps.Clone(body)
		body[name] = value
		if out, err := c.token(key, body); out["error"] != want {
			t.Errorf("with %s=%v: got %v and %v, want %s", name, value, out["error"], err, want)
		}
	}
	exchange := map[string]any{
		"clientId": sameDevice, "grantType": "authorization_code", "code": c.vars["code"], "codeVerifier": verifier,
		"redirectUri": callback,
	}
	refused(key, exchange, "codeVerifier", verifier+"x", "AUTHCODE_EXPIRED")
	refused(key, exchange, "redirectUri", callback+"x", "AUTHCODE_EXPIRED")
	refused(key, exchange, "grantType", "refresh_token", "INVALID_REQUEST")
	tokens := testutil.MustGet(c.token(key, exchange))(t)
	refused(key, exchange, "code", c.vars["code"], "AUTHCODE_EXPIRED")
	refresh := map[string]any{"clientId": sameDevice, "grantType": "refresh_token"}
	thief := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	refused(thief, refresh, "refreshToken", tokens["RefreshToken"], "TOKEN_EXPIRED")

	// The SDK for Go refreshes the keys in a cache of the AWS CLI.
	cache, old := filepath.Join(t.TempDir(), "cache.json"), tokens["AccessToken"].(map[string]any)
	old["accountId"], old["expiresAt"] = c.vars["account"], time.Unix(1, 0)
	private := pem.Block{Type: "EC PRIVATE KEY", Bytes: testutil.MustGet(x509.MarshalECPrivateKey(key))(t)}
	testutil.Must(t, os.WriteFile(cache, testutil.MustGet(json.Marshal(map[string]any{
		"accessToken": old, "refreshToken": tokens["RefreshToken"], "clientId": sameDevice,
		"dpopKey": string(pem.EncodeToMemory(&private)),
	}))(t), 0o600))
	client := signin.New(signin.Options{Region: c.server.Region, BaseEndpoint: &c.server.Endpoint})
	keys := testutil.MustGet(logincreds.New(client, cache).Retrieve(t.Context()))(t)
	if keys.AccessKeyID == old["accessKeyId"] || time.Until(keys.Expires) > 15*time.Minute {
		t.Errorf("the refresh gives the key %s until %v, want a new key for 15 minutes", keys.AccessKeyID, keys.Expires)
	}
	c.vars["tool_key"], c.vars["tool_secret"], c.vars["tool_token"] =
		keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken
	c.run(`tool sts.GetCallerIdentity => Arn=$arn:user/ann
tool ListUsers => !AccessDenied
root DetachUserPolicy UserName=ann PolicyArn=$aws/SignInLocalDevelopmentAccess`)
	refused(key, refresh, "refreshToken", tokens["RefreshToken"], "INSUFFICIENT_PERMISSIONS")
	c.run("web signin.sign-out\ntool sts.GetCallerIdentity => !InvalidClientTokenId")
	refused(key, refresh, "refreshToken", tokens["RefreshToken"], "TOKEN_EXPIRED")
	c.run("root UpdateLoginProfile UserName=ann Password=Second-password-2")
	refused(key, refresh, "refreshToken", tokens["RefreshToken"], "USER_CREDENTIALS_CHANGED")
	c.wantEvents([]string{"$code", verifier, tokens["RefreshToken"].(string), "$tool_secret"},
		[]string{"AuthorizeOAuth2Access", "user/ann"}, []string{"CreateOAuth2Token", "user/ann"})
}
