package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"text/tabwriter"
	"time"
)

// table holds the results of a run.
type table struct {
	Duration time.Duration     `json:"duration"` // duration of a round
	Prefill  int               `json:"prefill"`  // objects before the first scenario
	Targets  []string          `json:"targets"`
	Rows     []*row            `json:"rows"`
	Disk     []diskMeasurement `json:"disk,omitempty"`
}

type diskMeasurement struct {
	Size      int     `json:"size"`
	PerObject float64 `json:"bytes_per_object"`
}

// row holds the results of a scenario. Samples are indexed by target and round.
type row struct {
	Name    string     `json:"name"`
	Title   string     `json:"title"`
	MB      bool       `json:"megabytes"`
	Samples [][]sample `json:"samples"`
}

// measurement is the median of all rounds and their spread: half of the range, divided by the median.
type measurement struct{ median, spread float64 }

func measurementOf(values []float64) measurement {
	if len(values) == 0 {
		return measurement{}
	}
	v := slices.Clone(values)
	slices.Sort(v)
	m := v[len(v)/2]
	if len(v)%2 == 0 {
		m = (v[len(v)/2-1] + v[len(v)/2]) / 2
	}
	f := measurement{median: m}
	if m > 0 {
		f.spread = (v[len(v)-1] - v[0]) / 2 / m
	}
	return f
}

func (r *row) measurement(target int, of func(sample) float64) measurement {
	var values []float64
	for _, s := range r.Samples[target] {
		values = append(values, of(s))
	}
	return measurementOf(values)
}

func (r *row) speed(s sample) float64 {
	if r.MB {
		return s.megabytes()
	}
	return s.rate()
}

// ratio returns the ratio of Aureole's value to that of a peer. It is computed for each round, because a round measures
// both at nearly the same time.
func (r *row) ratio(target int, of func(sample) float64) measurement {
	var values []float64
	for i := range r.Samples[0] {
		if peer := of(r.Samples[target][i]); peer > 0 {
			values = append(values, of(r.Samples[0][i])/peer)
		}
	}
	return measurementOf(values)
}

func (r *row) print(w io.Writer, targets []*target) {
	fmt.Fprintf(w, "\n%s (%s)\n", r.Title, r.Name)
	unit := "/s"
	if r.MB {
		unit = " MB/s"
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, t := range targets {
		f := r.measurement(i, r.speed)
		fmt.Fprintf(tw, "  %s\t%.*f%s\t±%.0f%%\tp50 %v\tp99 %v\tCPU %.3f s/1000\tRSS %.0f MiB\n", t.name,
			decimals(f.median), f.median, unit, f.spread*100,
			r.latency(i, func(s sample) time.Duration { return s.P50 }),
			r.latency(i, func(s sample) time.Duration { return s.P99 }),
			r.measurement(i, sample.cpuPer1000).median,
			r.measurement(i, func(s sample) float64 { return float64(s.PeakRSS) / mib }).median)
	}
	for i := 1; i < len(targets); i++ {
		f := r.ratio(i, r.speed)
		fmt.Fprintf(tw, "  ratio to %s\t%.2f\t±%.0f%%\t\t\tCPU %.2f\n", targets[i].name, f.median, f.spread*100,
			r.ratio(i, sample.cpuPer1000).median)
	}
	tw.Flush()
}

func decimals(v float64) int {
	if v < 100 {
		return 1
	}
	return 0
}

func (r *row) latency(target int, of func(sample) time.Duration) time.Duration {
	f := r.measurement(target, func(s sample) float64 { return float64(of(s)) })
	d := time.Duration(f.median)
	if d > 10*time.Millisecond {
		return d.Round(100 * time.Microsecond)
	}
	return d.Round(time.Microsecond)
}

// printMeans prints the geometric mean of all rows for each peer.
func (t *table) printMeans(w io.Writer) {
	for i := 1; i < len(t.Targets) && len(t.Rows) > 0; i++ {
		var speed, cpu float64
		for _, r := range t.Rows {
			speed += math.Log(r.ratio(i, r.speed).median) / float64(len(t.Rows))
			cpu += math.Log(r.ratio(i, sample.cpuPer1000).median) / float64(len(t.Rows))
		}
		fmt.Fprintf(w, "\ngeometric mean of the ratios to %s: speed %.2f, CPU %.2f\n", t.Targets[i],
			math.Exp(speed), math.Exp(cpu))
	}
}

func (t *table) write(c config) error {
	if c.jsonOut == "" {
		return nil
	}
	b, err := json.MarshalIndent(t, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(c.jsonOut, append(b, '\n'), 0o644)
}
