package iam

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
)

// ConsoleClientTag is the key of the tag that enables a provider for console sign-in. Its value is the client id.
const ConsoleClientTag = "console-client-id"

const (
	flowPurpose, identityPurpose   = "sign-in flow", "sign-in identity"
	flowLifetime, identityLifetime = 15 * time.Minute, 5 * time.Minute
)

// providerFlow is the state of a sign-in by a provider. The browser keeps it, sealed.
type providerFlow struct {
	oidc.Flow
	Account, Provider string // ids
	Ends              int64
	IDToken           string `json:",omitempty"`
}

// ProviderRedirect sends a browser to an identity provider.
type ProviderRedirect struct {
	URL   string
	Token Secret // for RolesOfCode
}

// ProviderResponse is the identity provider's response, as relayed by the browser.
type ProviderResponse struct {
	Token       Secret // token of the ProviderRedirect
	RedirectURI string // the URI that the browser was redirected to
	State       string
	Code        Secret
	Source      netip.Addr
	Context     map[string][]string // condition keys of the request
}

// StartWithProvider begins the authorization code flow with the provider of an account. The redirect URI is callback
// followed by the account id: with a common URI, the provider of one account could obtain the codes of another
// account's provider (RFC 9700, section 4.4).
func (si *SignIns) StartWithProvider(ctx context.Context, account, callback string) (r ProviderRedirect, err error) {
	if err := si.ready(); err != nil {
		return r, err
	}
	p, clientID, err := si.consoleProvider(strings.ToLower(account))
	if err != nil {
		return r, err
	} else if p.ID == "" {
		return r, errs.New(errs.NotFound, NoSuchEntity,
			"The account does not exist, or has no identity provider with the tag %s.", ConsoleClientTag)
	}
	f := providerFlow{Flow: oidc.NewFlow(clientID, callback+p.AccountID), Account: p.AccountID, Provider: p.ID}
	r.URL, err = si.iam.Sessions.verifier.AuthorizationURL(ctx, p.Provider, &f.Flow)
	r.Token = si.sealFlow(flowPurpose, f, flowLifetime)
	return r, err
}

// consoleProvider returns the first provider of an account that has the ConsoleClientTag, or the zero value.
func (si *SignIns) consoleProvider(idOrAlias string) (p Provider, clientID string, err error) {
	account, err := si.iam.cache.findAccount(idOrAlias)
	if err != nil {
		return p, "", err
	}
	_, root := si.iam.Root()
	h := Holder{Kind: KindProvider, Account: account}
	err = si.iam.cache.peekListed(h, term("console", account), func(d *directory) {
		all := d.entities[scope{KindProvider, account}]
		for _, name := range slices.Sorted(maps.Keys(all)) {
			r := all[name].(*providerRecord)
			if i := findTag(r.Tags, ConsoleClientTag); i >= 0 && d.accounts[account].Closed == 0 {
				p, clientID = provider(d, r), r.Tags[i].Value
				// Local permits private addresses, so it applies only in the operator's account.
				p.Local = p.Local && account == root.Principal.AccountID
				return
			}
		}
	})
	return p, clientID, err
}

func (si *SignIns) sealFlow(place string, f providerFlow, lifetime time.Duration) Secret {
	f.Ends = time.Now().Add(lifetime).Unix()
	return si.sealToken(place, &f)
}

// sealToken returns content as a token that only this cloud can read.
func (si *SignIns) sealToken(place string, content any) Secret {
	return NewSecret(base64.RawURLEncoding.EncodeToString(sealJSON(si.iam.sealer, place, content)))
}

func (si *SignIns) openToken(place string, token Secret, content any) bool {
	sealed, err := base64.RawURLEncoding.DecodeString(token.Reveal())
	return err == nil && openJSON(si.iam.sealer, place, sealed, content)
}

func (si *SignIns) openFlow(place string, token Secret) (f providerFlow, p Provider, err error) {
	if si.openToken(place, token, &f) && time.Now().Unix() < f.Ends {
		if p, clientID, err := si.consoleProvider(f.Account); err != nil {
			return providerFlow{}, p, err
		} else if p.ID == f.Provider && clientID == f.ClientID {
			return f, p, nil
		}
	}
	return providerFlow{}, p, authenticationFailed("The sign-in has taken too long, or its provider was changed.")
}

// verify returns the identity in the ID token of a flow.
func (si *SignIns) verify(ctx context.Context, f *providerFlow, p *Provider) (*oidc.Identity, error) {
	id, err := si.iam.Sessions.verifier.Verify(ctx, f.IDToken, func(issuer string) (oidc.Provider, bool) {
		return p.Provider, issuer == p.URL || issuer == p.URL+"/"
	})
	if err == nil && (id.Audience != f.ClientID || !slices.Equal(id.Claims["nonce"], []string{f.Nonce})) {
		return nil, authenticationFailed("The ID token was issued for another sign-in.")
	}
	return id, err
}

// RolesOfCode exchanges an authorization code, and returns the ARNs of the roles that trust the user, with a token for
// WithProvider. account is for the audit log; it is also set with an error if the provider has vouched for the user.
func (si *SignIns) RolesOfCode(
	ctx context.Context, r ProviderResponse,
) (roles []string, token Secret, account string, err error) {
	f, p, err := si.openFlow(flowPurpose, r.Token)
	if err != nil {
		return nil, token, "", err
	}
	if r.State != f.State || r.RedirectURI != f.RedirectURI {
		return nil, token, "", authenticationFailed("The response of the provider is for another sign-in.")
	}
	// Unauthenticated clients must not flood an identity provider through this server. Anybody can start a sign-in, so
	// a per-account limit on failures would let an attacker lock the account's users out.
	end, wait := si.codes.Begin(f.Account, f.State, r.Source)
	if end == nil {
		return nil, token, "", tooManyAttempts(wait)
	}
	// The attempt counts as successful once the provider has vouched for the user, which sets account.
	defer func() { end(account != "") }()
	if f.IDToken, err = si.iam.Sessions.verifier.Exchange(ctx, p.Provider, &f.Flow, r.Code.Reveal()); err != nil {
		return nil, token, "", err
	}
	id, err := si.verify(ctx, &f, &p)
	if err != nil {
		return nil, token, "", err
	}
	all, err := list(si.iam, KindRole, f.Account, func(_ *directory, r *roleRecord) string { return r.arn })
	if err != nil {
		return nil, token, f.Account, err
	}
	for _, arn := range all {
		a := AssumeRole{Role: arn, Session: sessionName(id), Context: r.Context}
		if _, _, err := si.iam.Sessions.trustIdentity(&a, &p, id); err == nil {
			roles = append(roles, arn)
		} else if errors.Is(err, ErrUnreadable) {
			return nil, token, f.Account, err
		}
	}
	if roles == nil {
		return nil, token, f.Account, errs.New(errs.Denied, AccessDenied,
			"No role of the account trusts the subject %s of the identity provider.", errs.Clip(id.Subject))
	}
	return roles, si.sealFlow(identityPurpose, f, identityLifetime), f.Account, nil
}

// WithProvider signs in the holder of a token of RolesOfCode as a role, for the role's maximum session duration.
func (si *SignIns) WithProvider(
	ctx context.Context, token Secret, role string, keys map[string][]string,
) (c Credential, account string, err error) {
	f, p, err := si.openFlow(identityPurpose, token)
	if err != nil {
		return c, "", err
	}
	id, err := si.verify(ctx, &f, &p)
	if err != nil {
		return c, f.Account, err
	}
	if owner, _ := SplitARN(role); owner != f.Account {
		return c, f.Account, errs.New(errs.Denied, AccessDenied, "The role is not in the account of the provider.")
	}
	a := AssumeRole{Role: role, Session: sessionName(id), Context: keys}
	r, kept, err := si.iam.Sessions.trustIdentity(&a, &p, id)
	if err := cmp.Or(err, si.iam.Sessions.checkOptions(ctx, f.Account, &a.SessionOptions)); err != nil {
		return c, f.Account, err
	}
	ses := session{
		Parent: r.ID, Name: a.Session, SessionOptions: a.SessionOptions, Keys: kept,
		SignIn: &signIn{Account: f.Account, Entity: p.ID, Proof: hashState(p.ID)},
	}
	// Sign-ins are limited per subject of the provider, not per role.
	holder := base64.RawURLEncoding.EncodeToString(hashState(p.ID + " " + id.Subject))
	c, err = si.begin(ctx, ses, holder, time.Duration(r.MaxSession)*time.Second, nil)
	return c, f.Account, err
}

var notInSessionName = regexp.MustCompile(`[^\w+=,.@-]`)

// sessionName returns the name by which the audit log shows a person.
func sessionName(id *oidc.Identity) string {
	name := cmp.Or(slices.Concat(id.Claims["email"], id.Claims["preferred_username"], []string{id.Subject})...)
	name = notInSessionName.ReplaceAllString(name, "-")
	return name[:min(len(name), 64)]
}
