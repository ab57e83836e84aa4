package pattern

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	ellipsis  = "..."
	operators = `=!<>&|(){}[],"`
)

// fields parses the list of a space-delimited pattern. The first name of each item names its field.
func (p *parser) fields() test {
	// The message needs a word for each column, except that an ellipsis (the gap) may match none.
	tests := []test{func(m *Message) bool {
		return len(m.words()) >= len(p.columns) || len(m.words()) == len(p.columns)-1 && p.gap() >= 0
	}}
	for more := p.more() && p.rest[0] != ']'; more; more = p.take(",") {
		name, first := ellipsis, len(p.named)
		if !p.take(ellipsis) {
			tests = append(tests, p.or())
			name = p.named[first]
		}
		if slices.Contains(p.columns, name) {
			p.fail("no second " + name)
		}
		p.columns = append(p.columns, name)
	}
	for _, name := range p.named {
		if !slices.Contains(p.columns, name) {
			p.fail("a field " + name)
		}
	}
	return allOf(tests)
}

func (p *parser) or() test {
	tests := []test{p.and()}
	for p.take("||") {
		tests = append(tests, p.and())
	}
	return anyOf(tests)
}

func (p *parser) and() test {
	tests := []test{p.condition()}
	for p.take("&&") {
		tests = append(tests, p.condition())
	}
	return allOf(tests)
}

func (p *parser) condition() test {
	if p.take("(") {
		defer p.expect(")")
		return p.or()
	}
	values := p.selector()
	var holds func(any) bool
	switch {
	case p.isJSON && p.take("NOT"):
		p.expect("EXISTS")
		return func(m *Message) bool { return len(values(m)) == 0 }
	case p.isJSON && p.take("IS"):
		want, ok := map[string]any{"NULL": nil, "TRUE": true, "FALSE": false}[strings.ToUpper(p.word(operators))]
		if !ok {
			p.fail("NULL, TRUE or FALSE")
		}
		holds = func(v any) bool { return v == want }
	default:
		compare := p.comparison()
		holds = func(v any) bool {
			text, ok := scalar(v)
			return ok && compare(text)
		}
	}
	return func(m *Message) bool { return slices.ContainsFunc(values(m), holds) }
}

// Number returns the value of a finite number.
func Number(text string) (float64, bool) {
	if len(text) > 100 {
		return 0, false
	}
	x, err := strconv.ParseFloat(text, 64)
	return x, err == nil && !math.IsNaN(x) && !math.IsInf(x, 0)
}

// comparison parses an operator and a value. A space-delimited field needs neither.
func (p *parser) comparison() func(string) bool {
	if p.take("=") {
		return p.equality()
	}
	if p.take("!=") {
		equal := p.equality()
		return func(text string) bool { return !equal(text) }
	}
	for _, operator := range []string{"<=", ">=", "<", ">"} {
		if !p.take(operator) {
			continue
		}
		bound, ok := Number(p.literal(operators))
		if !ok {
			p.fail("a number")
		}
		return func(text string) bool {
			x, ok := Number(text)
			// Turn the comparison into '<', '=' or '>', and test whether the operator contains it.
			return ok && strings.IndexByte(operator, "<=>"[cmp.Compare(x, bound)+1]) >= 0
		}
	}
	if p.isJSON {
		p.fail("an operator")
	}
	return func(string) bool { return true }
}

// equality parses the operand of = or !=: a %regex%, a number, or a string with * wildcards.
func (p *parser) equality() func(string) bool {
	if p.take("%") {
		return p.regex()
	}
	quoted := strings.HasPrefix(p.rest, `"`)
	value := p.literal(operators)
	if want, ok := Number(value); ok && !quoted {
		return func(text string) bool {
			x, ok := Number(text)
			return ok && x == want
		}
	}
	parts := strings.Split(value, "*")
	if len(parts) == 1 {
		return func(text string) bool { return text == value }
	}
	return func(text string) bool {
		text, ok := strings.CutPrefix(text, parts[0])
		for i := 1; ok && i < len(parts)-1; i++ {
			_, text, ok = strings.Cut(text, parts[i])
		}
		return ok && strings.HasSuffix(text, parts[len(parts)-1])
	}
}
