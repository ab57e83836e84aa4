package template

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Dialect describes how the unquoted words yes, no, on and off are read. Its values are stored.
type Dialect int

const (
	// YAML12 reads the words as strings, as development builds of this binary did.
	YAML12 Dialect = iota
	// YAML11 reads the words as booleans, as CloudFormation does (User Guide, "CloudFormation template format").
	YAML11
)

// booleanWord returns the value of a word that is a boolean only in YAML 1.1. As in AWS, y and n are strings.
func booleanWord(word string) (value, ok bool) {
	switch word {
	case "yes", "Yes", "YES", "on", "On", "ON":
		return true, true
	case "no", "No", "NO", "off", "Off", "OFF":
		return false, true
	}
	return false, false
}

// eachBooleanWord calls visit for the values, but not the keys, that the dialects read differently.
func eachBooleanWord(n *yaml.Node, visit func(n *yaml.Node, value bool)) {
	// Style 0 is a plain, unquoted scalar.
	if value, ok := booleanWord(n.Value); ok && n.Kind == yaml.ScalarNode && (n.Style == 0 || n.Tag == "!!bool") {
		visit(n, value)
	}
	for i, child := range n.Content {
		// A mapping's content alternates keys and values.
		if n.Kind != yaml.MappingNode || i%2 == 1 {
			eachBooleanWord(child, visit)
		}
	}
}

// apply retags the boolean words in a syntax tree for dialect d. The YAML library itself follows YAML 1.2.
func (d Dialect) apply(root *yaml.Node) {
	if d == YAML11 {
		eachBooleanWord(root, func(n *yaml.Node, value bool) { n.Tag, n.Value = "!!bool", strconv.FormatBool(value) })
	}
}

// DependsOnDialect reports whether the dialects may read a template differently. processed is the JSON that the
// template's transforms have made, if any. That JSON no longer shows which words of included files were quoted.
func DependsOnDialect(original, processed string) (depends bool) {
	if syntax, err := parseSyntax(original); err == nil {
		eachBooleanWord(syntax, func(*yaml.Node, bool) { depends = true })
	}
	if t, err := Parse(processed, YAML12); err == nil && strings.Contains(original, Include) {
		walk(t.Root, nil, func(v any, _ []string) {
			text, _ := v.(string)
			_, isWord := booleanWord(text)
			depends = depends || isWord
		})
	}
	return depends
}
