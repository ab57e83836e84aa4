package signin

import (
	"context"
	"regexp"

	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// origin matches the origin of a console. This checks only syntax: the OIDC provider restricts where it sends
// authorization codes.
var origin = regexp.MustCompile(`^https?://[\w.:\[\]-]+$`)

type startRequest struct {
	Account string `check:"required,max=63"`
	Origin  string `check:"required,max=300"`
}

func (s *service) startWithProvider(ctx context.Context, _ *awsjson.Request, in *startRequest) (*awsjson.Reply, error) {
	if !origin.MatchString(in.Origin) {
		return nil, errs.New(errs.Invalid, iam.ValidationError, "The origin must have the form https://HOST:PORT.")
	}
	to, err := s.iam.SignIns.StartWithProvider(ctx, in.Account, in.Origin+callbackPage)
	return private(map[string]string{"url": to.URL, "flowToken": to.Token.Reveal()}), err
}

type rolesRequest struct {
	ContentType string `json:"-" in:"header=Content-Type" check:"required,enum=application/json"` // see passwordRequest
	FlowToken   string `check:"required,max=4096"`
	RedirectURI string `check:"required,max=2048"`
	State       string `check:"required,max=128"`
	Code        string `check:"required,max=4096"`
}

func (s *service) rolesOfCode(ctx context.Context, r *awsjson.Request, in *rolesRequest) (*awsjson.Reply, error) {
	roles, token, account, err := s.iam.SignIns.RolesOfCode(ctx, iam.ProviderResponse{
		Token: iam.NewSecret(in.FlowToken), RedirectURI: in.RedirectURI, State: in.State, Code: iam.NewSecret(in.Code),
		Source: r.Source(), Context: r.Conditions(),
	})
	// The request is unsigned, so set the account whose audit log records it.
	r.Who.AccountID = account
	return private(map[string]any{"roles": roles, "identityToken": token.Reveal()}), err
}

type providerRequest struct {
	IdentityToken string `check:"required,max=32768"`
	RoleArn       string `check:"required,max=2048"`
}

func (s *service) byProvider(ctx context.Context, r *awsjson.Request, in *providerRequest) (*awsjson.Reply, error) {
	c, account, err := s.iam.SignIns.WithProvider(ctx, iam.NewSecret(in.IdentityToken), in.RoleArn, r.Conditions())
	r.Who.AccountID = account
	return signedIn(r, c, err)
}
