package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

const modulePrefix = "github.com/aureole-cloud/aureole/"

// event is a line of the output of "go test -json"; see "go doc cmd/test2json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

type timing struct {
	name    string
	seconds float64
}

// report prints the output of "go test -json" as "go test" would, and keeps the results. Subtests count as parts of
// their top-level test.
type report struct {
	out     io.Writer
	verbose bool

	running         map[string]map[string]*strings.Builder // output by package and test; "" is the package itself
	packages, tests []timing
	cpu             cpuTime
	passed          int
	failed          []string
	reasons         []string // the first lines of each failed test, for those who see only the end of the output
}

func newReport(out io.Writer, verbose bool) *report {
	return &report{out: out, verbose: verbose, running: map[string]map[string]*strings.Builder{}}
}

// run runs a command. If the command fails without a failed test or package, the command itself is the failure.
func (r *report) run(cmd *exec.Cmd) {
	var words []string
	for _, arg := range cmd.Args {
		if len(arg) > 60 {
			arg = arg[:40] + "..."
		}
		words = append(words, arg)
	}
	line, failures := strings.Join(words, " "), len(r.failed)
	fmt.Fprintln(r.out, line)
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		r.read(stdout)
		err = cmd.Wait()
	}
	if err != nil && len(r.failed) == failures {
		r.failed = append(r.failed, fmt.Sprintf("%s: %v", line, err))
	}
}

func (r *report) read(in io.Reader) {
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) == nil && e.Action != "" {
			r.add(e)
		} else {
			fmt.Fprint(r.out, string(line))
		}
		if err != nil {
			return
		}
	}
}

func (r *report) add(e event) {
	if e.Package == "" { // from the compiler
		fmt.Fprint(r.out, e.Output)
		return
	}
	pkg := strings.TrimPrefix(e.Package, modulePrefix)
	test, _, subtest := strings.Cut(e.Test, "/")
	if r.running[pkg] == nil {
		r.running[pkg] = map[string]*strings.Builder{}
	}
	if r.running[pkg][test] == nil {
		r.running[pkg][test] = new(strings.Builder)
	}
	output := r.running[pkg][test]
	switch {
	case e.Action == "output":
		if r.verbose || !isNoise(e.Output) {
			output.WriteString(e.Output)
		}
	// Ignore everything but the end of a top-level test or a package.
	case subtest || e.Action != "pass" && e.Action != "fail" && e.Action != "skip":
	case test == "":
		r.endPackage(pkg, e)
	default:
		delete(r.running[pkg], test)
		r.tests = append(r.tests, timing{pkg + " " + test, e.Elapsed})
		if e.Action == "pass" {
			r.passed++
		} else { // a skipped test counts as a failure
			r.failed = append(r.failed, pkg+" "+test)
			r.reasons = append(r.reasons, fmt.Sprintf("\n%s began with:\n%.600s\n", test, output))
		}
		if e.Action != "pass" || r.verbose {
			fmt.Fprint(r.out, output)
		}
	}
}

// isNoise reports whether a line tells only of progress, or of a package without tests.
func isNoise(line string) bool {
	return line == "PASS\n" || strings.HasPrefix(line, "=== ") || strings.HasPrefix(line, "?   \t") ||
		strings.HasPrefix(strings.TrimLeft(line, " "), "--- PASS: ")
}

// endPackage prints the result of a package. After a panic or a timeout, the reason is in the output of a test that
// has not ended.
func (r *report) endPackage(pkg string, e event) {
	running := r.running[pkg]
	delete(r.running, pkg)
	for _, test := range slices.Sorted(maps.Keys(running)) {
		if test != "" && e.Action == "fail" && running[test].Len() > 0 {
			fmt.Fprintf(r.out, "--- %s did not end:\n%s", test, running[test])
		}
	}
	lines := slices.Collect(strings.Lines(running[""].String()))
	if e.Action != "fail" && !r.verbose {
		lines = lines[max(0, len(lines)-1):] // only the line "ok"
	}
	fmt.Fprint(r.out, strings.Join(lines, ""))
	r.packages = append(r.packages, timing{pkg, e.Elapsed})
	if e.Action == "fail" &&
		!slices.ContainsFunc(r.failed, func(f string) bool { return strings.HasPrefix(f, pkg+" ") }) {
		r.failed = append(r.failed, pkg)
	}
}

func (r *report) summarize(ran tier.Tier, took time.Duration) {
	r.slowest("packages", r.packages)
	r.slowest("tests", r.tests)
	fmt.Fprintln(r.out, "\nLeft out:")
	for _, t := range tier.All() {
		if t.About != "" && t.Target != ran.Target && ran.Tag != "long" { // the long tier includes the other three
			fmt.Fprintf(r.out, "  make %-12s %s\n", t.Target, t.About)
		}
	}
	fmt.Fprintln(r.out, "  make test-all     the release gate: all tiers, and the suites that \"make help\" lists")
	fmt.Fprint(r.out, strings.Join(r.reasons[:min(len(r.reasons), 3)], ""))
	if len(r.failed) > 0 {
		fmt.Fprintf(r.out, "\nFailed:\n  %s\n", strings.Join(r.failed, "\n  "))
	}
	fmt.Fprintf(r.out, "\nThe tests of make %s took %v.\n", ran.Target, took.Round(time.Second))
	fmt.Fprintf(r.out, "CPU time: %.0f s compiling, %.0f s linking, %.0f s running.\n",
		r.cpu.compiling.Seconds(), r.cpu.linking.Seconds(), r.cpu.running().Seconds())
	fmt.Fprintf(r.out, "%d passed, %d failed\n", r.passed, len(r.failed))
}

func (r *report) slowest(what string, all []timing) {
	slices.SortStableFunc(all, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	fmt.Fprintf(r.out, "\nSlowest %s:\n", what)
	for _, t := range all[:min(len(all), 12)] {
		fmt.Fprintf(r.out, "%8.1f s  %s\n", t.seconds, t.name)
	}
}
