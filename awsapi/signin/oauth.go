package signin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/dpop"
)

const (
	authorizePath = "/v1/authorize"
	tokenPath     = "/v1/token"
)

type authorizeRequest struct {
	ResponseType        string `json:"-" in:"query=response_type" check:"required,enum=code"`
	ClientID            string `json:"-" in:"query=client_id" check:"required"`
	RedirectURI         string `json:"-" in:"query=redirect_uri" check:"max=2048"`
	State               string `json:"-" in:"query=state" check:"required,max=128"`
	CodeChallenge       string `json:"-" in:"query=code_challenge" check:"required"`
	CodeChallengeMethod string `json:"-" in:"query=code_challenge_method" check:"required,enum=SHA-256|S256"`
}

// redirectToConsent redirects the browser to the console's consent page, because the user's session belongs to the
// console's origin.
func (s *service) redirectToConsent(
	_ context.Context, r *awsjson.Request, in *authorizeRequest,
) (*awsjson.Reply, error) {
	a := iam.Authorization{ClientID: in.ClientID, RedirectURI: in.RedirectURI, Challenge: in.CodeChallenge}
	if err := cmp.Or(a.Check(), checkNotEndpoint(r, a)); err != nil {
		return nil, err
	}
	console, err := s.consoleOf(r)
	reply := private(awsjson.None{})
	reply.Header["Location"] = console + consentPage + "?" + url.Values{
		"client_id": {a.ClientID}, "redirect_uri": {a.RedirectURI}, "code_challenge": {a.Challenge},
		"state": {in.State},
	}.Encode()
	return reply, err
}

// checkNotEndpoint rejects a redirect URI that uses the API endpoint's port. On the server's machine or through a
// tunnel, the authorization code would then be sent to S3, as a request for the object "callback" of the bucket
// "oauth", which any tenant can create.
func checkNotEndpoint(r *awsjson.Request, a iam.Authorization) error {
	if a.ClientID == iam.CrossDeviceClient { // names the endpoint, but the console shows the code and redirects nowhere
		return nil
	}
	port := func(host string) string { // browsers ignore leading zeros
		return cmp.Or(strings.TrimLeft((&url.URL{Host: host}).Port(), "0"), "80")
	}
	if to, err := url.Parse(a.RedirectURI); err == nil && to.Scheme == "http" && port(to.Host) == port(r.Host()) {
		return errs.New(errs.Invalid, iam.ValidationError, "The redirect URI must not have the port of this server.")
	}
	return nil
}

type consentRequest struct {
	ClientID      string `check:"required"`
	RedirectURI   string `check:"max=2048"`
	CodeChallenge string `check:"required"`
}

func (s *service) consent(ctx context.Context, r *awsjson.Request, in *consentRequest) (*awsjson.Reply, error) {
	a := iam.Authorization{ClientID: in.ClientID, RedirectURI: in.RedirectURI, Challenge: in.CodeChallenge}
	if err := checkNotEndpoint(r, a); err != nil {
		return nil, err
	}
	code, err := s.iam.SignIns.Authorize(ctx, r.Who, s.region, a)
	return private(map[string]string{"code": code.Reveal()}), err
}

type tokenRequest struct {
	DPoP         string `json:"-" in:"header=DPoP" check:"required,max=2048"`
	ClientID     string `check:"required,max=128"`
	GrantType    string `check:"required,enum=authorization_code|refresh_token"`
	Code         string `check:"max=512"`
	RedirectURI  string `check:"max=2048"`
	CodeVerifier string `check:"min=43,max=128"`
	RefreshToken string `check:"max=65536"` // large, because it embeds the session's policies and tags
}

func (s *service) createToken(ctx context.Context, r *awsjson.Request, in *tokenRequest) (*awsjson.Reply, error) {
	key, err := dpop.Verify(in.DPoP, r.Host(), tokenPath, r.Start)
	if err != nil {
		return nil, invalidRequest("The DPoP proof is not valid: " + err.Error() + ".")
	}
	// A refresh needs only a refresh token; an authorization code grant needs only a code and its verifier.
	if refresh := in.GrantType == "refresh_token"; refresh != (in.RefreshToken != "") || refresh == (in.Code != "") ||
		refresh == (in.CodeVerifier != "") {
		return nil, invalidRequest("The grant type needs either a code and a code verifier, or a refresh token.")
	}
	c, refresh, err := s.iam.SignIns.Token(ctx, iam.TokenRequest{
		ClientID: in.ClientID, RedirectURI: in.RedirectURI, Code: iam.NewSecret(in.Code),
		Verifier: iam.NewSecret(in.CodeVerifier), RefreshToken: iam.NewSecret(in.RefreshToken), DPoPKey: key,
		Region: s.region, ContextKeys: r,
	})
	// The request is unsigned, so name its caller for the audit log.
	r.Who = c.Principal
	if err != nil {
		return nil, oauthError(err)
	}
	out := map[string]any{
		"accessToken": keysOf(&c), "tokenType": "aws_sigv4", "refreshToken": refresh.Reveal(),
		"expiresIn": max(1, int(time.Until(c.Expires).Seconds())),
	}
	if in.Code != "" {
		out["idToken"] = idToken(&c, in.ClientID)
	}
	return private(out), nil
}

// idToken returns a JWT that tells the client who signed in. It is unsigned, since no other party relies on it.
func idToken(c *iam.Credential, client string) string {
	claims, _ := json.Marshal(map[string]any{ // cannot fail
		"sub": c.Principal.ARN, "aud": client, "iat": time.Now().Unix(), "exp": c.Expires.Unix(),
	})
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(claims) + "."
}

func invalidRequest(message string) error {
	return &errs.E{
		Kind: errs.Invalid, Reason: "ValidationException", Msg: message,
		Detail: map[string]string{"error": "INVALID_REQUEST"},
	}
}

// oauthError adds the OAuth "error" field to a rejection. AWS clients use it to tell their user what to do.
func oauthError(err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if !ok || e.Kind != errs.Denied {
		return err
	}
	code := string(e.Reason)
	if e.Reason == iam.AccessDenied {
		code = "INSUFFICIENT_PERMISSIONS"
	}
	return &errs.E{
		Kind: e.Kind, Reason: awsjson.AccessDenied, Msg: e.Msg, Err: e.Err, Detail: map[string]string{"error": code},
	}
}
