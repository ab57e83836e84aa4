package metric

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// search implements SEARCH. Its arguments are a search expression, a statistic, and optionally a period.
func (p *parser) search(args []operand) operand {
	// The placeholder names let Check validate the statistic and the period before any metric is found.
	stat := Stat{Namespace: "any", Name: "any", Statistic: args[1].text, Period: cmp.Or(p.query.Period, 300)}
	if len(args) == 3 {
		stat.Period = int(min(args[2].number, math.MaxInt32))
	}
	s := searchParser{tokens: searchToken.FindAllString(args[0].text, -1)}
	matches := s.parse()
	switch {
	case p.listMetrics == nil:
		return p.fail("The function SEARCH is not supported in alarms")
	case s.invalid:
		return p.fail("Invalid syntax in the search expression")
	}
	var found []*Stat
	for token, more := "", p.check(stat.Check()); more; more = token != "" && p.err == nil {
		page, next, err := p.listMetrics(s.filter, token)
		// listMetrics has already charged its work; this only checks the limit.
		token, err = next, cmp.Or(err, p.spend(0))
		for i := 0; p.check(err) && i < len(page); i++ {
			if m := &page[i]; matches(m) {
				stat.Namespace, stat.Name, stat.Dimensions = m.Namespace, m.Name, m.Dimensions
				found = append(found, new(stat))
			}
			err, s.work = p.spend(1+s.work/64), 0
		}
		if len(found) > maxSeries {
			return p.fail("SEARCH may find at most %d metrics", maxSeries)
		}
	}
	all, labelOf := operand{kind: array}, defaultLabels(found, false)
	for i := 0; i < len(found) && p.check(p.spend(20)); i++ {
		one, err := p.statistic(found[i], labelOf(found[i]))
		p.check(err)
		all.series = append(all.series, one.series...)
	}
	slices.SortStableFunc(all.series, func(a, b Series) int { return strings.Compare(a.Label, b.Label) })
	return all
}

var (
	searchToken = regexp.MustCompile(`"(?:\\.|[^"\\])*"|[^\s"{}(),=]+|\S`)
	escaped     = regexp.MustCompile(`\\(.)`)
)

type predicate func(*Metric) bool

// searchParser reads a search expression, such as {AWS/EC2,InstanceId} MetricName="CPUUtilization".
type searchParser struct {
	tokens  []string
	invalid bool
	filter  Filter // prefilter that selects a superset of the matching metrics
	work    int    // approximate bytes that the predicates have read
}

func (s *searchParser) at(token string) bool { return len(s.tokens) > 0 && s.tokens[0] == token }

func (s *searchParser) accept(token string) bool {
	found := s.at(token)
	if found {
		s.tokens = s.tokens[1:]
	}
	return found
}

// require aborts parsing if ok is false.
func (s *searchParser) require(ok bool) bool {
	if !ok {
		s.invalid, s.tokens = true, nil
	}
	return ok
}

func (s *searchParser) word() (text string, quoted bool) {
	if !s.require(len(s.tokens) > 0 && !strings.Contains(`"{}(),=`, s.tokens[0])) {
		return "", false
	}
	if text, s.tokens = s.tokens[0], s.tokens[1:]; text[0] != '"' {
		return text, false
	}
	return escaped.ReplaceAllString(text[1:len(text)-1], "$1"), true
}

func (s *searchParser) parse() predicate {
	hasSchema := s.accept("{")
	if hasSchema {
		for s.filter.Namespace, _ = s.word(); s.accept(","); {
			name, _ := s.word()
			s.filter.Dimensions = append(s.filter.Dimensions, Dimension{Name: name})
		}
		s.require(s.accept("}") && len(s.filter.Dimensions) <= maxDimensions)
	}
	terms := func(*Metric) bool { return true }
	if !hasSchema || len(s.tokens) > 0 {
		terms = s.alternatives("", 0)
	}
	s.require(len(s.tokens) == 0)
	return func(m *Metric) bool { return (!hasSchema || len(m.Dimensions) == len(s.filter.Dimensions)) && terms(m) }
}

// alternatives parses terms joined by OR or by an explicit or implicit AND. They apply to the given property, or to all
// properties if it is "".
func (s *searchParser) alternatives(property string, depth int) predicate {
	left := s.term(property, depth)
	for len(s.tokens) > 0 && !s.at(")") {
		if s.accept("OR") {
			right := s.alternatives(property, depth)
			if depth == 0 {
				// After a top-level OR, other metric names can match too.
				s.filter.Name = ""
			}
			return func(m *Metric) bool { return left(m) || right(m) }
		}
		s.accept("AND")
		a, b := left, s.term(property, depth)
		left = func(m *Metric) bool { return a(m) && b(m) }
	}
	return left
}

func (s *searchParser) term(property string, depth int) predicate {
	s.require(depth < maxDepth)
	switch {
	case s.accept("NOT"):
		inner := s.term(property, depth+1)
		return func(m *Metric) bool { return !inner(m) }
	case s.accept("("):
		inner := s.alternatives(property, depth+1)
		s.require(s.accept(")"))
		return inner
	}
	text, exact := s.word()
	switch {
	case property == "" && s.accept("="):
		return s.term(text, depth)
	case property == ":aws.AccountId":
		return func(m *Metric) bool { return text == m.Account || strings.Trim(text, `\'`) == "LOCAL" }
	case property == "MetricName" && exact && depth == 0:
		s.filter.Name = text
	}
	wanted := words(text, true)
	has := func(name, value string) bool {
		s.work++
		if property != "" && property != name {
			return false
		} else if exact {
			return value == text
		}
		s.work += len(value)
		return strings.Contains(words(value, true), wanted) || strings.Contains(words(value, false), wanted)
	}
	return func(m *Metric) bool {
		// Dimension names match only terms that name no property.
		return has("Namespace", m.Namespace) || has("MetricName", m.Name) ||
			slices.ContainsFunc(m.Dimensions, func(d Dimension) bool { return has("", d.Name) || has(d.Name, d.Value) })
	}
}

// words returns the runs of letters and digits in lower case, with spaces around each. With camelCase, EBSReadOps2 has
// the words ebs, read, ops and 2.
func words(text string, camelCase bool) string {
	out := []rune{' '}
	for word := range strings.FieldsFuncSeq(text, func(c rune) bool { return endsName(c) || c == '_' }) {
		is := func(class func(rune) bool, i int) bool { return i < len(word) && class(rune(word[i])) }
		for i, c := range word {
			if camelCase && i > 0 && (unicode.IsDigit(c) != is(unicode.IsDigit, i-1) ||
				unicode.IsUpper(c) && (is(unicode.IsLower, i-1) || is(unicode.IsLower, i+1))) {
				out = append(out, ' ')
			}
			out = append(out, unicode.ToLower(c))
		}
		out = append(out, ' ')
	}
	return string(out)
}
