package oidc

import (
	"context"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	keyLifetime = time.Minute // cache lifetime; bounds how long a withdrawn key is accepted
	// minimum time between two requests for the keys of a provider, however many bad tokens arrive
	fetchInterval = time.Second
	fetchTimeout  = 10 * time.Second
	maxDocument   = 256 << 10
	maxKeys       = 100
	maxProviders  = 1024 // number of providers whose keys are cached
)

// Verifier verifies tokens and keeps the keys of their providers. The zero value is ready for use.
type Verifier struct {
	PlainHTTP bool         // allow http:// for all hosts, not only for the local host
	Egress    egress.Guard // for providers that are not local

	mu   sync.Mutex
	sets map[string]*keySet
}

type keySet struct {
	fetching chan struct{} // held by the request that fetches
	last     atomic.Pointer[fetched]
}

type fetched struct {
	began     time.Time
	keys      []jose.JSONWebKey
	endpoints endpoints
	err       error
}

// CheckURL returns an error if a provider cannot have the URL.
func (v *Verifier) CheckURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || strings.ContainsAny(text, "?#* ") {
		return errs.New(errs.Invalid, "ValidationError", "Invalid Open ID Connect Provider URL")
	}
	local := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	if u.Scheme != "https" && (u.Scheme != "http" || !local && !v.PlainHTTP) {
		return errs.New(errs.Invalid, "ValidationError",
			"Invalid Open ID Connect Provider URL. The URL must begin with https://.")
	}
	return nil
}

func (v *Verifier) keySet(p *Provider) *keySet {
	// the thumbprints and the egress rules of one account must not apply to another
	name := fmt.Sprintf("%s %t %q", p.URL, p.Local, p.Thumbprints)
	if slices.Contains(v.Egress.Accounts(), p.Account) {
		name += p.Account
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.sets[name] == nil {
		if v.sets == nil || len(v.sets) >= maxProviders {
			v.sets = map[string]*keySet{}
		}
		v.sets[name] = &keySet{fetching: make(chan struct{}, 1)}
		v.sets[name].last.Store(new(fetched))
	}
	return v.sets[name]
}

// withKeys returns nil if signed accepts a key of the provider. Before it fails, it fetches the keys again, because the
// provider may have rotated them.
func (v *Verifier) withKeys(ctx context.Context, p *Provider, signed func(jose.JSONWebKey) bool) error {
	set, now := v.keySet(p), time.Now()
	if f := set.last.Load(); now.Sub(f.began) < keyLifetime && slices.ContainsFunc(f.keys, signed) {
		return nil
	}
	switch f := set.fetchSince(ctx, p, now); {
	case f.err != nil:
		e := invalid("Couldn't retrieve verification key from your identity provider, please reference " +
			"AssumeRoleWithWebIdentity documentation for requirements")
		if errors.Is(f.err, errThumbprint) {
			e = invalid("OpenIDConnect provider's HTTPS certificate doesn't match configured thumbprint")
		} else if errors.Is(f.err, context.DeadlineExceeded) {
			e.Reason = "IDPCommunicationError"
		}
		e.Err = f.err
		return e
	case !slices.ContainsFunc(f.keys, signed):
		return invalid("The token is not signed by a key that its provider publishes")
	}
	return nil
}

// fetchSince returns the result of a fetch that began after the given time. Concurrent callers share one fetch.
func (s *keySet) fetchSince(ctx context.Context, p *Provider, since time.Time) *fetched {
	select {
	case s.fetching <- struct{}{}:
		defer func() { <-s.fetching }()
	case <-ctx.Done():
		return &fetched{err: ctx.Err()}
	}
	f := s.last.Load()
	if f.began.Before(since) {
		time.Sleep(fetchInterval - min(time.Since(f.began), fetchInterval))
		f = &fetched{began: time.Now()}
		f.keys, f.err = p.fetchKeys(ctx, &f.endpoints)
		s.last.Store(f)
	}
	return f
}

// fetchKeys returns the public signing keys of the provider (OpenID Connect Discovery 1.0, section 4), and sets
// its endpoints.
func (p *Provider) fetchKeys(ctx context.Context, e *endpoints) (keys []jose.JSONWebKey, err error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	var config struct {
		endpoints
		Issuer string
		Keys   string `json:"jwks_uri"`
	}
	base := strings.TrimSuffix(p.URL, "/")
	if err := p.call(ctx, base+"/.well-known/openid-configuration", nil, &config); err != nil {
		return nil, err
	}
	if strings.TrimSuffix(config.Issuer, "/") != base {
		return nil, fmt.Errorf("oidc: %s reports the issuer %.255q", base, config.Issuer)
	}
	*e = config.endpoints
	var set struct{ Keys []json.RawMessage }
	err = p.call(ctx, config.Keys, nil, &set)
	for _, text := range set.Keys[:min(len(set.Keys), maxKeys)] {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(text) == nil && k.IsPublic() && k.Use != "enc" {
			// RFC 7517 says to ignore keys of unknown types
			keys = append(keys, k)
		}
	}
	return keys, err
}

// secure reports whether an address has HTTPS, or plain HTTP at the provider's own address.
func (p *Provider) secure(u *url.URL) bool {
	return u.Scheme == "https" || u.Scheme == "http" && strings.HasPrefix(p.URL+"/", "http://"+u.Host+"/")
}

// call reads a JSON document from a secure address, by a POST if there is a form. It follows no redirect.
func (p *Provider) call(ctx context.Context, address string, form url.Values, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, strings.NewReader(form.Encode()))
	if err != nil {
		return fmt.Errorf("oidc: %w", err)
	}
	if form != nil {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if !p.secure(req.URL) {
		return fmt.Errorf("oidc: %.255q is not an HTTPS address", address)
	}
	transport := &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: maxDocument,
		TLSClientConfig: &tls.Config{
			InsecureSkipVerify: true, // VerifyConnection verifies the chain
			VerifyConnection: func(c tls.ConnectionState) error {
				return p.verifyChain(req.URL.Hostname(), c.PeerCertificates)
			},
		}}
	if !p.Local {
		transport.DialContext = p.egress.For(egress.IdentityProvider, p.Account).DialContext
	}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("oidc: %w", err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("oidc: %.255s: status %d", address, res.StatusCode)
	}
	return json.NewDecoder(io.LimitReader(res.Body, maxDocument)).Decode(into)
}

var errThumbprint = errors.New("the certificate is not trusted")

// verifyChain accepts a chain for the host that leads to a certificate with one of the thumbprints, or to a system root
// CA.
func (p *Provider) verifyChain(host string, chain []*x509.Certificate) error {
	o := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, c := range chain {
		o.Intermediates.AddCert(c)
		sum := sha1.Sum(c.Raw)
		if slices.ContainsFunc(p.Thumbprints, func(t string) bool {
			return strings.EqualFold(t, hex.EncodeToString(sum[:]))
		}) {
			o.Roots.AddCert(c)
		}
	}
	if _, err := chain[0].Verify(o); err == nil {
		return nil
	}
	// nil selects the system's root CAs.
	o.Roots = nil
	if _, err := chain[0].Verify(o); err != nil {
		return fmt.Errorf("%w: %w", errThumbprint, err)
	}
	return nil
}
