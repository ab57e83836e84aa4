package query

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Constraint holds the API model's constraints on a value.
type Constraint struct {
	Type      string
	Min, Max  int  // value of an integer; length of a string or a list
	Sensitive bool // messages must not show the value
	Pattern   *Pattern
	Enum      []string
	Member    *Constraint // element constraint of a list
}

// Pattern is a regular expression of the API model. It must match the whole value.
type Pattern struct {
	text     string
	compiled func() *regexp.Regexp
}

// NewPattern returns the pattern for an expression in Java's syntax. It is compiled on first use.
func NewPattern(text string) *Pattern {
	return &Pattern{text, sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile("^(?:" + regexp.MustCompile(`\\u(\w{4})`).ReplaceAllString(text, `\x{$1}`) + ")$")
	})}
}

// Check validates a parameter against c, and records any violation in the wording of the awsQuery services.
func (d *Decoder) Check(n *Node, name string, required bool, c *Constraint) {
	kid := cmp.Or(n.children[name], &Node{name: name, parent: n})
	value, rule := "'"+errs.Clip(kid.value)+"' ", ""
	size, what := utf8.RuneCountInString(kid.value), "length"
	switch c.Type {
	case "integer":
		size, _ = strconv.Atoi(kid.value) // Int reports non-numeric values
		what = "value"
	case "list":
		members := d.List(n, name)
		for _, m := range members {
			d.Check(m.parent, m.name, true, c.Member)
		}
		size = len(members)
	}
	if d.HideValues || c.Sensitive || c.Type == "list" {
		value = ""
	}
	switch {
	case !kid.set && kid.children == nil:
		if required {
			value, rule = "null ", "not be null"
		}
	case size < c.Min:
		rule = fmt.Sprintf("have %s greater than or equal to %d", what, c.Min)
	case size > c.Max:
		rule = fmt.Sprintf("have %s less than or equal to %d", what, c.Max)
	case c.Enum != nil && !slices.Contains(c.Enum, kid.value):
		rule = "satisfy enum value set: [" + strings.Join(c.Enum, ", ") + "]"
	case c.Pattern == nil || c.Pattern.compiled().MatchString(kid.value):
	case c.Pattern.text == `[\w+=,.@-]+`: // IAM has a message of its own for names
		d.fail(queryerr.New(queryerr.ValidationError,
			"The specified value for %s is invalid. It must contain only alphanumeric characters and/or the "+
				"following: +=,.@_-", fieldName(kid.path())))
	default:
		rule = "satisfy regular expression pattern: " + c.Pattern.text
	}
	if rule != "" {
		field := fieldName(kid.path())
		if list := listItem.FindStringSubmatch(field); list != nil && c.Type == "string" {
			field, value, rule = list[1], "", "satisfy constraint: [Member must "+rule+"]"
		}
		d.broken = append(d.broken,
			fmt.Sprintf("Value %sat '%s' failed to satisfy constraint: Member must %s", value, field, rule))
	}
}

// listItem matches the name of an item of a list. AWS reports an invalid string item as a violation on the whole list.
var listItem = regexp.MustCompile(`^(.*)\.\d+\.member$`)

// fieldName converts a parameter name to the form used in validation messages: Tags.member.1.Key becomes
// tags.1.member.key.
func fieldName(path string) string {
	parts := strings.Split(path, ".")
	for i := range parts {
		parts[i] = queryerr.Name(parts[i])
		if i > 0 && parts[i-1] == "member" && strings.Trim(parts[i], "0123456789") == "" {
			parts[i-1], parts[i] = parts[i], parts[i-1]
		}
	}
	return strings.Join(parts, ".")
}
