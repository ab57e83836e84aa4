package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The performance page in the docs, and the markers around its generated section.
const (
	pageFile  = "docs/explanation/performance.md"
	pageBegin = "<!-- \"make bench WHAT=page\" writes from here. -->\n"
	pageEnd   = "<!-- It writes up to here. -->\n"
)

// writePage replaces the tables and the plots of the page by the results that page.sh has left in a directory.
func writePage(dir string) error {
	page, errPage := os.ReadFile(pageFile)
	origin, errOrigin := os.ReadFile(filepath.Join(dir, "origin.md"))
	moto, errMoto := os.ReadFile(filepath.Join(dir, "moto.md"))
	if err := errors.Join(errPage, errOrigin, errMoto); err != nil {
		return err
	}
	head, rest, _ := strings.Cut(string(page), pageBegin)
	_, tail, found := strings.Cut(rest, pageEnd)
	if !found {
		return fmt.Errorf("%s lacks the lines %q and %q", pageFile, pageBegin, pageEnd)
	}
	results := fmt.Sprintf("\n%s\n", origin)
	for _, section := range []struct{ name, title, plot string }{
		{"1", "One server", "speed-1.svg"},
		{"1-tls", "One server, over TLS", ""},
		{"3", "Three nodes", "speed-3.svg"},
		{"3-tls", "Three nodes, over TLS", ""},
		{"3-delay", "Three nodes, over TLS, with 2 ms between nodes", ""},
	} {
		t, err := readTable(filepath.Join(dir, section.name+".json"))
		if err != nil {
			return err
		}
		results += "## " + section.title + "\n\n"
		if section.plot != "" {
			results += "![Aureole's speed as a multiple of MinIO's](../images/" + section.plot + ")\n\n"
			if err := os.WriteFile("docs/images/"+section.plot, t.plot(), 0o644); err != nil {
				return err
			}
		}
		results += t.markdown() + "\n"
	}
	results += fmt.Sprintf("## In tests\n\n%s\n", moto)
	return os.WriteFile(pageFile, []byte(head+pageBegin+results+pageEnd+tail), 0o644)
}

func readTable(name string) (t table, err error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return t, err
	}
	if err := json.Unmarshal(data, &t); err != nil {
		return t, fmt.Errorf("%s: %w", name, err)
	}
	if len(t.Rows) == 0 || len(t.Targets) < 2 || t.Targets[1] != "minio" {
		return t, fmt.Errorf("%s has no comparison with MinIO", name)
	}
	return t, nil
}

func (t *table) markdown() string {
	var b strings.Builder
	b.WriteString("| test | Aureole | its p99 | MinIO | speed to MinIO | CPU to MinIO |\n|---|--:|--:|--:|--:|--:|\n")
	var peak [2]float64
	for _, r := range t.Rows {
		// Target 0 is Aureole, and target 1 is MinIO.
		unit, ratio := "/s", r.ratio(1, r.speed)
		if r.MB {
			unit = " MB/s"
		}
		p99 := r.latency(0, func(s sample) time.Duration { return s.P99 })
		fmt.Fprintf(&b, "| %s | %.0f%s | %.1f ms | %.0f%s | %.2f ±%.0f%% | %.2f |\n", r.Title,
			r.measurement(0, r.speed).median, unit, p99.Seconds()*1000, r.measurement(1, r.speed).median, unit,
			ratio.median, ratio.spread*100, r.ratio(1, sample.cpuPer1000).median)
		for i := range peak {
			for _, s := range r.Samples[i] {
				peak[i] = max(peak[i], float64(s.PeakRSS)/mib)
			}
		}
	}
	fmt.Fprintf(&b, "\nMedians of %d rounds of %v, on servers that began with %d objects.\n"+
		"Aureole took at most %.0f MiB of memory, and MinIO %.0f MiB.\n",
		len(t.Rows[0].Samples[0]), t.Duration, t.Prefill, peak[0], peak[1])
	return b.String()
}

// plot draws the ratios of speed as bars that begin at 1, on a logarithmic scale. A bar ends at the edge of the scale.
func (t *table) plot() []byte {
	const top, step, lowest, highest = 56, 24, 0.25, 32
	x := func(ratio float64) float64 { return 500 + 48*math.Log2(min(max(ratio, lowest), highest)) }
	bottom := top + step*len(t.Rows)
	b := fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="800" height="%d" viewBox="0 0 800 %[1]d"
 font-family="sans-serif" font-size="12"><rect width="800" height="%[1]d" fill="white"/>
<text x="570" y="22" text-anchor="middle" font-weight="bold">Aureole's speed as a multiple of MinIO's</text>
`, bottom+10)
	for tick := lowest; tick <= highest; tick *= 2 {
		b = fmt.Appendf(b, `<path d="M%.0f %dV%d" stroke="#ddd"/><text x="%.0[1]f" y="46" text-anchor="middle">%[4]g</text>
`, x(tick), top-4, bottom, tick)
	}
	for i, r := range t.Rows {
		ratio, y, color := r.ratio(1, r.speed).median, top+step*i+step/2, "#2a6fb0"
		if ratio < 1 {
			color = "#d9730d"
		}
		b = fmt.Appendf(b, `<g transform="translate(0 %d)"><text x="394" y="4" text-anchor="end">%s</text>
<path d="M%.0f 0H%.0f" stroke="%s" stroke-width="16"/><text x="%.0f" y="4">%.2f</text></g>
`, y, html.EscapeString(r.Title), x(1), x(ratio), color, x(max(ratio, 1))+6, ratio)
	}
	return append(b, "</svg>\n"...)
}
