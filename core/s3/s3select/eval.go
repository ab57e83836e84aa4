package s3select

import (
	"strings"
	"time"
	"unicode/utf8"
)

// env is the context in which an expression is evaluated.
type env struct {
	record value
	alias  string
	now    time.Time
	byName bool // fields can be addressed by name, not only by position such as _1

	work
	patterns map[*like]*pattern // the last compiled pattern of each LIKE
}

func (l *literal) eval(*env) (value, error) { return l.v, nil }

func (p *path) eval(e *env) (value, error) {
	steps := p.steps
	first := steps[0]
	if !first.quoted && (e.alias != "" && strings.EqualFold(first.name, e.alias) ||
		e.alias == "" && strings.EqualFold(first.name, "S3Object")) {
		// The name refers to the record itself, even if a field has the same name.
		if steps = steps[1:]; len(steps) == 0 {
			return e.record, nil
		}
	}
	v := e.record
	for i, s := range steps {
		v = s.of(v, e)
		// In CSV with a header, an unknown column is an error instead of MISSING.
		if i == 0 && e.byName {
			if _, gone := v.(missing); gone && !s.isIndex {
				if _, csv := e.record.(*csvRecord); csv {
					return nil, fail("MissingHeaders", "There is no column %.128q", s.name)
				}
			}
		}
	}
	return v, nil
}

// of applies a step to a value.
func (s *step) of(v value, e *env) value {
	switch v := v.(type) {
	case *object:
		if !s.isIndex {
			// Charge the linear search to the query's work budget.
			e.spend(len(v.names) / 8)
			return v.get(s.name, s.quoted)
		}
	case *csvRecord:
		if !s.isIndex {
			e.spend(len(v.names) / 8)
			return v.get(s.name, s.quoted)
		}
	case []value:
		if s.isIndex && s.index < len(v) {
			return v[s.index]
		}
	}
	return missing{}
}

func (u *unary) eval(e *env) (value, error) {
	v, err := e.eval(u.x)
	if err != nil || absent(v) {
		return nil, err
	}
	if u.op == "NOT" {
		b, ok := toCondition(v)
		if !ok {
			return nil, fail(codeArguments, "NOT applies only to conditions")
		}
		return !b, nil
	}
	return arithmetic("-", int64(0), v)
}

// toCondition converts v to a condition.
func toCondition(v value) (is, ok bool) {
	switch v := v.(type) {
	case bool:
		return v, true
	case string:
		return strings.EqualFold(v, "true"), strings.EqualFold(v, "true") || strings.EqualFold(v, "false")
	}
	return false, false
}

func (b *binary) eval(e *env) (value, error) {
	switch b.op {
	case "AND", "OR":
		return b.logic(e)
	}
	l, err := e.eval(b.l)
	if err != nil {
		return nil, err
	}
	r, err := e.eval(b.r)
	if err != nil || absent(l) || absent(r) {
		return nil, err
	}
	switch b.op {
	case "=":
		return equal(l, r), nil
	case "<>":
		return !equal(l, r), nil
	case "||":
		s := e.text(l) + e.text(r)
		if len(s) > MaxRecord {
			return nil, fail(codeRecordSize, "A string is longer than %d bytes", MaxRecord)
		}
		return s, nil
	case "<", "<=", ">", ">=":
		order, ok := compare(l, r)
		switch b.op {
		case "<":
			ok = ok && order < 0
		case "<=":
			ok = ok && order <= 0
		case ">":
			ok = ok && order > 0
		default:
			ok = ok && order >= 0
		}
		return ok, nil
	}
	return arithmetic(b.op, l, r)
}

// logic implements three-valued AND and OR: an unknown operand matters only if the other operand does not decide the
// result.
func (b *binary) logic(e *env) (value, error) {
	decides := b.op == "OR"
	unknown := false
	for _, x := range [...]expr{b.l, b.r} {
		v, err := e.eval(x)
		if err != nil {
			return nil, err
		}
		if absent(v) {
			unknown = true
			continue
		}
		t, ok := toCondition(v)
		if !ok {
			return nil, fail(codeArguments, "%s applies only to conditions", b.op)
		}
		if t == decides {
			return decides, nil
		}
	}
	if unknown {
		return nil, nil
	}
	return !decides, nil
}

func (i *is) eval(e *env) (value, error) {
	v, err := e.eval(i.x)
	if err != nil {
		return nil, err
	}
	var yes bool
	switch i.what {
	case "NULL":
		yes = absent(v)
		if s, csv := v.(string); csv && s == "" {
			yes = e.csv() // an empty CSV field
		}
	case "MISSING":
		_, yes = v.(missing)
	case "TRUE", "FALSE":
		t, ok := toCondition(v)
		yes = ok && t == (i.what == "TRUE")
	}
	return yes != i.not, nil
}

func (e *env) csv() bool {
	_, ok := e.record.(*csvRecord)
	return ok
}

func (b *between) eval(e *env) (value, error) {
	v, err := e.eval(b.x)
	if err != nil {
		return nil, err
	}
	low, err := e.eval(b.low)
	if err != nil {
		return nil, err
	}
	high, err := e.eval(b.high)
	if err != nil || absent(v) || absent(low) || absent(high) {
		return nil, err
	}
	lo, ok1 := compare(v, low)
	hi, ok2 := compare(v, high)
	return (ok1 && ok2 && lo >= 0 && hi <= 0) != b.not, nil
}

func (i *in) eval(e *env) (value, error) {
	v, err := e.eval(i.x)
	if err != nil || absent(v) {
		return nil, err
	}
	unknown := false
	for _, x := range i.list {
		w, err := e.eval(x)
		if err != nil {
			return nil, err
		}
		if absent(w) {
			unknown = true
			continue
		}
		items, list := w.([]value)
		e.spend(len(items))
		if !list {
			items = []value{w}
		}
		for _, w := range items {
			if equal(v, w) {
				return !i.not, nil
			}
		}
	}
	if unknown {
		return nil, nil
	}
	return i.not, nil
}

func (l *like) eval(e *env) (value, error) {
	v, err := e.eval(l.x)
	if err != nil {
		return nil, err
	}
	p, err := e.eval(l.pattern)
	if err != nil || absent(v) || absent(p) {
		return nil, err
	}
	source, ok := p.(string)
	if !ok {
		return nil, fail("LikeInvalidInputs", "The pattern of LIKE must be a string")
	}
	// -1 matches no character, so by default there is no escape.
	escape := rune(-1)
	if l.escape != nil {
		x, err := e.eval(l.escape)
		if err != nil {
			return nil, err
		}
		s, ok := x.(string)
		if !ok || utf8.RuneCountInString(s) != 1 {
			return nil, fail("LikeInvalidInputs", "The escape of LIKE must be one character")
		}
		escape, _ = utf8.DecodeRuneInString(s)
	}
	m := e.patterns[l]
	if m == nil || m.source != source || m.escape != escape {
		e.spend(len(source))
		if m, err = parsePattern(source, escape); err != nil {
			return nil, err
		}
		if e.patterns == nil {
			e.patterns = make(map[*like]*pattern)
		}
		e.patterns[l] = m
	}
	return m.match(e.text(v), e.spend) != l.not, nil
}

func (c *cases) eval(e *env) (value, error) {
	var subject value
	var err error
	if c.x != nil {
		if subject, err = e.eval(c.x); err != nil {
			return nil, err
		}
	}
	for _, w := range c.whens {
		v, err := e.eval(w.cond)
		if err != nil {
			return nil, err
		}
		yes := false
		if c.x != nil {
			yes = !absent(subject) && !absent(v) && equal(subject, v)
		} else {
			yes, _ = toCondition(v)
		}
		if yes {
			return e.eval(w.then)
		}
	}
	if c.other == nil {
		return nil, nil
	}
	return e.eval(c.other)
}

func (c *call) eval(e *env) (value, error) {
	args := make([]value, len(c.args))
	// The arguments count toward the query's memory limit only until the call returns.
	before := e.held
	defer func() { e.held = before }()
	for i, x := range c.args {
		v, err := e.eval(x)
		if err == nil {
			err = e.hold(v)
		}
		if err != nil {
			return nil, err
		}
		args[i] = v
	}
	return c.f(e, c.part, args)
}
