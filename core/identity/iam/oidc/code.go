package oidc

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// endpoints are the addresses of a provider for the authorization code flow.
type endpoints struct {
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
}

// Flow is a run of the authorization code flow for a public client, with PKCE (RFC 7636). Verifier is secret.
type Flow struct {
	ClientID, RedirectURI  string
	State, Nonce, Verifier string
}

// NewFlow returns a flow with new random values.
func NewFlow(clientID, redirectURI string) Flow {
	return Flow{clientID, redirectURI, rand.Text(), rand.Text(), rand.Text() + rand.Text()}
}

// Challenge returns the code challenge for a code verifier, by the method S256.
func Challenge(verifier string) string {
	sum := sha256.Sum256([]byte(verifier))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func unreachable(cause error, message string) error {
	e := errs.New(errs.Invalid, "IDPCommunicationError", "%s", message)
	e.Err = cause
	return e
}

// discover returns the endpoints of a provider, which are cached with its keys.
func (v *Verifier) discover(ctx context.Context, p *Provider) (endpoints, error) {
	p.egress = v.Egress
	set, now := v.keySet(p), time.Now()
	f := set.last.Load()
	if f.err != nil || now.Sub(f.began) >= keyLifetime {
		f = set.fetchSince(ctx, p, now)
	}
	if f.err != nil {
		return endpoints{}, unreachable(f.err, "The server cannot read the configuration of the identity provider.")
	}
	return f.endpoints, nil
}

// AuthorizationURL returns the address at which a browser begins a flow.
func (v *Verifier) AuthorizationURL(ctx context.Context, p Provider, f *Flow) (string, error) {
	e, err := v.discover(ctx, &p)
	if err != nil {
		return "", err
	}
	u, err := url.Parse(e.Authorization)
	if err != nil || !p.secure(u) { // a browser would run a javascript: URL in the console's origin
		return "", unreachable(err, "The identity provider has no authorization endpoint with HTTPS.")
	}
	query := u.Query()
	for name, value := range map[string]string{
		"response_type": "code", "scope": "openid email profile", "client_id": f.ClientID,
		"redirect_uri": f.RedirectURI, "state": f.State, "nonce": f.Nonce,
		"code_challenge": Challenge(f.Verifier), "code_challenge_method": "S256",
	} {
		query.Set(name, value)
	}
	u.RawQuery = query.Encode()
	return u.String(), nil
}

// Exchange returns the ID token for an authorization code. The caller must verify the token and compare its nonce.
func (v *Verifier) Exchange(ctx context.Context, p Provider, f *Flow, code string) (string, error) {
	e, err := v.discover(ctx, &p)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	var response struct {
		IDToken string `json:"id_token"`
	}
	if err := p.call(ctx, e.Token, url.Values{
		"grant_type": {"authorization_code"}, "code": {code}, "client_id": {f.ClientID},
		"redirect_uri": {f.RedirectURI}, "code_verifier": {f.Verifier},
	}, &response); err != nil {
		return "", unreachable(err, "The identity provider did not return a token for the authorization code. The "+
			"code may have been used, or the client may not be a public client.")
	}
	return response.IDToken, nil
}
