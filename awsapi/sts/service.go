// Package sts implements the STS actions. An action is a typed function and an entry in open's table. core/identity/iam
// decides who gets a session, because policies of other accounts may allow it.
package sts

import (
	"context"
	"encoding/json"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/sts/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

type server struct {
	iam    *iam.Service
	region string
}

type call = queryserver.Request

// Service returns STS.
func Service() awsapi.Service { return awsapi.Service{Open: open} }

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &server{iam: env.IAM, region: env.Region}
	anybody := func(context.Context, *call) error { return nil }
	actions := map[string]func(context.Context, *call) (queryserver.Result, error){
		"AssumeRole":                 queryserver.Handler(anybody, s.assumeRole),
		"AssumeRoleWithWebIdentity":  queryserver.Handler(anybody, s.assumeRoleWithWebIdentity),
		"GetSessionToken":            queryserver.Handler(anybody, s.getSessionToken),
		"GetFederationToken":         queryserver.Handler(anybody, s.getFederationToken),
		"DecodeAuthorizationMessage": queryserver.Handler(s.authorize, s.decodeAuthorizationMessage),
		"GetAccessKeyInfo":           queryserver.Handler(s.authorize, s.getAccessKeyInfo),
		"GetCallerIdentity":          queryserver.Handler(anybody, s.getCallerIdentity),
	}
	run := func(ctx context.Context, c *call) (queryserver.Result, error) {
		// This matches credentials from GetSessionToken and GetFederationToken; the latter have no UserName.
		if c.Who.Temporary() && c.Who.RoleName == "" && !c.Who.SignedIn() && c.Action != "GetCallerIdentity" &&
			(c.Action != "AssumeRole" || c.Who.UserName == "") {
			// Federated users may only ask who they are. Sessions of users may also assume roles.
			return nil, errs.New(errs.Denied, iam.AccessDenied, "Cannot call %s with session credentials", c.Action)
		}
		if a, ok := actions[c.Action]; ok {
			return a(ctx, c)
		}
		return nil, queryerr.New(queryerr.InvalidAction, "The action %s is not supported by this server.", c.Action)
	}
	return queryserver.New(env.Config, queryserver.Service{
		Name: "STS", Version: "2011-06-15", Actions: model.Actions(), Run: run,
		Paths:    []string{"/services/Tokens"},                                // for compatibility with Eucalyptus
		Unsigned: []string{"AssumeRoleWithWebIdentity", "AssumeRoleWithSAML"}, // run reports SAML as unsupported
	})
}

func (s *server) getCallerIdentity(
	_ context.Context, c *call, _ *model.GetCallerIdentityRequest,
) (*model.GetCallerIdentityResponse, error) {
	return &model.GetCallerIdentityResponse{Arn: &c.Who.ARN, UserId: &c.Who.UserID, Account: &c.Who.AccountID}, nil
}

// authorize returns an error if the policies of the caller do not allow an action that has no resource.
func (s *server) authorize(ctx context.Context, c *call) error {
	return s.iam.Authorize(ctx, iam.Request{
		Principal: c.Who, Action: "sts:" + c.Action, Resource: "*", Context: c.ConditionKeys(s.region),
	})
}

func (s *server) getAccessKeyInfo(
	ctx context.Context, _ *call, in *model.GetAccessKeyInfoRequest,
) (*model.GetAccessKeyInfoResponse, error) {
	account, err := s.iam.AccountOfKey(ctx, *in.AccessKeyId)
	return &model.GetAccessKeyInfoResponse{Account: &account}, err
}

// decodeAuthorizationMessage decodes an authorization failure message, which must be about a principal of the caller's
// account.
func (s *server) decodeAuthorizationMessage(
	_ context.Context, c *call, in *model.DecodeAuthorizationMessageRequest,
) (*model.DecodeAuthorizationMessageResponse, error) {
	text, err := s.iam.OpenMessage(*in.EncodedMessage)
	if err != nil {
		return nil, err
	}
	var m struct {
		Context struct{ Principal struct{ ARN string } }
	}
	err = json.Unmarshal(text, &m)
	if account, _ := iam.SplitARN(m.Context.Principal.ARN); err != nil || account != c.Account() {
		return nil, errs.New(errs.Invalid, iam.InvalidMessage, "The message is not about this account.")
	}
	return &model.DecodeAuthorizationMessageResponse{DecodedMessage: new(string(text))}, nil
}
