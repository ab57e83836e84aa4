package proxy

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const (
	callbackPath, publicKeyPath = "/oauth2/idpresponse", "/oauth2/public-keys/"

	// The __Host- prefix keeps other hosts in the domain from setting the cookie.
	nonceCookie           = "__Host-AWSALBAuthNonce"
	signInSeconds         = 15 * 60
	shardBytes, maxShards = 3900, 4 // a session is divided among cookies
)

// signIn is the content of the OAuth "state" parameter. It is encrypted and bound to the nonce cookie of the browser
// that began the sign-in.
type signIn struct {
	Rule, Purpose, Host, URI string
	Until                    int64
}

// session is the content of a user's cookies.
type session struct {
	Subject, Access, Refresh string
	Claims                   json.RawMessage
	Began, Renew             int64 // Unix times; Renew is 0 if the access token cannot be renewed
}

// purpose hashes the OIDC settings. Sessions are bound to the hash, so that they cannot be used with another provider,
// client or scope.
func purpose(o *balancer.OIDC) string {
	return token(fmt.Sprintf("%q", []any{
		o.Issuer, o.AuthorizationURL, o.TokenURL, o.UserInfoURL, o.ClientID, o.Scope, o.Cookie, o.Parameters,
	}))
}

// authenticate reports whether the request may pass its rule. Otherwise it has responded.
func (x *exchange) authenticate() bool {
	status := 0
	if a := &x.rule.Action; a.JWT != nil {
		status = x.validateToken(a.JWT)
	} else if a.OIDC != nil {
		status = x.checkSession(a.OIDC)
	}
	if status != 0 {
		x.fail(status)
	}
	return status == 0
}

func (x *exchange) cookie(name string) string {
	c, _ := x.request.Cookie(name) // nil if there is none
	return opt.Value(c).Value
}

// setSecretCookie sets a cookie, or deletes it if the value is empty.
func (x *exchange) setSecretCookie(name, value string, seconds int) {
	http.SetCookie(x, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: either(value == "", -1, seconds),
		Secure: true, HttpOnly: true, SameSite: http.SameSiteNoneMode})
}

// checkSession returns 0 if the request may pass, or else the status of the response.
func (x *exchange) checkSession(o *balancer.OIDC) int {
	keys, now, sealed := x.table.sessions, x.began.Unix(), ""
	if keys == nil {
		return http.StatusInternalServerError
	}
	for n := range maxShards {
		sealed += x.cookie(fmt.Sprint(o.Cookie, "-", n))
	}
	var s session
	known := keys.open(purpose(o), sealed, &s)
	valid := known && now < s.Began+o.SessionSeconds
	if valid && s.Renew != 0 && now >= s.Renew { // a provider may take a refresh token only once
		a, _, _ := x.proxy.renewals.Do(purpose(o)+s.Refresh, func() (any, error) {
			return x.proxy.awaitLookup(Lookup{Rule: x.rule.ID, RefreshToken: s.Refresh}), nil
		})
		valid = x.saveSession(o, &s, a.(Reply)) == 0
	}
	switch {
	case valid:
		b := x.table.Balancer
		data, err := keys.sign(arn.Format("elasticloadbalancing", x.table.Region, b.Account, "loadbalancer/"+b.ID), o,
			s.Claims)
		x.identity = http.Header{
			"X-Amzn-Oidc-Accesstoken": {s.Access}, "X-Amzn-Oidc-Identity": {s.Subject}, "X-Amzn-Oidc-Data": {data},
		}
		return either(err == nil, 0, http.StatusInternalServerError)
	case o.Unauthenticated == "allow":
		return 0
	// A user whose session has expired may sign in again, even with "deny".
	case o.Unauthenticated == "deny" && !known:
		return http.StatusUnauthorized
	}
	return x.beginSignIn(o)
}

// beginSignIn prepares a redirect to the provider's authorization endpoint, and returns the response status.
func (x *exchange) beginSignIn(o *balancer.OIDC) int {
	to, err := url.Parse(o.AuthorizationURL)
	if err != nil {
		return http.StatusInternalServerError
	}
	nonce, query, host := cmp.Or(x.cookie(nonceCookie), rand.Text()), to.Query(), x.request.Host // tabs share a nonce
	for name, value := range o.Parameters {
		query.Set(name, value)
	}
	state := signIn{x.rule.ID, purpose(o), host, x.request.URL.RequestURI(), x.began.Unix() + signInSeconds}
	maps.Copy(query, url.Values{
		"response_type": {"code"}, "client_id": {o.ClientID}, "redirect_uri": {"https://" + host + callbackPath},
		"scope": {o.Scope}, "state": {x.table.sessions.seal("state "+nonce, state)},
	})
	to.RawQuery = query.Encode()
	x.setSecretCookie(nonceCookie, nonce, signInSeconds)
	x.Header().Set("Location", to.String())
	return http.StatusFound
}

// finishSignIn serves a browser that the provider has sent back, and returns the status of the response.
func (x *exchange) finishSignIn() int {
	var state signIn
	query := x.request.URL.Query()
	if !x.table.sessions.open("state "+x.cookie(nonceCookie), query.Get("state"), &state) ||
		x.began.Unix() > state.Until || state.Host != x.request.Host || query.Get("code") == "" {
		return http.StatusUnauthorized
	}
	o := opt.Value(x.table.authenticating[state.Rule]).Action.OIDC
	// Refuse if the rule has changed since the sign-in began, or if the response names another issuer.
	if o == nil || purpose(o) != state.Purpose || cmp.Or(query.Get("iss"), o.Issuer) != o.Issuer {
		return http.StatusUnauthorized
	}
	origin := "https://" + state.Host
	a := x.proxy.awaitLookup(Lookup{Rule: state.Rule, Code: query.Get("code"), RedirectURI: origin + callbackPath})
	if status := x.saveSession(o, &session{Began: x.began.Unix()}, a); status != 0 {
		return status
	}
	x.Header().Set("Location", origin+state.URI)
	return http.StatusFound
}

// saveSession stores the provider's response in a session and its cookies. It returns 0, or the status of a failure.
func (x *exchange) saveSession(o *balancer.OIDC, s *session, a Reply) int {
	var claims map[string]any
	_ = json.Unmarshal(a.Document, &claims) // a malformed document has no subject
	subject, _ := claims["sub"].(string)
	// A renewal must be for the same user. An ID token is optional, but must match if present.
	if a.Failure != 0 || subject == "" || cmp.Or(s.Subject, subject) != subject || a.Tokens.Access == "" ||
		a.Tokens.ID != "" && !identifies(a.Tokens.ID, o, subject) {
		return cmp.Or(a.Failure, http.StatusUnauthorized)
	}
	*s = session{subject, a.Tokens.Access, cmp.Or(a.Tokens.Refresh, s.Refresh), a.Document, s.Began, 0}
	if seconds, _ := a.Tokens.Seconds.Int64(); seconds > 0 && s.Refresh != "" {
		s.Renew = x.began.Unix() + min(seconds, week)
	}
	sealed := x.table.sessions.seal(purpose(o), s)
	if len(sealed) > maxShards*shardBytes {
		return http.StatusInternalServerError
	}
	for n := range maxShards {
		name, shard := fmt.Sprint(o.Cookie, "-", n), sealed[:min(len(sealed), shardBytes)]
		sealed = sealed[len(shard):]
		// An empty shard deletes a cookie left over from a larger session.
		if shard != "" || x.cookie(name) != "" {
			x.setSecretCookie(name, shard, week)
		}
	}
	return 0
}

// identifies reports whether an ID token is for a user of this client. The token has come from the provider by TLS,
// which replaces signature verification (OpenID Connect Core 1.0, 3.1.3.7).
func identifies(idToken string, o *balancer.OIDC, subject string) bool {
	_, rest, _ := strings.Cut(idToken, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	var claims jwt.Claims
	return err == nil && json.Unmarshal(payload, &claims) == nil &&
		claims.Validate(jwt.Expected{Issuer: o.Issuer, Subject: subject, AnyAudience: []string{o.ClientID}}) == nil
}

// setIdentity sets the user identity headers for the target, overwriting client-supplied values. All listeners of the
// load balancer remove such claims, since they may share targets.
func (x *exchange) setIdentity(h http.Header) {
	for _, prefix := range x.table.reserved {
		maps.DeleteFunc(h, func(name string, _ []string) bool { return strings.HasPrefix(plainName(name), prefix) })
	}
	maps.Copy(h, x.identity)
	for name, value := range x.listener.describeClient(x.tls) {
		h.Set(cmp.Or(x.listener.RenamedHeaders[name], name), value)
	}
}

// plainName returns the form in which header names are compared. CGI, PHP and others turn punctuation into underscores,
// so a target may take X.Amzn.Oidc.Identity for X-Amzn-Oidc-Identity.
func plainName(header string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsDigit(c) {
			return unicode.ToLower(c)
		}
		return '-'
	}, header)
}

// prepareAuthentication sets up a new table's JWT key sets, OIDC session keys and reserved headers. It reuses the key
// sets cached in old.
func (t *table) prepareAuthentication(old *table) (err error) {
	t.authenticating, t.keySets = t.Balancer.AuthenticatingRules(), map[string]*keySet{}
	for _, r := range t.authenticating {
		// A rule without JWT uses OIDC. The first such rule sets up the session keys.
		if j := r.Action.JWT; j != nil {
			t.keySets[j.KeysURL] = cmp.Or(old.keySets[j.KeysURL], new(keySet))
		} else if t.reserved == nil {
			t.reserved = []string{"x-amzn-oidc-"}
			t.sessions, err = newSessionKeys(t.Seed)
		}
	}
	for _, l := range t.Balancer.Listeners {
		if l.Mutual.Mode == "" {
			continue
		}
		t.reserved = append(t.reserved, clientCertHeader)
		for name, renamed := range l.RenamedHeaders {
			if strings.HasPrefix(name, clientCertHeader) {
				t.reserved = append(t.reserved, plainName(renamed))
			}
		}
	}
	return err
}
