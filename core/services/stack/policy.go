package stack

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

const (
	allowAll       = `{"Statement":[{"Effect":"Allow","Action":"Update:*","Principal":"*","Resource":"*"}]}`
	maxPolicyBytes = 16 << 10
)

// statement is a statement of a stack policy (CloudFormation User Guide, "Prevent updates to stack resources").
type statement struct {
	Sid, Effect                                         string
	Principal, Action, NotAction, Resource, NotResource any
	Condition                                           *struct{ StringEquals, StringLike *struct{ ResourceType any } }
}

// CheckPolicy returns an error for an invalid stack policy.
func CheckPolicy(text string) error {
	_, err := parsePolicy(text)
	return err
}

func parsePolicy(text string) ([]statement, error) {
	invalid := template.Invalid("Error validating stack policy: Invalid stack policy")
	var document struct {
		Version   string
		Statement []statement
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	if len(text) > maxPolicyBytes || d.Decode(&document) != nil || d.More() {
		return nil, invalid
	}
	for _, s := range document.Statement {
		if s.Effect != "Allow" && s.Effect != "Deny" || s.Principal == nil ||
			(s.Action == nil) == (s.NotAction == nil) ||
			(s.Resource == nil) == (s.NotResource == nil) {
			return nil, invalid
		}
		// A statement that can match nothing would not protect what its author thinks.
		for _, a := range append(template.List(s.Action), template.List(s.NotAction)...) {
			if !matches(a, "Update:Modify") && !matches(a, "Update:Replace") && !matches(a, "Update:Delete") {
				return nil, invalid
			}
		}
		for _, r := range append(template.List(s.Resource), template.List(s.NotResource)...) {
			if text := template.Text(r); text != "*" && !strings.HasPrefix(text, "LogicalResourceId/") {
				return nil, invalid
			}
		}
	}
	return document.Statement, nil
}

// matches reports whether a name matches a pattern, or one of a list of patterns.
func matches(patterns any, name string) bool {
	return slices.ContainsFunc(template.List(patterns), func(pattern any) bool {
		ok, _ := path.Match(strings.TrimPrefix(template.Text(pattern), "LogicalResourceId/"), name)
		return ok
	})
}

func (s *statement) applies(action string, r *Resource) bool {
	if c := s.Condition; c != nil && (c.StringEquals != nil && !matches(c.StringEquals.ResourceType, r.Type) ||
		c.StringLike != nil && !matches(c.StringLike.ResourceType, r.Type)) {
		return false
	}
	return (matches(s.Action, action) || s.NotAction != nil && !matches(s.NotAction, action)) &&
		(matches(s.Resource, r.LogicalID) || s.NotResource != nil && !matches(s.NotResource, r.LogicalID))
}

// permit returns an error if the stack policy forbids the running update to perform an action such as "Update:Replace".
func (st *Stack) permit(action string, r *Resource) error {
	text := cmp.Or(st.Operation.Policy, st.Policy)
	if text == "" || st.Status != UpdateInProgress {
		return nil
	}
	statements, err := parsePolicy(text)
	allowed := false
	for n, s := range statements {
		if !s.applies(action, r) {
			continue
		}
		allowed = true
		if s.Effect == "Deny" {
			return template.Invalid("Action denied by stack policy: Statement [#%d] does not allow [%s] for resource "+
				"[LogicalResourceId/%s];", n+1, action, r.LogicalID)
		}
	}
	if allowed {
		return nil
	}
	return cmp.Or(err, template.Invalid("Action not allowed by stack policy: [%s] for resource [LogicalResourceId/%s];",
		action, r.LogicalID))
}
