package policy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// ErrMalformed is wrapped by every error of Parse. The message tells the author of the policy what is wrong.
var ErrMalformed = errors.New("malformed policy")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// wire is a document as it is decoded from JSON.
type wire struct {
	Version   json.RawMessage
	ID        string `json:"Id"`
	Statement json.RawMessage
}

type wireStatement struct {
	Sid          string
	Effect       string
	Principal    json.RawMessage
	NotPrincipal json.RawMessage
	Action       stringList
	NotAction    stringList
	Resource     stringList
	NotResource  stringList
	Condition    map[string]map[string]scalarList
}

// Lenience allows documents that Parse refuses.
type Lenience struct {
	// Tenants allows any name, or none, as the account of an AWS principal; a name alone is an account. Such a
	// principal matches nobody, unless the name is an account id.
	Tenants bool
	// NoResource allows statements without a Resource element. They apply to nothing and are omitted from the parsed
	// document.
	NoResource bool
	// SameSids allows several statements with the same Sid.
	SameSids bool
	// Repeats allows objects that have a field twice; the last one counts. It is for documents that are stored already.
	Repeats bool
	// IAM allows what IAM accepts and S3 does not: conditions without values, unknown operators without keys, short
	// forms of dates, and any text as the name of an action.
	IAM bool
}

// Parse parses and validates a document of at most MaxDocument bytes. All errors wrap ErrMalformed.
func Parse(data []byte, kind Kind) (*Document, error) { return ParseLeniently(data, kind, Lenience{}) }

// ParseLeniently is like Parse, but also accepts the deviations enabled in its [Lenience] argument.
func ParseLeniently(data []byte, kind Kind, may Lenience) (*Document, error) {
	if len(data) > MaxDocument {
		return nil, malformed("policy exceeds the maximum size of %d bytes", MaxDocument)
	}
	braces, err := checkShape(data, may.Repeats)
	if err != nil {
		return nil, err
	}
	var w wire
	if err := strict(data, &w); err != nil {
		return nil, err
	}
	d := &Document{Version: Version2008, ID: w.ID}
	if w.Version != nil {
		d.Version = ""
		_ = json.Unmarshal(w.Version, &d.Version) // a value that is not a string counts as a missing version
	}
	if d.Version == EucalyptusVersion && may.IAM {
		return nil, malformed(eucalyptusFault)
	}
	if d.Version != Version2008 && d.Version != Version2012 {
		return nil, malformed("The policy must contain a valid version string")
	}
	statements, err := decodeStatements(w.Statement)
	if err != nil {
		return nil, err
	}
	if len(statements) == 0 {
		return nil, malformed("Could not parse the policy: Statement is empty!")
	}
	if len(statements) > MaxStatements {
		return nil, malformed("more than %d statements", MaxStatements)
	}
	sids := map[string]bool{}
	for i := range statements {
		s, err := statements[i].build(kind, may)
		if err != nil {
			return nil, fmt.Errorf("statement %d: %w", i+1, err)
		}
		if s.Sid != "" && sids[s.Sid] && !may.SameSids {
			return nil, malformed("statement ids (SID) must be unique: %q", s.Sid)
		}
		sids[s.Sid] = true
		// braces holds the opening and the closing position of each statement.
		if 2*i+1 < len(braces) {
			s.Start, s.End = braces[2*i], braces[2*i+1]
		}
		if len(s.Resources) == 0 && kind != Trust {
			continue
		}
		d.Statements = append(d.Statements, *s)
	}
	return d, nil
}

// Visit parses a stored resource policy for an inspection, and passes it to found. An empty text means no policy.
func Visit(name, text string, found func(name string, d *Document)) error {
	if text == "" {
		return nil
	}
	d, err := ParseLeniently([]byte(text), Resource, Lenience{NoResource: true, SameSids: true, Repeats: true})
	if err != nil {
		return fmt.Errorf("the policy of %s: %w", name, err)
	}
	found(name, d)
	return nil
}

// strict decodes one JSON value. It refuses unknown fields and data after the value.
func strict(data []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil {
		if field, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
			return malformed("Unknown field %s", strings.Trim(field, `"`))
		}
		if _, ok := errors.AsType[*json.SyntaxError](err); ok || errors.Is(err, io.ErrUnexpectedEOF) {
			return malformed("This policy contains invalid Json")
		}
		// The decoder's message would name Go types. This is S3's message, which it also returns for a Sid that is a
		// number.
		return malformed("Invalid policy syntax.")
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return malformed("more than one JSON value")
	}
	return nil
}

func decodeStatements(raw json.RawMessage) ([]wireStatement, error) {
	raw = bytes.TrimSpace(raw)
	if len(raw) == 0 {
		return nil, malformed("Missing required field Statement")
	}
	if raw[0] == '[' {
		var list []wireStatement
		return list, strict(raw, &list)
	}
	one := make([]wireStatement, 1)
	return one, strict(raw, &one[0])
}

// checkShape rejects deeply nested JSON before a decoder recurses into it. Valid policies have little nesting. It also
// refuses objects that have a field twice, because a decoder would ignore the first: a condition or a Deny, for
// example. It returns where the statements begin and end.
func checkShape(data []byte, repeats bool) (braces []Position, err error) {
	at, read := Position{1, 0}, 0
	dec := json.NewDecoder(bytes.NewReader(data))
	var open []map[string]bool // the field names of each enclosing object; nil for a list
	for name := false; ; {     // name indicates that a name or the end of an object comes next
		t, err := dec.Token()
		if errors.Is(err, io.EOF) {
			return braces, nil
		}
		if err != nil {
			return nil, malformed("This policy contains invalid Json")
		}
		if t == json.Delim('{') && inStatements(open) || t == json.Delim('}') && inStatements(open[:len(open)-1]) {
			for ; read < int(dec.InputOffset()); read++ {
				at.Column++
				if data[read] == '\n' {
					at = Position{at.Line + 1, 0}
				}
			}
			braces = append(braces, at)
		}
		switch t {
		case json.Delim('{'):
			open = append(open, map[string]bool{})
		case json.Delim('['):
			open = append(open, nil)
		case json.Delim('}'), json.Delim(']'):
			open = open[:len(open)-1]
		default:
			if name {
				names, field := open[len(open)-1], strings.ToLower(t.(string))
				if names[field] && !repeats {
					return nil, malformed("Invalid policy syntax: %q is repeated", t)
				}
				names[field], name = true, false
				continue
			}
		}
		if len(open) > maxDepth {
			return nil, malformed("nested too deeply")
		}
		name = len(open) > 0 && open[len(open)-1] != nil
	}
}

// inStatements reports whether an object that begins inside the currently open values is a statement.
func inStatements(open []map[string]bool) bool {
	return len(open) == 1 || len(open) == 2 && open[1] == nil
}

func (w *wireStatement) build(kind Kind, may Lenience) (*Statement, error) {
	s := &Statement{Sid: w.Sid}
	switch w.Effect {
	case "Allow":
		s.Effect = Allow
	case "Deny":
		s.Effect = Deny
	default:
		return nil, malformed("Invalid effect: %s", w.Effect)
	}
	if err := w.principal(s, kind, may); err != nil {
		return nil, err
	}
	var err error
	if s.Actions, s.NotAction, err = pair("Action", w.Action, w.NotAction, true); err != nil {
		return nil, err
	}
	for _, a := range s.Actions {
		if !validAction.MatchString(a) && (!may.IAM || actionFault(a) != "") {
			return nil, malformed("Policy has invalid action %q", a)
		}
	}
	if kind == Trust && (w.Resource != nil || w.NotResource != nil) {
		return nil, malformed("Has prohibited field Resource")
	}
	if s.Resources, s.NotResource, err = pair("Resource", w.Resource, w.NotResource,
		!may.NoResource && kind != Trust); err != nil {
		return nil, err
	}
	if !s.NotResource {
		s.literal = literalPrefix(s.Resources)
	}
	for _, r := range s.Resources {
		if r != "*" && !strings.HasPrefix(r, "arn:") && !strings.HasPrefix(r, "*") {
			return nil, malformed("Policy has invalid resource %q", r)
		}
		if err := checkVariables(r); err != nil {
			return nil, err
		}
	}
	return s, w.conditions(s, may)
}

var validAction = regexp.MustCompile(`^(\*|[A-Za-z0-9-]+:[A-Za-z0-9*?]+)$`)

// pair returns the values of an element or of its Not form. It fails if both are present, or if required is set and
// neither is.
func pair(name string, pos, neg stringList, required bool) ([]string, bool, error) {
	switch {
	case pos != nil && neg != nil:
		return nil, false, malformed("%s and Not%s exclude each other", name, name)
	case pos == nil && neg == nil && required:
		return nil, false, malformed("Missing required field %s", name)
	case len(pos)+len(neg) == 0 && required:
		return nil, false, malformed("%s is empty", name)
	case len(pos)+len(neg) > MaxValues:
		return nil, false, malformed("%s has more than %d values", name, MaxValues)
	case neg != nil:
		return neg, true, nil
	}
	return pos, false, nil
}

func (w *wireStatement) principal(s *Statement, kind Kind, may Lenience) error {
	raw := w.Principal
	if w.NotPrincipal != nil {
		if raw != nil {
			return malformed("Principal and NotPrincipal exclude each other")
		}
		raw, s.NotPrincipal = w.NotPrincipal, true
	}
	if kind == Identity {
		if raw != nil {
			return malformed("Policy document should not specify a principal.")
		}
		return nil
	}
	if raw == nil {
		return malformed("Missing required field Principal")
	}
	ps := &PrincipalSet{}
	s.Principal = ps
	if text := ""; json.Unmarshal(raw, &text) == nil {
		if text != "*" {
			return malformed("Invalid principal in policy")
		}
		if kind == Trust && !may.Repeats { // stored documents keep their meaning
			return malformed(`AssumeRolepolicy contained an invalid principal: "STAR":"*".`)
		}
		ps.Any = true
		return nil
	}
	var kinds map[string]stringList
	if err := strict(raw, &kinds); err != nil || len(kinds) == 0 {
		return malformed("Invalid principal in policy")
	}
	for name, list := range kinds {
		if len(list) == 0 {
			return malformed("Invalid principal in policy")
		}
		switch name {
		case "AWS":
			valid := validPrincipal
			if may.Tenants {
				valid = tenantPrincipal
			}
			if err := ps.addAWS(list, valid); err != nil {
				return err
			}
		case "CanonicalUser":
			ps.Canonical = list
		case "Service":
			ps.Service = list
		case "Federated":
			ps.Federated = list
		default:
			return malformed("Invalid principal in policy: %s", name)
		}
	}
	return nil
}

var validPrincipal = regexp.MustCompile(
	`^([0-9]{12}|arn:[a-z-]+:(iam|sts)::[0-9]{12}:(root|(user|role|assumed-role|federated-user)/[^*?]+))$`)

// tenantPrincipal is like validPrincipal, but allows any name without wildcards as the account.
var tenantPrincipal = regexp.MustCompile(
	`^([\w.-]+|arn:[a-z-]+:(iam|sts)::[\w.-]*:(root|(user|role|assumed-role|federated-user)/.+))$`)

func (ps *PrincipalSet) addAWS(list []string, valid *regexp.Regexp) error {
	for _, a := range list {
		switch {
		case a == "*":
			ps.Any = true
		case valid.MatchString(a):
			ps.AWS = append(ps.AWS, a)
		default:
			return malformed("Invalid principal in policy: %q", a)
		}
	}
	return nil
}

func (w *wireStatement) conditions(s *Statement, may Lenience) error {
	for name, keys := range w.Condition {
		op, t, err := parseOperator(name)
		if err != nil && (!may.IAM || len(keys) > 0) {
			return err
		}
		if may.IAM && strings.HasPrefix(op.Test, "Date") {
			t.valid = isAnyDate
		}
		for key, values := range keys {
			if key == "" || len(values) == 0 && !may.IAM || len(values) > MaxValues {
				return malformed("Invalid condition on key %q", key)
			}
			for _, v := range values {
				if t.valid != nil && !strings.Contains(v, "${") && !t.valid(v) {
					return malformed("Invalid value %q for operator %s", v, name)
				}
				if err := checkVariables(v); err != nil {
					return err
				}
			}
			s.Conditions = append(s.Conditions, Condition{
				Operator: op, Key: strings.ToLower(key), Name: key, Values: values,
			})
		}
	}
	// Maps have no order; sorting makes equal documents compare as equal.
	slices.SortFunc(s.Conditions, func(a, b Condition) int {
		return strings.Compare(a.Operator.Test+"\x00"+a.Key, b.Operator.Test+"\x00"+b.Key)
	})
	return nil
}

func parseOperator(name string) (Operator, test, error) {
	var op Operator
	rest := name
	if r, ok := strings.CutPrefix(rest, "ForAnyValue:"); ok {
		op.Set, rest = ForAnyValue, r
	} else if r, ok := strings.CutPrefix(rest, "ForAllValues:"); ok {
		op.Set, rest = ForAllValues, r
	}
	if r, ok := strings.CutSuffix(rest, "IfExists"); ok {
		op.IfExists, rest = true, r
	}
	t, ok := operatorTest(rest)
	if !ok || rest == "Null" && (op.IfExists || op.Set != SingleValue) {
		return op, t, malformed("Invalid Condition type : %s", name)
	}
	op.Test = rest
	return op, t, nil
}

// checkVariables rejects a policy variable without a closing brace.
func checkVariables(s string) error {
	for {
		i := strings.Index(s, "${")
		if i < 0 {
			return nil
		}
		end := strings.IndexByte(s[i:], '}')
		// The brace is missing, or the name is empty.
		if end <= 2 {
			return malformed("invalid policy variable in %q", s)
		}
		s = s[i+end+1:]
	}
}

// stringList is a JSON string or a list of strings.
type stringList []string

// UnmarshalJSON accepts both forms.
func (l *stringList) UnmarshalJSON(data []byte) error {
	if len(data) > 0 && data[0] == '"' {
		*l = make(stringList, 1)
		return json.Unmarshal(data, &(*l)[0])
	}
	list := []string{}
	if err := json.Unmarshal(data, &list); err != nil {
		return err
	}
	if bytes.Equal(data, []byte("null")) {
		return errors.New("null where a string or a list of strings is expected")
	}
	*l = list
	return nil
}

// scalarList is a JSON string, number or boolean, or a list of them.
type scalarList []string

// UnmarshalJSON accepts all forms and keeps the values as text.
func (l *scalarList) UnmarshalJSON(data []byte) error {
	raw := []json.RawMessage{data}
	if len(data) > 0 && data[0] == '[' {
		raw = nil
		if err := json.Unmarshal(data, &raw); err != nil {
			return err
		}
	}
	*l = make(scalarList, 0, len(raw))
	for _, r := range raw {
		var text string
		switch r = bytes.TrimSpace(r); {
		// 'n' begins null.
		case len(r) == 0 || r[0] == '{' || r[0] == '[' || r[0] == 'n':
			return errors.New("a condition's value must be a string, a number or a boolean")
		case r[0] == '"':
			if err := json.Unmarshal(r, &text); err != nil {
				return err
			}
		default:
			text = string(r)
		}
		*l = append(*l, text)
	}
	return nil
}
