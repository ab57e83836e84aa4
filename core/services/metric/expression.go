package metric

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// maxDepth is how deeply the parts of an expression may be nested.
const maxDepth = 64

// kind is the type of an operand. The letters form the signatures of functions.
type kind byte

const (
	scalar  kind = 'n'
	single  kind = 's' // one series
	array   kind = 'a' // any number of series
	literal kind = 't' // a string, or a keyword such as REPEAT
)

// operand is a value in an expression. Operands share their series, which are never changed.
type operand struct {
	kind   kind
	number float64
	series []Series
	text   string
}

func scalarOf(x float64) operand { return operand{kind: scalar, number: x} }
func singleOf(s Series) operand  { return operand{kind: single, series: []Series{s}} }

// at returns the value of a scalar or a single series at a time.
func (o *operand) at(t int64) (x float64, ok bool) {
	if o.kind == scalar {
		return o.number, true
	}
	x, ok = o.series[0].Values[t]
	return x, ok
}

func expressionError(q *Query, message string, args ...any) error {
	return invalid(ValidationError, "Error in expression '%s': %s", q.ID, fmt.Sprintf(message, args...))
}

// parser evaluates a metric math expression as it parses it. The first error discards the remaining input.
type parser struct {
	*evaluation
	query *Query
	rest  string
	depth int
	err   error
}

func (e *evaluation) expression(q *Query) (operand, error) {
	p := parser{evaluation: e, query: q, rest: q.Expression}
	result := p.binary(1)
	if p.peek() != "" || result.kind == literal {
		p.fail("Invalid syntax at '%s'", errs.Clip(p.rest))
	}
	return result, p.err
}

// check keeps the first error, and reports whether there has been none.
func (p *parser) check(err error) bool {
	if p.err = cmp.Or(p.err, err); p.err != nil {
		p.rest = ""
	}
	return p.err == nil
}

func (p *parser) fail(message string, args ...any) operand {
	p.check(expressionError(p.query, message, args...))
	return scalarOf(0)
}

// charge charges the operands to the work limit, and reports whether the evaluation may continue.
func (p *parser) charge(operands ...operand) bool {
	for _, o := range operands {
		for _, s := range o.series {
			p.steps += stepsOf(s)
		}
	}
	return p.check(p.spend(1))
}

func endsName(c rune) bool {
	return c != '_' && (c > unicode.MaxASCII || !unicode.IsLetter(c) && !unicode.IsDigit(c))
}

// peek returns the next token, or "" at the end.
func (p *parser) peek() string {
	p.rest = strings.TrimSpace(p.rest)
	n := 0
	for ; n < len(p.rest); n++ {
		c := p.rest[n]
		// The sign in a number such as 1e-5 does not end the token.
		inExponent := n > 0 && p.rest[0] <= '9' && (c == '-' || c == '+') && p.rest[n-1]|0x20 == 'e'
		if endsName(rune(c)) && c != '.' && !inExponent {
			break
		}
	}
	if n == 0 && len(p.rest) >= 2 && precedence(p.rest[:2]) > 0 {
		n = 2
	}
	return p.rest[:min(max(n, 1), len(p.rest))]
}

func (p *parser) accept(token string) bool {
	if p.peek() != token {
		return false
	}
	p.rest = p.rest[len(token):]
	return true
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.fail("Invalid syntax: expected '%s' at '%s'", token, errs.Clip(p.rest))
	}
}

// precedence returns how tightly an operator binds, or 0 for another token.
func precedence(token string) int {
	switch token {
	case "OR", "||":
		return 1
	case "AND", "&&":
		return 2
	case "==", "!=", "<", "<=", ">", ">=":
		return 3
	case "+", "-":
		return 4
	case "*", "/":
		return 5
	case "^":
		return 6
	}
	return 0
}

// binary evaluates a binary expression by precedence climbing, consuming operators of precedence least or higher.
func (p *parser) binary(least int) operand {
	if p.depth++; p.depth > maxDepth {
		return p.fail("The expression is nested too deeply")
	}
	left := p.primary()
	for op := p.peek(); precedence(op) >= least; op = p.peek() {
		p.accept(op)
		// The min makes ^ right-associative. All other operators are left-associative.
		left = p.combine(op, left, p.binary(min(precedence(op)+1, precedence("^"))))
	}
	p.depth--
	return left
}

func (p *parser) primary() operand {
	token := p.peek()
	p.accept(token)
	switch token {
	case "":
		return p.fail("Invalid syntax: unexpected end")
	case "-":
		return p.combine("-", scalarOf(0), p.binary(precedence("^")))
	case "(":
		defer p.expect(")")
		return p.binary(1)
	case "[":
		all := operand{kind: array}
		for _, member := range p.list("]") {
			if member.kind != single && member.kind != array || !p.charge(member) {
				return p.fail("An array can hold only time series")
			}
			all.series = append(all.series, member.series...)
		}
		return all
	case `"`, "'":
		text, rest, closed := cutQuoted(p.rest, token[0])
		p.rest = rest
		if !closed {
			return p.fail("Invalid syntax: unterminated string")
		}
		return operand{kind: literal, text: text}
	case "REPEAT", "LINEAR", "ASC", "DESC", "AVG", "MIN", "MAX", "SUM":
		if p.peek() != "(" {
			return operand{kind: literal, text: token}
		}
	}
	if token[0] >= 'A' && token[0] <= 'Z' {
		return p.call(token)
	}
	if q := p.find(token); q != nil {
		if result, err := p.resultOf(q); p.check(err) {
			return result
		}
	}
	// The test of the first byte rejects "inf" and "nan", which ParseFloat accepts.
	if x, err := strconv.ParseFloat(token, 64); err == nil && token[0] <= '9' {
		return scalarOf(x)
	}
	return p.fail("Unrecognized id or symbol '%s'", errs.Clip(token))
}

// cutQuoted cuts text around the first quote that has no backslash before it. The backslashes stay.
func cutQuoted(text string, quote byte) (before, after string, found bool) {
	for i := 0; i < len(text); i++ {
		if text[i] == '\\' {
			i++
		} else if text[i] == quote {
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}

// list evaluates operands with commas between them, up to a closing bracket.
func (p *parser) list(end string) (all []operand) {
	for more := p.peek() != end; more; more = p.accept(",") {
		all = append(all, p.binary(1))
	}
	p.expect(end)
	return all
}

// combine applies an operator. As in AWS, a value that only one of two series lacks counts as 0.
func (p *parser) combine(op string, a, b operand) operand {
	switch {
	case !p.charge(a, b) || a.kind == literal || b.kind == literal || a.kind == array && b.kind == array:
		return p.fail("Unsupported operand type(s) for %s", op)
	case a.kind == scalar && b.kind == scalar:
		return scalarOf(calculate(op, a.number, b.number))
	case a.kind == array || b.kind == array:
		all, member := operand{kind: array}, &a
		if b.kind == array {
			member = &b
		}
		for _, s := range member.series {
			// Substitute each series in turn for the array operand.
			*member = singleOf(s)
			for _, result := range p.combine(op, a, b).series {
				result.Label, result.stat = s.Label, s.stat
				all.series = append(all.series, result)
			}
		}
		return all
	}
	out := Series{Values: map[int64]float64{}}
	for _, s := range slices.Concat(a.series, b.series) {
		out.Period = max(out.Period, s.Period)
		for t := range s.Values {
			x, _ := a.at(t)
			y, _ := b.at(t)
			out.set(t, calculate(op, x, y))
		}
	}
	return singleOf(out)
}

func calculate(op string, x, y float64) float64 {
	var holds bool
	switch op {
	case "+":
		return x + y
	case "-":
		return x - y
	case "*":
		return x * y
	case "/":
		return x / y
	case "^":
		return math.Pow(x, y)
	case "OR", "||":
		holds = x != 0 || y != 0
	case "AND", "&&":
		holds = x != 0 && y != 0
	case "!=":
		holds = x != y
	default:
		// The operators ==, <= and >= are those with two characters.
		holds = x < y && op[0] == '<' || x > y && op[0] == '>' || x == y && len(op) == 2
	}
	if holds {
		return 1
	}
	return 0
}
