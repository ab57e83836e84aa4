// Package postpolicy parses the policy document of a browser-based upload (POST Object) and checks forms against it.
//
// A form is allowed only if the document has not expired, all of its conditions hold, and a condition exists for every
// field of the form. The fields with the policy, its signature and the file need no condition. This is what Amazon S3
// describes under "POST policy". The caller must verify the signature of the document.
package postpolicy

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// ErrDocument is wrapped by all errors of Parse: the document is not a valid policy.
var ErrDocument = errors.New("postpolicy: invalid document")

// Violation is the error for a form that the policy does not allow. Message is the one that S3 sends to the client.
type Violation struct{ Message string }

func (v *Violation) Error() string { return "Invalid according to Policy: " + v.Message }

// maxConditions is the maximum number of conditions in a document. Forms have about ten fields.
const maxConditions = 256

// Policy is a parsed policy document.
type Policy struct {
	Expiration time.Time
	MinSize    int64 // from content-length-range; 0 if there is none
	MaxSize    int64 // from content-length-range; math.MaxInt64 if there is none
	conditions []condition
}

type condition struct {
	never  bool   // the condition names no field and is never true
	prefix bool   // the operator is starts-with, and not eq
	field  string // name in lower case
	value  string
	text   string // the condition as it is in the document, for messages
}

// Parse parses a policy document in base64.
func Parse(encoded string) (*Policy, error) {
	raw, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, fmt.Errorf("%w: not base64", ErrDocument)
	}
	var doc map[string]json.RawMessage // a struct would accept names in any case
	if err := json.Unmarshal(raw, &doc); err != nil {
		return nil, fmt.Errorf("%w: Invalid JSON", ErrDocument)
	}
	var expiration *string
	var conditions *[]json.RawMessage
	if decodeField(doc["expiration"], &expiration) != nil || decodeField(doc["conditions"], &conditions) != nil {
		return nil, fmt.Errorf("%w: Invalid JSON", ErrDocument)
	}
	switch {
	case expiration == nil:
		return nil, fmt.Errorf("%w: Policy missing expiration", ErrDocument)
	case conditions == nil:
		return nil, fmt.Errorf("%w: Policy missing conditions", ErrDocument)
	case len(*conditions) > maxConditions:
		return nil, fmt.Errorf("%w: too many conditions", ErrDocument)
	}
	p := &Policy{MaxSize: math.MaxInt64}
	if p.Expiration, err = parseExpiration(*expiration); err != nil {
		return nil, fmt.Errorf("%w: Invalid 'expiration' value: '%s'", ErrDocument, *expiration)
	}
	for _, c := range *conditions {
		if err := p.add(c); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// decodeField decodes a member of a document. It does nothing if the member is missing.
func decodeField(raw json.RawMessage, into any) error {
	if raw == nil {
		return nil
	}
	return json.Unmarshal(raw, into)
}

func parseExpiration(s string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339Nano, s)
	return t.UTC(), err
}

// add adds a condition: {"field": "value"} or ["operator", …].
func (p *Policy) add(raw json.RawMessage) error {
	raw = bytes.TrimSpace(raw)
	if len(raw) > 0 && raw[0] == '{' {
		var exact map[string]any
		if err := json.Unmarshal(raw, &exact); err != nil {
			return fmt.Errorf("%w: Invalid Simple-Condition", ErrDocument)
		}
		if len(exact) != 1 {
			return fmt.Errorf("%w: Invalid Simple-Condition: Simple-Conditions must have exactly one property "+
				"specified.", ErrDocument)
		}
		for field, v := range exact {
			value, ok := scalar(v)
			if !ok {
				return fmt.Errorf("%w: Invalid Simple-Condition: value must be a string.", ErrDocument)
			}
			p.conditions = append(p.conditions, newCondition("eq", field, value))
		}
		return nil
	}
	var list []any
	if err := json.Unmarshal(raw, &list); err != nil || len(list) != 3 {
		return fmt.Errorf("%w: Invalid Condition: a condition is an object or a list of three", ErrDocument)
	}
	operator, ok := list[0].(string)
	if !ok {
		return fmt.Errorf("%w: Invalid Condition: the operator must be a string", ErrDocument)
	}
	if strings.EqualFold(operator, "content-length-range") {
		low, ok1 := number(list[1])
		high, ok2 := number(list[2])
		switch {
		case !ok1 || !ok2: // Amazon accepts this as a condition that is never true
			p.conditions = append(p.conditions, condition{
				never: true, text: conditionText(operator, fmt.Sprint(list[1]), fmt.Sprint(list[2])),
			})
			return nil
		case low < 0 || high < low:
			return fmt.Errorf("%w: Invalid content-length-range", ErrDocument)
		}
		p.MinSize, p.MaxSize = max(p.MinSize, low), min(p.MaxSize, high)
		return nil
	}
	field, ok1 := list[1].(string)
	value, ok2 := scalar(list[2])
	if !ok1 || !ok2 {
		return fmt.Errorf("%w: Invalid Condition: the field and its value must be strings", ErrDocument)
	}
	switch {
	case !strings.HasPrefix(field, "$"): // it names no field
		p.conditions = append(p.conditions, condition{never: true, text: conditionText(operator, field, value)})
		return nil
	case strings.EqualFold(operator, "eq"), strings.EqualFold(operator, "starts-with"):
		p.conditions = append(p.conditions, newCondition(strings.ToLower(operator), field[1:], value))
		return nil
	}
	return fmt.Errorf("%w: Invalid Condition: unknown operator", ErrDocument)
}

func newCondition(operator, field, value string) condition {
	return condition{
		prefix: operator == "starts-with", field: strings.ToLower(field), value: value,
		text: conditionText(operator, "$"+field, value),
	}
}

// conditionText returns a condition in the form that messages have.
func conditionText(parts ...string) string {
	for i := range parts {
		text, _ := json.Marshal(parts[i])
		parts[i] = string(text)
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// scalar returns v if it is a string, or the text that a form would have for a number or boolean. ok is false for other
// types.
func scalar(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}

func number(v any) (int64, bool) {
	switch v := v.(type) {
	case float64:
		// A float64 holds integers exactly only up to 2^53.
		if v != math.Trunc(v) || math.Abs(v) > 1<<53 {
			return 0, false
		}
		return int64(v), true
	case string:
		n, err := strconv.ParseInt(v, 10, 64)
		return n, err == nil
	}
	return 0, false
}

// Check checks a form at the time now. The names of fields must be in lower case. If the form is not allowed, the error
// is a *Violation.
func (p *Policy) Check(fields map[string]string, now time.Time) error {
	if !now.Before(p.Expiration) {
		return &Violation{"Policy expired."}
	}
	named := make(map[string]bool, len(p.conditions))
	for i := range p.conditions {
		c := &p.conditions[i]
		named[c.field] = true
		if c.never || !c.holds(fields[c.field]) {
			return &Violation{"Policy Condition failed: " + c.text}
		}
	}
	for name := range fields {
		if !named[name] && !exempt(name) {
			return &Violation{"Extra input fields: " + name}
		}
	}
	return nil
}

// exempt reports whether a field needs no condition.
func exempt(name string) bool {
	switch name {
	case "policy", "x-amz-signature", "signature", "awsaccesskeyid", "file":
		return true
	}
	// A checksum grants nothing. It only protects the upload against transmission errors.
	return strings.HasPrefix(name, "x-ignore-") || strings.HasPrefix(name, "x-amz-checksum-")
}

func (c *condition) holds(value string) bool {
	if !c.prefix {
		return value == c.value
	}
	// S3 treats a Content-Type with commas as a list, and every item must match.
	if c.field == "content-type" && strings.Contains(value, ",") {
		for part := range strings.SplitSeq(value, ",") {
			if !strings.HasPrefix(strings.TrimSpace(part), c.value) {
				return false
			}
		}
		return true
	}
	return strings.HasPrefix(value, c.value)
}
