package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/migration"
)

// FormatProgress returns one line with a bar and the time left.
func FormatProgress(p migration.Progress) string {
	if p.TotalItems+p.TotalBytes == 0 {
		return fmt.Sprintf("%d done, %s, counting the rest; %s", p.Items, formatBytes(p.Bytes), p.Step)
	}
	const width = 20
	line := fmt.Sprintf("[%-*s] %2.0f%% %d of %d, %s", width, strings.Repeat("=", int(p.Fraction*width)),
		100*p.Fraction, p.Items, p.TotalItems, formatBytes(p.Bytes))
	// SecondsLeft is -1 while there is no estimate.
	if p.SecondsLeft >= 0 {
		line += fmt.Sprintf(", %v left", time.Duration(p.SecondsLeft)*time.Second)
	}
	return line + "; " + p.Step
}

// FormatReport returns a report for people.
func FormatReport(r migration.Report) string {
	var b strings.Builder
	title, counts, work := "Migration", "In the target", "This run"
	if r.DryRun {
		title, counts, work = "Dry run of the migration", "The target would have", "A run would have"
	}
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "%s %s %s: %s\n", outcome(f), f.Kind, f.Name, f.Reason)
	}
	if r.MoreFindings != "" {
		fmt.Fprintf(&b, "The other findings are in %s.\n", r.MoreFindings)
	}
	table := func(title string, numbers map[string]int64) {
		if len(numbers) > 0 {
			fmt.Fprintf(&b, "%s:\n", title)
		}
		for _, name := range slices.Sorted(maps.Keys(numbers)) {
			fmt.Fprintf(&b, "%15d %s", numbers[name], name)
			if strings.HasPrefix(name, "bytes") {
				fmt.Fprintf(&b, " (%s)", formatBytes(numbers[name]))
			}
			b.WriteByte('\n')
		}
	}
	table(counts, r.Counts)
	table(work, r.Work)
	fmt.Fprintf(&b, "%s from %s: %s after %v; %d skipped, %d changed.\n", title, r.Source, r.State,
		r.Updated.Sub(r.Started).Round(time.Second/10), r.Skipped, r.Changed)
	return b.String()
}

func outcome(f migration.Finding) string {
	if f.Skipped {
		return "skipped"
	}
	return "changed"
}

func formatBytes(n int64) string {
	size, units := float64(n)/1024, "KMGTPE"
	for size >= 1024 {
		size, units = size/1024, units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", size, units[0])
}
