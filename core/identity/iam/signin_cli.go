package iam

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"regexp"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam/oidc"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The OAuth clients of "aws login".
const (
	SameDeviceClient  = "arn:aws:signin:::devtools/same-device"
	CrossDeviceClient = "arn:aws:signin:::devtools/cross-device" // with --remote: the user copies the code
)

// Reasons for which a client gets no tokens, besides AccessDenied.
const (
	CodeExpired        errs.Reason = "AUTHCODE_EXPIRED"
	TokenExpired       errs.Reason = "TOKEN_EXPIRED"
	CredentialsChanged errs.Reason = "USER_CREDENTIALS_CHANGED"
)

const (
	codeLifetime   = 5 * time.Minute
	toolSession    = 900 // seconds
	refreshPurpose = "refresh token"
)

var (
	loopbackURI   = regexp.MustCompile(`^http://(127\.0\.0\.1|\[::1\])(:\d{1,5})?/oauth/callback$`)
	codeChallenge = regexp.MustCompile(`^[\w-]{43}$`)
)

// Authorization is a tool's OAuth request to act as the signed-in user (RFC 6749, with PKCE).
type Authorization struct {
	ClientID, RedirectURI, Challenge string
}

// Check returns an error if the request cannot be granted to anybody.
func (a *Authorization) Check() error {
	switch {
	case a.ClientID != SameDeviceClient && a.ClientID != CrossDeviceClient:
		return invalid("The client id must be %s or %s.", SameDeviceClient, CrossDeviceClient)
	case a.ClientID == SameDeviceClient && !loopbackURI.MatchString(a.RedirectURI):
		return invalid("The redirect URI must be http://127.0.0.1:PORT/oauth/callback.")
	case !codeChallenge.MatchString(a.Challenge):
		return invalid("The code challenge must be a SHA-256 hash in base64url.")
	}
	return nil
}

// delegation is the content of an authorization code and of a refresh token.
type delegation struct {
	Authorization
	Session session // without keys; its Expires is the end of the delegation
	DPoPKey []byte  `json:",omitempty"` // the DPoP key that a refresh token is bound to
}

// TokenRequest is a request for session keys, with either an authorization code or a refresh token.
type TokenRequest struct {
	ClientID, RedirectURI string
	Code, Verifier        Secret
	RefreshToken          Secret
	DPoPKey               []byte // the key that has signed the request
	Region                string
	ContextKeys           ContextKeys
}

// mayDelegate checks that policies allow the delegation, as AWS does.
func (si *SignIns) mayDelegate(ctx context.Context, who Principal, action, region, client string) error {
	kind := "localhost"
	if client == CrossDeviceClient {
		kind = "remote"
	}
	return si.iam.Authorize(ctx, Request{
		Principal: who, Action: "signin:" + action,
		Resource: "arn:aws:signin:" + region + ":" + who.AccountID + ":oauth2/public-client/" + kind,
	})
}

// Authorize returns an authorization code, with which a tool gets the permissions of a session until that session ends.
func (si *SignIns) Authorize(ctx context.Context, who Principal, region string, a Authorization) (Secret, error) {
	if !who.SignedIn() {
		return Secret{}, errs.New(errs.Denied, AccessDenied, "Only a sign-in session can authorize a tool.")
	}
	if err := cmp.Or(a.Check(), si.mayDelegate(ctx, who, "AuthorizeOAuth2Access", region, a.ClientID)); err != nil {
		return Secret{}, err
	}
	d, in := delegation{Authorization: a, Session: *who.session}, who.session.SignIn
	d.Session.Key, d.Session.Secret = "", ""
	return si.storeGrant(ctx, codeGrant, in, codeLifetime, &d)
}

// Token returns session keys for 15 minutes, and a refresh token that only the holder of the DPoP key can use. The
// principal of the credential is also set if policies refuse the request.
func (si *SignIns) Token(ctx context.Context, r TokenRequest) (c Credential, refresh Secret, err error) {
	var d delegation
	ended := errs.New(errs.Denied, TokenExpired, "The sign-in has ended, or the refresh token is not valid.")
	if refresh = r.RefreshToken; refresh.IsZero() {
		if d, err = si.redeem(ctx, &r); err != nil {
			return c, Secret{}, err
		}
		refresh = si.sealToken(refreshPurpose, &d)
	} else if !si.openToken(refreshPurpose, refresh, &d) || !bytes.Equal(d.DPoPKey, r.DPoPKey) ||
		d.ClientID != r.ClientID {
		return c, Secret{}, ended
	}
	s := si.iam
	in, unchanged, signedIn := d.Session.SignIn, false, false
	parent, err := s.cache.byID(d.Session.Parent, in.Account)
	if err != nil {
		return c, Secret{}, err
	}
	if err := s.cache.read(in.Account, func(d *directory) {
		unchanged, signedIn = d.unchanged(in), d.signedIn(in)
	}); err != nil {
		return c, Secret{}, err
	}
	left := d.Session.Expires - time.Now().Unix()
	if !unchanged {
		return c, Secret{}, errs.New(errs.Denied, CredentialsChanged, "The credentials of the sign-in were changed.")
	}
	if !signedIn || parent == nil || left <= 1 {
		return c, Secret{}, ended
	}
	// The clock may reach the next second before the session is issued.
	if c, err = s.Sessions.issue(ctx, parent.common(), d.Session, int(min(left-1, toolSession))); err != nil {
		return Credential{}, Secret{}, err
	}
	c.Principal.ContextKeys = r.ContextKeys
	if err := si.mayDelegate(ctx, c.Principal, "CreateOAuth2Token", r.Region, d.ClientID); err != nil {
		return Credential{Principal: c.Principal}, Secret{}, err
	}
	return c, refresh, nil
}

// redeem consumes an authorization code.
func (si *SignIns) redeem(ctx context.Context, r *TokenRequest) (d delegation, err error) {
	refused := errs.New(errs.Denied, CodeExpired,
		"The authorization code has been used, has expired, or is for another request.")
	use, err := si.openGrant(codeGrant, r.Code, &d, refused)
	if err != nil {
		return d, err
	}
	if d.ClientID != r.ClientID || d.RedirectURI != r.RedirectURI ||
		subtle.ConstantTimeCompare([]byte(oidc.Challenge(r.Verifier.Reveal())), []byte(d.Challenge)) != 1 {
		return d, refused
	}
	// d becomes the refresh token: drop the single-use fields, and bind it to the client's key.
	d.Authorization, d.DPoPKey = Authorization{ClientID: d.ClientID}, r.DPoPKey
	return d, si.iam.update(ctx, d.Session.SignIn.Account, "iam.Redeem", func(b *kv.Batch) error {
		return use(si.iam.cache.dir, b)
	})
}
