package s3select

import "strings"

// aggregate is COUNT, SUM, AVG, MIN or MAX. It accumulates one value from each record, and evaluates to the result.
type aggregate struct {
	name  string
	x     expr // nil for COUNT(*)
	n     int64
	total value
}

// accumulate adds one record to the aggregate.
func (a *aggregate) accumulate(e *env) error {
	if a.x == nil {
		a.n++
		return nil
	}
	v, err := e.eval(a.x)
	if err != nil || absent(v) {
		return err
	}
	// An empty CSV field counts as NULL, except for COUNT.
	if s, ok := v.(string); ok && s == "" && e.csv() && a.name != "COUNT" {
		return nil
	}
	switch a.name {
	case "SUM", "AVG":
		n, ok := asNumber(v)
		if !ok {
			return fail(codeArguments, "%s applies only to numbers, not to %.64q", a.name, text(v))
		}
		if a.n == 0 {
			a.total = n
		} else if a.total, err = arithmetic("+", a.total, n); err != nil {
			return err
		}
	case "MIN", "MAX":
		if s, ok := v.(string); ok {
			if n, ok := parseNumber(s); ok {
				v = n
			}
		}
		if a.n > 0 {
			order, ok := compare(v, a.total)
			if !ok {
				return fail(codeArguments, "%s finds values that cannot be compared", a.name)
			}
			if a.name == "MIN" && order >= 0 || a.name == "MAX" && order <= 0 {
				break
			}
		}
		// The new extreme replaces the old one in the query's memory accounting.
		if s, ok := a.total.(string); ok {
			e.held -= len(s)
		}
		if s, ok := v.(string); ok {
			v = strings.Clone(s) // a substring would keep the whole record in memory
		}
		if err := e.hold(v); err != nil {
			return err
		}
		a.total = v
	}
	a.n++
	return nil
}

func (a *aggregate) eval(*env) (value, error) {
	switch {
	case a.name == "COUNT":
		return a.n, nil
	case a.n == 0:
		// An aggregate over no values is NULL.
		return nil, nil
	case a.name == "AVG":
		return toFloat(a.total) / float64(a.n), nil
	}
	return a.total, nil
}
