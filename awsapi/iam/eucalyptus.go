package iam

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/bundle"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// This file implements the IAM dialect that Eucalyptus clients use. docs/reference/eucalyptus.md describes that
// dialect.

// eucalyptusActions returns the actions that AWS's model does not have.
func (s *server) eucalyptusActions() map[string]action {
	return map[string]action{
		"CreateAccount":            handle(s.createAccount, "*"),
		"ListAccounts":             handle(s.listAccounts, "*"),
		"CreateSigningCertificate": handle(s.createSigningCertificate, "user"),
	}
}

// eucalyptusPath is the IAM path in Eucalyptus.
const eucalyptusPath = "/services/Euare"

// translatePolicy converts a policy document if the request is meant for Eucalyptus.
func (c *call) translatePolicy(document string) (string, error) {
	if !strings.HasPrefix(c.UserAgent, "euca2ools/") && !strings.HasPrefix(c.Path, eucalyptusPath) {
		return document, nil
	}
	kind := policy.Identity
	if c.Action == "CreateRole" || c.Action == "UpdateAssumeRolePolicy" {
		kind = policy.Trust
	}
	translated, err := policy.Translation{Region: c.region}.Translate(document, kind)
	if err != nil {
		return document, iam.MalformedDocument(err)
	}
	return translated, nil
}

// translate renames euca2ools parameters to their IAM names, and drops options that have no effect on the server.
func (c *call) translate(name, value string) (string, string) {
	switch {
	case value == "false" && (name == "IsRecursive" || name == "ShowExtra"),
		name == "verbose" && c.Action == "UpdateAssumeRolePolicy":
		// An empty name drops the parameter.
		name = ""
	case strings.HasPrefix(name, "ClientIdList."):
		name = strings.Replace(name, "Id", "ID", 1)
	}
	return name, value
}

// Decode translates Eucalyptus parameters and policy documents, and then decodes the request. Every action also accepts
// DelegateAccount.
func (c *call) Decode(read func(*query.Decoder, *query.Node)) error {
	var untranslated error
	err := c.Translate(func(name, value string) (string, string) {
		if (name == "PolicyDocument" || name == "AssumeRolePolicyDocument") && untranslated == nil {
			value, untranslated = c.translatePolicy(value)
		}
		return c.translate(name, value)
	})
	if err := cmp.Or(err, untranslated); err != nil {
		return err
	}
	return c.Request.Decode(func(d *query.Decoder, n *query.Node) {
		read(d, n)
		d.Sized(n, "DelegateAccount", 1, 64)
	})
}

func (c *call) requireServerRoot(what string) error {
	if _, root := c.iam.Root(); !c.Who.Root || c.Who.Temporary() || c.Account() != root.Principal.AccountID {
		return errs.New(errs.Denied, iam.AccessDenied, "Only the server's root user may use %s.", what)
	}
	if c.Origin.Guest {
		return errs.New(errs.Denied, iam.AccessDenied, "A VPC endpoint does not serve %s.", what)
	}
	if !c.remoteAdmin {
		return errs.New(errs.Denied, iam.AccessDenied, "%s is turned off by --remote-admin=false.", what)
	}
	return c.Origin.RefuseIfExposed(what)
}

// delegate runs the call as the root user of the account that DelegateAccount names by its id or its alias. The audit
// logs of both accounts name the real caller.
func (c *call) delegate(ctx context.Context) error {
	name := c.Input().Get("DelegateAccount")
	if name == "" {
		return nil
	}
	if err := c.requireServerRoot("DelegateAccount"); err != nil {
		return err
	}
	if !c.delegation {
		return errs.New(errs.Denied, iam.AccessDenied, "DelegateAccount needs a server with --delegate-accounts.")
	}
	var root iam.Principal
	a, err := c.iam.FindAccount(ctx, name)
	if err == nil {
		var users []iam.Principal
		users, err = c.iam.Principals(ctx, a.ID)
		if i := slices.IndexFunc(users, func(p iam.Principal) bool { return p.Root }); i >= 0 {
			root = users[i]
		}
	}
	if errors.Is(err, iam.ErrUnreadable) {
		return err
	} else if !root.Root {
		return errs.New(errs.NotFound, "NoSuchEntity", "The account %s cannot be found.", name)
	}
	// This copies the audit record to the target account. The original request keeps the real caller.
	c.Who.Owners.Add(a.ID)
	delegated := *c.Request
	delegated.Who, c.Request = root, &delegated
	return nil
}

// encoder is a result that has no type in the API model.
type encoder func(*queryxml.Writer)

// EncodeXML writes the result.
func (e encoder) EncodeXML(w *queryxml.Writer) { e(w) }

type createAccountRequest struct{ name string }

// DecodeQuery reads the parameters.
func (r *createAccountRequest) DecodeQuery(d *query.Decoder, n *query.Node) {
	r.name = val(d.String(n, "AccountName"))
}

func (s *server) createAccount(ctx context.Context, c *call, in *createAccountRequest) (*encoder, error) {
	if err := c.requireServerRoot(c.Action); err != nil {
		return nil, err
	}
	a, err := s.iam.CreateTenant(ctx, in.name)
	return new(encoder(func(w *queryxml.Writer) { encodeAccount(w, "Account", a) })), err
}

func encodeAccount(w *queryxml.Writer, element string, a iam.Account) {
	w.Open(element)
	w.Text("AccountName", cmp.Or(a.Alias, a.ID))
	w.Text("AccountId", a.ID)
	w.Close(element)
}

type listAccountsRequest struct{}

// DecodeQuery reads the parameters, of which there are none.
func (*listAccountsRequest) DecodeQuery(*query.Decoder, *query.Node) {}

func (s *server) listAccounts(ctx context.Context, c *call, _ *listAccountsRequest) (*encoder, error) {
	if err := c.requireServerRoot(c.Action); err != nil {
		return nil, err
	}
	var all []iam.Account
	for a, err := range s.iam.Accounts(ctx, "") {
		if err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return new(encoder(func(w *queryxml.Writer) {
		w.Open("Accounts")
		for _, a := range all {
			encodeAccount(w, "member", a)
		}
		w.Close("Accounts")
	})), nil
}

type createCertificateRequest struct{}

// DecodeQuery reads the name of the user, which authorization resolves.
func (*createCertificateRequest) DecodeQuery(d *query.Decoder, n *query.Node) {
	d.Sized(n, "UserName", 1, 128)
}

// createSigningCertificate gives a user a new certificate, and returns the private key, which is not stored.
func (s *server) createSigningCertificate(ctx context.Context, c *call, _ *createCertificateRequest) (*encoder, error) {
	// Also require UploadSigningCertificate, since that is the action that policies written for AWS deny.
	if err := c.authorize(ctx, "UploadSigningCertificate", c.authorized.Resource); err != nil {
		return nil, err
	}
	var key string
	k, err := s.iam.Certificates.CreateSigningCertificate(ctx, c.target, func() (certificate string, err error) {
		certificate, key, err = bundle.NewCertificate(c.target.Name)
		return certificate, err
	})
	return new(encoder(func(w *queryxml.Writer) {
		w.Open("Certificate")
		new(c.encodeSigningCertificate(k)).EncodeXML(w)
		w.Text("PrivateKey", key)
		w.Close("Certificate")
	})), err
}
