package metric

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// maxLabel is the length at which a label is cut.
const maxLabel = 2048

func clipLabel(label string) string {
	return strings.ToValidUTF8(label[:min(len(label), maxLabel)], "")
}

// defaultLabels returns a function that labels one of the given metrics by what differs between them. With named, or if
// nothing differs, the label includes the name of the metric.
func defaultLabels(all []*Stat, named bool) func(*Stat) string {
	const name = "MetricName"
	parts := func(q *Stat) []Dimension {
		return slices.Concat([]Dimension{{"Namespace", q.Namespace}}, sorted(q.Dimensions),
			[]Dimension{{name, q.Name}, {"Stat", q.Statistic}, {"Period", strconv.Itoa(q.Period)}})
	}
	counts := map[Dimension]int{}
	for _, q := range all {
		for _, part := range parts(q) {
			counts[part]++
		}
	}
	return func(q *Stat) string {
		var words []string
		for _, part := range parts(q) {
			// Omit the parts that all metrics share.
			if counts[part] < len(all) || named && part.Name == name {
				words = append(words, part.Value)
			}
		}
		return clipLabel(cmp.Or(strings.Join(words, " "), q.Name))
	}
}

// label applies the query's Label to one result series. own is the series' default label, and of is the result's kind.
func (q *Query) label(own string, of kind) string {
	if of == single && q.Stat == nil {
		own = q.ID
	}
	switch {
	case q.Label == "":
		return own
	case of == array && !strings.Contains(q.Label, "${"):
		return clipLabel(q.Label + " " + own)
	}
	return clipLabel(strings.Replace(q.Label, "${LABEL}", own, 1))
}

var dynamicValue = regexp.MustCompile(`\$\{[^{}]*\}`)

// ExpandLabel replaces dynamic values in the label, such as ${MAX} and ${PROP('Dim.host')}. A value that the series
// lacks becomes "--". Times are shown in the zone of now.
func (s *Series) ExpandLabel(account, region string, now time.Time) {
	if !strings.Contains(s.Label, "${") {
		return
	}
	values, stat, length := s.summary(now), opt.Value(s.stat), 0
	for name, value := range map[string]string{
		"AccountId": account, "AccountLabel": account, "Region": region, "Period": strconv.Itoa(s.Period),
		"Namespace": stat.Namespace, "MetricName": stat.Name, "Stat": stat.Statistic,
	} {
		values["PROP('"+name+"')"] = value
	}
	for _, d := range stat.Dimensions {
		values["PROP('Dim."+d.Name+"')"] = d.Value
	}
	s.Label = clipLabel(dynamicValue.ReplaceAllStringFunc(s.Label, func(match string) string {
		if length > maxLabel {
			return ""
		}
		value := cmp.Or(values[strings.ReplaceAll(match[2:len(match)-1], `"`, "'")], "--")
		length += len(value)
		return value
	}))
}

// summary returns the dynamic values that depend on the datapoints.
func (s *Series) summary(now time.Time) map[string]string {
	times := s.Times()
	values := map[string]string{"DATAPOINT_COUNT": strconv.Itoa(len(times))}
	if len(times) == 0 {
		return values
	}
	number := func(x float64) string { return strconv.FormatFloat(x, 'g', 6, 64) }
	byValue := func(a, b int64) int { return cmp.Compare(s.Values[a], s.Values[b]) }
	for name, t := range map[string]int64{
		"FIRST": times[0], "LAST": times[len(times)-1],
		"MIN": slices.MinFunc(times, byValue), "MAX": slices.MaxFunc(times, byValue),
	} {
		at := time.Unix(t, 0).In(now.Location())
		values[name], values[name+"_TIME"] = number(s.Values[t]), at.Format("2006-01-02 15:04:05 -0700")
		values[name+"_TIME_RELATIVE"] = now.Sub(at).Round(time.Second).String()
	}
	for name, ends := range map[string][2]int64{
		"FIRST_LAST": {times[0], times[len(times)-1]},
		"MIN_MAX":    {slices.MinFunc(times, byValue), slices.MaxFunc(times, byValue)},
	} {
		values[name+"_RANGE"] = number(math.Abs(s.Values[ends[1]] - s.Values[ends[0]]))
		values[name+"_TIME_RANGE"] = (time.Duration(ends[1]-ends[0]) * time.Second).Abs().String()
	}
	for _, name := range []string{"AVG", "SUM"} {
		values[name] = number(aggregate(name, singleOf(*s)).number)
	}
	return values
}
