package ec2api

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// verdict is the decoded form of an encoded authorization message, as DecodeAuthorizationMessage of STS returns it:
// https://docs.aws.amazon.com/STS/latest/APIReference/API_DecodeAuthorizationMessage.html. The format of a statement is
// taken from the example in the AWS CLI reference, sts decode-authorization-message. If no statement allows the call,
// there are no matched statements.
type verdict struct {
	Allowed           bool             `json:"allowed"`
	ExplicitDeny      bool             `json:"explicitDeny"`
	MatchedStatements items[statement] `json:"matchedStatements"`
	Failures          items[string]    `json:"failures"`
	Context           verdictContext   `json:"context"`
}

type statement struct {
	ID         string            `json:"statementId"`
	Effect     string            `json:"effect"`
	Principals items[value]      `json:"principals"`
	Groups     items[value]      `json:"principalGroups"`
	Actions    items[value]      `json:"actions"`
	Resources  items[value]      `json:"resources"`
	Conditions items[verdictKey] `json:"conditions"`
}

type verdictContext struct {
	Principal  verdictPrincipal  `json:"principal"`
	Action     string            `json:"action"`
	Resource   string            `json:"resource"`
	Conditions items[verdictKey] `json:"conditions"`
}

type verdictPrincipal struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
	ARN  string `json:"arn"`
}

type verdictKey struct {
	Key    string       `json:"key"`
	Values items[value] `json:"values"`
}

type value struct {
	Value string `json:"value"`
}

type items[T any] struct {
	Items []T `json:"items"`
}

// encodedVerdict returns an encrypted message that says why a call was refused. Only principals with permission to
// decode it can read it.
func (s *Server) encodedVerdict(c *Call, action, arn string, facts map[string][]string, err error) string {
	denial := cmp.Or(iam.DenialOf(err), new(iam.Denial)).ForCaller()
	v := verdict{
		ExplicitDeny: denial.Explicit, MatchedStatements: items[statement]{[]statement{}},
		Failures: items[string]{[]string{}},
		Context: verdictContext{
			Principal: verdictPrincipal{ID: c.Who.UserID, Name: c.Who.UserName, ARN: c.Who.ARN}, Action: action,
			Resource:   arn,
			Conditions: items[verdictKey]{[]verdictKey{}},
		},
	}
	for _, key := range slices.Sorted(maps.Keys(facts)) {
		v.Context.Conditions.Items = append(v.Context.Conditions.Items, verdictKey{key, valuesOf(facts[key])})
	}
	for _, d := range denial.Statements {
		// List only the Deny statements that matched.
		if d.Effect != policy.Deny || d.Failed != "" {
			continue
		}
		entry := statement{
			ID: d.Sid, Effect: "DENY", Principals: valuesOf([]string{c.Who.UserID}), Groups: valuesOf(nil),
			Actions: valuesOf(d.Actions), Resources: valuesOf(d.Resources),
			Conditions: items[verdictKey]{[]verdictKey{}},
		}
		for _, k := range d.Conditions {
			entry.Conditions.Items = append(entry.Conditions.Items, verdictKey{k.Key, valuesOf(k.Values)})
		}
		v.MatchedStatements.Items = append(v.MatchedStatements.Items, entry)
	}
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // impossible: it contains only strings
	}
	return s.iam.SealMessage(text)
}

func valuesOf(list []string) items[value] {
	out := items[value]{make([]value, len(list))}
	for i, v := range list {
		out.Items[i] = value{v}
	}
	return out
}
