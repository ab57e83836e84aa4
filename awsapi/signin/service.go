// Package signin serves the endpoints that issue temporary credentials to people: the console's under /_aureole/signin,
// and the AWS Sign-In endpoints that "aws login" uses. docs/reference/sign-in.md describes them, and iam.SignIns has
// the logic. No endpoint sets or reads a cookie.
package signin

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Prefix is the path prefix of the console's sign-in endpoints.
const Prefix = "/_aureole/signin"

// Pages of the console.
const (
	linkPage     = "/signin/link"
	callbackPage = "/signin/oidc/"
	consentPage  = "/signin/authorize"
)

type service struct {
	iam     *iam.Service
	region  string
	console func(host string) string
}

// Service returns the sign-in endpoints of the console and the CLI.
func Service() awsapi.Service { return awsapi.Service{Open: open} }

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env.IAM, env.Region, env.ConsoleURL}
	api := awsjson.API{
		Model: awsjson.Model{
			SigningName: "signin", Operations: map[string]awsjson.Operation{},
			Status: map[errs.Reason]int{
				iam.AuthenticationFailed: 403, iam.PasswordChangeRequired: 403, iam.PasswordExpired: 403,
				iam.AccessDenied: 403, awsjson.AccessDenied: 403, iam.NoSuchEntity: 404, iam.TooManyAttempts: 429,
				iam.MFARequired: 403, iam.InvalidAuthenticationCode: 403,
			},
		},
		Paths: []string{Prefix, authorizePath, tokenPath}, Actions: map[string]awsjson.Action{},
	}
	const login, post = "ConsoleLogin", "POST " + Prefix
	type op = awsjson.Operation
	for name, row := range map[string]struct {
		op
		awsjson.Action
	}{
		"SignInWithAccessKey": {op{Route: post + "/access-key", Event: login},
			awsjson.Do(noPermissionRequired, s.byAccessKey)},
		"SignInWithPassword": {op{Route: post + "/password", Event: login, Unsigned: true},
			awsjson.Do(noPermissionRequired, s.byPassword)},
		"SignInWithLink": {op{Route: post + "/link", Event: login, Unsigned: true},
			awsjson.Do(noPermissionRequired, s.byLink)},
		"SignInWithProvider": {op{Route: post + "/oidc", Event: login, Unsigned: true},
			awsjson.Do(noPermissionRequired, s.byProvider)},
		"GetProviderRedirect": {op{Route: post + "/oidc/start", Unsigned: true},
			awsjson.Do(noPermissionRequired, s.startWithProvider)},
		"ListProviderRoles": {op{Route: post + "/oidc/roles", Unsigned: true},
			awsjson.Do(noPermissionRequired, s.rolesOfCode)},
		"CreateSignInLink": {op{Route: post + "/links"}, awsjson.Do(noPermissionRequired, s.createLink)},
		"SignOut":          {op{Route: post + "/sign-out"}, awsjson.Do(noPermissionRequired, s.signOut)},

		"GetConsentPage": {op{Route: "GET " + authorizePath, Status: 302, Unsigned: true},
			awsjson.Do(noPermissionRequired, s.redirectToConsent)},

		"AuthorizeOAuth2Access": {op{Route: post + "/consent"}, awsjson.Do(noPermissionRequired, s.consent)},
		"CreateOAuth2Token": {op{Route: "POST " + tokenPath, Unsigned: true},
			awsjson.Do(noPermissionRequired, s.createToken)},
	} {
		api.Operations[name], api.Actions[name] = row.op, row.Action
	}
	return awsjson.New(env.Config, api)
}

// Link returns the console URL that redeems a sign-in token. The token is in the fragment, which browsers do not send
// to servers.
func Link(console string, token iam.Secret) string { return console + linkPage + "#" + token.Reveal() }

type keys struct {
	AccessKeyID     string `json:"accessKeyId"`
	SecretAccessKey string `json:"secretAccessKey"`
	SessionToken    string `json:"sessionToken"`
}

func keysOf(c *iam.Credential) keys {
	return keys{c.Principal.AccessKeyID, c.Secret.Reveal(), c.SessionToken.Reveal()}
}

// session is the result of every way of signing in.
type session struct {
	keys
	Expiration time.Time `json:"expiration"`
	ARN        string    `json:"arn"`
	MustEnrol  bool      `json:"mustEnrol,omitempty"`
}

// private returns a response that no cache may keep.
func private(body any) *awsjson.Reply {
	return &awsjson.Reply{Header: map[string]string{"Cache-Control": "no-store"}, JSON: body}
}

// signedIn returns the response to a sign-in, and names the caller of an unsigned request for the audit log.
func signedIn(r *awsjson.Request, c iam.Credential, err error) (*awsjson.Reply, error) {
	if err != nil {
		return nil, err
	}
	if r.Who.AccessKeyID == "" {
		r.Who = c.Principal
	}
	return private(session{keysOf(&c), c.Expires.UTC(), c.Principal.ARN, c.Principal.MustEnrol()}), nil
}

type keyRequest struct {
	TokenCode string `check:"max=6"`
}

func (s *service) byAccessKey(ctx context.Context, r *awsjson.Request, in *keyRequest) (*awsjson.Reply, error) {
	c, err := s.iam.SignIns.WithKey(ctx, r.Who, iam.NewSecret(in.TokenCode))
	return signedIn(r, c, err)
}

type passwordRequest struct {
	// A cross-site page cannot send this content type without a CORS preflight, so it cannot use up the sign-in
	// attempts allowed for its visitor's IP address.
	ContentType string `json:"-" in:"header=Content-Type" check:"required,enum=application/json"`
	Account     string `check:"required,max=63"`
	UserName    string `check:"required,max=64"`
	Password    string `check:"required,max=128"`
	NewPassword string `check:"max=128"`
	TokenCode   string `check:"max=6"`
}

func (s *service) byPassword(ctx context.Context, r *awsjson.Request, in *passwordRequest) (*awsjson.Reply, error) {
	if err := r.Origin.RefuseIfExposed("A password"); err != nil {
		// Keep the unverified name, which may be a password, out of the audit log.
		in.UserName = ""
		return nil, err
	}
	c, who, err := s.iam.SignIns.WithPassword(ctx, iam.PasswordSignIn{
		Account: in.Account, User: in.UserName, Password: iam.NewSecret(in.Password),
		NewPassword: iam.NewSecret(in.NewPassword), Code: iam.NewSecret(in.TokenCode), Source: r.Source(),
		ContextKeys: r,
	})
	r.Who = who
	if who.UserName == "" { // as in AWS, do not log an unknown user name: it may be a password
		r.Who.UserName, in.UserName = "HIDDEN_DUE_TO_SECURITY_REASONS", ""
	}
	return signedIn(r, c, err)
}

type linkRequest struct {
	Token     string `check:"required,max=128"`
	TokenCode string `check:"max=6"`
}

func (s *service) byLink(ctx context.Context, r *awsjson.Request, in *linkRequest) (*awsjson.Reply, error) {
	c, err := s.iam.SignIns.WithLink(ctx, iam.NewSecret(in.Token), iam.NewSecret(in.TokenCode))
	return signedIn(r, c, err)
}

// consoleOf returns the URL of the console for a request.
func (s *service) consoleOf(r *awsjson.Request) (string, error) {
	if console := s.console(r.Host()); console != "" {
		return console, nil
	}
	return "", errs.New(errs.NotFound, iam.NoSuchEntity, "This server has no console: see --console-listen.")
}

func (s *service) createLink(ctx context.Context, r *awsjson.Request, _ *awsjson.None) (*awsjson.Reply, error) {
	console, err := s.consoleOf(r)
	if err != nil {
		return nil, err
	}
	token, err := s.iam.SignIns.CreateLink(ctx, r.Who)
	return private(map[string]any{
		"secretUrl": Link(console, token), "expiresIn": int(iam.LinkLifetime.Seconds()),
	}), err
}

func (s *service) signOut(ctx context.Context, r *awsjson.Request, _ *awsjson.None) (awsjson.None, error) {
	return awsjson.None{}, s.iam.SignIns.SignOut(ctx, r.Who)
}

// noPermissionRequired is the authorization step of every sign-in action. It requires no IAM permission, because each
// action verifies its own credentials.
func noPermissionRequired[In any](_ context.Context, r *awsjson.Request, _ In) (*awsjson.Request, error) {
	r.RequireNothing()
	return r, nil
}
