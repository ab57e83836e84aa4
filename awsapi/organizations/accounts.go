// Package organizations implements the AWS Organizations actions that create, list and close accounts. A server has one
// organization: the account of its root manages the accounts that were created here. Member accounts learn nothing
// about each other, and the accounts that the operator creates for tenants are not members.
package organizations

import (
	"cmp"
	"context"
	"regexp"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/organizations/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

const invalidInput = "InvalidInputException"

var (
	emailAddress = regexp.MustCompile(`^[^\s@]+@[^\s@]+\.[^\s@]+$`)
	roleName     = regexp.MustCompile(`^[\w+=,.@-]{0,64}$`)
)

type service struct {
	iam        *iam.Service
	management string // account
	id         string // ID of the organization
}

// New returns the Organizations front end.
func New(c awshttp.Config) (awshttp.Service, error) {
	_, root := c.IAM.Root()
	s := &service{c.IAM, root.Principal.AccountID, c.IAM.Organization(root.Principal.AccountID)}
	return awsjson.New(c, awsjson.API{Model: model.Service(), Invalid: invalidInput, Actions: map[string]awsjson.Action{
		"DescribeOrganization":        awsjson.Do(awsjson.OnAccount, s.describeOrganization),
		"CreateAccount":               onOrganization(s, s.createAccount),
		"DescribeCreateAccountStatus": onOrganization(s, s.describeCreateAccountStatus),
		"DescribeAccount":             onMember(s, s.describeAccount),
		"ListAccounts":                onOrganization(s, s.listAccounts),
		"CloseAccount":                onMember(s, s.closeAccount),
	}})
}

// require refuses a caller outside of the management account, and requires the action on a resource.
func (s *service) require(r *awsjson.Request, resource string) error {
	if r.Who.AccountID != s.management {
		return errs.New(errs.Denied, awsjson.AccessDenied, "You don't have permissions to access this resource.")
	}
	if r.Origin.Exposed && (strings.HasSuffix(r.Action, ":CreateAccount") || strings.HasSuffix(r.Action,
		":CloseAccount")) {
		return errs.New(errs.Denied, awsjson.AccessDenied, "%s %s", r.Action, httpd.NeedsTLS)
	}
	r.Require(iam.Request{Resource: resource})
	return nil
}

// onOrganization builds an action of the management account without resource-level permissions.
func onOrganization[In, Out any](
	s *service, perform func(context.Context, *awsjson.Request, In) (Out, error),
) awsjson.Action {
	return awsjson.Do(func(_ context.Context, r *awsjson.Request, _ In) (*awsjson.Request, error) {
		return r, s.require(r, "*")
	}, perform)
}

// onMember builds an action that operates on the account named by the AccountId parameter.
func onMember[In, Out any](s *service, perform func(context.Context, iam.Account, In) (Out, error)) awsjson.Action {
	return awsjson.Do(func(ctx context.Context, r *awsjson.Request, in In) (iam.Account, error) {
		return s.account(ctx, r, awshttp.Text(in, "AccountId"))
	}, perform)
}

// member returns an account of the organization. For another account it returns the error passed as absent.
func (s *service) member(ctx context.Context, id string, absent error) (iam.Account, error) {
	if is, err := s.iam.InOrganization(ctx, id); !is {
		return iam.Account{}, cmp.Or(err, absent)
	}
	return s.iam.Account(ctx, id)
}

func (s *service) arn(kind string) string {
	return "arn:aws:organizations::" + s.management + ":" + kind + "/" + s.id
}

func (s *service) accountARN(id string) string { return s.arn("account") + "/" + id }

// refusal returns an exception that has the field Reason.
func refusal(exception errs.Reason, reason, message string) error {
	return &errs.E{Kind: errs.Invalid, Reason: exception, Msg: message, Detail: map[string]string{"Reason": reason}}
}

func (s *service) describeOrganization(
	ctx context.Context, r *awsjson.Request, _ *model.DescribeOrganizationRequest,
) (*model.DescribeOrganizationResponse, error) {
	if is, err := s.iam.InOrganization(ctx, r.Who.AccountID); !is {
		return nil, cmp.Or[error](err,
			errs.New(errs.Invalid, "AWSOrganizationsNotInUseException",
				"Your account is not a member of an organization."))
	}
	return &model.DescribeOrganizationResponse{Organization: &model.Organization{
		Id: &s.id, Arn: new(s.arn("organization")), MasterAccountId: &s.management,
		MasterAccountArn: new(s.accountARN(s.management)),
		// This is the feature set without service control policies.
		FeatureSet: new("CONSOLIDATED_BILLING"), AvailablePolicyTypes: []model.PolicyTypeSummary{},
	}}, nil
}

// A request to create an account is complete before its response is sent, so the request need not be stored: its id
// encodes the outcome.
const (
	requestPrefix = "car-" // followed by the account ID
	emailExists   = requestPrefix + "emailalreadyexists"
)

func (s *service) createAccount(
	ctx context.Context, r *awsjson.Request, in *model.CreateAccountRequest,
) (*model.CreateAccountResponse, error) {
	pattern := refusal(invalidInput, "INVALID_PATTERN",
		"You provided a value that does not match the required pattern.")
	role := opt.Value(in.RoleName)
	if !emailAddress.MatchString(in.Email) || !roleName.MatchString(role) {
		return nil, pattern
	}
	a, err := s.iam.CreateAccount(ctx, in.AccountName, in.Email, cmp.Or(role, "OrganizationAccountAccessRole"))
	if err == nil {
		return s.status(ctx, requestPrefix+a.ID)
	}
	switch errs.KindOf(err) {
	case errs.Exists:
		return s.status(ctx, emailExists)
	case errs.Invalid:
		err = pattern
	case errs.Limit:
		err = refusal("ConstraintViolationException", "ACCOUNT_NUMBER_LIMIT_EXCEEDED",
			"You have exceeded the allowed number of AWS accounts.")
	}
	return nil, err
}

func (s *service) describeCreateAccountStatus(
	ctx context.Context, r *awsjson.Request, in *model.DescribeCreateAccountStatusRequest,
) (*model.DescribeCreateAccountStatusResponse, error) {
	out, err := s.status(ctx, *in.CreateAccountRequestId)
	return (*model.DescribeCreateAccountStatusResponse)(out), err
}

func (s *service) status(ctx context.Context, id string) (*model.CreateAccountResponse, error) {
	if id == emailExists {
		return &model.CreateAccountResponse{CreateAccountStatus: &model.CreateAccountStatus{
			Id: &id, State: new("FAILED"), FailureReason: new("EMAIL_ALREADY_EXISTS"),
		}}, nil
	}
	a, err := s.member(ctx, strings.TrimPrefix(id, requestPrefix),
		errs.New(errs.NotFound, "CreateAccountStatusNotFoundException",
			"You specified a create account request that doesn't exist."))
	if err != nil {
		return nil, err
	}
	return &model.CreateAccountResponse{CreateAccountStatus: &model.CreateAccountStatus{
		Id: &id, State: new("SUCCEEDED"), AccountId: &a.ID, AccountName: &a.DisplayName,
		RequestedTimestamp: awsjson.Seconds(a.Created), CompletedTimestamp: awsjson.Seconds(a.Created),
	}}, nil
}

// account returns an account, and requires the action on it.
func (s *service) account(ctx context.Context, r *awsjson.Request, id string) (iam.Account, error) {
	if err := s.require(r, s.accountARN(id)); err != nil {
		return iam.Account{}, err
	}
	return s.member(ctx, id,
		errs.New(errs.NotFound, "AccountNotFoundException", "You specified an account that doesn't exist."))
}

func (s *service) encodeAccount(a iam.Account) model.Account {
	m := model.Account{
		Id: &a.ID, Arn: new(s.accountARN(a.ID)), Name: &a.DisplayName, Email: &a.Email, Status: new("ACTIVE"),
		State: new("ACTIVE"), JoinedMethod: new("CREATED"), JoinedTimestamp: awsjson.Seconds(a.Created),
	}
	if a.Closed {
		m.Status, m.State = new("SUSPENDED"), new("CLOSED")
	}
	return m
}

func (s *service) describeAccount(
	ctx context.Context, a iam.Account, in *model.DescribeAccountRequest,
) (*model.DescribeAccountResponse, error) {
	return &model.DescribeAccountResponse{Account: new(s.encodeAccount(a))}, nil
}

func (s *service) listAccounts(
	ctx context.Context, r *awsjson.Request, in *model.ListAccountsRequest,
) (*model.ListAccountsResponse, error) {
	p, err := awshttp.NewPager[model.Account]("", opt.Value(in.NextToken), opt.Or(in.MaxResults, 20),
		refusal(invalidInput, "INVALID_NEXT_TOKEN", "You specified an invalid value for nextToken."))
	if err != nil {
		return nil, err
	}
	for a, err := range s.iam.Accounts(ctx, p.After) {
		if err != nil {
			return nil, err
		}
		member, err := s.iam.InOrganization(ctx, a.ID)
		if err != nil {
			return nil, err
		}
		if member && !p.Add(s.encodeAccount(a), a.ID) {
			break
		}
	}
	return &model.ListAccountsResponse{Accounts: p.Items, NextToken: p.Next}, nil
}

func (s *service) closeAccount(
	ctx context.Context, a iam.Account, in *model.CloseAccountRequest,
) (none awsjson.None, _ error) {
	switch {
	case a.Closed:
		return none, errs.New(errs.Conflict, "AccountAlreadyClosedException",
			"You attempted to close an account that is already closed.")
	case a.ID == s.management:
		return none, refusal("ConstraintViolationException", "CANNOT_CLOSE_MANAGEMENT_ACCOUNT",
			"The management account cannot be closed.")
	}
	return none, s.iam.SetClosed(ctx, *in.AccountId, true)
}
