package alarm

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// ruleParser evaluates the rule of a composite alarm while it reads the text. After an error, no text is left.
type ruleParser struct {
	rest    string
	stateOf func(nameOrARN string) State
	err     error
}

// evaluateRule returns the value of a rule. It calls stateOf for every alarm that the rule names.
func evaluateRule(rule string, stateOf func(nameOrARN string) State) (bool, error) {
	p := ruleParser{rest: rule, stateOf: stateOf}
	value := p.or(0)
	p.require(p.rest == "")
	return value, p.err
}

func (p *ruleParser) require(ok bool) {
	if !ok && p.err == nil {
		p.err, p.rest = invalid("The AlarmRule is not valid at '%s'.", errs.Clip(p.rest)), ""
	}
}

func (p *ruleParser) accept(token string) (found bool) {
	p.rest, found = strings.CutPrefix(strings.TrimSpace(p.rest), token)
	return found
}

func (p *ruleParser) or(depth int) (value bool) {
	for more := true; more; more = p.accept("OR") {
		all := p.operand(depth)
		for p.accept("AND") {
			// Call operand first: it must consume its text even if the result is already known.
			all = p.operand(depth) && all
		}
		value = value || all
	}
	return value
}

func (p *ruleParser) operand(depth int) (value bool) {
	const maxDepth = 500
	p.require(depth < maxDepth)
	switch {
	case p.accept("TRUE"):
		return true
	case p.accept("FALSE"):
		return false
	case p.accept("NOT"):
		return !p.operand(depth + 1)
	case p.accept("("):
		value = p.or(depth + 1)
	case p.accept("AT_LEAST"):
		value = p.atLeast()
	default:
		state := p.state()
		p.require(p.accept("("))
		value = p.stateOf(p.text()) == state
	}
	p.require(p.accept(")"))
	return value
}

// atLeast reads "(2, ALARM, (a, b, c)" or "(50%, NOT OK, (a, b, c)".
func (p *ruleParser) atLeast() bool {
	p.require(p.accept("("))
	digits, isPercent := strings.CutSuffix(p.text(), "%")
	least, err := strconv.ParseUint(digits, 10, 8)
	p.require(err == nil && p.accept(","))
	negated := p.accept("NOT")
	state := p.state()
	p.require(p.accept(",") && p.accept("("))
	var matching, all uint64
	for more := true; more; more = p.accept(",") {
		all++
		if p.stateOf(p.text()) == state != negated {
			matching++
		}
	}
	p.require(p.accept(")"))
	if isPercent {
		return 100*matching >= least*all
	}
	return matching >= least
}

func (p *ruleParser) state() State {
	for _, state := range []State{OK, InAlarm, Insufficient} {
		if p.accept(string(state)) {
			return state
		}
	}
	p.require(false)
	return ""
}

var ruleText = regexp.MustCompile(`^\s*(?:"((?:\\.|[^"\\])+)"|'([^']+)'|([^\s"(),][^(),]*))`)

// text reads a name or a number, which may be in quotes.
func (p *ruleParser) text() string {
	match := ruleText.FindStringSubmatch(p.rest)
	p.require(match != nil)
	if match == nil {
		return ""
	}
	p.rest = p.rest[len(match[0]):]
	// Exactly one group has matched: double-quoted, single-quoted or bare.
	return strings.ReplaceAll(match[1], `\"`, `"`) + match[2] + strings.TrimSpace(match[3])
}
