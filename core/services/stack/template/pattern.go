package template

import (
	"cmp"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	maxPatternBytes        = 2048
	maxPatternInstructions = 16 << 10
	// maxPatternSteps limits the work of compiling and matching all patterns of a template.
	maxPatternSteps = 16 << 20
	// These are the costs of compiling an instruction, of parsing \p, and of folding the case of a class beyond ASCII.
	instructionSteps, propertySteps, wideClassSteps = 64, 10_000, 100_000
)

// pattern is an AllowedPattern. AWS uses Java regular expressions, and rules for passwords and names often have
// lookaheads, which package regexp lacks. So a lookahead is parsed as a group, and is compiled separately.
type pattern struct {
	program    *syntax.Prog
	lookaheads map[uint32]lookahead // keyed by the argument of the instruction that opens the group
	steps      *int
}

type lookahead struct {
	program *syntax.Prog
	negated bool
}

var (
	// patternToken also matches escapes and classes, because no lookahead begins within these.
	patternToken    = regexp.MustCompile(`\\Q.*?\\E|\\.|\[(?:\\.|[^\]\\])*\]|\(\?[=!]`)
	lookaheadGroups = map[string]string{"(?=": "(?P<_is>", "(?!": "(?P<_not>"} // Java has no such names
	ignoresCase     = regexp.MustCompile(`\(\?[msU]*i`)
	wideClass       = regexp.MustCompile(`\\[pP]|-\\x\{|-[^\x00-\x7f]`)
	javaCodePoint   = regexp.MustCompile(`\\u([0-9A-Fa-f]{4})`)
)

// compilePattern compiles an AllowedPattern, anchored to match the whole value. The empty pattern matches all values.
func compilePattern(text string, steps *int) (*pattern, error) {
	tooLarge := &syntax.Error{Code: syntax.ErrLarge, Expr: text}
	if len(text) > maxPatternBytes {
		return nil, tooLarge
	}
	if text != "" {
		text = "(?:" + javaCodePoint.ReplaceAllString(text, `\x{$1}`) + ")$"
	}
	text = patternToken.ReplaceAllStringFunc(text, func(s string) string { return cmp.Or(lookaheadGroups[s], s) })
	p := &pattern{lookaheads: map[uint32]lookahead{}, steps: steps}
	*steps += strings.Count(strings.ToLower(text), `\p`) * propertySteps
	if ignoresCase.MatchString(text) {
		*steps += len(wideClass.FindAllString(text, -1)) * wideClassSteps
	}
	if p.exhausted() {
		return nil, tooLarge
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	size := instructions(tree)
	*steps += size * instructionSteps
	if size > maxPatternInstructions || p.exhausted() {
		return nil, tooLarge
	}
	if err := p.takeLookaheads(tree); err != nil {
		return nil, err
	}
	p.program, err = syntax.Compile(tree.Simplify())
	return p, err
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

// takeLookaheads compiles the lookaheads of an expression, and leaves their groups empty.
func (p *pattern) takeLookaheads(e *syntax.Regexp) error {
	for _, sub := range e.Sub {
		if err := p.takeLookaheads(sub); err != nil {
			return err
		}
	}
	if e.Name != "_is" && e.Name != "_not" {
		return nil
	}
	program, err := syntax.Compile(e.Sub[0].Simplify())
	// The instruction that opens capture group n has the argument 2n.
	p.lookaheads[uint32(2*e.Cap)] = lookahead{program, e.Name == "_not"}
	e.Sub[0] = &syntax.Regexp{Op: syntax.OpEmptyMatch}
	return err
}

func (p *pattern) exhausted() bool { return *p.steps > maxPatternSteps }

// matches reports whether the pattern matches. The result is undefined once the work limit is exhausted.
func (p *pattern) matches(value string) bool {
	return p.run(p.program, append(append([]rune{-1}, []rune(value)...), -1), 1)
}

// run reports whether program matches text starting at index at. text has a -1 sentinel at both ends. Like package
// regexp, it simulates the NFA instead of backtracking.
func (p *pattern) run(program *syntax.Prog, text []rune, at int) bool {
	*p.steps += len(program.Inst)
	seenAt := make([]int, len(program.Inst))
	now, next := []uint32{uint32(program.Start)}, []uint32{}
	for ; at < len(text) && len(now) > 0; at, now, next = at+1, next, now[:0] {
		for n := 0; n < len(now) && !p.exhausted(); n++ {
			*p.steps++
			if seenAt[now[n]] == at {
				continue
			}
			seenAt[now[n]] = at
			switch i := &program.Inst[now[n]]; i.Op {
			case syntax.InstMatch:
				return true
			case syntax.InstAlt:
				now = append(now, i.Out, i.Arg)
			case syntax.InstNop, syntax.InstCapture:
				if l, ok := p.lookaheads[i.Arg]; !ok || p.run(l.program, text, at) != l.negated {
					now = append(now, i.Out)
				}
			case syntax.InstEmptyWidth:
				if i.MatchEmptyWidth(text[at-1], text[at]) {
					now = append(now, i.Out)
				}
			default:
				if i.MatchRune(text[at]) {
					next = append(next, i.Out)
				}
			}
		}
	}
	return false
}
