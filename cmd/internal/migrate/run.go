package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/core/s3/migration"
)

const (
	maxFindings = 10_000 // in memory; further findings go to a file
	maxText     = 1400   // bytes of a name or a reason
	// itemCost is the number of bytes that take about as long to copy as an empty object.
	itemCost = 128 << 10
	// speedWindow is the time over which the speed is measured. A resumed run is fast at first.
	speedWindow = 30 * time.Second
)

// Options describe a run.
type Options struct {
	Kind   string // s3, minio, swift or ec2
	Source string // display name; must not contain secrets
	// Identity identifies the source across runs. It defaults to Source.
	Identity string
	Account  string // account of the target
	DryRun   bool
	Rate     int64 // bytes per second that all readers of Run.Reader return together; 0 means no limit
}

// Run collects the progress and the report of one run of a migration. It is safe for concurrent use.
type Run struct {
	DryRun bool // the run must change nothing

	source  uint64
	limiter *rate.Limiter

	mu       sync.Mutex
	report   migration.Report
	samples  []sample
	overflow *os.File
	lost     error // why a finding could not be written to overflow
}

// sample is the progress at a time.
type sample struct {
	at           time.Time
	items, bytes int64
}

// NewRun starts a run. The caller must call End.
func NewRun(o Options) *Run {
	// The source may control Identity. Hash the kind and account too, so that it cannot impersonate another source.
	source := xxhash.Sum64String(o.Kind + " " + o.Account + " " + cmp.Or(o.Identity, o.Source))
	// Keep the ID nonzero: 0 marks a version that no migration wrote.
	r := &Run{DryRun: o.DryRun, source: source | 1}
	r.report = migration.Report{
		ID: fmt.Sprintf("%016x", r.source), Kind: o.Kind, Source: printable(o.Source), DryRun: o.DryRun,
		State: migration.Running, Started: time.Now().UTC(), Counts: map[string]int64{}, Work: map[string]int64{},
	}
	if o.Rate > 0 {
		r.limiter = rate.NewLimiter(rate.Limit(o.Rate), int(min(o.Rate/10+1, 1<<20)))
	}
	return r
}

func (r *Run) update(change func(*migration.Report)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.report)
}

// Step sets the run's current step, such as "images".
func (r *Run) Step(name string) {
	r.update(func(p *migration.Report) { p.Progress.Step = printable(name) })
}

// Expect adds to the totals of the progress.
func (r *Run) Expect(items, bytes int64) {
	r.update(func(p *migration.Report) { p.Progress.TotalItems += items; p.Progress.TotalBytes += bytes })
}

// Advance adds to the progress. Readers of Reader add their bytes themselves.
func (r *Run) Advance(items, bytes int64) {
	r.update(func(p *migration.Report) { p.Progress.Items += items; p.Progress.Bytes += bytes })
}

// Count adds to the number of resources present in the target, whether this run or an earlier one copied them. name is
// a plural, such as "key pairs".
func (r *Run) Count(name string, n int64) {
	r.update(func(p *migration.Report) { p.Counts[name] += n })
}

// Work counts what this run has done, such as "images copied".
func (r *Run) Work(name string, n int64) { r.update(func(p *migration.Report) { p.Work[name] += n }) }

// Skip reports a resource that could not be migrated. kind is a singular noun, such as "image".
func (r *Run) Skip(kind, name, reason string) { r.add(true, kind, name, reason) }

// Note reports a resource whose copy differs from the original.
func (r *Run) Note(kind, name, reason string) { r.add(false, kind, name, reason) }

func (r *Run) add(skipped bool, kind, name, reason string) {
	f := migration.Finding{Skipped: skipped, Kind: kind, Name: printable(name), Reason: printable(reason)}
	r.update(func(p *migration.Report) {
		if skipped {
			p.Skipped++
		} else {
			p.Changed++
		}
		// Skips and notes have separate limits, so that notes cannot crowd out skips.
		if skipped && p.Skipped <= maxFindings || !skipped && p.Changed <= maxFindings {
			p.Findings = append(p.Findings, f)
			return
		}
		if r.overflow == nil && r.lost == nil {
			r.overflow, r.lost = os.CreateTemp("", "aureole-findings-*.jsonl")
		}
		if r.lost == nil {
			p.MoreFindings, r.lost = r.overflow.Name(), json.NewEncoder(r.overflow).Encode(f)
		}
	})
}

// printable truncates text from the source, and quotes it if it contains characters that a terminal would interpret.
func printable(s string) string {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(c rune) bool { return !strconv.IsGraphic(c) }) {
		s = strconv.Quote(s[:min(len(s), maxText)])
	}
	if len(s) > maxText {
		s = strings.ToValidUTF8(s[:maxText], "") + "..."
	}
	return s
}

// Reader returns a reader that keeps to the rate limit, and adds its bytes to the progress.
func (r *Run) Reader(ctx context.Context, from io.Reader) io.Reader { return &meter{ctx, r, from} }

type meter struct {
	ctx  context.Context
	run  *Run
	from io.Reader
}

func (m *meter) Read(p []byte) (int, error) {
	l := m.run.limiter
	if l != nil {
		p = p[:min(len(p), l.Burst())]
	}
	n, err := m.from.Read(p)
	if l != nil {
		err = cmp.Or(l.WaitN(m.ctx, n), err)
	}
	m.run.Advance(0, int64(n))
	return n, err
}

// Progress returns the report so far, with the first 20 findings.
func (r *Run) Progress() migration.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.snapshot(20)
}

func (r *Run) snapshot(findings int) migration.Report {
	out, now := r.report, time.Now()
	out.Updated, out.Counts, out.Work = now.UTC(), maps.Clone(out.Counts), maps.Clone(out.Work)
	out.Findings = append([]migration.Finding{}, out.Findings[:min(findings, len(out.Findings))]...)
	p := &out.Progress
	r.samples = append(r.samples, sample{now, p.Items, p.Bytes})
	for len(r.samples) > 2 && now.Sub(r.samples[0].at) > speedWindow {
		r.samples = r.samples[1:]
	}
	cost := func(items, bytes int64) float64 {
		// Some sources cannot total their bytes. Estimate from the item count alone.
		if p.TotalBytes == 0 {
			bytes = 0
		}
		return float64(items)*itemCost + float64(bytes)
	}
	first := r.samples[0]
	done, total := cost(p.Items, p.Bytes), cost(p.TotalItems, p.TotalBytes)
	p.SecondsLeft = -1
	if total > 0 {
		p.Fraction = max(0, min(1, done/total))
		if recent := done - cost(first.items, first.bytes); recent > 0 && done <= total {
			p.SecondsLeft = int64(min((total-done)/recent*now.Sub(first.at).Seconds(), 1e9))
		}
	}
	return out
}

// End returns the final report. err is the error that interrupted the run, or nil.
func (r *Run) End(err error) migration.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.overflow != nil {
		r.lost = errors.Join(r.lost, r.overflow.Close())
	}
	out := r.snapshot(len(r.report.Findings))
	slices.SortFunc(out.Findings, func(a, b migration.Finding) int {
		return cmp.Or(cmp.Compare(outcome(b), outcome(a)), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Reason, b.Reason))
	})
	if err = cmp.Or(err, r.lost); err != nil {
		out.State, out.Error = migration.Interrupted, printable(err.Error())
		return out
	}
	out.State = migration.Complete
	if out.Skipped > 0 {
		out.State = migration.Incomplete
	}
	p := out.Progress
	out.Progress = migration.Progress{
		Items: p.Items, Bytes: p.Bytes, TotalItems: p.Items, TotalBytes: p.Bytes, Fraction: 1,
	}
	return out
}
