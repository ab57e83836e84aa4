// Package pattern implements the filter patterns of CloudWatch Logs: terms, regular expressions, and conditions on JSON
// or on space-delimited fields (https://docs.aws.amazon.com/AmazonCloudWatch/latest/logs/FilterAndPatternSyntax.html).
//
// It guarantees that a match takes linear time in the length of the message. The caller must limit the length of a
// pattern. It must not depend on where messages come from.
package pattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

// maxInstructions limits a compiled regular expression, and so its work for each byte.
const maxInstructions = 256

// Pattern is a parsed filter pattern. It is safe for concurrent use.
type Pattern struct {
	Regexes int // how many regular expressions it has

	test    test
	isJSON  bool
	columns []string // the names of space-delimited fields; one may be the ellipsis
}

type test func(*Message) bool

func allOf(tests []test) test {
	return func(m *Message) bool { return !slices.ContainsFunc(tests, func(t test) bool { return !t(m) }) }
}

func anyOf(tests []test) test {
	return func(m *Message) bool { return slices.ContainsFunc(tests, func(t test) bool { return t(m) }) }
}

// Match reports whether a message matches.
func (p *Pattern) Match(m *Message) bool { return p.test(m) }

// parser records the first error, and then behaves as if the input had ended.
type parser struct {
	*Pattern
	rest      string
	err       error
	wildcards int      // number of wildcards in JSON selectors
	named     []string // the fields that conditions refer to
}

// Parse parses a pattern. An empty pattern matches all messages.
func Parse(text string) (*Pattern, error) {
	p := &parser{Pattern: new(Pattern), rest: text}
	switch {
	case p.take("{"):
		p.isJSON = true
		condition := p.or()
		p.test = func(m *Message) bool { return m.document() != nil && condition(m) }
		p.expect("}")
	case p.take("["):
		p.test = p.fields()
		p.expect("]")
	default:
		p.test = p.terms()
	}
	if p.more() {
		p.fail("the end")
	}
	return p.Pattern, p.err
}

func (p *parser) fail(wanted string) {
	if p.err == nil {
		p.rest, p.err = "", fmt.Errorf("expected %s at %.20q", wanted, p.rest)
	}
}

const spaces = " \t\r\n"

// more skips spaces, and reports whether text is left.
func (p *parser) more() bool {
	p.rest = strings.TrimLeft(p.rest, spaces)
	return p.rest != ""
}

// take consumes a token, case-insensitively, if it comes next.
func (p *parser) take(token string) bool {
	found := p.more() && len(p.rest) >= len(token) && strings.EqualFold(p.rest[:len(token)], token)
	if found {
		p.rest = p.rest[len(token):]
	}
	return found
}

func (p *parser) expect(token string) {
	if !p.take(token) {
		p.fail(token)
	}
}

// word consumes the text before a space or one of the given characters.
func (p *parser) word(ends string) (text string) {
	p.more()
	n := strings.IndexAny(p.rest+" ", spaces+ends)
	text, p.rest = p.rest[:n], p.rest[n:]
	if n == 0 {
		p.fail("a word")
	}
	return text
}

// until consumes a text and the character that closes it.
func (p *parser) until(end byte) (text string) {
	n := closing(p.rest, end)
	if n < 0 {
		p.fail("a closing " + string(end))
		return ""
	}
	text, p.rest = p.rest[:n], p.rest[n+1:]
	return text
}

// closing returns the index of the first end that no backslash escapes, or -1.
func closing(text string, end byte) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case end:
			return i
		}
	}
	return -1
}

// literal consumes a quoted text or a word.
func (p *parser) literal(ends string) string {
	if p.take(`"`) {
		return strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(p.until('"'))
	}
	return p.word(ends)
}

// regex consumes a regular expression after its first percent sign. As in AWS, it may have no groups.
func (p *parser) regex() func(string) bool {
	text := p.until('%')
	p.Regexes++
	if tree, err := syntax.Parse(text, syntax.Perl); err == nil && p.Regexes <= 2 && !strings.Contains(text, "(") {
		if program, err := syntax.Compile(tree.Simplify()); err == nil && len(program.Inst) <= maxInstructions {
			return regexp.MustCompile(text).MatchString
		}
	}
	// Make the error quote the regular expression.
	p.rest = text
	p.fail("at most two valid and short regular expressions without parentheses")
	return nil
}

// terms parses terms. As in AWS, those with a question mark count only if there are no others.
func (p *parser) terms() test {
	var required, optional []test
	for p.more() {
		list, wanted := &required, !p.take("-")
		if wanted && p.take("?") {
			list = &optional
		}
		var found func(string) bool
		if p.take("%") {
			found = p.regex()
		} else if term := p.literal(`"`); term != " " { // AWS documents " " as the pattern for everything
			found = func(text string) bool { return strings.Contains(text, term) }
		} else {
			continue
		}
		*list = append(*list, func(m *Message) bool { return found(m.Text) == wanted })
	}
	if required == nil && optional != nil {
		return anyOf(optional)
	}
	return allOf(required)
}
