package observe

import (
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// explanation explains why a request was denied. docs/reference/admin-api.md describes its fields.
type explanation struct {
	RequestID  string      `json:"requestId"`
	Time       time.Time   `json:"time"`
	Operation  string      `json:"operation"`
	Code       string      `json:"code"`
	Message    string      `json:"message"`
	Decision   string      `json:"decision,omitempty"`
	PolicyType policy.Type `json:"policyType,omitempty"`
	Principal  string      `json:"principal,omitempty"`
	Action     string      `json:"action,omitempty"`
	Resource   string      `json:"resource,omitempty"`
	Matched    []statement `json:"matchedStatements,omitempty"`
	// statements that match the action but do not apply to the request
	Unmatched []statement         `json:"unmatchedStatements,omitempty"`
	Context   map[string][]string `json:"context,omitempty"`
	// set if another account contributed to the decision; its details are omitted
	OtherAccount bool `json:"otherAccount,omitempty"`
}

type statement struct {
	PolicyType policy.Type         `json:"policyType"`
	Policy     string              `json:"policy,omitempty"`
	Sid        string              `json:"sid,omitempty"`
	Line       int                 `json:"line"`
	Effect     string              `json:"effect"`
	Elements   map[string][]string `json:"elements"`
	Text       map[string]any      `json:"statement"` // in IAM policy syntax
	Failed     string              `json:"failedOn,omitempty"`
}

// add adds the decision of a denial, and some of its statements.
func (x *explanation) add(d *iam.Denial, statements []policy.Match) {
	x.PolicyType, x.Principal, x.Action, x.Resource = d.By, d.Principal, d.Action, d.Resource
	x.Decision = "implicitDeny"
	if d.Explicit {
		x.Decision = "explicitDeny"
	}
	for _, m := range statements {
		// Failed names the element that kept the statement from applying.
		if m.Failed == "" {
			x.Matched = append(x.Matched, describeStatement(m))
		} else {
			x.Unmatched = append(x.Unmatched, describeStatement(m))
		}
	}
}

// withoutOtherAccounts returns the explanation for the account of the caller, or nil if no other account is involved in
// the denial. x has only what the response has told the caller. The context is omitted, because its keys are those that
// the other account's policy asks for, and its values may be that account's tags.
func (x explanation) withoutOtherAccounts(d *iam.Denial, account string) *explanation {
	if d.Account == account && d.ResourceAccount == account && d.PolicyAccount == account {
		return nil
	}
	x.OtherAccount = true
	if d.Account != account {
		return &x
	}
	d = d.ForCaller()
	x.add(d, slices.DeleteFunc(slices.Clone(d.Statements), func(m policy.Match) bool {
		return m.Type == policy.ResourceBased && d.PolicyAccount != account
	}))
	if d.Foreign {
		x.Decision = "" // hide whether the other account's policy denied explicitly or implicitly
	}
	return &x
}

func describeStatement(m policy.Match) statement {
	s := statement{
		PolicyType: m.Type, Policy: m.Policy, Sid: m.Sid, Line: m.Start.Line, Effect: "Allow", Failed: m.Failed,
	}
	if m.Effect == policy.Deny {
		s.Effect = "Deny"
	}
	not := map[bool]string{true: "Not"}
	action, resource := not[m.NotAction]+"Action", not[m.NotResource]+"Resource"
	s.Elements = map[string][]string{action: m.Actions, resource: m.Resources}
	s.Text = map[string]any{"Effect": s.Effect, action: m.Actions}
	if m.Sid != "" {
		s.Text["Sid"] = m.Sid
	}
	if len(m.Resources) > 0 {
		s.Text[resource] = m.Resources
	}
	if m.Principal != nil {
		s.Text[not[m.NotPrincipal]+"Principal"] = principalText(m.Principal)
	}
	conditions := map[string]map[string][]string{}
	for _, c := range m.Conditions {
		operator := c.Operator.String()
		s.Elements[operator+" "+c.Name] = c.Values
		if conditions[operator] == nil {
			conditions[operator] = map[string][]string{}
		}
		conditions[operator][c.Name], s.Text["Condition"] = c.Values, conditions
	}
	return s
}

func principalText(p *policy.PrincipalSet) any {
	if p.Any {
		return "*"
	}
	return struct {
		AWS           []string `json:",omitempty"`
		CanonicalUser []string `json:",omitempty"`
		Service       []string `json:",omitempty"`
		Federated     []string `json:",omitempty"`
	}{p.AWS, p.Canonical, p.Service, p.Federated}
}
