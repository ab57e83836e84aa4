// Package oidc verifies ID tokens of OpenID Connect providers, as STS does, and obtains them by the authorization code
// flow.
//
// A token is accepted only if a key that its issuer publishes has signed it with an asymmetric algorithm, if it is for
// a registered client, and if it is valid now. Keys and URLs in the token are never used. The package connects only to
// providers that its caller knows, and errors reveal nothing of their responses. The error reasons are the STS error
// codes.
package oidc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/aureole-cloud/aureole/core/base/egress"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Provider is an identity provider that an account has registered.
type Provider struct {
	URL         string
	ClientIDs   []string
	Thumbprints []string // SHA-1 of certificates to trust besides the system's, in hex
	Local       bool     // it may have any address, not only a public one
	Account     string

	egress egress.Guard // the Verifier's egress rules
}

// Identity is the content of a verified token.
type Identity struct {
	Subject, Audience string
	// scalar and list claims, by lower-case condition key name
	Claims         map[string][]string
	Tags           map[string]string
	Transitive     []string
	SourceIdentity string
}

// clockSkew is how far the clock of a provider may be ahead.
const clockSkew = 5 * time.Minute

var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384, jose.ES512}

func invalid(format string, args ...any) *errs.E {
	return errs.New(errs.Invalid, "InvalidIdentityToken", format, args...)
}

// claims holds the claims that STS interprets.
type claims struct {
	jwt.Claims
	AuthorizedParty string   `json:"azp"`
	SourceIdentity  string   `json:"https://aws.amazon.com/source_identity"`
	Transitive      []string `json:"https://aws.amazon.com/tags/transitive_tag_keys"`
	Tags            struct {
		Values     map[string][]string `json:"principal_tags"`
		Transitive []string            `json:"transitive_tag_keys"`
	} `json:"https://aws.amazon.com/tags"`
}

// Verify verifies a token. find returns the provider of an issuer, if the account has it.
func (v *Verifier) Verify(
	ctx context.Context, token string, find func(issuer string) (Provider, bool),
) (*Identity, error) {
	var c claims
	var all map[string]any
	t, err := jwt.ParseSigned(strings.TrimSpace(token), algorithms)
	if err != nil || t.UnsafeClaimsWithoutVerification(&c, &all) != nil {
		return nil, invalid(
			"The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)")
	}
	p, ok := find(c.Issuer)
	if !ok {
		return nil, invalid("No OpenIDConnect provider found in your account for %.255s", c.Issuer)
	}
	p.egress = v.Egress
	err = v.withKeys(ctx, &p, func(k jose.JSONWebKey) bool {
		h := &t.Headers[0]
		// t.Claims verifies the signature.
		return (h.KeyID == "" || h.KeyID == k.KeyID) && (k.Algorithm == "" || k.Algorithm == h.Algorithm) &&
			t.Claims(k.Key) == nil
	})
	audiences := c.Audience
	if c.AuthorizedParty != "" { // as in AWS, the authorized party replaces the audience
		audiences = []string{c.AuthorizedParty}
	}
	i := slices.IndexFunc(audiences, func(a string) bool { return slices.Contains(p.ClientIDs, a) })
	switch now := time.Now(); {
	case err != nil:
		return nil, err
	case c.Expiry == nil || c.Subject == "" || len(c.Audience) == 0:
		return nil, invalid("Missing a required claim: the token must have aud, exp and sub")
	case i < 0:
		return nil, invalid("Incorrect token audience")
	case !now.Before(c.Expiry.Time()):
		return nil, errs.New(errs.Invalid, "ExpiredTokenException",
			"Token expired: current date/time %d must be before the expiration date/time %d", now.Unix(), *c.Expiry)
	case c.ValidateWithLeeway(jwt.Expected{Time: now}, clockSkew) != nil:
		return nil, invalid("The token is not valid yet")
	}
	return c.identity(audiences[i], all)
}

func (c *claims) identity(audience string, all map[string]any) (*Identity, error) {
	id := &Identity{
		Subject: c.Subject, Audience: audience, Claims: map[string][]string{}, Tags: map[string]string{},
		Transitive: append(c.Transitive, c.Tags.Transitive...), SourceIdentity: c.SourceIdentity,
	}
	tags := map[string][]string{}
	maps.Copy(tags, c.Tags.Values)
	// among names that differ only in case, the lower-case name wins
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if key, ok := strings.CutPrefix(name, "https://aws.amazon.com/tags/principal_tags/"); ok {
			tags[key] = texts(all[name])
		} else {
			id.Claims[strings.ToLower(name)] = texts(all[name])
		}
	}
	id.Claims["sub"], id.Claims["aud"], id.Claims["oaud"], id.Claims["app_id"] =
		[]string{c.Subject}, []string{audience}, c.Audience, c.Audience
	for key, values := range tags {
		if len(values) != 1 {
			return nil, invalid("A session tag must have exactly one value")
		}
		id.Tags[key] = values[0]
	}
	return id, nil
}

// texts returns a claim as values of a condition key.
func texts(claim any) (values []string) {
	switch v := claim.(type) {
	case string, bool:
		return []string{fmt.Sprint(v)}
	case float64:
		return []string{strconv.FormatFloat(v, 'f', -1, 64)}
	case []any:
		for _, member := range v {
			values = append(values, texts(member)...)
		}
	}
	return values
}
