package template

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	// MaxBytes is the maximum size of a template, as in AWS.
	MaxBytes = 1 << 20
	// maxExpanded is the maximum [Size] of a template after aliases and transforms.
	maxExpanded = 2 * MaxBytes
	maxDepth    = 64
)

// parseSyntax returns the syntax tree of JSON or YAML.
func parseSyntax(body string) (*yaml.Node, error) {
	if len(body) > MaxBytes {
		return nil, Invalid("Template may not exceed %d bytes in size.", MaxBytes)
	}
	body = strings.TrimPrefix(body, "\ufeff")
	if strings.HasPrefix(strings.TrimSpace(body), "{") {
		if e, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(body), new(json.RawMessage))); ok {
			read := body[:e.Offset]
			return nil, formatError("JSON not well-formed. (line %d, column %d)",
				1+strings.Count(read, "\n"), len(read)-strings.LastIndexByte(read, '\n'))
		}
		r := jsonReader{Decoder: json.NewDecoder(strings.NewReader(body)), body: body, line: 1}
		r.UseNumber()
		return r.node(), nil
	}
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(body), &document); err != nil {
		return nil, formatError("YAML not well-formed. (%s)", errs.Clip(strings.TrimPrefix(err.Error(), "yaml: ")))
	}
	if len(document.Content) == 0 {
		return nil, formatError("unsupported structure.")
	}
	return document.Content[0], nil
}

// jsonReader turns valid JSON into yaml.Nodes, which carry line numbers. YAML's parser refuses some valid JSON.
type jsonReader struct {
	*json.Decoder
	body         string
	offset, line int
}

func (r *jsonReader) node() *yaml.Node {
	token, _ := r.Token()
	end := int(r.InputOffset())
	r.line, r.offset = r.line+strings.Count(r.body[r.offset:end], "\n"), end
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line}
	switch token := token.(type) {
	case json.Delim:
		n.Kind = yaml.SequenceNode
		if token == '{' {
			n.Kind = yaml.MappingNode
		}
		for r.More() {
			n.Content = append(n.Content, r.node())
		}
		// Consume the closing delimiter.
		_, _ = r.Token()
	case string:
		n.Tag, n.Value, n.Style = "!!str", token, yaml.DoubleQuotedStyle
	default:
		n.Value = Text(token)
	}
	return n
}

// allowance is the remaining byte budget for generated values.
type allowance int

func (a *allowance) spend(size, depth int) error {
	if *a -= allowance(size); *a < 0 {
		return formatError("The template is too large once its aliases, transforms and functions are expanded.")
	}
	if depth > maxDepth {
		return formatError("Values may not be nested more than %d levels deep.", maxDepth)
	}
	return nil
}

// decode returns the value of a node. Short forms such as !Ref become their long forms.
func (a *allowance) decode(n *yaml.Node, depth int) (v any, err error) {
	if err := a.spend(4+len(n.Value)+len(n.Tag)/4, depth); err != nil {
		return nil, err
	}
	switch n.Kind {
	case yaml.AliasNode:
		return a.decode(n.Alias, depth+1)
	case yaml.MappingNode:
		v, err = a.decodeMapping(n, depth)
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i := 0; i < len(list) && err == nil; i++ {
			list[i], err = a.decode(n.Content[i], depth+1)
		}
		v = list
	default:
		v = decodeScalar(n)
	}
	switch name, tagged := strings.CutPrefix(n.Tag, "!"); {
	// Standard YAML tags, such as !!str, are not functions.
	case !tagged || name == "" || name[0] == '!':
		return v, err
	case name == "Ref" || name == "Condition":
		return Object{name: v}, err
	default:
		return Object{"Fn::" + name: v}, err
	}
}

func decodeScalar(n *yaml.Node) any {
	switch n.ShortTag() {
	case "!!null":
		return nil
	case "!!bool":
		return strings.EqualFold(n.Value, "true")
	case "!!int", "!!float":
		if _, err := strconv.ParseFloat(n.Value, 64); err == nil && json.Valid([]byte(n.Value)) {
			return json.Number(n.Value)
		}
	}
	return n.Value
}

func (a *allowance) decodeMapping(n *yaml.Node, depth int) (Object, error) {
	out := make(Object, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if key.Kind != yaml.ScalarNode {
			return nil, formatError("map keys must be strings (line %d)", key.Line)
		}
		*a -= allowance(len(key.Value))
		v, err := a.decode(n.Content[i+1], depth+1)
		if err != nil {
			return nil, err
		}
		if key.Tag != "!!merge" {
			out[key.Value] = v
			continue
		}
		// A YAML merge key (<<) adds only the members that are not set yet.
		for _, merged := range List(v) {
			members, _ := merged.(Object)
			for name, member := range members {
				if _, set := out[name]; !set {
					out[name] = member
				}
			}
		}
	}
	return out, nil
}

// Line returns the line of the value at a path of field names and list indexes. If the text has no such value, because
// a function or a transform makes the value, Line returns the line of the nearest ancestor.
func (t *Template) Line(path ...string) int {
	n, line := t.syntax, t.syntax.Line
	for _, name := range path {
		parent := n
		for i, child := range parent.Content {
			if parent.Kind == yaml.MappingNode && i%2 == 0 && child.Value == name {
				n, line = parent.Content[i+1], child.Line
			} else if parent.Kind == yaml.SequenceNode && strconv.Itoa(i) == name {
				n, line = child, child.Line
			}
		}
		if n == parent {
			break
		}
	}
	return line
}

// About how many bytes a value takes, including the garbage collector's headroom. A map has at least eight slots.
const valueMemory, objectMemory = 200, 600

// Memory estimates the memory that the template uses.
func (t *Template) Memory() int { return countNodes(t.syntax)*valueMemory + Memory(t.Root) }

// Memory estimates the memory that a value uses.
func Memory(v any) int {
	size := Size(v)
	walk(v, nil, func(v any, _ []string) {
		size += valueMemory
		if o, _ := v.(Object); len(o) > 0 {
			size += objectMemory
		}
	})
	return size
}

func countNodes(n *yaml.Node) int {
	count := 1
	for _, child := range n.Content {
		count += countNodes(child)
	}
	return count
}
