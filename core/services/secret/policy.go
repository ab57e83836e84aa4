package secret

import (
	"cmp"
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Permission builds the IAM authorization request for an action on a secret, with the secret's policy.
func (svc *Service) Permission(s *Secret, keys tags.Conditions) (q iam.Request, err error) {
	q = iam.Request{Resource: svc.ARN(s), ResourceAccount: s.Account, Context: keys, Named: s.Named}
	tags.AddResource(keys, tags.FromMap(s.Tags), "secretsmanager")
	if s.Policy != "" {
		q.Policy, err = policy.Parse([]byte(s.Policy), policy.Resource)
	}
	return q, err
}

// CheckPolicy validates a resource policy. It returns the value for Secret.Named, and whether the policy is public.
func (svc *Service) CheckPolicy(ctx context.Context, text string) (named map[string]string, public bool, _ error) {
	doc, err := policy.Parse([]byte(text), policy.Resource)
	if err == nil {
		err = cmp.Or(doc.CheckARNs(), doc.CheckEnforceable(ctx))
	}
	if err != nil {
		return nil, false, Refuse(MalformedPolicy, "This resource policy contains a syntax error: %s", err.Error())
	}
	if named, err = svc.IAM.Named(ctx, doc); err != nil {
		return nil, false, err
	}
	for _, st := range doc.Statements {
		for _, name := range st.Principal.AWS {
			// Reject users and roles that do not exist. Federated users have no IAM record to look up.
			if named[name] == "" && strings.Contains(name, "/") && !strings.Contains(name, ":federated-user/") {
				return nil, false, Refuse(MalformedPolicy, "This resource policy contains an unsupported principal.")
			}
		}
	}
	return named, doc.Public(), nil
}

// EachPolicy calls found for the policies of an account's secrets. It is for operators and does not authorize.
func (svc *Service) EachPolicy(ctx context.Context, account string, found func(string, *policy.Document)) error {
	return svc.Tables.View(ctx, func(v kv.View) error {
		for row, err := range secrets.List(v, account, table.Range{}) {
			if err != nil {
				return err
			}
			if err := policy.Visit(svc.ARN(row.Record), row.Record.Policy, found); err != nil {
				return err
			}
		}
		return nil
	})
}
