package iamapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// identityProvider has the token endpoint of the authorization code flow for a public client.
type identityProvider struct {
	*httptest.Server
	codes    sync.Map // code -> issuedCode
	requests atomic.Int32
}

type issuedCode struct {
	request url.Values
	claims  map[string]any
}

// newIdentityProvider starts a provider. Below /script and /inside are providers whose endpoints are malicious.
func newIdentityProvider(t *testing.T) *identityProvider {
	key := testutil.MustGet(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	p, mux := new(identityProvider), http.NewServeMux()
	mux.Handle("/keys", &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "one", Algorithm: "ES256"}},
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		path := strings.TrimSuffix(r.URL.Path, "/.well-known/openid-configuration")
		config := map[string]string{
			"issuer": p.URL + path, "jwks_uri": p.URL + "/keys",
			"authorization_endpoint": p.URL + "/auth?tenant=1", "token_endpoint": p.URL + "/token",
		}
		switch path {
		case "/script":
			config["authorization_endpoint"] = "javascript://" + r.Host + "/%0Aalert(1)"
		case "/inside":
			config["token_endpoint"] = strings.Replace(p.URL, "127.0.0.1", "localhost", 1) + "/token"
		}
		_ = json.NewEncoder(w).Encode(config)
	})
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		entry, _ := p.codes.LoadAndDelete(r.PostFormValue("code"))
		code, ok := entry.(issuedCode)
		sum := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
		if !ok || code.request.Get("code_challenge") != base64.RawURLEncoding.EncodeToString(sum[:]) ||
			code.request.Get("redirect_uri") != r.PostFormValue("redirect_uri") ||
			code.request.Get("client_id") != r.PostFormValue("client_id") ||
			r.PostFormValue("grant_type") != "authorization_code" {
			http.Error(w, `{"error":"invalid_grant"}`, http.StatusBadRequest)
			return
		}
		claims := map[string]any{
			"iss": p.URL, "aud": code.request.Get("client_id"), "nonce": code.request.Get("nonce"),
			"exp": time.Now().Unix() + 600, "sub": "u-1", "email": "ann@example.com",
		}
		maps.Copy(claims, code.claims)
		text, _ := json.Marshal(claims)
		token := oidctest.SignIDToken(key, "one", "ES256", string(text))
		_ = json.NewEncoder(w).Encode(map[string]string{"id_token": token})
	})
	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	return p
}

// visit does what a browser does at the provider, and returns the line of a script that brings the code back.
func (p *identityProvider) visit(c *script, claims map[string]any) string {
	c.run("anonymous signin.oidc/start account=$account origin=https://console.test => url <- Url & flow <- FlowToken")
	request := testutil.MustGet(url.Parse(c.vars["url"]))(c.t).Query()
	c.vars["code"], c.vars["state"] = rand.Text(), request.Get("state")
	p.codes.Store(c.vars["code"], issuedCode{request, claims})
	return "anonymous signin.oidc/roles flowToken=$flow code=$code state=$state " +
		"redirectUri=https://console.test/signin/oidc/$account"
}

func TestSignInWithAProvider(t *testing.T) {
	c, p := newScript(t), newIdentityProvider(t)
	c.vars["issuer"], c.vars["name"] = p.URL, strings.TrimPrefix(p.URL, "http://")
	c.run(`root CreateOpenIDConnectProvider Url=$issuer ClientIDList=console|app => provider <- OpenIDConnectProviderArn
anonymous signin.oidc/start account=$account origin=https://console.test => !NoSuchEntity
root TagOpenIDConnectProvider OpenIDConnectProviderArn=$provider Tags=console-client-id:console
anonymous signin.oidc/start account=$account origin=https://console.test/path => !ValidationError
anonymous signin.oidc/start account=$account origin=https://console.test => Url=$issuer/auth?*code_challenge_method=S256*tenant=1
root CreateRole RoleName=dev AssumeRolePolicyDocument=Allow(sts:AssumeRoleWithWebIdentity;;StringEquals,$name:sub,u-1;Federated,$provider)
root CreateRole RoleName=boss AssumeRolePolicyDocument=Allow(sts:AssumeRoleWithWebIdentity;;StringEquals,$name:sub,u-2;Federated,$provider)
root PutRolePolicy RoleName=dev PolicyName=p PolicyDocument=Allow(iam:ListUsers;*;StringEquals,$name:sub,u-1)+Deny(*;*;Null,aws:MultiFactorAuthPresent,false)`)

	for message, claims := range map[string]map[string]any{
		"AuthenticationFailed The ID token":          {"nonce": "another"},
		"AuthenticationFailed another sign-in":       {"aud": "app"},
		"InvalidIdentityToken No OpenIDConnect":      {"iss": p.URL + "/another"},
		"AccessDenied No role of the account trusts": {"sub": "u-3"},
	} {
		c.run(p.visit(c, claims) + " => !" + message)
	}
	back := p.visit(c, nil)
	c.run(back + " state=another => !AuthenticationFailed\n" +
		back + " redirectUri=https://console.test/signin/oidc/222222222222 => !AuthenticationFailed\n" +
		back + " => Roles=$arn:role/dev & no Roles=*boss & identity <- IdentityToken\n" +
		back + " => !IDPCommunicationError\n" +
		`anonymous signin.oidc identityToken=$flow roleArn=$arn:role/dev => !AuthenticationFailed
anonymous signin.oidc identityToken=$identity roleArn=$arn:role/boss => !AccessDenied
anonymous signin.oidc identityToken=$identity roleArn=$arn:role/dev => as web & Arn=*:assumed-role/dev/ann@example.com
web ListUsers
web ListRoles => !AccessDenied
root DeleteOpenIDConnectProvider OpenIDConnectProviderArn=$provider
web ListUsers => !InvalidClientTokenId
anonymous signin.oidc identityToken=$identity roleArn=$arn:role/dev => !AuthenticationFailed`)
	c.wantEvents([]string{"$code", "$flow", "$identity"},
		[]string{`"ConsoleLogin":"Success"`, "assumed-role/dev/ann@example.com"},
		[]string{`"ConsoleLogin":"Failure"`, "WebIdentityUser", "role/boss"})

	c.run(`root CreateOpenIDConnectProvider Url=$issuer/script ClientIDList=console Tags=console-client-id:console
anonymous signin.oidc/start account=$account origin=https://console.test => !IDPCommunicationError no authorization endpoint
root CreateOpenIDConnectProvider Url=$issuer/inside ClientIDList=console Tags=console-client-id:console`)
	c.run(p.visit(c, nil) + " => !IDPCommunicationError")
	if _, unused := p.codes.Load(c.vars["code"]); !unused {
		t.Error("the server has sent a code without TLS to another host than the provider's")
	}
	before := p.requests.Load()
	c.run(`other CreateOpenIDConnectProvider Url=$issuer ClientIDList=console Tags=console-client-id:console
anonymous signin.oidc/start account=222222222222 origin=https://console.test => !IDPCommunicationError`)
	if p.requests.Load() != before {
		t.Error("the server has connected to a private address for a tenant")
	}
}

func TestStrangersDoNotLockPeopleOutOfTheirProvider(t *testing.T) {
	c, p := newScript(t), newIdentityProvider(t)
	c.vars["issuer"] = p.URL
	c.run(`root CreateOpenIDConnectProvider Url=$issuer ClientIDList=console Tags=console-client-id:console => provider <- OpenIDConnectProviderArn
root CreateRole RoleName=dev AssumeRolePolicyDocument=Allow(sts:AssumeRoleWithWebIdentity;;;Federated,$provider)`)
	wrong := p.visit(c, nil) + " code=wrong"
	// A page of another site can send only other types than JSON.
	body := strings.NewReader(c.expand(`{"flowToken":"$flow","state":"$state","code":"$code",` +
		`"redirectUri":"https://console.test/signin/oidc/$account"}`))
	response := testutil.MustGet(http.Post(c.server.Endpoint+"/_aureole/signin/oidc/roles", "text/plain", body))(t)
	response.Body.Close()
	if response.StatusCode != http.StatusBadRequest {
		t.Errorf("a code as text/plain gets the status %d, want 400", response.StatusCode)
	}
	c.run(strings.Repeat(wrong+" => !IDPCommunicationError\n", 10) + strings.Repeat(wrong+" => !TooManyAttempts\n", 2))
	c.run(p.visit(c, nil) + " => Roles=$arn:role/dev")
}
