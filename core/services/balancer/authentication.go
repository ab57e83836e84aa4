package balancer

import (
	"crypto/rand"
	"net/url"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// OIDC makes users sign in at an identity provider, by the authorization code flow of OpenID Connect.
type OIDC struct {
	Issuer, AuthorizationURL, TokenURL, UserInfoURL string

	ClientID, Scope, Cookie string
	SessionSeconds          int64
	Parameters              map[string]string `json:",omitempty"` // extra query parameters for AuthorizationURL
	Unauthenticated         string            // what happens without a session: authenticate, allow or deny
	Order                   int               // as specified by the user
}

// JWT is an action that admits only requests with a bearer token signed by Issuer.
type JWT struct {
	Issuer, KeysURL string
	Claims          []Claim
	Order           int // as specified by the user
}

// Claim is a JWT claim that must contain all of Values.
type Claim struct {
	Name   string
	Format string // single-string, string-array or space-separated-values
	Values []string
}

const maxClaims, maxProviderText = 10, 1024

func checkProviderURLs(all ...string) (err error) {
	for _, text := range all {
		u, malformed := url.Parse(text)
		if malformed != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.Fragment != "" ||
			!consistsOf(text, maxProviderText, urlCharacters) {
			err = Join(err, Invalid("The endpoint '%s' must be a URL with HTTPS", text))
		}
	}
	return err
}

func (a *Action) checkAuthentication(l *Listener) error {
	switch {
	case a.OIDC == nil && a.JWT == nil:
		return nil
	case l.Protocol != HTTPS:
		return Refuse("InvalidLoadBalancerAction", "Only an HTTPS listener can authenticate users or validate tokens")
	case a.JWT != nil:
		return a.JWT.check()
	}
	o := a.OIDC
	if !consistsOf(o.ClientID, maxProviderText, printable) || !consistsOf(o.Scope, maxProviderText, printable) ||
		!consistsOf(o.Cookie, maxValue, tokenCharacters) || len(toJSON(o.Parameters)) > 4*maxProviderText {
		return Invalid("The client ID, the scope, the cookie name or an extra parameter is malformed or too long")
	}
	return Join(checkProviderURLs(o.Issuer, o.AuthorizationURL, o.TokenURL, o.UserInfoURL),
		checkRange("The session timeout", int(o.SessionSeconds), 1, week),
		checkCount(ValidationError, "extra parameters", len(o.Parameters), 10))
}

func (j *JWT) check() error {
	malformed := func(text string) bool { return !consistsOf(text, 256, printable) }
	if malformed(j.Issuer) {
		return Invalid("The issuer must have 1 to 256 printable ASCII characters")
	}
	for _, c := range j.Claims {
		if malformed(c.Name) || slices.Contains([]string{"exp", "iss", "nbf", "iat"}, c.Name) ||
			len(c.Values) == 0 || len(c.Values) > maxClaims || slices.ContainsFunc(c.Values, malformed) ||
			c.Format == "single-string" && len(c.Values) > 1 ||
			c.Format == "space-separated-values" && strings.Contains(strings.Join(c.Values, ""), " ") {
			return Invalid("The name or the values of the additional claim '%s' are not valid", c.Name)
		}
	}
	return Join(checkProviderURLs(j.KeysURL), checkCount(ValidationError, "claims", len(j.Claims), maxClaims))
}

// SetClientSecret encrypts and sets a rule's OIDC client secret. It also creates the load balancer's SealedSeed if
// there is none.
func (tx *Tx) SetClientSecret(b *Balancer, r *Rule, secret iam.Secret) error {
	if !consistsOf(secret.Reveal(), maxProviderText, printable) {
		return Invalid("The client secret must have 1 to %d printable ASCII characters", maxProviderText)
	}
	// The row key is the encryption context, which binds the secret to this load balancer.
	row := string(BalancerRow(b.Account, b.ID))
	r.SealedSecret = tx.cfg.Sealer.Seal(row, secret)
	if b.SealedSeed == nil {
		b.SealedSeed = tx.cfg.Sealer.Seal(row, iam.NewSecret(rand.Text()+rand.Text()))
	}
	return nil
}

// Open decrypts one of the load balancer's secrets. On a compute-only node, it succeeds only while the load balancer is
// placed there.
func (b *Balancer) Open(sealer *iam.Sealer, sealed []byte) (iam.Secret, error) {
	return sealer.Open(string(BalancerRow(b.Account, b.ID)), sealed)
}

// AuthenticatingRules returns the rules that have OIDC or JWT, by ID.
func (b *Balancer) AuthenticatingRules() map[string]*Rule {
	all := map[string]*Rule{}
	for _, l := range b.Listeners {
		for _, r := range l.Rules {
			if r.Action.OIDC != nil || r.Action.JWT != nil {
				all[r.ID] = r
			}
		}
	}
	return all
}

func (b *Balancer) secrets() []*[]byte {
	all := []*[]byte{&b.SealedSeed}
	for _, l := range b.Listeners {
		for _, r := range l.Rules {
			all = append(all, &r.SealedSecret)
		}
	}
	return slices.DeleteFunc(all, func(sealed *[]byte) bool { return *sealed == nil })
}
