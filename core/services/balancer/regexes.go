package balancer

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// maxRegexSize limits the sum of Regex.Size for a load balancer, and so the time and memory for compiling.
const maxRegexSize = 50_000

// The types of transforms.
const RewriteHost, RewriteURL = "host-header-rewrite", "url-rewrite"

// Transform replaces the first match in the host, or in the path and query, of a request that is forwarded. In Replace,
// $1 to $9 stand for the groups of the match.
type Transform struct{ Type, Regex, Replace string }

// Pattern is a regular expression of a rule.
type Pattern struct {
	Text string
	Fold bool // the case of letters is ignored
}

// Pattern returns the pattern for one of the condition's Regexes.
func (c *Condition) Pattern(text string) Pattern { return Pattern{text, c.Field != FieldPath} }

// Pattern returns the pattern of the transform.
func (t Transform) Pattern() Pattern { return Pattern{t.Regex, t.Type == RewriteHost} }

// Regex is a compiled pattern.
type Regex struct {
	*regexp.Regexp
	Size int // worst-case matching steps per input byte
}

// Regexes compiles the patterns of all rules.
func (b *Balancer) Regexes() (map[Pattern]Regex, error) {
	all, size := map[Pattern]Regex{}, 0
	for _, l := range b.Listeners {
		for _, p := range l.patterns() {
			r, err := p.compile(maxRegexSize - size)
			if err != nil {
				return nil, err
			}
			all[p], size = r, size+r.Size
		}
	}
	return all, nil
}

func (l *Listener) patterns() (all []Pattern) {
	for _, r := range l.Rules {
		for _, c := range r.Conditions {
			for _, text := range c.Regexes {
				all = append(all, c.Pattern(text))
			}
		}
		for _, t := range r.Transforms {
			all = append(all, t.Pattern())
		}
	}
	return all
}

func (p Pattern) compile(maxSize int) (r Regex, err error) {
	// AWS does not support Unicode classes either. They would take long to parse.
	if slices.ContainsFunc([]string{`\p`, `\P`, `\x{`}, func(s string) bool { return strings.Contains(p.Text, s) }) {
		return r, Invalid("The regular expression '%s' cannot name Unicode characters", p.Text)
	}
	source := "(?s)" + p.Text // otherwise an encoded line break in a path would bypass .*
	if p.Fold {
		source = "(?i)" + source
	}
	parsed, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return r, Invalid("The regular expression '%s' is not valid: %s", p.Text, err.Error())
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return r, err
	}
	if r.Size = len(program.Inst) * (1 + program.NumCap/32); r.Size > maxSize { // each step copies the capture groups
		return r, Invalid("With '%s', the regular expressions of the load balancer are too complex", p.Text)
	}
	r.Regexp, err = regexp.Compile(source)
	return r, err
}

func checkTransforms(all []Transform) error {
	for i, t := range all {
		switch {
		case slices.ContainsFunc(all[:i], func(other Transform) bool { return other.Type == t.Type }):
			return Invalid("A rule can only have one '%s' transform", t.Type)
		case !consistsOf(t.Regex, 1024, printable), t.Replace != "" && !consistsOf(t.Replace, 1024, urlCharacters):
			return Invalid("The regular expression or the replacement of the '%s' transform is not valid", t.Type)
		}
	}
	return nil
}
