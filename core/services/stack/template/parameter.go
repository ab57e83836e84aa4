package template

import (
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	maxParameterBytes = 4096
	maxPatternBytes   = 2048
	// maxPatternSteps limits the instructions of a compiled pattern times the length of the value.
	maxPatternSteps = 8 << 20
	// maxTemplateSteps is the same for all patterns of a template.
	maxTemplateSteps = 4 * maxPatternSteps
	// wideClassSteps is what it costs to fold the case of a class beyond ASCII. Parsing \p costs a tenth.
	wideClassSteps = 200_000
)

// Parameter is the declaration of a parameter.
type Parameter Object

// Parameter returns the declaration of a parameter, or nil.
func (t *Template) Parameter(name string) Parameter {
	p, _ := t.Section("Parameters")[name].(Object)
	return p
}

// ParameterType is the parsed type of a parameter.
type ParameterType struct {
	Item    string // "String", "Number", or a type such as "AWS::EC2::VPC::Id"
	List    bool   // the value has items between commas
	FromSSM bool   // the given value names the parameter of Parameter Store that has the value
}

// Type returns the type of the parameter.
func (p Parameter) Type() (t ParameterType) {
	t.Item, t.FromSSM = strings.CutPrefix(Text(p["Type"]), "AWS::SSM::Parameter::Value<")
	t.Item, t.List = strings.CutPrefix(strings.TrimRight(t.Item, ">"), "List<")
	if t.Item == "CommaDelimitedList" {
		t.Item, t.List = "String", true
	}
	return t
}

// NoEcho reports whether the value is a secret.
func (p Parameter) NoEcho() bool { return strings.EqualFold(Text(p["NoEcho"]), "true") }

// Value returns what Ref gives for the text of a value: a string, or a list of strings.
func (p Parameter) Value(text string) any {
	if !p.Type().List {
		return text
	}
	var list []any
	for item := range strings.SplitSeq(text, ",") {
		list = append(list, strings.TrimSpace(item))
	}
	return list
}

func checkParameter(_ string, p Object) error {
	if p["Type"] == nil {
		return formatError("Every Parameters object must contain a Type member.")
	}
	if item := Parameter(p).Type().Item; item != "String" && item != "Number" && !strings.HasPrefix(item, "AWS::") {
		return formatError("Unrecognized parameter type: %s", errs.Clip(Text(p["Type"])))
	}
	if member := unknownMember(p, "Type", "Default", "Description", "ConstraintDescription", "NoEcho", "AllowedValues",
		"AllowedPattern", "MinLength", "MaxLength", "MinValue", "MaxValue"); member != "" {
		return Invalid("Invalid template parameter property '%s'", member)
	}
	for _, name := range []string{"Type", "NoEcho", "MinLength", "MaxLength", "MinValue", "MaxValue"} {
		if !isShortScalar(p[name]) {
			return formatError("Every %s member must be a string of at most 255 bytes.", name)
		}
	}
	if _, ok := Scalar(p["Default"]); !ok && p["Default"] != nil {
		return formatError("Every Default member must be a string.")
	}
	return nil
}

// Check returns an error if a given value breaks a constraint. The error does not show the value. spent counts the
// work for all parameters of the template.
func (p Parameter) Check(name, text string, spent *int) error {
	if len(text) > maxParameterBytes {
		return Invalid("Parameter '%s' must contain at most %d bytes", name, maxParameterBytes)
	}
	pattern, err := compilePattern(Text(p["AllowedPattern"]), len(text), spent)
	if err != nil {
		return formatError("The AllowedPattern of parameter '%s' is not supported: %s", name, errs.Clip(err.Error()))
	}
	allowed, description := map[string]bool{}, Text(p["ConstraintDescription"])
	for _, v := range List(p["AllowedValues"]) {
		allowed[Text(v)] = true
	}
	for _, item := range List(p.Value(text)) {
		must := p.brokenBound(Text(item))
		if len(allowed) > 0 && !allowed[Text(item)] && !allowed[text] {
			must = "be one of AllowedValues"
		} else if !pattern.matches(Text(item)) {
			must = "match pattern " + Text(p["AllowedPattern"])
		}
		if must != "" && description != "" {
			return Invalid("Parameter %s failed to satisfy constraint: %.4000s", name, description)
		} else if must != "" {
			return Invalid("Parameter '%s' must %.4000s", name, must)
		}
	}
	return nil
}

// brokenBound says what an item must do, or returns "" if the item is within its bounds.
func (p Parameter) brokenBound(item string) string {
	bound := func(name string) float64 { return number(Text(p[name])) } // NaN compares as false
	switch n, length := number(item), float64(utf8.RuneCountInString(item)); {
	case p.Type().Item == "Number" && math.IsNaN(n):
		return "be a number."
	case n < bound("MinValue"):
		return "be a number not less than " + Text(p["MinValue"])
	case n > bound("MaxValue"):
		return "be a number not greater than " + Text(p["MaxValue"])
	case length < bound("MinLength"):
		return "contain at least " + Text(p["MinLength"]) + " characters"
	case length > bound("MaxLength"):
		return "contain at most " + Text(p["MaxLength"]) + " characters"
	}
	return ""
}

func number(text string) float64 {
	if len(text) <= 64 {
		if n, err := strconv.ParseFloat(text, 64); err == nil && !math.IsInf(n, 0) {
			return n
		}
	}
	return math.NaN()
}

// pattern is an AllowedPattern. AWS has Java's expressions, and rules for passwords often begin with lookaheads, which
// Go lacks. So each leading lookahead becomes an expression of its own.
type pattern []assertion

type assertion struct {
	*regexp.Regexp
	negated bool
}

var (
	leadingLookahead = regexp.MustCompile(`^\^?\(\?([=!])((?:\\.|\[(?:\\.|[^\]\\])*\]|\([^()]*\)|[^()\\\[])*)\)`)
	ignoresCase      = regexp.MustCompile(`\(\?[msU]*i`)
	wideClass        = regexp.MustCompile(`\\[pP]|-\\x\{|-[^\x00-\x7f]`)
	javaCodePoint    = regexp.MustCompile(`\\u([0-9A-Fa-f]{4})`)
)

// compilePattern returns the pattern for values of at most some length. The empty pattern matches all values.
func compilePattern(text string, length int, spent *int) (p pattern, _ error) {
	tooLarge := &syntax.Error{Code: syntax.ErrLarge, Expr: text}
	if len(text) > maxPatternBytes {
		return nil, tooLarge
	}
	text = javaCodePoint.ReplaceAllString(text, `\x{$1}`)
	most := min(*spent+maxPatternSteps, maxTemplateSteps)
	*spent += strings.Count(strings.ToLower(text), `\p`) * wideClassSteps / 10
	if ignoresCase.MatchString(text) {
		*spent += len(wideClass.FindAllString(text, -1)) * wideClassSteps
	}
	if *spent > most {
		return nil, tooLarge
	}
	for text != "" {
		expression, rest, negated := "^(?:"+text+")$", "", false
		if m := leadingLookahead.FindStringSubmatch(text); m != nil {
			expression, rest, negated = "^(?:"+m[2]+")", text[len(m[0]):], m[1] == "!"
		}
		tree, err := syntax.Parse(expression, syntax.Perl)
		if err != nil {
			return nil, err
		}
		if *spent += instructions(tree) * max(length, 512); *spent > most {
			return nil, tooLarge
		}
		compiled, err := regexp.Compile(expression)
		if err != nil {
			return nil, err
		}
		p, text = append(p, assertion{compiled, negated}), rest
	}
	return p, nil
}

// instructions estimates the size of a compiled expression.
func instructions(e *syntax.Regexp) int {
	n := 1
	if e.Op == syntax.OpLiteral {
		n = len(e.Rune)
	}
	for _, sub := range e.Sub {
		n += instructions(sub)
	}
	return n * max(1, e.Min, e.Max)
}

func (p pattern) matches(value string) bool {
	return !slices.ContainsFunc(p, func(a assertion) bool { return a.MatchString(value) == a.negated })
}
