package minio

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const maxPolicy = 256 << 10

// noPermissions is a policy that neither allows nor denies anything: no bucket can have the name.
const noPermissions = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"` + noBucket +
	`"}]}`

// foreignKey matches the condition keys and variables whose values only MinIO has.
var foreignKey = regexp.MustCompile(`(?i)("|\$\{)(jwt:|ldap:|svc:|aws:groups|aws:userid)`)

// signedKey matches condition keys that only signed requests have. MinIO does not apply bucket policies to signed
// requests.
var signedKey = regexp.MustCompile(`(?i)("|\$\{)(aws:username|s3:signature|s3:authtype)`)

const (
	deny     = "Deny"
	noBucket = "arn:aws:s3:::-"
)

// list is a policy element with one value or several. MinIO writes the values in a random order.
type list []string

func (l *list) UnmarshalJSON(data []byte) error {
	if data[0] != '[' {
		data = slices.Concat([]byte("["), data, []byte("]"))
	}
	var values []json.RawMessage
	err := json.Unmarshal(data, &values)
	for _, v := range values {
		text := string(v)
		_ = json.Unmarshal(v, &text) // a number or boolean keeps its JSON text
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

// translatePolicy translates the S3 statements of a MinIO policy, and returns "" if there are none. MinIO interprets
// actions and resources differently from AWS, so they are rewritten to allow no more and deny no less. notes lists
// omissions and differences. ofBucket is true for a bucket policy.
func translatePolicy(original []byte, ofBucket bool) (document string, notes []string, err error) {
	var p struct {
		Version   string
		Statement []statement
	}
	if len(original) > maxPolicy {
		return "", nil, fmt.Errorf("the policy has more than %d bytes", maxPolicy)
	}
	// In MinIO, ${aws:userid} has the same value as ${aws:username}.
	original = bytes.ReplaceAll(original, []byte(userID), []byte(userName))
	if err := json.Unmarshal(original, &p); err != nil {
		return "", nil, fmt.Errorf("the policy is malformed: %w", err)
	}
	var kept []statement
	var dropped []string
	all, tagging := actions(), false
	for i, s := range p.Statement {
		switch foreign := s.foreign(ofBucket); {
		case len(s.Action)+len(s.NotAction) == 0:
			continue
		case foreign && s.Effect != "Allow":
			return "", nil, errors.New("a Deny depends on a condition key or a variable whose value only MinIO has")
		case foreign:
			notes = append(notes,
				fmt.Sprintf("without statement %d, whose condition key or variable has another value here", i+1))
			continue
		}
		translated, with := s.translate(all, ofBucket)
		kept, notes = append(kept, translated...), append(notes, s.differences(ofBucket)...)
		tagging = tagging || s.needsUploadTagging()
		for _, pattern := range s.Action {
			if !slices.ContainsFunc(with, list{pattern}.inTarget) {
				dropped = append(dropped, pattern)
			}
		}
	}
	if ofBucket {
		kept = forAnonymous(kept)
	} else if tagging { // the upload itself must still be allowed, and so must the read of a copy's source
		kept = append(kept, statement{
			Effect: "Allow", Action: uploadTagging[:], Resource: list{everything},
			Condition: map[string]map[string]list{"Null": {inUpload: {"false"}}},
		})
	}
	slices.Sort(notes)
	notes = slices.Compact(notes)
	slices.Sort(dropped)
	if len(dropped) > 0 {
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

// foreign reports whether the statement depends on a condition key or a variable that has another value in the target.
func (s *statement) foreign(ofBucket bool) bool {
	for operator, keys := range s.Condition {
		for key, values := range keys {
			// If a request lacks these keys, MinIO treats them as empty strings, while S3 treats them as absent.
			if (key == "aws:Referer" || key == "aws:UserAgent" || key == "s3:versionid") && (operator == "Null" ||
				slices.ContainsFunc(values, func(v string) bool { return strings.Trim(v, "*") == "" })) {
				return true
			}
		}
	}
	if s.hasKey(existingTag) && s.covers("s3:PutObject") && (ofBucket || s.hasKey(requestTag)) {
		return true // onNewTags cannot be used
	}
	text, _ := json.Marshal(s) // s was decoded from JSON
	return foreignKey.Match(text) || ofBucket && s.Effect != deny && signedKey.Match(text)
}
