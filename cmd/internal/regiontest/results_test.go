package regiontest

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
)

// The names of the measurements that are plotted.
const (
	measurementSize     = "instances"
	measurementLaunch   = "launch: control node, ms of CPU per instance"
	measurementReceived = "host: KiB received per known interface"
	measurementMemory   = "host: further KiB of memory per known interface" // beyond an empty host
	measurementRest     = "at rest: control node, % of a core"
	measurementRSS      = "control node: MiB of RSS"
	measurementCall     = ": ms of CPU" // of the control node; follows the action
)

// results are the measurements of each size, by their names.
type results struct {
	names   []string
	columns []map[string]float64
}

// addColumn returns the measurements of a further size.
func (r *results) addColumn(size int) map[string]float64 {
	column := map[string]float64{measurementSize: float64(size)}
	r.columns = append(r.columns, column)
	slices.SortFunc(r.columns,
		func(a, b map[string]float64) int { return cmp.Compare(a[measurementSize], b[measurementSize]) })
	return column
}

func (r *results) add(column map[string]float64, name string, value float64) {
	column[name] = value
	if !slices.Contains(r.names, name) {
		r.names = append(r.names, name)
	}
}

func (r *results) print(to io.Writer) error {
	table := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	for _, name := range r.names {
		fmt.Fprint(table, name)
		for _, column := range r.columns {
			fmt.Fprint(table, "\t")
			if value, ok := column[name]; ok {
				fmt.Fprintf(table, "%.2f", value)
			}
		}
		fmt.Fprint(table, "\t")
		if first, last := r.columns[0][name], r.columns[len(r.columns)-1][name]; first*last != 0 {
			fmt.Fprintf(table, "last to first: %.2f", last/first)
		}
		fmt.Fprintln(table)
	}
	return table.Flush()
}

// plot returns nine curves as SVG. The sizes are on a logarithmic axis, and the values begin at zero.
func (r *results) plot() []byte {
	smallest := r.columns[0][measurementSize]
	svg := []byte(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 900 570" font-family="sans-serif" ` +
		`font-size="12" text-anchor="middle"><rect width="900" height="570" fill="#fff"/>` +
		`<text x="450" y="560">Instances in the region. The CPU of calls is that of the control node.</text>` + "\n")
	for n, name := range []string{
		"RunInstances" + measurementCall, "TerminateInstances" + measurementCall, "DescribeInstances" + measurementCall,
		"AuthorizeSecurityGroupIngress" + measurementCall, measurementMemory, measurementReceived, measurementLaunch,
		measurementRest,
		measurementRSS,
	} {
		svg = fmt.Appendf(svg, `<g transform="translate(%d %d)"><text x="150" y="18">%s</text>`+
			`<path d="M20 30V150H280" fill="none" stroke="#888"/>`, n%3*300, n/3*180, name)
		top, span := 0.0, 1.0
		decades := func(c map[string]float64) float64 { return math.Log10(c[measurementSize] / smallest) }
		for _, c := range r.columns {
			top, span = max(top, c[name]), max(span, decades(c))
		}
		points := ""
		for _, c := range r.columns {
			if value, ok := c[name]; ok {
				x, y := 45+210*decades(c)/span, 150-100*value/top
				points += fmt.Sprintf("%.0f,%.0f ", x, y)
				svg = fmt.Appendf(svg, `<text x="%.0f" y="166">%.0fk</text><g fill="#1d4ed8" transform="translate(`+
					`%.0[1]f %.0[3]f)"><circle r="3"/><text y="-7">%.4g</text></g>`,
					x, c[measurementSize]/1000, y, math.Round(value*100)/100)
			}
		}
		svg = fmt.Appendf(svg, `<polyline points="%s" fill="none" stroke="#1d4ed8" stroke-width="2"/></g>`+"\n", points)
	}
	return append(svg, "</svg>\n"...)
}
