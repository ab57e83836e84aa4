package proxy

import (
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const (
	providerTimeout = 10 * time.Second // for all calls of one Lookup
	// long-poll timeout, after which the server asks again, so that it finds a proxy's successor
	lookupWait      = 3 * time.Second
	maxProviderBody = 150 << 10
)

// Lookup is a proxy's request to a rule's identity provider, for JWT signing keys or an OIDC user. It names no address,
// so a compromised proxy cannot choose what the server calls.
type Lookup struct {
	ID   uint64
	Rule string
	// For OIDC, either Code and RedirectURI are set, or RefreshToken.
	Code, RedirectURI, RefreshToken string
}

// Reply is the response to a Lookup.
type Reply struct {
	ID       uint64
	Failure  int             // 0, or the status for the client
	Document json.RawMessage `json:",omitempty"` // the keys, or the claims of the user
	Tokens   tokens
}

type tokens struct {
	Access  string      `json:"access_token"`
	Refresh string      `json:"refresh_token"`
	ID      string      `json:"id_token"`
	Seconds json.Number `json:"expires_in"`
}

// awaitLookup hands q to the server process, which calls the identity provider, and waits for the reply or a timeout.
func (p *Proxy) awaitLookup(q Lookup) Reply {
	ctx, cancel := context.WithTimeout(p.lifetime, lookupWait+providerTimeout)
	defer cancel()
	replied := make(chan Reply, 1)
	q.ID = rand.Uint64()
	p.pendingLookups.Store(q.ID, replied)
	defer p.pendingLookups.Delete(q.ID)
	// Send q only once: a nil channel disables its case.
	for lookups := p.lookups; ; lookups = nil {
		select {
		case lookups <- &q:
		case a := <-replied:
			return a
		case <-ctx.Done():
			return Reply{Failure: http.StatusInternalServerError}
		}
	}
}

func (p *Proxy) takeReply(a Reply) {
	if replied, ok := p.pendingLookups.LoadAndDelete(a.ID); ok {
		replied.(chan Reply) <- a
	}
}

// Providers calls identity providers, in the server's process. It follows no redirects.
type Providers struct{ transport *http.Transport }

// NewProviders returns a Providers that connects only to addresses that the egress guard allows.
func NewProviders(guard egress.Guard) Providers {
	return Providers{&http.Transport{
		DialContext: guard.DialContext, DisableKeepAlives: true, MaxResponseHeaderBytes: maxResponseHeader,
		TLSHandshakeTimeout: providerTimeout,
	}}
}

// Reply performs lookup q. For a JWT action it fetches the signing keys. For an OIDC action it uses the client secret
// to obtain tokens, and fetches the user's claims.
func (p Providers) Reply(ctx context.Context, q *Lookup, action *balancer.Action, secret string) (a Reply) {
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	a.ID = q.ID
	if action.JWT != nil {
		a.Failure = p.call(ctx, action.JWT.KeysURL, nil, "", &a.Document)
		return a
	}
	form := url.Values{"grant_type": {"authorization_code"}, "code": {q.Code}, "redirect_uri": {q.RedirectURI}}
	if q.RefreshToken != "" {
		form = url.Values{"grant_type": {"refresh_token"}, "refresh_token": {q.RefreshToken}}
	}
	form["client_id"], form["client_secret"] = []string{action.OIDC.ClientID}, []string{secret}
	if a.Failure = p.call(ctx, action.OIDC.TokenURL, form, "", &a.Tokens); a.Failure == 0 {
		a.Failure = p.call(ctx, action.OIDC.UserInfoURL, nil, a.Tokens.Access, &a.Document)
	}
	return a
}

// call reads a document in JSON, by a POST if there is a form. It returns a Reply.Failure.
func (p Providers) call(ctx context.Context, address string, form url.Values, bearer string, into any) int {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, strings.NewReader(form.Encode()))
	if err != nil {
		return http.StatusInternalServerError
	}
	r.Header.Set("Accept", "application/json")
	if form != nil {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	} else if bearer != "" {
		r.Header.Set("Authorization", "Bearer "+bearer)
	}
	response, err := p.transport.RoundTrip(r)
	if err != nil {
		return http.StatusInternalServerError
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return statusProviderRefused
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxProviderBody)).Decode(into)
	return either(err == nil, 0, http.StatusInternalServerError)
}
