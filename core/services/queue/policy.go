package queue

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Policy is the resource policy of a queue or a topic. The zero value means no policy.
type Policy struct {
	Text  string
	Named map[string]string `json:",omitempty"` // see iam.Service.Named
}

func parsePolicy(text string) (*policy.Document, error) {
	return policy.ParseLeniently([]byte(text), policy.Resource, policy.Lenience{NoResource: true, SameSids: true})
}

// NewPolicy checks a document, which may be empty. The error for a bad one wraps policy.ErrMalformed.
func NewPolicy(ctx context.Context, users *iam.Service, text string) (Policy, error) {
	if text == "" {
		return Policy{}, nil
	}
	doc, err := parsePolicy(text)
	if err == nil {
		err = doc.CheckEnforceable(ctx)
	}
	if err != nil {
		return Policy{}, err
	}
	_, statements := Policy{Text: text}.split()
	for _, s := range statements { // such a statement applies to nothing, which is safe only for an Allow
		if s["Effect"] == "Deny" && s["Resource"] == nil && s["NotResource"] == nil {
			return Policy{}, fmt.Errorf("%w: a Deny needs a Resource", policy.ErrMalformed)
		}
	}
	named, err := users.Named(ctx, doc)
	return Policy{text, named}, err
}

// Permission builds the IAM authorization request for an action on a resource that has this policy and the tags in
// have.
func (p Policy) Permission(
	action, resource string, have map[string]string, given tags.Conditions,
) (r iam.Request, err error) {
	r = iam.Request{Action: action, Resource: resource, Named: p.Named, Context: given, WildcardIncludesServices: true}
	r.ResourceAccount, _ = iam.SplitARN(resource)
	if len(have) > 0 {
		r.Context = maps.Collect(maps.All(given))
		tags.AddResource(r.Context, tags.FromMap(have))
	}
	if p.Text != "" {
		r.Policy, err = parsePolicy(p.Text)
	}
	return r, err
}

// ServicePrincipal returns the principal of an AWS service that sends a message on behalf of account's resource with
// the ARN source.
func ServicePrincipal(account, source string) iam.Principal {
	a, _ := arn.Parse(source)
	name := a.Service + ".amazonaws.com"
	facts := iam.RequestKeys{"aws:sourcearn": {source}, "aws:sourceaccount": {account}, "aws:securetransport": {"true"}}
	if a.Account != "" { // so the default policy of a topic admits alarms, but not buckets, as in AWS
		facts["aws:sourceowner"] = []string{account}
	}
	return iam.Principal{Service: name, UserID: name, ContextKeys: facts, Budget: new(iam.Budget)}
}

type object = map[string]any

// split returns the document's top-level fields and, separately, its statements.
func (p Policy) split() (document object, statements []object) {
	d := json.NewDecoder(strings.NewReader(p.Text))
	d.UseNumber()
	_ = d.Decode(&document) // the text is valid or empty
	for name, value := range document {
		if !strings.EqualFold(name, "Statement") {
			continue
		}
		delete(document, name)
		list, isList := value.([]any)
		if !isList {
			list = []any{value}
		}
		statements = opt.Map(list, func(item any) object { s, _ := item.(object); return s })
	}
	return document, statements
}

// Grant is a statement that AddPermission adds.
type Grant struct {
	Resource          string
	Accounts, Actions []string // the actions have no service prefix
}

// Edit adds a statement with the Sid label, or removes it if g is nil. It reports false, and changes nothing, if the
// label to add exists or the label to remove does not. The other statements stay bound to the same principals.
func (p *Policy) Edit(label string, g *Grant) (bool, error) {
	document, statements := p.split()
	before := len(statements)
	statements = slices.DeleteFunc(statements, func(s object) bool { return s["Sid"] == label })
	if (len(statements) < before) != (g == nil) {
		return false, nil
	}
	if g != nil {
		a, _ := arn.Parse(g.Resource)
		statements = append(statements, object{
			"Sid": label, "Effect": "Allow", "Principal": object{"AWS": oneOrList("arn:aws:iam::%s:root", g.Accounts)},
			"Action": oneOrList(strings.ToUpper(a.Service)+":%s", g.Actions), "Resource": g.Resource,
		})
		if document == nil {
			document = object{"Version": policy.Version2008, "Id": g.Resource + "/SQSDefaultPolicy"}
		}
	}
	if len(statements) == 0 {
		*p = Policy{}
		return true, nil
	}
	document["Statement"] = statements
	text, _ := json.Marshal(document) // cannot fail: it was decoded from JSON
	_, err := parsePolicy(string(text))
	if err == nil {
		p.Text = string(text)
	}
	return true, err
}

func oneOrList(format string, values []string) any {
	list := opt.Map(values, func(v string) string { return fmt.Sprintf(format, v) })
	if len(list) == 1 {
		return list[0]
	}
	return list
}

// EachPolicy calls found for the policies of an account's queues. It is for operators and does not authorize.
func (s *Service) EachPolicy(ctx context.Context, account string, found func(string, *policy.Document)) error {
	return s.Tables.View(ctx, func(v kv.View) error {
		for row, err := range queues.List(v, account, table.Range{}) {
			if err != nil {
				return err
			}
			name := s.ARN(Ref{Account: account, Name: row.Name})
			if err := policy.Visit(name, row.Record.Policy.Text, found); err != nil {
				return err
			}
		}
		return nil
	})
}
