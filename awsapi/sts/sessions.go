package sts

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awsapi/sts/model"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// defaultUserSession is the default session duration for users and federated users, in seconds.
const defaultUserSession = 43200

func (s *server) assumeRole(
	ctx context.Context, c *call, in *model.AssumeRoleRequest,
) (*model.AssumeRoleResponse, error) {
	a, err := s.decodeAssumption(c, in.RoleArn, in.RoleSessionName, in.DurationSeconds)
	if err != nil {
		return nil, err
	}
	a.Code = decodeCode(in.SerialNumber, in.TokenCode)
	if in.ExternalId != nil {
		a.Context["sts:externalid"] = []string{*in.ExternalId}
	}
	a.SessionOptions = decodeOptions(in.Policy, in.PolicyArns, in.Tags)
	a.Transitive, a.SourceIdentity = in.TransitiveTagKeys, or(in.SourceIdentity, "")
	cred, err := s.iam.Sessions.AssumeRole(ctx, a)
	return encodeSession(&cred, a.SessionOptions), err
}

func (s *server) assumeRoleWithWebIdentity(
	ctx context.Context, c *call, in *model.AssumeRoleWithWebIdentityRequest,
) (*model.AssumeRoleWithWebIdentityResponse, error) {
	a, err := s.decodeAssumption(c, in.RoleArn, in.RoleSessionName, in.DurationSeconds)
	if err != nil {
		return nil, err
	}
	a.SessionOptions = decodeOptions(in.Policy, in.PolicyArns, nil)
	cred, who, err := s.iam.Sessions.AssumeRoleWithWebIdentity(ctx, a, iam.NewSecret(*in.WebIdentityToken))
	c.Who = cred.Principal // for the audit log
	out := encodeSession(&cred, a.SessionOptions)
	return &model.AssumeRoleWithWebIdentityResponse{
		Credentials: out.Credentials, AssumedRoleUser: out.AssumedRoleUser, PackedPolicySize: out.PackedPolicySize,
		SourceIdentity: out.SourceIdentity, SubjectFromWebIdentityToken: &who.Subject, Provider: &who.Provider,
		Audience: &who.Audience,
	}, err
}

func (s *server) getSessionToken(
	ctx context.Context, c *call, in *model.GetSessionTokenRequest,
) (*model.GetSessionTokenResponse, error) {
	cred, err := s.iam.Sessions.SessionToken(ctx, c.Who, or(in.DurationSeconds, defaultUserSession),
		decodeCode(in.SerialNumber, in.TokenCode))
	return &model.GetSessionTokenResponse{Credentials: encodeCredentials(&cred)}, err
}

func (s *server) getFederationToken(
	ctx context.Context, c *call, in *model.GetFederationTokenRequest,
) (*model.GetFederationTokenResponse, error) {
	o := decodeOptions(in.Policy, in.PolicyArns, in.Tags)
	cred, err := s.iam.Sessions.FederationToken(ctx, c.Who, *in.Name, or(in.DurationSeconds, defaultUserSession), o,
		c.ConditionKeys(s.region))
	user := &model.FederatedUser{FederatedUserId: &cred.Principal.UserID, Arn: &cred.Principal.ARN}
	return &model.GetFederationTokenResponse{
		Credentials: encodeCredentials(&cred), FederatedUser: user, PackedPolicySize: new(cred.Utilization()),
	}, err
}

func decodeCode(serial, code *string) iam.Code {
	return iam.Code{Serial: or(serial, ""), Token: iam.NewSecret(or(code, ""))}
}

// or returns what p points to, or the default.
func or[T any](p *T, byDefault T) T { return *cmp.Or(p, &byDefault) }

func (s *server) decodeAssumption(c *call, role, name *string, seconds *int) (a iam.AssumeRole, err error) {
	if account, _ := iam.SplitARN(*role); iam.CheckAccountID(account) != nil {
		return a, queryerr.New(queryerr.ValidationError, "%s is invalid", errs.Clip(*role))
	}
	if name == nil {
		return a, queryerr.New(queryerr.ValidationError, "1 validation error detected: "+
			"Value null at 'roleSessionName' failed to satisfy constraint: Member must not be null")
	}
	return iam.AssumeRole{
		Principal: c.Who, Role: *role, Session: *name, Seconds: or(seconds, iam.DefaultSession),
		Context: c.ConditionKeys(s.region),
	}, nil
}

func decodeOptions(inline *string, managed []model.PolicyDescriptorType, tags []model.Tag) iam.SessionOptions {
	o := iam.SessionOptions{Policy: or(inline, "")}
	for _, p := range managed {
		o.PolicyARNs = append(o.PolicyARNs, or(p.Arn, ""))
	}
	for _, t := range tags {
		o.Tags = append(o.Tags, iam.Tag{Key: *t.Key, Value: *t.Value})
	}
	return o
}

func encodeSession(c *iam.Credential, o iam.SessionOptions) *model.AssumeRoleResponse {
	p := &c.Principal
	out := &model.AssumeRoleResponse{
		Credentials:     encodeCredentials(c),
		AssumedRoleUser: &model.AssumedRoleUser{AssumedRoleId: &p.UserID, Arn: &p.ARN},
	}
	if o.Policy != "" || o.PolicyARNs != nil || o.Tags != nil {
		out.PackedPolicySize = new(c.Utilization())
	}
	if id := p.SourceIdentity(); id != "" {
		out.SourceIdentity = &id
	}
	return out
}

func encodeCredentials(c *iam.Credential) *model.Credentials {
	return &model.Credentials{
		AccessKeyId: &c.Principal.AccessKeyID, SecretAccessKey: new(c.Secret.Reveal()),
		SessionToken: new(c.SessionToken.Reveal()), Expiration: &c.Expires,
	}
}
