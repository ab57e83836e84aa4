package elbv2

import (
	"cmp"
	"math"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const authenticateOIDC, validateJWT = "authenticate-oidc", "jwt-validation"

// takeAuthentication decodes a rule's OIDC or JWT action, if any, which must come first, and returns the remaining
// actions. It also sets the rule's client secret.
func takeAuthentication(
	c *call, rule *balancer.Rule, all []model.Action,
) (first balancer.Action, others []model.Action, err error) {
	all = slices.SortedStableFunc(slices.Values(all), func(a, b model.Action) int {
		return cmp.Compare(opt.Or(a.Order, math.MaxInt), opt.Or(b.Order, math.MaxInt))
	})
	for i, in := range all {
		switch t := *in.Type; {
		case (in.AuthenticateOidcConfig != nil) != (t == authenticateOIDC),
			(in.JwtValidationConfig != nil) != (t == validateJWT):
			err = balancer.Invalid("An action of type '%s' needs the configuration of that type, and no other", t)
		case t != authenticateOIDC && t != validateJWT:
			others = append(others, in)
		case i > 0 || len(all) == 1:
			err = balancer.Refuse("InvalidLoadBalancerAction",
				"An action of type '%s' must come first, and be followed by 'forward', 'redirect' or 'fixed-response'", t)
		case t == authenticateOIDC:
			first.OIDC, err = decodeOIDC(c, rule, in)
		default:
			j := in.JwtValidationConfig
			first.JWT = &balancer.JWT{Issuer: *j.Issuer, KeysURL: *j.JwksEndpoint, Order: opt.Value(in.Order)}
			for _, claim := range j.AdditionalClaims {
				first.JWT.Claims = append(first.JWT.Claims,
					balancer.Claim{Name: *claim.Name, Format: *claim.Format, Values: claim.Values})
			}
		}
		if err != nil {
			return first, nil, err
		}
	}
	if first.OIDC == nil {
		rule.SealedSecret = nil
	}
	return first, others, nil
}

func decodeOIDC(c *call, rule *balancer.Rule, action model.Action) (_ *balancer.OIDC, err error) {
	in := action.AuthenticateOidcConfig
	switch secret, keep := opt.Value(in.ClientSecret), opt.Value(in.UseExistingClientSecret); {
	case !keep:
		err = c.SetClientSecret(c.Resource.Balancer, rule, iam.NewSecret(secret))
	case secret != "" || rule.Action.OIDC == nil || rule.Action.OIDC.TokenURL != *in.TokenEndpoint:
		// Whoever may change the rule could otherwise have the secret sent to a server of their own.
		err = balancer.Invalid("UseExistingClientSecret needs a rule that has a secret for the same token endpoint, " +
			"and no ClientSecret")
	}
	return &balancer.OIDC{
		Issuer: *in.Issuer, AuthorizationURL: *in.AuthorizationEndpoint, TokenURL: *in.TokenEndpoint,
		UserInfoURL: *in.UserInfoEndpoint, ClientID: *in.ClientId, Scope: cmp.Or(opt.Value(in.Scope), "openid"),
		Cookie:         cmp.Or(opt.Value(in.SessionCookieName), "AWSELBAuthSessionCookie"),
		SessionSeconds: opt.Or(in.SessionTimeout, 7*24*3600), Parameters: in.AuthenticationRequestExtraParams,
		Unauthenticated: opt.Or(in.OnUnauthenticatedRequest, "authenticate"), Order: opt.Value(action.Order),
	}, err
}

func encodeAuthentication(a balancer.Action) []model.Action {
	if o := a.OIDC; o != nil {
		return []model.Action{{Type: new(authenticateOIDC), Order: opt.NonZero(o.Order),
			AuthenticateOidcConfig: &model.AuthenticateOidcActionConfig{
				Issuer: &o.Issuer, AuthorizationEndpoint: &o.AuthorizationURL, TokenEndpoint: &o.TokenURL,
				UserInfoEndpoint: &o.UserInfoURL, ClientId: &o.ClientID, Scope: &o.Scope, SessionCookieName: &o.Cookie,
				SessionTimeout: &o.SessionSeconds, AuthenticationRequestExtraParams: o.Parameters,
				OnUnauthenticatedRequest: &o.Unauthenticated,
			}}}
	}
	if j := a.JWT; j != nil {
		out := &model.JwtValidationActionConfig{Issuer: &j.Issuer, JwksEndpoint: &j.KeysURL}
		for _, c := range j.Claims {
			out.AdditionalClaims = append(out.AdditionalClaims,
				model.JwtValidationActionAdditionalClaim{Name: &c.Name, Format: &c.Format, Values: c.Values})
		}
		return []model.Action{{Type: new(validateJWT), Order: opt.NonZero(j.Order), JwtValidationConfig: out}}
	}
	return nil
}
