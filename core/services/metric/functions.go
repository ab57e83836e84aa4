package metric

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// signatures returns the argument lists that a function accepts, or nil if it is not supported. Each letter is one
// argument: n for a scalar, s for a series, a for an array, t for a string.
func signatures(function string) []string {
	switch function {
	case "ABS", "CEIL", "FLOOR", "LOG", "LOG10", "RATE", "DIFF", "DIFF_TIME", "RUNNING_SUM",
		"SUM", "AVG", "MIN", "MAX", "STDDEV", "DATAPOINT_COUNT":
		return []string{"s", "a"}
	case "FILL":
		return []string{"sn", "ss", "st", "an", "as", "at"}
	case "IF":
		return []string{"sn", "ss", "snn", "sns", "ssn", "sss", "nnn", "nss"}
	case "METRICS":
		return []string{"", "t"}
	case "METRIC_COUNT", "FIRST", "LAST", "REMOVE_EMPTY":
		return []string{"a"}
	case "SEARCH":
		return []string{"tt", "ttn"}
	case "SLICE":
		return []string{"an", "ann"}
	case "SORT":
		return []string{"att", "attn"}
	case "PERIOD", "MINUTE", "HOUR", "DAY", "DATE", "MONTH", "YEAR", "EPOCH":
		return []string{"s"}
	case "TIME_SERIES":
		return []string{"n"}
	}
	return nil
}

// call evaluates the arguments of a function, and then the function.
func (p *parser) call(function string) operand {
	if signatures(function) == nil {
		return p.fail("This server does not support the function %s", errs.Clip(function))
	}
	p.expect("(")
	args, kinds := p.list(")"), ""
	for _, arg := range args {
		kinds += string(rune(arg.kind))
	}
	if !p.charge(args...) || !slices.Contains(signatures(function), kinds) {
		return p.fail("Unsupported operand type(s) for %s", function)
	}
	switch function {
	case "SUM", "AVG", "MIN", "MAX", "STDDEV", "DATAPOINT_COUNT":
		return aggregate(function, args[0])
	case "FILL":
		return p.fill(args[0], args[1])
	case "IF":
		return evalIf(args)
	case "METRICS":
		// The appended operand supplies "" if there is no argument.
		return p.metrics(append(args, operand{})[0].text)
	case "METRIC_COUNT":
		return scalarOf(float64(len(args[0].series)))
	case "PERIOD":
		return scalarOf(float64(args[0].series[0].Period))
	case "TIME_SERIES":
		return p.fill(singleOf(Series{}), args[0])
	case "SEARCH":
		return p.search(args)
	case "FIRST", "LAST", "REMOVE_EMPTY", "SLICE", "SORT":
		return p.pick(function, slices.Clone(args[0].series), args[1:])
	case "MINUTE", "HOUR", "DAY", "DATE", "MONTH", "YEAR", "EPOCH":
		return eachSeries(p.fill(args[0], scalarOf(0)), func(in, out *Series) {
			for t := range in.Values {
				out.set(t, float64(partOfTime(function, time.Unix(t, 0).UTC())))
			}
		})
	}
	return eachSeries(args[0], func(in, out *Series) { transform(function, in, out) })
}

func partOfTime(function string, t time.Time) int {
	switch function {
	case "MINUTE":
		return t.Minute()
	case "HOUR":
		return t.Hour()
	case "DAY":
		return cmp.Or(int(t.Weekday()), 7)
	case "DATE":
		return t.Day()
	case "MONTH":
		return int(t.Month())
	case "YEAR":
		return t.Year()
	}
	return int(t.Unix())
}

// pick evaluates the functions that select among the elements of an array. It may modify the slice all.
func (p *parser) pick(function string, all []Series, args []operand) operand {
	index := func(arg int) int { // a missing argument means the end
		// The negated comparison also catches NaN.
		if arg >= len(args) || !(args[arg].number < float64(len(all))) {
			return len(all)
		}
		return int(max(args[arg].number, 0))
	}
	switch function {
	case "LAST":
		slices.Reverse(all)
		fallthrough
	case "FIRST":
		// An empty array gives an empty series.
		return singleOf(append(all, Series{})[0])
	case "REMOVE_EMPTY":
		all = slices.DeleteFunc(all, func(s Series) bool { return len(s.Values) == 0 })
	case "SLICE":
		all = all[index(0):max(index(0), index(1))]
	case "SORT":
		by, sign := args[0].text, map[string]float64{"ASC": 1, "DESC": -1}[args[1].text]
		if sign == 0 || !slices.Contains([]string{"AVG", "MIN", "MAX", "SUM"}, by) {
			return p.fail("SORT needs one of AVG, MIN, MAX and SUM, and then ASC or DESC")
		}
		for i, s := range all {
			// Empty series sort last in either direction.
			all[i].rank = math.Inf(1)
			if len(s.Values) > 0 {
				all[i].rank = sign * aggregate(by, singleOf(s)).number
			}
		}
		slices.SortStableFunc(all, func(a, b Series) int { return cmp.Compare(a.rank, b.rank) })
		all = all[:index(2)]
	}
	return operand{kind: array, series: all}
}

// eachSeries maps each series of o to a new series, whose values compute fills in.
func eachSeries(o operand, compute func(in, out *Series)) operand {
	result := operand{kind: o.kind, series: slices.Clone(o.series)}
	for i := range result.series {
		result.series[i].Values = map[int64]float64{}
		compute(&o.series[i], &result.series[i])
	}
	return result
}

func transform(function string, in, out *Series) {
	// set drops NaN, so the differences and RATE have no value at the first time.
	sum, previous, previousTime := 0.0, math.NaN(), math.NaN()
	for _, t := range in.Times() {
		x := in.Values[t]
		sum += x
		switch function {
		case "ABS":
			out.set(t, math.Abs(x))
		case "CEIL":
			out.set(t, math.Ceil(x))
		case "FLOOR":
			out.set(t, math.Floor(x))
		case "LOG":
			out.set(t, math.Log(x))
		case "LOG10":
			out.set(t, math.Log10(x))
		case "RUNNING_SUM":
			out.set(t, sum)
		case "DIFF":
			out.set(t, x-previous)
		case "DIFF_TIME":
			out.set(t, float64(t)-previousTime)
		case "RATE":
			out.set(t, (x-previous)/(float64(t)-previousTime))
		}
		previous, previousTime = x, float64(t)
	}
}

// aggregate reduces a series to a scalar, or an array to a series.
func aggregate(function string, o operand) operand {
	if o.kind == single {
		return scalarOf(reduce(function, slices.Sorted(maps.Values(o.series[0].Values))))
	}
	out, byTime := Series{Values: map[int64]float64{}}, map[int64][]float64{}
	for _, s := range o.series {
		out.Period = max(out.Period, s.Period)
		for t, x := range s.Values {
			byTime[t] = append(byTime[t], x)
		}
	}
	for t, values := range byTime {
		out.set(t, reduce(function, values))
	}
	return singleOf(out)
}

func reduce(function string, values []float64) float64 {
	n, sum, squares := float64(len(values)), 0.0, 0.0
	for _, x := range values {
		sum += x
	}
	switch {
	case function == "DATAPOINT_COUNT":
		return n
	case function == "SUM":
		return sum
	// Without values, this gives NaN, which stands for no result.
	case function == "AVG" || n == 0:
		return sum / n
	case function == "MIN":
		return slices.Min(values)
	case function == "MAX":
		return slices.Max(values)
	}
	// STDDEV.
	for _, x := range values {
		squares += (x - sum/n) * (x - sum/n)
	}
	return math.Sqrt(squares / n)
}

// fill implements FILL, which supplies values for periods without data.
func (p *parser) fill(o, filler operand) operand {
	if filler.kind == literal && filler.text != "REPEAT" && filler.text != "LINEAR" {
		return p.fail("Unsupported operand type(s) for FILL")
	}
	return eachSeries(o, func(in, out *Series) {
		out.Period = cmp.Or(in.Period, p.query.Period, PeriodOf(p.queries), 60)
		if !p.check(p.spend(int(p.end-p.start) / out.Period)) {
			return
		}
		times := in.Times()
		maps.Copy(out.Values, in.Values)
		for t := p.start; t < p.end; t += int64(out.Period) {
			switch next, present := slices.BinarySearch(times, t); {
			case present:
			case filler.kind != literal:
				if x, ok := filler.at(t); ok {
					out.set(t, x)
				}
			case next > 0 && filler.text == "REPEAT":
				out.set(t, in.Values[times[next-1]])
			// LINEAR.
			case next > 0 && next < len(times):
				from, to := times[next-1], times[next]
				out.set(t, in.Values[from]+(in.Values[to]-in.Values[from])*float64(t-from)/float64(to-from))
			}
		}
	})
}

// PeriodOf returns the longest period of the given queries in seconds, or 0 if none has a period.
func PeriodOf(queries []Query) (seconds int) {
	for _, q := range queries {
		seconds = max(seconds, q.Period)
		if q.Stat != nil {
			seconds = max(seconds, q.Stat.Period)
		}
	}
	return seconds
}

// evalIf implements IF. As in AWS, a missing value gives 0 in the second argument, and no value in the third.
func evalIf(args []operand) operand {
	if args[0].kind == scalar && args[0].number != 0 {
		return args[1]
	} else if args[0].kind == scalar {
		return args[2]
	}
	return eachSeries(args[0], func(in, out *Series) {
		for t, condition := range in.Values {
			if condition != 0 {
				x, _ := args[1].at(t)
				out.set(t, x)
			} else if x, ok := args[len(args)-1].at(t); ok && len(args) == 3 {
				out.set(t, x)
			}
		}
	})
}

// metrics implements METRICS: it returns the series of the non-expression queries whose IDs contain text.
func (p *parser) metrics(text string) operand {
	all := operand{kind: array}
	for i := range p.queries {
		if q := &p.queries[i]; q.Stat != nil && strings.Contains(q.ID, text) && p.err == nil {
			result, err := p.resultOf(q)
			p.check(err)
			all.series = append(all.series, result.series...)
		}
	}
	return all
}
