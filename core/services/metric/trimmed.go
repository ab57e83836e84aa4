package metric

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// trimmed is a CloudWatch trimmed statistic, computed over the samples in (low, high].
type trimmed struct {
	kind      string // TM, WM, TC, TS or PR
	low, high float64
	percent   bool // the bounds are percentiles rather than absolute values
}

// IsExtended reports whether a statistic needs the values of the samples, as p99, tm99 and PR(:300) do.
func IsExtended(name string) bool {
	_, ok := parseTrimmed(name)
	return ok || IsPercentile(name)
}

func parseTrimmed(name string) (t trimmed, ok bool) {
	if name = strings.ToUpper(name); name == "IQM" {
		name = "TM(25%:75%)"
	}
	if len(name) < 3 || len(name) > 64 || !slices.Contains([]string{"TM", "WM", "TC", "TS", "PR"}, name[:2]) {
		return t, false
	}
	// The short form TM99 means TM(:99%).
	bounds := ":" + name[2:] + "%"
	if name[2] == '(' && strings.HasSuffix(name, ")") {
		bounds = name[3 : len(name)-1]
	}
	t = trimmed{kind: name[:2], low: math.Inf(-1), high: math.Inf(1)}
	if t.percent = strings.Contains(bounds, "%"); t.percent {
		t.low, t.high = 0, 100
	}
	read := func(text string, into *float64) bool {
		if text == "" {
			return true
		}
		digits, percent := strings.CutSuffix(text, "%")
		x, err := strconv.ParseFloat(digits, 64)
		*into = x
		return err == nil && strings.Trim(digits, "0123456789.") == "" && percent == t.percent && (!percent || x <= 100)
	}
	low, high, ok := strings.Cut(bounds, ":")
	ok = ok && low+high != "" && read(low, &t.low) && read(high, &t.high)
	return t, ok && t.low < t.high && !(t.kind == "PR" && t.percent)
}

// of computes the statistic for d. A sample that straddles a percentile bound counts fractionally. ok is false for the
// mean of no samples.
func (t trimmed) of(d *Distribution) (_ float64, ok bool) {
	bins := d.Bins
	// A distribution whose samples are all equal has no bins.
	if len(bins) == 0 {
		bins = []Bin{{d.Min, d.Count}}
	}
	var seen, count, sum float64
	least, most := t.low, t.high // the values that a winsorized mean gives to the samples outside
	for _, b := range bins {
		inside := 0.0
		if t.percent {
			inside = max(0, min(seen+b.Count, t.high*d.Count/100)-max(seen, t.low*d.Count/100))
		} else if t.low < b.Value && b.Value <= t.high {
			inside = b.Count
		}
		if t.percent && inside > 0 {
			most = b.Value
			if count == 0 {
				least = b.Value
			}
		}
		seen, count, sum = seen+b.Count, count+inside, sum+inside*b.Value
	}
	switch t.kind {
	case "TC":
		return count, true
	case "TS":
		return sum, true
	case "PR":
		return 100 * count / d.Count, true
	case "WM":
		sum, count = 0, d.Count
		for _, b := range bins {
			sum += b.Count * min(max(b.Value, least), most)
		}
	}
	return sum / count, count > 0
}
