package kms

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Policy is a valid key policy.
type Policy struct {
	text  string
	doc   *policy.Document
	named map[string]string
}

// NewPolicy validates a key policy. As in AWS, the users and roles that it names must exist.
func NewPolicy(ctx context.Context, users *iam.Service, text string) (Policy, error) {
	doc, err := parsePolicy(text)
	if err == nil {
		err = cmp.Or(doc.CheckARNs(), doc.CheckEnforceable(ctx))
	}
	if err != nil {
		return Policy{}, errs.New(errs.Invalid, MalformedPolicy, "%s", err.Error())
	}
	named, err := users.Named(ctx, doc)
	if err != nil {
		return Policy{}, err
	}
	p := Policy{text, doc, named}
	for _, st := range doc.Statements {
		for _, arn := range st.Principal.AWS {
			// Only users and roles must exist, not accounts (whose ARNs have no slash) or federated users.
			if p.named[arn] == "" && strings.Contains(arn, "/") && !strings.Contains(arn, ":federated-user/") {
				return Policy{}, errs.New(errs.Invalid, MalformedPolicy,
					"Policy contains a statement with one or more invalid principals.")
			}
		}
	}
	return p, nil
}

func parsePolicy(text string) (*policy.Document, error) {
	return policy.ParseLeniently([]byte(text), policy.Resource, policy.Lenience{NoResource: true, SameSids: true})
}

// Apply returns q with p in place of the key's current policy.
func (p Policy) Apply(q iam.Request) iam.Request {
	q.Policy, q.Named, q.PolicyRequired = p.doc, p.named, true
	return q
}

// PutPolicy replaces the policy of a key. The zero Policy is the default one.
func (s *Service) PutPolicy(ctx context.Context, of Key, p Policy) error {
	return s.update(ctx, of, func(k *key) error {
		k.Policy, k.Named = p.text, p.named
		return nil
	})
}

// Policy returns the policy of the key in JSON.
func (k *Key) Policy() string { return k.key.policyText(k.region) }

// policyText returns the policy that a client has set, or the default policy. The default policy delegates decisions
// about a client's key to the IAM policies of its account.
func (k *keyRecord) policyText(region string) string {
	const (
		document = `{"Version":"2012-10-17","Id":%q,"Statement":[%s]}`
		account  = `{"Sid":%q,"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::%s:root"},"Action":%s,"Resource":"*"}`
		through  = `,{"Sid":"Allow access through the service","Effect":"Allow","Principal":{"AWS":"*"},` +
			`"Action":["kms:Encrypt","kms:Decrypt","kms:ReEncrypt*","kms:GenerateDataKey*","kms:CreateGrant","kms:DescribeKey"],` +
			`"Resource":"*","Condition":{"StringEquals":{%s}}}`
	)
	switch {
	case k.Policy != "":
		return k.Policy
	case k.Managed:
		service := "s3"
		for _, alias := range k.Aliases {
			service = cmp.Or(managedAliases[alias], service)
		}
		return fmt.Sprintf(document, "auto-"+service,
			fmt.Sprintf(account, "Allow direct access to key metadata to the account", k.Account,
				`["kms:Describe*","kms:Get*","kms:List*"]`)+
				fmt.Sprintf(through,
					fmt.Sprintf(`"kms:CallerAccount":%q,"kms:ViaService":%q`, k.Account, viaService(service, region))))
	}
	statements := fmt.Sprintf(account, "Enable IAM User Permissions", k.Account, `"kms:*"`)
	if k.Shared {
		statements += fmt.Sprintf(through,
			fmt.Sprintf(`"kms:ViaService":[%q,%q]`, viaService("s3", region), viaService("ec2", region)))
	}
	return fmt.Sprintf(document, "key-default-1", statements)
}

func viaService(service, region string) string { return service + "." + region + ".amazonaws.com" }

// AuthorizeService authorizes a use of the key through a service. The managed keys of the principal's account, and a
// shared key until it is given a policy, need no statement that allows the use. A statement that denies it applies to
// all keys.
func (k *Key) AuthorizeService(ctx context.Context, authorize func(context.Context, iam.Request) error, u Use) error {
	open := k.Managed && k.Account == u.Principal.AccountID || k.Shared && k.key.Policy == ""
	if open && u.Principal.Root {
		return nil
	}
	q := k.Request(u)
	if open {
		q.Principal.Owners = nil // keeps a tolerated implicit deny out of the audit log
	}
	err := authorize(ctx, q)
	if d := iam.DenialOf(err); open && d != nil && !d.Explicit {
		return nil
	}
	return err
}

// Use describes a requested operation on a key.
type Use struct {
	Principal *iam.Principal
	Action    string // "kms:Decrypt"
	// The service that acts for the principal, "s3" or "ec2"; empty for a direct request.
	Via         string
	Algorithm   string              // algorithm of a cryptographic operation; empty means Symmetric
	Context     map[string]string   // encryption context
	Grant       *Grant              // the grant that kms:CreateGrant would create
	ContextKeys map[string][]string // further condition keys, in lower case
}

func (u *Use) operation() string { return strings.TrimPrefix(u.Action, "kms:") }
func (u *Use) algorithm() string { return cmp.Or(u.Algorithm, Symmetric) }

// Request returns the authorization request for a use, for package iam. The key's policy or one of its grants must
// allow the use, even for the root of the key's account.
func (k *Key) Request(u Use) iam.Request {
	q := Policy{doc: k.key.policy, named: k.key.Named}.Apply(iam.Request{
		Principal: *u.Principal, Action: u.Action, Resource: k.ARN, ResourceAccount: k.Account,
		Context: k.conditions(&u), ViaService: u.Via != "",
	})
	for i := range k.key.Grants {
		switch g := &k.key.Grants[i]; {
		case !g.allows(&u):
		case g.Grantee.Is(u.Principal):
			q.Granted = true
		// The grant is for somebody else. In the cases below, it is for the caller's whole account.
		case g.Grantee != AccountGrantee(u.Principal.AccountID):
		case u.Principal.AccountID == k.Account: // a grant to an account takes effect through that account's policies
			q.PolicyRequired = false
		default: // for another account, its own policies must allow the use anyway
			q.Granted = true
		}
	}
	return q
}

// Conditions returns the condition keys that are the same for all keys of a type. multiRegion is the result of
// [Key.MultiRegionType].
func Conditions(who *iam.Principal, t Type, multiRegion string) map[string][]string {
	c := map[string][]string{
		"kms:calleraccount": {who.AccountID}, "kms:keyorigin": {"AWS_KMS"}, "kms:multiregion": {"false"},
		"kms:keyspec": {t.Spec}, "kms:customermasterkeyspec": {t.Spec},
		"kms:keyusage": {t.Usage}, "kms:customermasterkeyusage": {t.Usage},
	}
	if multiRegion != "" {
		c["kms:multiregion"], c["kms:multiregionkeytype"] = []string{"true"}, []string{multiRegion}
	}
	return c
}

func (k *Key) conditions(u *Use) map[string][]string {
	c := Conditions(u.Principal, k.Type, k.MultiRegionType())
	add := func(key, value string) { key = strings.ToLower(key); c[key] = append(c[key], value) }
	switch usageFor(u.operation()) {
	case ForEncryption:
		add("kms:encryptionalgorithm", u.algorithm())
	case ForSignatures:
		add("kms:signingalgorithm", u.algorithm())
	case ForMACs:
		add("kms:macalgorithm", u.algorithm())
	}
	for name, value := range u.Context {
		add("kms:EncryptionContext:"+name, value)
		add("kms:EncryptionContextKeys", name)
	}
	for name, value := range k.key.Tags {
		add("aws:ResourceTag/"+name, value)
	}
	for _, name := range k.Aliases {
		add("kms:ResourceAliases", name)
	}
	if u.Via != "" {
		add("kms:ViaService", viaService(u.Via, k.region))
	}
	maps.Copy(c, u.ContextKeys)
	return c
}

// EachPolicy calls found for the policies of an account's keys. It is for operators and does not authorize.
func (s *Service) EachPolicy(ctx context.Context, account string, found func(string, *policy.Document)) error {
	all, err := s.ListKeys(ctx, account)
	for _, k := range all {
		found(k.ARN, k.key.policy)
	}
	return err
}
