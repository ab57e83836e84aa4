package loggroup

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The actions that a resource policy can allow.
const createStream, putEvents = "logs:CreateLogStream", "logs:PutLogEvents"

// AWS's limits for the policies of an account.
const maxPolicies, maxPolicyLength = 10, 5120

// policies has a row for each group with a policy. The row with the empty name holds the account-wide policies.
var policies = table.Table[[]Policy]{Prefix: "logs.p", Authority: policyAuthority}

// Policy is a resource policy.
type Policy struct {
	Name, Text string
	Group      string            `json:",omitempty"` // empty for the whole account
	Named      map[string]string `json:",omitempty"` // see iam.Service.Named
	Updated    int64
	Revision   int
}

// Policies returns the policy of a group, or the account-wide policies if group is "".
func Policies(tx table.Tx, group string) ([]Policy, error) {
	list, err := policies.Load(tx, group)
	return opt.Value(list), err
}

// GroupPolicies iterates over the per-group policies, starting after the given group name.
func GroupPolicies(tx table.Tx, after string) iter.Seq2[table.Row[[]Policy], error] {
	// The zero byte also skips the account-wide row, whose name is empty.
	return policies.List(tx.View, tx.Account, table.Range{From: after + "\x00"})
}

// Permission builds the IAM request, including resource policies, for an action on a stream, or on the group if stream
// is "". It adds the group's tags to conditions.
func (s *Service) Permission(
	tx table.Tx, action string, g *Group, stream string, conditions tags.Conditions,
) (iam.Request, error) {
	tags.AddResource(conditions, tags.FromMap(g.Tags))
	q := iam.Request{
		Action: action, Resource: s.ARN(g.Account, g.Name) + ":log-stream:" + stream, Context: conditions,
		Named: map[string]string{},
	}
	if strings.HasSuffix(action, "ResourcePolicy") { // no policy prevents its own repair
		return q, nil
	}
	// Merge the account-wide policies and the group's policy into one document.
	for _, scope := range slices.Compact([]string{"", g.Name}) {
		list, err := Policies(tx, scope)
		if err != nil {
			return q, err
		}
		for _, p := range list {
			doc, err := policy.Parse([]byte(p.Text), policy.Resource)
			if err != nil {
				return q, err
			}
			doc.Statements = append(opt.Value(q.Policy).Statements, doc.Statements...)
			doc.Version = max(doc.Version, opt.Value(q.Policy).Version) // so that variables keep their meaning
			q.Policy = doc
			maps.Copy(q.Named, p.Named)
		}
	}
	if q.Policy != nil && action != createStream && action != putEvents {
		q.Policy = q.Policy.Denials()
	}
	return q, nil
}

// replaced returns the stored policy that p replaces, which may be zero, and the other policies stored in the same row.
// The policy of a group must have the expected revision.
func (p *Policy) replaced(tx table.Tx, expected string) (old Policy, others []Policy, err error) {
	if p.Name == "" && p.Group == "" {
		return old, nil, Invalid("Either policyName or resourceArn is required.")
	}
	others, err = Policies(tx, p.Group)
	// A group has at most one policy, so its name is ignored.
	if i := slices.IndexFunc(others, func(o Policy) bool { return p.Group != "" || o.Name == p.Name }); i >= 0 {
		old = others[i]
		others = slices.Delete(others, i, i+1)
	}
	if err == nil && (p.Group != "" || expected != "") && cmp.Or(expected, "0") != strconv.Itoa(old.Revision) {
		err = errs.New(errs.Conflict, "OperationAbortedException", "The policy does not have the expectedRevisionId.")
	}
	return old, others, err
}

// PutPolicy creates or replaces a policy. The caller sets p's Name, Text and Group.
func (s *Service) PutPolicy(ctx context.Context, tx table.Tx, p *Policy, expected string) error {
	if p.Group == "" && utf8.RuneCountInString(p.Text) > maxPolicyLength {
		return Invalid("The policy document has more than %d characters.", maxPolicyLength)
	}
	doc, err := policy.Parse([]byte(p.Text), policy.Resource)
	if err == nil {
		err = doc.CheckEnforceable(ctx)
	}
	if err != nil {
		return Invalid("Error occurred while parsing accessPolicy: %s", err.Error())
	}
	old, others, err := p.replaced(tx, expected)
	if err != nil {
		return err
	} else if len(others) >= maxPolicies {
		return errLimit
	}
	if p.Named, err = s.IAM.Named(ctx, doc); err != nil {
		return err
	}
	p.Updated, p.Revision = time.Now().UnixMilli(), old.Revision+1
	return policies.Put(tx, p.Group, new(append(others, *p)))
}

// Delete deletes the policy with the name or the group of p.
func (p *Policy) Delete(tx table.Tx, expected string) error {
	switch old, others, err := p.replaced(tx, expected); {
	case err != nil:
		return err
	// Stored revisions start at 1.
	case old.Revision == 0:
		return errs.New(errs.NotFound, notFound, "Policy with name [%s] does not exist.", errs.Clip(p.Name))
	case len(others) > 0:
		return policies.Put(tx, p.Group, &others)
	}
	return policies.Delete(tx, p.Group)
}

// EachPolicy calls found for the policies of an account's log groups. It is for operators and does not authorize.
func (s *Service) EachPolicy(ctx context.Context, account string, found func(string, *policy.Document)) error {
	return s.Tables.View(ctx, func(v kv.View) error {
		for row, err := range policies.List(v, account, table.Range{}) {
			if err != nil {
				return err
			}
			for _, p := range *row.Record {
				name := strings.TrimSpace(s.ARN(account, cmp.Or(p.Group, "*")) + " " + p.Name)
				if err := policy.Visit(name, p.Text, found); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
