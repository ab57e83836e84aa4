package minio

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const maxPolicy = 256 << 10

// noRights is a policy that neither allows nor denies anything: no bucket can have the name.
const noRights = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::-"}]}`

// foreignKey matches the condition keys and variables that only MinIO has.
var foreignKey = regexp.MustCompile(`(?i)("|\$\{)(jwt:|ldap:|svc:|aws:groups)`)

// list is a member of a policy with one value or several. MinIO writes the values in a random order.
type list []string

func (l *list) UnmarshalJSON(data []byte) error {
	if data[0] != '[' {
		data = slices.Concat([]byte("["), data, []byte("]"))
	}
	var values []json.RawMessage
	err := json.Unmarshal(data, &values)
	for _, v := range values {
		text := string(v)
		_ = json.Unmarshal(v, &text) // a number or a boolean stays as it is written
		if string(v) != "null" {
			*l = append(*l, text)
		}
	}
	slices.Sort(*l)
	return err
}

type statement struct {
	Effect                                   string
	Principal                                json.RawMessage            `json:",omitempty"`
	Action, NotAction, Resource, NotResource list                       `json:",omitempty"`
	Condition                                map[string]map[string]list `json:",omitempty"`
}

// translatePolicy returns the part of a policy that is about S3, or "" if there is no such part. notes says what is
// left out.
func translatePolicy(original []byte) (document string, notes []string, err error) {
	var p struct {
		Version   string
		Statement []statement
	}
	if len(original) > maxPolicy {
		return "", nil, fmt.Errorf("the policy has more than %d bytes", maxPolicy)
	}
	if err := json.Unmarshal(original, &p); err != nil {
		return "", nil, fmt.Errorf("the policy is malformed: %w", err)
	}
	var kept []statement
	var dropped []string
	for i, s := range p.Statement {
		text, _ := json.Marshal(s) // s was decoded from JSON
		switch foreign := foreignKey.Match(text); {
		case foreign && s.Effect != "Allow":
			return "", nil, errors.New("a Deny depends on a condition key or a variable that only MinIO has")
		case foreign:
			notes = append(notes,
				fmt.Sprintf("without statement %d, whose condition key or variable only MinIO has", i+1))
			continue
		case len(s.NotAction) > 0 && s.Effect != "Deny":
			notes = append(notes, fmt.Sprintf("without statement %d, whose NotAction would allow other services", i+1))
			continue
		}
		if i := slices.Index(s.Action, "*"); i >= 0 {
			s.Action[i] = "s3:*"
		}
		s.Action = slices.DeleteFunc(s.Action, func(action string) bool {
			other := !strings.HasPrefix(action, "s3:") || strings.HasPrefix(action, "s3:Listen")
			if other {
				dropped = append(dropped, action)
			}
			return other
		})
		s.Action = withVersionActions(s.Action)
		if len(s.Action)+len(s.NotAction) > 0 {
			kept = append(kept, s)
		}
	}
	if slices.Sort(dropped); len(dropped) > 0 {
		notes = append(notes, "without the actions "+strings.Join(slices.Compact(dropped), ", "))
	}
	if len(kept) == 0 {
		return "", notes, nil
	}
	p.Version, p.Statement = "2012-10-17", kept
	text, err := json.Marshal(p)
	return string(text), notes, err
}

// builtInPolicies returns the policies that MinIO has without a file.
func builtInPolicies() map[string]json.RawMessage {
	allow := func(actions string) json.RawMessage {
		return []byte(`{"Statement":[{"Effect":"Allow","Action":[` + actions + `],"Resource":"arn:aws:s3:::*"}]}`)
	}
	return map[string]json.RawMessage{
		"readwrite": allow(`"s3:*"`), "readonly": allow(`"s3:GetBucketLocation","s3:GetObject"`),
		"writeonly": allow(`"s3:PutObject"`), "diagnostics": allow(`"admin:*"`),
		"consoleAdmin": allow(`"admin:*","kms:*","s3:*"`),
	}
}

// withVersionActions adds the actions that S3 asks for when a request is about versions. MinIO accepts the plain
// action.
func withVersionActions(actions list) list {
	for _, pair := range [][2]string{{"s3:GetObject", "s3:GetObjectVersion"},
		{"s3:ListBucket", "s3:ListBucketVersions"}} {
		if slices.Contains(actions, pair[0]) && !slices.Contains(actions, pair[1]) {
			actions = append(actions, pair[1])
		}
	}
	return actions
}
