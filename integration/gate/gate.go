package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

// gateRecord returns the file that logs every attempt of the release gate ("make test-all").
func (r *runner) gateRecord() record { return record(filepath.Join(r.dir, "gate.jsonl")) }

// gate runs the suites that have not passed yet, and prints the results of all. It fails unless all have passed.
func (r *runner) gate(ctx context.Context, suites []tier.Suite) error {
	pending, err := r.pending(suites)
	if err != nil {
		return err
	}
	err = r.runAll(ctx, &gateQueue{r.machine, pending}, r.gateRecord())
	return errors.Join(err, r.summarize(suites))
}

// tries returns a suite's completed attempts whose input files match this commit's.
func (r *runner) tries(all []attempt, s tier.Suite) []attempt {
	inputs := r.source.inputs(s)
	return slices.DeleteFunc(slices.Clone(all), func(a attempt) bool {
		return a.Suite != s.Name || a.Inputs != inputs || a.Result == interrupted
	})
}

func hasPassed(tries []attempt) bool { return len(tries) > 0 && tries[len(tries)-1].Result == passed }

func (r *runner) pending(suites []tier.Suite) ([]tier.Suite, error) {
	all, err := r.gateRecord().read()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(suites), func(s tier.Suite) bool { return hasPassed(r.tries(all, s)) }), nil
}

// summarize prints a Markdown table, and then every failed attempt, even if its suite has passed later.
func (r *runner) summarize(suites []tier.Suite) error {
	all, err := r.gateRecord().read()
	if err != nil {
		return err
	}
	const row = "| %-20s | %-24s | %-8.8s | %7s | %5s |\n"
	fmt.Fprintf(r.out, "\n"+row+"|---|---|---|---|---|\n", "suite", "result", "commit", "minutes", "cores")
	var counted []attempt
	missing := 0
	for _, s := range suites {
		tries := r.tries(all, s)
		counted = append(counted, tries...)
		if !hasPassed(tries) {
			missing++
		}
		if len(tries) == 0 {
			fmt.Fprintf(r.out, row, s.Name, "not finished", "", "", "")
			continue
		}
		last := tries[len(tries)-1]
		fmt.Fprintf(r.out, row, s.Name, verdict(last.Result, len(tries)), last.Commit,
			fmt.Sprintf("%.1f", last.Seconds/60), fmt.Sprintf("%.1f", last.CPUSeconds/last.Seconds))
	}
	r.printFailures(counted)
	if missing > 0 {
		return fmt.Errorf("%d of %d suites have not passed; \"make test-all COMMIT=%.8s\" resumes",
			missing, len(suites), r.source.commit)
	}
	return nil
}

func verdict(last result, tries int) string {
	switch tries {
	case 1:
		return string(last)
	case 2:
		return fmt.Sprintf("%s at the second try", last)
	default:
		return fmt.Sprintf("%s at try %d", last, tries)
	}
}

// dryRun prints the schedule of the suites that have not passed yet.
func (r *runner) dryRun(suites []tier.Suite) error {
	pending, err := r.pending(suites)
	if err != nil {
		return err
	}
	const row = "%6s  %-20s %7v %5v %3v\n"
	fmt.Fprintf(r.out, row, "start", "suite", "minutes", "cores", "GiB")
	var serial, cpu float64
	wall := r.machine.estimate(pending, func(s tier.Suite, at time.Duration) {
		start := fmt.Sprintf("%d:%02d", int(at.Hours()), int(at.Minutes())%60)
		fmt.Fprintf(r.out, row, start, s.Name, s.Minutes, s.Cores, s.GiB)
		serial += s.Duration().Hours()
		cpu += s.Duration().Hours() * s.Cores
	})
	fmt.Fprintf(r.out, "\n%d of %d suites are left: %.1f hours one after the other, with %.1f hours of CPU time.\n",
		len(pending), len(suites), serial, cpu)
	fmt.Fprintf(r.out, "Estimated wall time on %v cores and %d GiB: %.1f hours.\n",
		r.machine.cores, r.machine.gib, wall.Hours())
	return nil
}
