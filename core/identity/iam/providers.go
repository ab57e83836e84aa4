package iam

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Limits of a provider.
const (
	maxClientIDs   = 100
	maxThumbprints = 5
)

// Provider is an OpenID Connect provider whose tokens an account accepts.
type Provider struct {
	Entity
	oidc.Provider
}

// ProviderName returns the name that ARNs and condition keys use for the provider with a URL.
func ProviderName(url string) string {
	_, name, _ := strings.Cut(url, "://")
	return name
}

// CreateProvider registers a provider without connecting to it. Set p.Local if the caller is the root of its account.
// The server connects to a private address only for a provider created by the server's root user, or if the operator
// allows the address.
func (s *Service) CreateProvider(ctx context.Context, account string, p oidc.Provider, tags []Tag) (Provider, error) {
	r := &providerRecord{URL: p.URL, ClientIDs: p.ClientIDs, Thumbprints: p.Thumbprints}
	r.ByUser = !p.Local
	err := cmp.Or(s.Sessions.verifier.CheckURL(p.URL), r.check())
	if err == nil {
		err = s.create(ctx, Holder{KindProvider, account, ProviderName(p.URL)}, Options{Tags: tags}, r)
	}
	return provider(nil, r), err
}

func (r *providerRecord) check() error {
	switch {
	case len(r.ClientIDs) > maxClientIDs:
		return overQuota("ClientIdsPerOpenIdConnectProvider", maxClientIDs)
	case len(r.Thumbprints) > maxThumbprints:
		return invalidInput("Thumbprint list must contain at most %d entries.", maxThumbprints)
	}
	return nil
}

// Provider returns a provider.
func (s *Service) Provider(_ context.Context, h Holder) (Provider, error) { return get(s, h, provider) }

func provider(_ *directory, r *providerRecord) Provider {
	return Provider{
		r.entity(), oidc.Provider{
			URL: r.URL, ClientIDs: slices.Clone(r.ClientIDs), Thumbprints: slices.Clone(r.Thumbprints),
			Local: !r.ByUser, Account: r.Account,
		},
	}
}

// SetClientID adds an audience to a provider or removes it. It is not an error if that changes nothing.
func (s *Service) SetClientID(ctx context.Context, h Holder, id string, accepted bool) error {
	return update(ctx, s, h, func(_ *directory, r *providerRecord) error {
		if !accepted {
			r.ClientIDs = slices.DeleteFunc(r.ClientIDs, func(have string) bool { return have == id })
		} else if !slices.Contains(r.ClientIDs, id) {
			r.ClientIDs = append(r.ClientIDs, id)
		}
		return r.check()
	})
}

// SetThumbprints replaces the thumbprints of a provider.
func (s *Service) SetThumbprints(ctx context.Context, h Holder, thumbprints []string) error {
	return update(ctx, s, h, func(_ *directory, r *providerRecord) error {
		r.Thumbprints = thumbprints
		return r.check()
	})
}

// WebIdentity is the subject of a verified web identity token.
type WebIdentity struct {
	Provider          string // ARN
	Subject, Audience string
}

// AssumeRoleWithWebIdentity returns a session for the holder of a token. The role's account must have the provider of
// the token, and the trust policy must name it. Tags and the source identity come from the token; of a.Principal, only
// EndpointPolicy is used.
func (si *SessionIssuer) AssumeRoleWithWebIdentity(
	ctx context.Context, a AssumeRole, token Secret,
) (c Credential, who WebIdentity, err error) {
	account, _ := SplitARN(a.Role)
	_, root := si.iam.Root()
	var p Provider
	var unread error
	id, err := si.verifier.Verify(ctx, token.Reveal(), func(issuer string) (_ oidc.Provider, ok bool) {
		if len(issuer) > 1024 { // too long for a provider URL or a row key
			return p.Provider, false
		}
		for _, url := range []string{issuer, strings.TrimSuffix(issuer, "/")} {
			name := ProviderName(url)
			unread = si.iam.cache.peek(kinds[KindProvider].row, account, name, func(d *directory) {
				if r, found := d.entities[scope{KindProvider, account}][name].(*providerRecord); found && r.URL == url {
					p, ok = provider(d, r), true
				}
			})
			if ok || unread != nil {
				// Local permits private addresses, so it applies only in the operator's account.
				p.Local = p.Local && account == root.Principal.AccountID
				return p.Provider, ok
			}
		}
		return p.Provider, false
	})
	if err := cmp.Or(unread, err); err != nil {
		return c, who, err
	}
	r, kept, err := si.trustIdentity(&a, &p, id)
	if err == nil {
		c, err = si.issueForRole(ctx, r, &a, kept)
	}
	return c, WebIdentity{p.ARN, id.Subject, id.Audience}, err
}

// trustIdentity returns the role that a asks for if the role trusts an identity, and the condition keys of the session.
// It copies the token's tags and source identity into a.
func (si *SessionIssuer) trustIdentity(
	a *AssumeRole, p *Provider, id *oidc.Identity,
) (*roleRecord, map[string][]string, error) {
	prefix := strings.ToLower(p.Name) + ":"
	// The trust policy sees all of keys. Only kept stays with the session.
	keys, kept := map[string][]string{}, map[string][]string{"aws:federatedprovider": {p.ARN}}
	for claim, values := range id.Claims {
		keys[prefix+claim] = values
		if claim == "aud" || claim == "sub" || claim == "amr" {
			kept[prefix+claim] = values
		}
	}
	maps.Copy(keys, kept)
	maps.Copy(keys, a.Context)
	a.Principal, a.Context, a.Tags, a.Transitive, a.SourceIdentity =
		Principal{EndpointPolicy: a.Principal.EndpointPolicy}, keys, nil, id.Transitive, id.SourceIdentity
	for _, key := range slices.Sorted(maps.Keys(id.Tags)) {
		a.Tags = append(a.Tags, Tag{key, id.Tags[key]})
	}
	r, err := si.checkTrusted(a, "sts:AssumeRoleWithWebIdentity", &policy.Principal{Provider: p.ARN, ByName: true})
	return r, kept, err
}
